"""Tests for whole databases beside spread ones, and for the growth that leads there."""

from dataclasses import replace
from functools import partial

import pytest

from starling.cluster.core.autopilot.reporter import Reporter
from starling.cluster.node.standalone.routing.subscription_links import SubscriptionLinks
from starling.cluster.server.publications import Publications
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import ErrorReply
from starling.protocol.spread import UNDATED
from starling.tools.lib.histories.recording import tag_of
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.simulated import hold_children
from tests.cluster.node.standalone.clients import Client
from tests.cluster.node.standalone.routing.cluster import ask, replica_of, scan
from tests.cluster.node.standalone.routing.grown import Growing

pytestmark = pytest.mark.slow

KEYS = sorted(f"k{number}".encode() for number in range(40))
PAIRS = [each for key in KEYS for each in (key, key)]


def filled(**settings):
    cluster = Growing(**settings)
    client = cluster.plain()
    for database in (1, 0):
        assert client.pipeline(["SELECT", database], ["MSET", *PAIRS]) == [b"OK", b"OK"]
    return cluster


def stored(host, database):
    return sorted(host.node.server.databases[database].keys())


def assert_placed(cluster):
    """Checks every copy of both databases."""
    for primary in cluster.shards:
        owned = [key for key in KEYS if primary.node.core.me.owned >> key_slot(key) & 1]
        for host in (primary, replica_of(cluster, primary)):
            assert (stored(host, 0), stored(host, 1)) == (KEYS if primary is cluster.home else [], owned)


@pytest.fixture(scope="module")
def grown():
    return filled().grow()


def test_only_the_spread_database_moves(grown):
    assert_placed(grown)
    assert all(stored(host, 1) for host in grown.shards)


def test_every_node_serves_requests_across_slots_in_a_whole_database(grown):
    script = "return {redis.call('get', 'k' .. ARGV[1]), #redis.call('keys', 'k*')}"
    for host in grown.hosts:
        client = grown.plain(host)
        assert ask(client, "SELECT 2", "MSET a 1 b 2", "RENAME a c", "RPUSH y 1", "BLPOP x y 0")[1:] == [
            b"OK", b"OK", 1, [b"y", b"1"],
        ]  # fmt: skip
        replies = ask(client, "WATCH b c", "MULTI", "INCR b", "DEL c", "DBSIZE", "FLUSHDB", "EXEC")
        assert replies[-1] == [3, 1, 1, b"OK"]
        assert ask(client, "SELECT 0", "DBSIZE") == [b"OK", len(KEYS)]
        assert client.call("EVAL", script, 0, 7) == [b"k7", len(KEYS)]
        assert sorted(scan(client)) == sorted(client.call("KEYS", "*")) == KEYS
        assert ask(client, "SELECT 1", "DBSIZE", "RENAME k1 k2")[:2] == [b"OK", len(KEYS)]
        assert client.call("RENAME", "k1", "k2").startswith(b"CROSSSLOT")


@pytest.mark.parametrize(
    "lines",
    [
        ["MOVE k1 1"],
        ["COPY k1 k1 DB 1 REPLACE"],
        ["SWAPDB 0 1"],
        ["MULTI", "SELECT 1"],
        ["SELECT 1", "MOVE k1 2"],
        ["EVAL redis.call('select',1) 0"],
    ],
)
def test_no_request_combines_the_kinds(grown, lines):
    assert b"spread over the shards" in ask(grown.plain(grown.shards[1]), *lines)[-1]
    assert_placed(grown)


def test_whole_databases_can_be_combined(grown):
    lines = "SELECT 3", "SET a 1", "MOVE a 4", "SWAPDB 4 5", "MULTI", "SELECT 5", "GETDEL a", "EXEC"
    assert ask(grown.plain(grown.shards[1]), *lines)[-1] == [b"OK", b"1"]


def test_a_script_cannot_flush_only_the_home_shard(grown):
    assert type(grown.plain().call("EVAL", "return redis.call('flushall')", 0)) is ErrorReply
    assert_placed(grown)


def test_a_nodes_own_port_redirects_to_the_home_shard(grown):
    other = grown.shards[1]
    key = grown.key_on(other)
    assert other.call("GET", key) == f"MOVED {key_slot(key.encode())} {grown.home.host}:{PORT}".encode()
    assert grown.home.call("GET", key) == key.encode()
    assert grown.home.call("CLUSTER", "COUNTKEYSINSLOT", "0") == len(KEYS)
    assert grown.home.call("CLUSTER", "COUNTKEYSINSLOT", str(key_slot(key.encode()))) == 0


