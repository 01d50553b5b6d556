"""Partial resyncs from files must not cost writes, equal copies or a working disk."""

import errno

import pytest

from starling.tools.sim.nodes.aof_damage import repair_aof
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.filesystem import os_error
from starling.tools.sim.nodes.injection import injected
from tests.cluster.node.replication.aof_files import edit
from tests.cluster.node.replication.shard import data_files, put_files
from tests.cluster.node.simulated import standalone

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("rest", [b"", b"\r\nmore"])
def test_a_value_that_looks_like_a_trailer_loses_no_write(rest):
    _, (host,) = standalone(1, appendonly="yes", appendfsync="no")
    host.call("SET", "file", b"#SUM:0 0 0 0  00000000" + rest)
    host.call("SET", "later", "1")
    host.world.open_append("appendonlydir/appendonly.aof.1.incr.aof").write(b"*2")
    host.crash()
    host.start()
    assert host.call("DBSIZE") == 2


def replicate(cluster, replica, primary):
    replica.call("REPLICAOF", primary.host, str(PORT))
    cluster.run(1500)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    "settings",
    ["replica-read-only no", "replica-ignore-maxmemory no maxmemory-policy allkeys-lru maxmemory 1"],
)
def test_a_replicas_own_changes_need_a_full_sync(settings, restarts):
    cluster, (primary, replica) = standalone(2, appendonly="yes")
    primary.call("SET", "k", "1")
    replicate(cluster, replica, primary)
    replica.call("CONFIG", "SET", *settings.split())
    replica.call("DEL", "k")
    replica.call("CONFIG", "SET", "replica-read-only", "yes", "maxmemory", "0")
    replica.call("BGREWRITEAOF")
    cluster.run(500)
    if restarts:
        replica.crash()
        replica.start()
    replica.call("REPLICAOF", "NO", "ONE")
    replicate(cluster, replica, primary)
    assert primary.node.server.primary_side.full_syncs == 2
    assert replica.call("GET", "k") == b"1"


@pytest.mark.parametrize("is_release_1_0", [False, True])
def test_two_snapshots_of_a_lone_node_have_no_common_history(is_release_1_0):
    cluster, (primary, clone) = standalone(2)
    if is_release_1_0:
        aux = {b"repl-id": b"a" * 40, b"repl-offset": b"7", b"repl-stream-db": b"0"}
        primary.node.persistence.rdb._own_aux = aux.copy
    for host in (clone, primary):
        primary.call("INCR", "n")
        primary.call("SAVE")
        host.crash()
        put_files(host, data_files(primary))
        host.start()
    replicate(cluster, clone, primary)
    assert clone.call("GET", "n") == b"2"


def retain_file(cluster, primary, replica):
    """Makes the primary keep an incremental file for a replica that is down, and returns its name."""
    replica.crash()
    primary.call("INCR", "n")
    primary.call("BGREWRITEAOF")
    cluster.run(500)
    return "appendonlydir/appendonly.aof.1.incr.aof"


def fill_disk_while_it_has(disk, name):
    assert name in disk.contents
    full = injected(os_error(errno.ENOSPC))
    disk.fault_error = lambda call: full if call == "allocate" and name in disk.contents else None


@pytest.mark.parametrize("request_", ["INCR other", "SAVE", "BGSAVE"])
def test_retained_files_make_way_on_a_full_disk(request_):
    cluster, (primary, replica) = standalone(2, appendonly="yes", appendfsync="always")
    replicate(cluster, replica, primary)
    primary.call("CONFIG", "SET", "save", "3600 1")
    fill_disk_while_it_has(primary.disk, retain_file(cluster, primary, replica))
    primary.call(*request_.split())
    cluster.run(500)
    assert primary.call("INCR", "n") == 2
    assert ("dump.rdb" in primary.disk.contents) == request_.endswith("SAVE")


def test_a_snapshot_of_only_the_functions_needs_a_full_sync():
    cluster, (primary, replica) = standalone(2)
    primary.call("SET", "k", "1")
    replicate(cluster, replica, primary)
    replica.crash()
    put_files(
        replica, {"dump.rdb": b"".join(primary.node.persistence.rdb.snapshot(parts=frozenset({"functions"})))}
    )
    replica.start()
    replicate(cluster, replica, primary)
    assert replica.call("GET", "k") == b"1"


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    "change",
    [
        ("DEBUG", "POPULATE", "1"),
        ("DEBUG", "RELOAD", "NOSAVE"),
        ("EVAL", "redis.set_repl(redis.REPL_AOF) redis.call('INCR', 'n')", "0"),
    ],
)
def test_an_unpropagated_change_needs_a_full_sync(change, restarts):
    cluster, (primary, replica) = standalone(2, appendonly="yes", enable_debug_command="yes")
    replicate(cluster, replica, primary)
    primary.call("SET", "k", "1")
    cluster.run(100)
    replica.call("REPLICAOF", "NO", "ONE")
    replica.call(*change)
    replica.call("BGREWRITEAOF")
    cluster.run(500)
    if restarts:
        replica.crash()
        replica.start()
    replicate(cluster, replica, primary)
    assert replica.call("KEYS", "*") == [b"k"]


