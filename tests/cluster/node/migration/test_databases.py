"""Tests that both kinds of slot migration move a slot's keys in all databases."""

from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.node.migration.atomic.writer import ImportWriter
from starling.protocol.resp.primitives import encode_command
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.migrating import KEY, OTHER
from tests.cluster.node.migration.moving import Moving
from tests.cluster.node.simulated import logged, restart
from tests.support.managed import id_of

pytestmark = pytest.mark.slow


def started(acks=0, **settings):
    """Returns a cluster in which KEY has another value in each of the databases 0, 1 and 3."""
    run = Moving(acks, cluster_databases="4", **settings)
    for database in (0, 1, 3):
        assert call(run, run.source, database, "SET", KEY, str(database)) == b"OK"
    return run


def call(run, host, database, *args, asking=False):
    client = run.cluster.client(host.host)
    assert client.call("SELECT", str(database)) == b"OK"
    if asking:
        client.call("ASKING")
    return client.call(*args)


def contents(host, keys=(KEY, OTHER)):
    entries = (
        (each.index, key, each.stored(key.encode())) for each in host.node.server.databases for key in keys
    )
    return {(database, key): entry.value for database, key, entry in entries if entry is not None}


ALL = {(0, KEY): b"0", (1, KEY): b"1", (3, KEY): b"3"}


def test_the_snapshot_and_later_writes_reach_the_same_databases_on_every_copy():
    run = started(replicas=1, appendonly="yes", appendfsync="always")
    run.start_slowly()
    script = "redis.call('SELECT', 3) redis.call('APPEND', KEYS[1], 'script')"
    run.client(run.source).pipeline(
        ["SELECT", 1], ["MOVE", KEY, 2], ["SELECT", 2], ["COPY", KEY, OTHER, "DB", 0],
        ["EVAL", script, 1, KEY],
        ["MULTI"], ["SELECT", 0], ["DEL", KEY], ["SELECT", 1], ["SET", OTHER, "last"], ["EXEC"],
    )  # fmt: skip
    run.speed_up()
    run.until(lambda: run.target.node.server.databases[3].slot_count(0))
    assert b"db3" not in run.target.call("INFO", "keyspace")
    run.complete()
    assert run.call("SET", KEY, "after") == b"OK"
    expected = {
        (0, KEY): b"after",
        (0, OTHER): b"1",
        (1, OTHER): b"last",
        (2, KEY): b"1",
        (3, KEY): b"3script",
    }
    run.until(lambda: contents(run.target_replica) == expected and not contents(run.source_replica))
    assert (contents(run.target), contents(run.source)) == (expected, {})
    run.target_replica.crash()
    restart(run.target)
    run.until(lambda: run.target.node.is_loaded)
    assert contents(run.target) == expected


def test_a_target_that_lacks_a_database_fails_the_migration():
    run = started(replicas=1)
    del run.target.node.server.databases[3:]
    run.start()
    assert "The target lacks database 3" in run.fail()
    run.until(lambda: not contents(run.target_replica))
    assert not contents(run.target)
    assert contents(run.source) == ALL


def test_a_frame_that_fails_midway_leaves_the_replica_in_database_0():
    run = started(replicas=1)
    own = "{c}own"
    assert run.target.call("SET", own, "before") == b"OK"
    writer = ImportWriter(run.target.node.server, run.target.node.engine)
    with pytest.raises(CommandRefused):
        writer.apply(b"".join(map(encode_command, ([b"SELECT", b"1"], [b"SELECT", b"9"], [b"SELECT", b"0"]))))
    assert run.target.call("SET", own, "after") == b"OK"
    run.until(lambda: contents(run.target_replica, [own]) == {(0, own): b"after"})


def test_flushing_another_database_ends_the_migration():
    run = started()
    run.start_slowly()
    assert call(run, run.source, 1, "FLUSHDB") == b"OK"
    assert "flushed" in run.fail()
    assert not contents(run.target)


@pytest.mark.parametrize("acks", [0, 1])
def test_a_tool_that_knows_only_database_0_moves_all_databases(acks):
    run = started(acks, replicas=acks)
    run.open()
    assert run.migrate(KEY) == b"OK"
    assert b"still hold keys" in run.source.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(run.target))
    assert call(run, run.source, 2, "CLUSTER", "COUNTKEYSINSLOT", "0") == 0
    run.finish()
    assert (contents(run.target), contents(run.source)) == (ALL, {})


def test_its_replace_does_not_overwrite_a_key_of_another_database():
    run = started()
    run.open()
    assert call(run, run.target, 1, "SET", KEY, "other", asking=True) == b"OK"
    assert run.migrate(KEY) == b"OK"
    assert b"BUSYKEY" in run.source.call("MIGRATE", run.target.host, str(PORT), KEY, "0", "1000", "REPLACE")


def test_a_source_keeps_the_other_databases_of_a_slot_that_was_handed_over_early():
    run = started()
    run.open()
    assert run.migrate(KEY) == b"OK"
    assert run.target.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(run.target)) == b"OK"
    run.until(lambda: 0 in run.source.node.core.importing)
    run.run(3000)
    assert contents(run.source) == {(1, KEY): b"1", (3, KEY): b"3"}


def test_a_source_sets_them_aside_if_that_was_its_last_slot():
    run = started(replicas=1, new_shard=True, appendonly="yes")
    run.open()
    run.finish()
    source, target = run.target, run.source
    run.open(source, target)
    assert run.migrate(KEY, source=source, target=target) == b"OK"
    assert target.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(target)) == b"OK"
    run.until(lambda: contents(source) == {(0, KEY): b"0"})  # It has become a replica.
    assert logged(source, "Set aside the keys of this node (2)")


def test_a_key_is_in_doubt_only_in_its_own_database():
    run = started(replicas=1)
    run.open()
    assert run.migrate(KEY) == b"OK"
    assert call(run, run.source, 1, "MIGRATE", run.target.host, str(PORT), KEY, "1", "1000", "COPY") == b"OK"
    assert call(run, run.source, 1, "DEL", KEY) == 1
    assert call(run, run.source, 1, "GET", KEY) is None
    assert call(run, run.source, 0, "GET", KEY).startswith(b"ASK")
    run.finish()
    assert contents(run.target) == {(0, KEY): b"0", (3, KEY): b"3"}


def test_asking_counts_only_if_the_source_lacks_the_key_in_that_database():
    run = started(1, replicas=1)
    run.open()
    assert call(run, run.target, 2, "SET", KEY, "new", asking=True) == b"OK"
    assert run.migrate(KEY) == b"OK"
    assert call(run, run.target, 1, "SET", KEY, "late", asking=True).startswith(b"MOVED")


def test_a_source_that_has_become_a_replica_does_not_show_its_open_slot_as_empty():
    run = started(replicas=1)
    assert call(run, run.source, 0, "DEL", KEY) == 1
    assert run.target.call("CLUSTER", "SETSLOT", "0", "IMPORTING", id_of(run.source)) == b"OK"
    assert run.source.call("CLUSTER", "SETSLOT", "0", "MIGRATING", id_of(run.target)) == b"OK"
    assert run.source_replica.call("CLUSTER", "FAILOVER") == b"OK"
    run.until(lambda: run.source.node.core.me.is_replica)
    assert run.source.call("CLUSTER", "GETKEYSINSLOT", "0", "10") == [KEY.encode()]