def test_the_home_slot_cannot_move(grown):
    home, other = grown.shards[:2]
    for host, *args in [
        (home, "SETSLOT", "0", "MIGRATING", other.node_id),
        (home, "SETSLOT", "0", "NODE", other.node_id),
        (other, "SETSLOT", "0", "IMPORTING", home.node_id),
        (home, "MIGRATESLOTS", "SLOTSRANGE", "0", "5", "NODE", other.node_id),
    ]:
        assert host.call("CLUSTER", *args).startswith(b"ERR Slot 0 cannot move")


def test_growth_disconnects_once_and_a_shrink_not_at_all():
    cluster = filled()
    clients = [cluster.plain(host) for host in cluster.hosts]
    assert all(each.call("PING") == b"PONG" for each in clients)
    cluster.start_growth()
    cluster.until(lambda: all(each.is_closed for each in clients), 5000)
    clients = [cluster.plain(host) for host in cluster.hosts]
    cluster.grow()
    assert all(each.call("SCRIPT", "FLUSH") == b"OK" for each in clients)
    cluster.shrink()
    assert all(each.call("SCRIPT", "FLUSH") == b"OK" for each in clients)
    for client in [*clients, *map(cluster.plain, cluster.hosts)]:
        assert client.pipeline(["SELECT", 1], ["MSET", *PAIRS], ["DBSIZE"])[1:] == [b"OK", len(KEYS)]
    assert sorted(host.node.server.stored_count() for host in cluster.hosts) == [0] * 3 + [2 * len(KEYS)] * 3


def test_a_restart_keeps_the_kinds_and_replays_writes_from_before_the_growth():
    cluster = filled()
    assert ask(cluster.plain(), "SET k1 other", "SWAPDB 0 1", "SET k1 k1") == [b"OK"] * 3
    cluster.grow()
    for host in cluster.hosts:
        host.crash()
    for host in cluster.hosts:
        host.start()
    cluster.grow()
    assert_placed(cluster)
    assert ask(cluster.plain(), "GET k1", "SELECT 1", "GET k1") == [b"k1", b"OK", b"other"]


def test_a_lost_shard_does_not_stop_the_whole_databases():
    cluster = filled().grow()
    for host in (cluster.shards[1], replica_of(cluster, cluster.shards[1])):
        host.crash()
    cluster.run(10_000)
    client = cluster.plain(cluster.shards[2])
    assert ask(client, "RENAME k1 k2", "DBSIZE") == [b"OK", len(KEYS) - 1]


@pytest.mark.parametrize("spread", ["0", "1"])
def test_an_index_follows_database_0(spread):
    cluster = Growing()
    client = cluster.plain()
    assert ask(client, "FT.CREATE idx SCHEMA n NUMERIC") == [b"OK"]
    client.pipeline(*(["HSET", key, "n", 1] for key in KEYS))

    def assert_found(name):
        for host in cluster.hosts:
            entry = Client(cluster, host)
            assert entry.call("FT._LIST") == [name]
            cluster.until(lambda: entry.call("FT.SEARCH", name, "*", "LIMIT", 0, 0) == [len(KEYS)], 5000)  # noqa: B023

    cluster.grow(spread)
    assert_found(b"idx")
    cluster.shrink()
    assert ask(cluster.plain(), "FT.DROPINDEX idx", "FT.CREATE new SCHEMA n NUMERIC") == [b"OK"] * 2
    cluster.grow(spread)
    assert_found(b"new")


def test_a_key_by_key_move_from_database_0_takes_only_the_spread_key():
    cluster = filled(cluster_balance="off").grow()
    for source, target in (cluster.shards[:2], cluster.shards[1::-1]):
        key = next(each for each in KEYS if each in stored(source, 1))
        slot = str(key_slot(key))
        assert target.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.node_id) == b"OK"
        assert source.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.node_id) == b"OK"
        assert source.call("CLUSTER", "GETKEYSINSLOT", slot, "10") == [key]
        assert Client(cluster, source, PORT).call("MIGRATE", target.host, PORT, key, 0, 5000) == b"OK"
        assert cluster.plain(target).call("GET", key) == key
        for host in (target, source):
            assert (
                Client(cluster, host, PORT).call("CLUSTER", "SETSLOT", slot, "NODE", target.node_id) == b"OK"
            )
        cluster.run(3000)
        assert_placed(cluster)


def test_members_that_miss_the_polls_learn_the_kinds_with_the_data(monkeypatch):
    cluster = filled()
    receive = Reporter.receive
    monkeypatch.setattr(Reporter, "receive", lambda self, poll: receive(self, replace(poll, spread=UNDATED)))
    cluster.grow()
    assert {str(host.node.server.spread) for host in cluster.hosts} == {"1"}
    assert_placed(cluster)