@pytest.mark.parametrize("rewrite", ["BGREWRITEAOF", "CONFIG SET appendonly yes"])
def test_the_base_file_of_another_node_needs_a_full_sync(rewrite):
    cluster, (primary, replica) = standalone(2, appendonly="yes")
    replicate(cluster, replica, primary)
    elsewhere, (source,) = standalone(1)
    source.call("SET", "restored", "1")
    source.call(*rewrite.split())
    elsewhere.run(500)
    primary.crash()
    base = "appendonlydir/appendonly.aof.1.base.rdb"
    primary.disk.contents[base] = source.disk.contents[base]
    repair_aof(primary)
    primary.start()
    cluster.run(3000)
    assert replica.call("GET", "restored") == b"1"


@pytest.mark.parametrize("starts_as_replica", [False, True])
def test_a_restart_brings_the_primarys_unpropagated_change(starts_as_replica, monkeypatch):
    cluster, (primary, replica) = standalone(2, appendonly="yes")
    replicate(cluster, replica, primary)
    primary.call("EVAL", "redis.set_repl(redis.REPL_AOF) redis.call('INCR', 'n')", "0")
    replica.crash()
    monkeypatch.setattr(
        type(primary.node.persistence.data_set), "_starts_as_replica", lambda _: starts_as_replica
    )
    replica.start()
    replicate(cluster, replica, primary)
    assert replica.call("GET", "n") == b"1"


def test_loading_an_outdated_aof_needs_a_full_sync():
    cluster, (primary, replica) = standalone(2, appendonly="yes", enable_debug_command="yes")
    replicate(cluster, replica, primary)
    replica.call("CONFIG", "SET", "appendonly", "no")
    primary.call("SET", "k", "1")
    cluster.run(100)
    replica.call("DEBUG", "LOADAOF")
    replica.call("REPLICAOF", "NO", "ONE")
    replicate(cluster, replica, primary)
    assert replica.call("GET", "k") == b"1"


def test_a_base_file_without_a_checksum_needs_a_full_sync():
    cluster, (primary, replica) = standalone(2, appendonly="yes", rdbchecksum="no")
    primary.call("SET", "k", "hello")
    replicate(cluster, replica, primary)
    replica.crash()
    edit(replica, b"hello", b"jello", next(name for name in replica.disk.contents if ".base." in name))
    replica.start()
    assert replica.call("GET", "k") == b"jello"
    replicate(cluster, replica, primary)
    assert replica.call("GET", "k") == b"hello"


def restart_under(cluster, replica, primary):
    replica.crash()
    replica.start()
    replicate(cluster, replica, primary)


@pytest.mark.parametrize("under_top", [False, True])
def test_the_copy_of_a_writable_replica_needs_a_full_sync(under_top):
    cluster, (top, middle, leaf) = standalone(3, appendonly="yes")
    replicate(cluster, middle, top)
    middle.call("CONFIG", "SET", "replica-read-only", "no")
    middle.call("INCR", "n")
    replicate(cluster, leaf, middle)
    assert leaf.call("GET", "n") == b"1"
    middle.call("INCR", "n")
    restart_under(cluster, leaf, top if under_top else middle)
    assert leaf.call("GET", "n") == (None if under_top else b"2")


@pytest.mark.parametrize("is_release_1_0", [False, True])
def test_one_full_sync_settles_an_unpropagated_change(is_release_1_0):
    cluster, (primary, replica) = standalone(2, appendonly="yes", enable_debug_command="yes")
    replicate(cluster, replica, primary)
    if is_release_1_0:
        primary.node.persistence.rdb.aux = {
            b"repl-id": b"a" * 40,
            b"repl-offset": b"7",
            b"repl-stream-db": b"0",
        }
        primary.node.persistence.data_set._allow_partial_resync()
    else:
        primary.call("DEBUG", "POPULATE", "1")
    for _ in range(3):
        primary.call("INCR", "n")
        restart_under(cluster, replica, primary)
    assert primary.node.server.primary_side.full_syncs == 2
    assert replica.call("DEBUG", "DIGEST") == primary.call("DEBUG", "DIGEST")


def test_a_primarys_restart_brings_its_unpropagated_change_once():
    cluster, (primary, replica) = standalone(2, appendonly="yes", enable_debug_command="yes")
    replicate(cluster, replica, primary)
    primary.call("DEBUG", "POPULATE", "1")
    primary.call("BGREWRITEAOF")
    for full_syncs in (1, 0):
        cluster.run(500)
        primary.call("INCR", "n")
        cluster.run(1500)
        primary.crash()
        primary.start()
        cluster.run(3000)
        assert (primary.node.server.primary_side.full_syncs, replica.call("DBSIZE")) == (full_syncs, 2)


