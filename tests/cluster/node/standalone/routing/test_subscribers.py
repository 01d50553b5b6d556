"""Tests that a subscriber of one address gets all its messages, an error or a disconnect."""

import pytest

from tests.cluster.node.simulated import config_set
from tests.cluster.node.standalone.routing.cluster import Routed, ask

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster():
    return Routed(4, cluster_node_timeout="3000")


@pytest.fixture
def entry(cluster):
    return next(host for host in cluster.hosts if host not in cluster.shards)


def subscribe(cluster, host):
    client = cluster.plain(host)
    assert client.call("SUBSCRIBE", "c") == [b"subscribe", b"c", 1]
    return client


def publish(cluster, message):
    cluster.plain().call("PUBLISH", "c", message)


def test_publish_counts_the_subscribers_of_all_nodes_for_clients_of_one_address(cluster, entry):
    publisher, direct = cluster.plain(), cluster.client(cluster.shards[0].host)
    first, second = subscribe(cluster, entry), subscribe(cluster, cluster.shards[0])
    assert publisher.call("PUBLISH", "c", "m") == 2
    cluster.plain(cluster.shards[1]).call("PSUBSCRIBE", "c*")
    assert (publisher.call("PUBLISH", "c", "m"), publisher.call("PUBLISH", "d", "m")) == (3, 0)
    assert direct.call("PUBLISH", "c", "m") == 1
    key = cluster.key_on(cluster.shards[2])
    assert publisher.call("EVAL", "return redis.call('PUBLISH', 'c', 'm')", 1, key) == 3
    assert ask(publisher, "MULTI", f"GET {key}", "PUBLISH c m", "EXEC")[-1] == [None, 3]
    cluster.client(cluster.shards[2].host).call("SUBSCRIBE", "c")
    cluster.until(lambda: publisher.call("PUBLISH", "c", "m") == 4, 500)
    first.link.close()
    second.link.close()
    cluster.until(lambda: publisher.call("PUBLISH", "c", "m") == 2, 500)
    cluster.shards[1].crash()
    cluster.until(lambda: publisher.call("PUBLISH", "c", "m") == 1, 500)


def test_a_restarted_node_learns_all_subscriptions(cluster, entry):
    names = [f"channel{number}" for number in range(3000)]
    cluster.plain().call("SUBSCRIBE", *names)
    entry.crash()
    entry.start()
    cluster.run(3000)
    assert set(ask(cluster.plain(entry), *(f"PUBLISH {name} m" for name in names[::100]))) == {1}


def test_a_frozen_node_delays_only_the_first_subscribers(cluster, entry):
    subscribe(cluster, cluster.shards[0])
    entry.world.pause()
    for limit_ms in (200, 30):
        began_ms = cluster.shards[0].world.now_ms()
        subscribe(cluster, cluster.shards[0])
        assert cluster.shards[0].world.now_ms() - began_ms < limit_ms


@pytest.mark.parametrize("fault", ["freeze", "partition"])
def test_a_short_fault_loses_nothing_and_a_long_one_disconnects(cluster, entry, fault):
    def publish_during_fault(duration_ms):
        entry.world.pause() if fault == "freeze" else cluster.isolate(entry)
        publish(cluster, "first")
        cluster.run(duration_ms)
        publish(cluster, "last")
        cluster.run(100)
        entry.world.resume() if fault == "freeze" else cluster.network.heal()

    subscriber, elsewhere = subscribe(cluster, entry), subscribe(cluster, cluster.shards[1])
    publish_during_fault(1500)
    assert [subscriber.reply()[2] for _ in range(2)] == [b"first", b"last"]
    cluster.run(3000)
    assert not subscriber.is_closed
    publish_during_fault(6000)
    cluster.until(lambda: subscriber.is_closed, 2000)
    subscriber = subscribe(cluster, entry)
    cluster.run(3000)
    publish(cluster, "after")
    assert (subscriber.reply()[2], subscriber.is_closed, elsewhere.is_closed) == (b"after", False, False)


def test_a_lasting_cut_from_only_the_publisher_disconnects(cluster, entry):
    subscriber = subscribe(cluster, entry)
    cluster.network.cut([entry.host], [cluster.shards[0].host])
    publish(cluster, "m")
    cluster.until(lambda: subscriber.is_closed, 12_000)


def test_a_subscriber_gets_nothing_beyond_a_gap(cluster, entry):
    subscriber = subscribe(cluster, entry)
    config_set(cluster.shards[:1], "cluster-link-sendbuf-limit", "100kb")
    entry.world.pause()
    for number in range(10):
        publish(cluster, b"%d" % number * 40_000)
    entry.world.resume()
    cluster.until(lambda: subscriber.is_closed, 2000)
    assert [int(each[2][:1]) for each in subscriber.replies] == list(range(len(subscriber.replies)))


def test_what_a_node_missed_before_its_restart_disconnects_nobody(cluster, entry):
    entry.crash()
    cluster.run(6000)
    publish(cluster, "missed")
    cluster.run(100)
    entry.start()
    subscriber = subscribe(cluster, entry)
    cluster.run(3000)
    publish(cluster, "m")
    assert subscriber.reply() == [b"message", b"c", b"m"]