def test_writes_and_flushes_in_whole_databases_do_not_disturb_a_move():
    cluster = filled()
    cluster.start_growth()
    client = Client(cluster, cluster.home, PORT)
    while cluster.layout() != [1] * 3:
        replies = client.pipeline(["SELECT", 2], ["MSET", *PAIRS], ["DBSIZE"], ["FLUSHDB"])
        assert replies[-4:] == [b"OK", b"OK", len(KEYS), b"OK"]
    cluster.grow()
    tasks = cluster.home.node.cluster.migrations.tasks()
    assert tasks and not [task.error for task in tasks if "flushed" in task.error or "wrote" in task.error]
    assert_placed(cluster)


def test_growth_lets_a_client_finish_its_transaction_and_waits_for_a_busy_one():
    cluster = filled()
    watching, busy = (cluster.plain(host) for host in cluster.hosts[-2:])
    assert ask(watching, "WATCH k1", "MULTI", "RENAME k1 k2") == [b"OK", b"OK", b"QUEUED"]
    assert busy.call("SELECT", 1) == b"OK"
    cluster.start_growth()
    for step in range(60):
        assert (busy.call("DBSIZE"), busy.call("MGET", *KEYS)) == (len(KEYS), KEYS)
        if step == 20:
            script = "#!lua\nredis.call('del', KEYS[1]); redis.call('del', KEYS[2])"
            assert busy.call("EVAL", script, 2, "k1", "k2").startswith(b"CROSSSLOT")
        if step == 40:
            assert watching.call("EXEC") == [b"OK"]
        cluster.run(50)
    assert watching.is_closed
    while (size := busy.call("DBSIZE")) is not None:
        assert size == len(KEYS)
        cluster.run(20)
    cluster.grow()


def test_a_survivor_takes_any_key_of_a_whole_database_while_it_restores_the_home_slot():
    cluster = filled().grow()
    for host in (cluster.home, replica_of(cluster, cluster.home)):
        host.crash()
    cluster.run(5000)
    client = Client(cluster, cluster.shards[1], PORT)
    assert client.call("CLUSTER", "SETSLOT", 0, "IMPORTING", cluster.shards[1].node_id) == b"OK"
    for key in KEYS:
        assert client.pipeline(["ASKING"], ["SET", key, 1])[-2:] == [b"OK", b"OK"]
    cluster.run(3000)
    assert stored(cluster.shards[1], 0) == KEYS


def test_the_cost_of_a_subscription_to_many_keys_is_linear(monkeypatch):
    cluster, calls = Growing(notify_keyspace_events="KEA").grow(), []
    rank = SubscriptionLinks.lowest_rank
    monkeypatch.setattr(SubscriptionLinks, "lowest_rank", lambda *args: calls.append(1) or rank(*args))
    passes, disconnect = [], Publications.disconnect
    monkeypatch.setattr(Publications, "disconnect", lambda *args: passes.append(1) or disconnect(*args))
    listener, channels = cluster.plain(), [f"__keyspace@1__:k{number}" for number in range(3000)]
    listener.send("SUBSCRIBE", *channels)
    cluster.until(lambda: len(listener.replies) == len(channels), 5000)
    assert ask(cluster.plain(), "SELECT 1", "SET k2999 v") == [b"OK"] * 2
    cluster.until(lambda: listener.replies[-1] == [b"message", channels[-1].encode(), b"set"], 1000)
    assert len(calls) <= 3 * len(channels) and len(passes) <= 4


def test_a_shard_channel_is_refused_in_a_transaction_or_script_of_a_whole_database(grown):
    for lines in (["MULTI", "SPUBLISH c m"], ["EVAL redis.call('spublish','c','m') 0"]):
        assert b"SPUBLISH cannot be part" in ask(grown.plain(), *lines)[-1]


def test_an_index_that_was_dropped_on_one_shard_does_not_return_with_the_next_growth():
    cluster = Growing()
    assert ask(cluster.plain(), "FT.CREATE idx SCHEMA n NUMERIC") == [b"OK"]
    cluster.grow("0").shrink()
    assert ask(cluster.plain(), "FT.DROPINDEX idx") == [b"OK"]
    cluster.grow("0").run(3000)
    assert ask(cluster.plain(), "FT._LIST") == [[]]


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_a_home_shard_that_was_given_up_deletes_its_whole_databases_only_after_saving_them(appendonly):
    cluster = filled(appendonly=appendonly, save="").grow()
    assert ask(cluster.plain(), "SELECT 1", f"SET {tag_of(0)} 1") == [b"OK"] * 2
    old, heir = cluster.shards[:2]
    lost = old, replica_of(cluster, old)
    slots = ",".join(f"{first}-{last}" for first, last in slotset.to_ranges(old.node.core.me.owned))
    for host in lost:
        host.world.pause()
    cluster.run(5000)
    client = Client(cluster, heir, PORT)
    assert client.call("CLUSTER", "SETSLOT", slots, "NODE", heir.node_id) == b"OK"
    assert client.call("CLUSTER", "BUMPEPOCH")
    cluster.run(3000)
    for host in lost:
        host.world.resume()
    cluster.run(10_000)
    is_saved = any(name.startswith("set-aside") for name in old.disk.contents)
    assert (is_saved, stored(old, 0)) == ((True, []) if appendonly == "yes" else (False, KEYS))
    assert (tag_of(0).encode() in stored(old, 1)) == (appendonly == "no")
    assert old.node.core.importing and 0 not in old.node.core.importing