def test_a_writable_replica_reconnects_by_a_partial_resync():
    cluster, (primary, replica) = standalone(2, appendonly="yes", replica_read_only="no")
    replicate(cluster, replica, primary)
    replica.call("SET", "own", "1")
    primary.call("CLIENT", "KILL", "TYPE", "replica")
    primary.call("SET", "k", "1")
    cluster.run(2000)
    assert replica.call("DBSIZE") == 2


def test_a_primary_without_tokens_cannot_continue_a_changed_aof(monkeypatch):
    monkeypatch.setattr("starling.cluster.node.replication.replicas.parse_offer", lambda _: None)
    cluster, (primary, replica) = standalone(2, appendonly="yes", enable_debug_command="yes")
    replicate(cluster, replica, primary)
    replica.call("DEBUG", "POPULATE", "1")
    replica.call("BGREWRITEAOF")
    cluster.run(2000)
    monkeypatch.setattr(type(primary.node.persistence.data_set), "_starts_as_replica", lambda _: True)
    restart_under(cluster, replica, primary)
    cluster.run(2000)
    assert (primary.node.server.primary_side.partial_syncs, replica.call("DBSIZE")) == (1, 0)


def test_a_failed_reload_needs_a_full_sync():
    cluster, (primary, replica) = standalone(2, enable_debug_command="yes")
    primary.call("SET", "k", "1")
    replicate(cluster, replica, primary)
    replica.node.persistence.rdb.snapshot = lambda *_, **__: iter([b"damaged"])
    replica.call("DEBUG", "RELOAD")
    assert replica.call("DBSIZE") == 0
    replica.call("REPLICAOF", "NO", "ONE")
    replicate(cluster, replica, primary)
    assert replica.call("GET", "k") == b"1"


def test_resetting_the_statistics_hides_no_replay_error(monkeypatch):
    cluster, (primary, replica) = standalone(2, appendonly="yes")
    replicate(cluster, replica, primary)
    load = type(replica.node.persistence.data_set)._load_aof

    def load_with_error(data_set, *args, **named):
        yield from load(data_set, *args, **named)
        data_set.engine.apply([b"INCRBY", b"n", b"x"])
        data_set.server.statistics.reset()

    monkeypatch.setattr(type(replica.node.persistence.data_set), "_load_aof", load_with_error)
    restart_under(cluster, replica, primary)
    assert primary.node.server.primary_side.full_syncs == 2


def test_a_released_file_makes_way_during_the_next_rewrite():
    cluster, (primary, replica) = standalone(2, appendonly="yes", appendfsync="always")
    replicate(cluster, replica, primary)
    old = retain_file(cluster, primary, replica)
    primary.disk.rewrite_ms = 5000
    primary.call("BGREWRITEAOF")
    primary.call("CONFIG", "SET", "repl-backlog-aof-size", "0")
    primary.call("INCR", "n")
    cluster.run(300)
    assert not primary.node.persistence.aof.folder.retained
    fill_disk_while_it_has(primary.disk, old)
    assert primary.call("INCR", "n") == 3


def test_a_retained_file_makes_way_for_a_full_sync():
    cluster, (node, absent, source) = standalone(3, appendonly="yes")
    replicate(cluster, absent, node)
    old = retain_file(cluster, node, absent)
    source.call("SET", "n", "new")
    fill_disk_while_it_has(node.disk, old)
    replicate(cluster, node, source)
    assert node.call("GET", "n") == b"new"


def test_a_failed_save_deletes_no_file_of_another_directory():
    cluster, (primary, replica) = standalone(2, appendonly="yes", enable_protected_configs="yes")
    replicate(cluster, replica, primary)
    foreign = "other/" + retain_file(cluster, primary, replica)
    primary.node.world.files.make_folder("other")
    primary.node.world.files.make_folder("other/appendonlydir")
    primary.disk.contents[foreign] = b"*1\r\n$4\r\nPING\r\n"
    assert primary.call("CONFIG", "SET", "dir", "other") == b"OK"
    fill_disk_while_it_has(primary.disk, foreign)
    assert primary.call("SAVE") != b"OK"
    assert foreign in primary.disk.contents


def test_setting_the_same_directory_leaks_no_retained_file():
    cluster, (primary, replica) = standalone(2, appendonly="yes", enable_protected_configs="yes")
    assert primary.call("CONFIG", "SET", "dir", ".") == b"OK"
    replicate(cluster, replica, primary)
    old = retain_file(cluster, primary, replica)
    assert primary.call("CONFIG", "SET", "dir", ".", "repl-backlog-aof-size", "0") == b"OK"
    primary.call("INCR", "n")
    cluster.until(lambda: old not in primary.disk.contents, 2000)
