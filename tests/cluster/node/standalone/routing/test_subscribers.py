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


def test_patterns_are_refused_while_they_match_enabled_notifications(cluster):
    both, neither = (
        {"*", "*:expired", "__*", "?_key*", r"[^a]\_k*"},
        {"news.*", "__mine*", "?", "?_keyspace@16*"},
    )
    keyspace, keyevent = (
        {"*.news", "*:del", "?_keyspace@0__:k", "?_keyspace@15*"},
        {"_[_]keyevent@0__:expired"},
    )
    for classes, expected in (("", set()), ("KE", set()), ("Ex", both | keyevent), ("Kx", both | keyspace)):
        config_set(cluster.hosts, "notify-keyspace-events", classes)
        patterns = sorted(both | neither | keyspace | keyevent)
        assert {
            each for each in patterns if b"own port" in cluster.plain().call("PSUBSCRIBE", each)
        } == expected


def test_turning_notifications_on_disconnects_those_who_would_get_a_part(cluster, entry):
    partial, other, direct = cluster.plain(entry), cluster.plain(entry), cluster.client(entry.host)
    for client, pattern in ((partial, "*:expired"), (other, "news.*"), (direct, "*")):
        client.call("PSUBSCRIBE", pattern)
    assert ask(cluster.plain(), "CONFIG SET notify-keyspace-events Ex") == [b"OK"]
    cluster.until(lambda: partial.is_closed, 100)
    assert cluster.plain().call("PUBSUB", "NUMPAT") == 2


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