@pytest.mark.parametrize("trouble", ["none", "no memory", "restart"])
def test_a_given_up_replica_that_returns_alone_saves_its_keys_before_it_becomes_a_spare(trouble):
    cluster = filled(appendonly="yes", appendfsync="always", rdbcompression="no").grow()
    old, heir = cluster.shards[:2]
    replica = replica_of(cluster, old)
    assert ask(cluster.plain(), "SET precious 1") == [b"OK"]
    slots = ",".join(f"{first}-{last}" for first, last in slotset.to_ranges(old.node.core.me.owned))
    cluster.run(1000)
    for host in (old, replica):
        host.crash()
    cluster.run(5000)
    client = Client(cluster, heir, PORT)
    assert client.call("CLUSTER", "SETSLOT", slots, "NODE", heir.node_id) == b"OK"
    assert client.call("CLUSTER", "BUMPEPOCH")
    cluster.run(3000)
    replica.start()
    if trouble == "no memory":
        replica.world.errors.fail("ENOMEM", ["fork_save"], times=1)
    elif trouble == "restart":
        hold_children(replica)
    cluster.until(lambda: replica.node.core.management.saved.is_released, 60_000)
    if trouble == "restart":
        cluster.run(500)
        replica.crash()
        replica.start()
    cluster.until(lambda: not (replica.node.server.loading or stored(replica, 0)), 60_000)
    assert any(
        name.startswith("set-aside") and b"precious" in data for name, data in replica.disk.contents.items()
    )


def test_a_connection_from_before_a_shrink_counts_the_new_subscribers():
    cluster = Growing().grow()
    publishers = [cluster.plain(host) for host in cluster.hosts]
    assert [each.call("PUBLISH", "c", "m") for each in publishers] == [0] * 6
    cluster.shrink()
    cluster.run(2000)
    assert cluster.plain().call("SUBSCRIBE", "c") == [b"subscribe", b"c", 1]
    assert [each.call("PUBLISH", "c", "m") for each in publishers] == [1] * 6


def test_the_home_slot_can_be_reassigned_when_the_home_shard_took_the_majority_with_it():
    cluster = Growing().grow(shards=2)
    for host in (cluster.home, replica_of(cluster, cluster.home)):
        host.crash()
    cluster.run(5000)
    heir = cluster.shards[1]
    assert not heir.node.core.owners[0].failed
    assert Client(cluster, heir, PORT).call("CLUSTER", "SETSLOT", 0, "NODE", heir.node_id) == b"OK"


def test_a_former_primary_founds_a_shard_although_a_restart_has_lowered_its_epoch():
    cluster = filled().grow()
    shape = partial(cluster.home.call, "CLUSTER", "SHAPE", "SET", "SHARDS")
    assert shape("1", "REPLICAS", "5") == b"OK"
    cluster.until(lambda: cluster.layout() == [5] and cluster.is_stable(), 60_000)
    for host in cluster.shards[1:]:
        host.node.core.me.config_epoch = 1  # nodes.conf lists a replica with the epoch of its primary.
    assert shape("6", "REPLICAS", "0", "SPREAD", "1") == b"OK"
    cluster.until(lambda: cluster.layout() == [0] * 6, 60_000)


def test_a_primary_without_slots_keeps_the_record_that_numbers_its_next_one():
    cluster = Growing().grow()
    core = cluster.shards[1].node.core
    own = core.votes.records[core.me.node_id]
    assert cluster.home.call("CLUSTER", "SHAPE", "SET", "SHARDS", "1") == b"OK"
    cluster.until(lambda: not core.me.owned, 60_000)
    assert not core.me.is_replica
    # Its former replica was a primary of another shard before, with a greater epoch.
    other = replace(own, primary_id=own.members[0], config_epoch=99, members=(), shard_id="other")
    core.votes.put(own)
    core._components.records.drop_superseded(other)
    assert core.votes.records[core.me.node_id] == own
