"""Tests that a listener on one address gets each keyspace notification once, or is disconnected."""

import pytest

from starling.cluster.node.standalone.routing.subscription_links import MemberLink
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.keyslot import key_slot
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import config_set, restart
from tests.cluster.node.standalone.routing.cluster import Routed, ask, replica_of

pytestmark = pytest.mark.slow

EVENTS = {"notify_keyspace_events": "EAn"}


def listen(cluster, host, pattern="__keyevent@*"):
    client = cluster.plain(host)
    assert client.call("PSUBSCRIBE", pattern) == [b"psubscribe", pattern.encode(), 1]
    return client


def events(cluster, listener):
    cluster.run(100)
    replies, listener.replies = listener.replies, []
    return sorted(f"{each[-2].rpartition(b':')[2].decode()} {each[-1].decode()}" for each in replies)


def test_every_node_gets_each_event_of_all_shards_once():
    cluster = Routed(6, replicas=1, **EVENTS)
    listeners, keys = [listen(cluster, host) for host in cluster.hosts], cluster.shard_keys()
    direct = Connection(cluster, cluster.shards[1])
    direct.call("SUBSCRIBE", "__keyevent@0__:set")
    ask(cluster.plain(), *(f"SET {key} 1 PX 50" for key in keys))
    cluster.run(500)
    expected = sorted(f"{event} {key}" for event in ("new", "set", "expire", "expired") for key in keys)
    assert [events(cluster, each) for each in listeners] == [expected] * 6
    assert events(cluster, direct) == [f"set {keys[1]}"]


def test_only_the_events_that_a_node_listens_to_are_sent_and_permissions_apply(monkeypatch):
    cluster = Routed(notify_keyspace_events="KA")
    client, key = cluster.plain(), cluster.shard_keys()[1]
    channel = f"__keyspace@0__:{key}"
    ask(client, f"ACL SETUSER app on nopass +@all resetchannels &{channel}", "AUTH app x")
    assert client.call("PSUBSCRIBE", "__keyspace@0__:*").startswith(b"NOPERM")
    arrived, received = bytearray(), MemberLink.received
    monkeypatch.setattr(
        MemberLink, "received", lambda link, data: arrived.extend(data) or received(link, data)
    )
    client.call("SUBSCRIBE", channel)
    ask(cluster.plain(), f"SET {{{key}}}other 1", f"SET {key} 1")
    assert client.reply() == [b"message", channel.encode(), b"set"]
    assert channel.encode() in arrived and b"other" not in arrived
    ask(cluster.plain(), "ACL SETUSER app resetchannels")
    cluster.until(lambda: client.is_closed, 1000)


def test_enabling_notifications_reaches_those_who_have_subscribed():
    cluster = Routed()
    listener, keys = listen(cluster, cluster.shards[0], "*"), cluster.shard_keys()
    ask(cluster.plain(), "CONFIG SET notify-keyspace-events E$", *(f"SET {key} 1" for key in keys))
    assert events(cluster, listener) == sorted(f"set {key}" for key in keys)


def test_scaling_adds_and_loses_no_event():
    cluster = Routed(5, notify_keyspace_events="Eg$")
    writer, keys = cluster.plain(), [f"k{number}" for number in range(30)]
    listeners, expected = [listen(cluster, host) for host in cluster.hosts], []
    for shards in (5, 3):
        cluster.scale(shards, 0)
        while len(cluster.layout()) != shards or not cluster.is_stable():
            ask(writer, *(f"INCR {key}" for key in keys))
            expected += [f"incrby {key}" for key in keys]
            cluster.run(100)
    assert [events(cluster, each) for each in listeners] == [sorted(expected)] * 5
    assert not any(each.is_closed for each in listeners)


def test_a_move_key_by_key_has_no_events_of_its_own():
    cluster = Routed(**EVENTS)
    source, target, key = cluster.shards[1], cluster.shards[2], cluster.shard_keys()[1]
    writer, slot = cluster.plain(), str(key_slot(key.encode()))
    ask(writer, f"SET {key} 1")
    listener = listen(cluster, cluster.shards[0])
    assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == b"OK"
    ask(writer, f"INCR {key}")
    assert Connection(cluster, source).call("MIGRATE", target.host, PORT, key, 0, 5000) == b"OK"
    ask(writer, f"DEL {key}")
    assert events(cluster, listener) == [f"del {key}", f"incrby {key}"]


def test_a_handover_keeps_the_listeners_and_a_crash_disconnects_them_once():
    cluster = Routed(6, replicas=1, notify_keyspace_events="E$")
    old, key = cluster.shards[1], cluster.shard_keys()[1]
    new, writer = replica_of(cluster, old), cluster.plain()
    listener, bystander = listen(cluster, cluster.shards[0]), listen(cluster, cluster.shards[0], "news.*")
    cluster.client(new.host).call("CLUSTER", "FAILOVER")
    while not new.core.me.owned or not old.core.me.is_replica:
        count = writer.call("INCR", key)
    cluster.run(500)
    restart(old)
    cluster.run(3000)
    assert (events(cluster, listener), listener.is_closed) == ([f"incrby {key}"] * count, False)
    new.crash()
    cluster.until(lambda: listener.is_closed, 500)
    listener = listen(cluster, cluster.shards[0])
    new.start()
    cluster.run(3000)
    assert writer.call("INCR", key) == count + 1
    assert events(cluster, listener) == [f"incrby {key}"]
    assert not (listener.is_closed or bystander.is_closed)


def test_a_cut_from_one_primary_disconnects_listeners_and_admits_no_new_one():
    cluster = Routed(4, standalone_wait_ms="2000", **EVENTS)
    entry = next(host for host in cluster.hosts if host not in cluster.shards)
    listener = listen(cluster, entry)
    cluster.network.cut([entry.host], [cluster.shards[1].host])
    ask(cluster.plain(), f"SET {cluster.shard_keys()[1]} 1")
    cluster.until(lambda: listener.is_closed, 15_000)
    late = cluster.plain(entry)
    assert b"do not reach this node" in late.call("PSUBSCRIBE", "*")
    cluster.until(lambda: late.is_closed, 100)


def test_a_primary_keeps_a_bounded_amount_for_a_frozen_entry_node():
    cluster = Routed(4, cluster_node_timeout="15000", **EVENTS)
    entry = next(host for host in cluster.hosts if host not in cluster.shards)
    listener, key = listen(cluster, entry), cluster.shard_keys()[0]
    config_set(cluster.shards[:1], "client-output-buffer-limit", "pubsub 200kb 0 0")
    entry.world.pause()
    ask(cluster.plain(), *[f"SET {{{key}}}{'x' * 20_000} 1"] * 50)
    assert cluster.shards[0].node.clients.closed_for_output == 1
    entry.world.resume()
    cluster.until(lambda: listener.is_closed, 1000)


def test_a_primary_of_release_2_0_gets_no_link_and_rules_out_listeners():
    cluster = Routed(**EVENTS)
    entry, old = cluster.shards[:2]
    entry.core.peers[old.node_id].capabilities &= ~GROWTH
    assert cluster.plain().call("SUBSCRIBE", "c") == [b"subscribe", b"c", 1]
    assert b"newer release than 2.0" in cluster.plain().call("PSUBSCRIBE", "*")
    assert b"newer release than 2.0" in cluster.plain().call("CLIENT", "TRACKING", "ON")
    assert old.node.server.pubsub.count_remote is None
