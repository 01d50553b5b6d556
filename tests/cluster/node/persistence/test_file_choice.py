"""Tests which of dump.rdb and the AOF a node loads, and what becomes of the other."""

import random
from contextlib import suppress
from itertools import count

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.tools.sim.nodes.scheduler import ProcessEnded
from tests.cluster.node.simulated import info_fields, restart, synced_pair
from tests.cluster.node.single import SingleNode

SAVES = "3600 1"
INCREMENT = "appendonlydir/appendonly.aof.1.incr.aof"
both_formats = pytest.mark.parametrize("preamble", ["yes", "no"])


def run(single, commands):
    raw = single.connect()
    for command in commands.split("; "):
        assert raw.send(command.encode() + b"\r\n", wait_ms=300)[:1] in (b"+", b":")
    return single


def after(commands, **settings):
    return run(SingleNode(**settings), commands)


def loaded(single, **settings):
    single.restart(**settings)
    single.simulation.run_for(300)
    return single.connect().send(b"GET a\r\n").split()[-1].decode()


def kept(single):
    return b"".join(data for name, data in single.disk.contents.items() if ".kept-" in name)


@both_formats
@pytest.mark.parametrize("then", ["yes", "no"])
def test_a_snapshot_becomes_the_first_aof(preamble, then):
    single = after("SET a 1; SAVE", aof_use_rdb_preamble=preamble)
    single.disk.contents["dump.rdb"] += b"ignored bytes"
    assert loaded(single, appendonly="yes") == "1"
    assert loaded(run(single, "INCR a"), appendonly=then) == "2"
    assert not kept(single)


def test_a_key_that_expired_before_the_conversion_does_not_return():
    single = after("SET a 5 PX 1000; SET b 1; SAVE")
    single.simulation.run_for(2000)
    assert loaded(single, appendonly="yes") == "$-1"
    assert loaded(run(single, "INCR a")) == "1"


@pytest.mark.parametrize("before", ["no", "yes"])
def test_a_power_cut_at_any_step_of_the_conversion_loses_nothing(before):
    for attempt in count():
        single = after("SET a 1; CONFIG SET appendonly no; INCR a; SAVE", appendonly=before)
        single.disk.changes_left = attempt // 2
        with suppress(ProcessEnded):
            single.restart(appendonly="yes")
        single.simulation.run_for(100)
        has_finished, single.disk.changes_left = single.world.alive, None
        single.world.kill()
        single.disk.cut_power(random.Random(attempt))
        assert loaded(single) == "2"
        assert loaded(run(single, "INCR a")) == "3"
        if has_finished:
            break
    assert attempt > 20


@pytest.mark.parametrize("before", ["no", "yes"])
@pytest.mark.parametrize("fault", ["full", "read-only", "fsync-errors"])
def test_a_failed_conversion_is_repeated(fault, before):
    single = after("SET a 1; CONFIG SET appendonly no; INCR a; SAVE", appendonly=before)
    single.disk.fault = fault
    with suppress(StartError):
        single.restart(appendonly="yes")
    single.simulation.run_for(100)
    assert single.node.is_stopped == (before == "no")
    single.disk.fault = None
    assert loaded(single) == "2"


def test_a_damaged_snapshot_leaves_no_aof():
    single = after("SET a 1; SAVE")
    single.disk.contents["dump.rdb"] = single.disk.contents["dump.rdb"][:-3]
    with pytest.raises(StartError, match=r"dump\.rdb"):
        single.restart(appendonly="yes")
    assert list(single.disk.contents) == ["dump.rdb"]


@both_formats
@pytest.mark.parametrize("appendonly", ["yes", "no"])
@pytest.mark.parametrize(
    "commands",
    [
        "INCR a",
        "INCR a; SAVE",
        "BGSAVE; INCR a",
        "SAVE; INCR a; BGREWRITEAOF",
        "SAVE; INCR a; CONFIG SET appendonly no",
        "CONFIG SET appendonly no; INCR a; BGSAVE",
        "CONFIG SET appendonly no; SAVE; CONFIG SET appendonly yes; INCR a",
    ],
)
def test_the_newer_file_is_loaded(commands, appendonly, preamble):
    single = after(f"SET a 1; {commands}", appendonly="yes", save=SAVES, aof_use_rdb_preamble=preamble)
    assert loaded(single, appendonly=appendonly) == "2"
    assert appendonly == "no" or not kept(single)
    assert loaded(run(single, "INCR a; SAVE"), appendonly="no" if appendonly == "yes" else "yes") == "3"


def test_an_ordinary_restart_changes_no_file():
    single = after("SET a 1; SAVE", appendonly="yes")
    before = dict(single.disk.contents)
    assert loaded(single) == "1"
    assert single.logged("DB loaded from append only file") and dict(single.disk.contents) == before


def test_a_cache_does_not_load_the_aof_that_it_turned_off():
    single = after("SET a stale; CONFIG SET appendonly no; DEL a", appendonly="yes")
    assert loaded(single, appendonly="no") == "$-1"
    assert single.logged("The AOF was not loaded")


@pytest.mark.parametrize("then", ["CONFIG SET appendonly yes", "SET b 1; SAVE; SAVE"])
def test_a_backup_that_was_put_back_is_loaded_and_the_aof_is_kept(then):
    single = after("SET a backup; SAVE; SET a later", appendonly="yes", save=SAVES)
    single.disk.contents["dump.rdb"] = single.disk.contents["dump.rdb"]
    assert loaded(single, appendonly="no") == "backup"
    assert single.logged("The AOF was not loaded")
    assert loaded(run(single, then), appendonly="yes") == "backup"
    assert b".1.incr.aof" in kept(single) and b"later" in single.disk.contents[INCREMENT]


def test_a_foreign_snapshot_replaces_only_an_aof_that_never_had_data():
    single = SingleNode(appendonly="yes")
    for name in ("first", "second", "third"):
        single.disk.contents.pop("appendonlydir.owner")  # Redis and release 1.4 leave none.
        single.disk.contents["dump.rdb"] = after(f"SET a {name}; SAVE").disk.contents["dump.rdb"]
        assert loaded(single) == "first"
        run(single, "SAVE")
    assert b"second" in kept(single) and b"third" in kept(single)


def test_a_later_aof_that_began_empty_does_not_replace_a_snapshot():
    """Redis and release 1.1 leave such files after a start with `appendonly yes`."""
    single = after("SET a 1; SAVE", save=SAVES)
    single.disk.contents.update(after("SET b 1", appendonly="yes").disk.contents)
    assert loaded(single) == "1"


def test_a_truncated_aof_is_loaded_and_the_snapshot_is_kept():
    single = after("SET a good", appendonly="yes")
    good = single.disk.contents[INCREMENT]
    run(single, "SET a bad; SAVE").disk.contents[INCREMENT] = good
    assert loaded(single) == "good"
    assert b"bad" in kept(single)


def test_an_aof_that_was_edited_after_it_was_turned_off_is_loaded():
    single = after("SET a 1; FLUSHALL; CONFIG SET appendonly no; SAVE", appendonly="yes")
    single.disk.contents[INCREMENT] = single.disk.contents[INCREMENT].split(b"*1\r\n$8\r\nFLUSHALL")[0]
    del single.disk.contents["appendonlydir/appendonly.aof.0.synced"]  # As `check-aof --fix` does.
    assert loaded(single, appendonly="yes") == "1"


@pytest.mark.parametrize(("commands", "appendonly"), [("SET a left; BGREWRITEAOF", "no"), ("PING", "yes")])
def test_a_backup_is_loaded_after_a_chown_of_the_directory(commands, appendonly):
    backup = after("SET a backup; SAVE").disk.contents["dump.rdb"]
    single = after(commands, appendonly="yes")
    single.simulation.run_for(2000)
    single.disk.contents.clock.now_ns = single.world.unix_ms() * 10**6
    single.disk.contents.update({"dump.rdb": backup, **single.disk.contents})
    assert loaded(single, appendonly=appendonly) == "backup"


def test_a_start_without_the_aof_can_be_undone():
    single = after("SET a 1", appendonly="yes")
    assert loaded(single, appendonly="no", save="") == "$-1"
    assert loaded(run(single, "SAVE"), appendonly="yes") == "1"


@pytest.mark.parametrize(("theirs", "ours"), [("dump.rdb", "b.rdb"), ("a.rdb", "dump.rdb")])
def test_the_aof_of_another_server_in_the_directory_is_not_loaded(theirs, ours):
    single = after("SET a theirs", appendonly="yes", dbfilename=theirs)
    assert loaded(single, appendonly="no", save=SAVES, dbfilename=ours) == "$-1"
    run(single, "SET a ours; SAVE")
    single.disk.contents[INCREMENT] *= 2
    assert loaded(single) == "ours"


def test_an_unused_aof_does_not_undo_a_cluster_reset():
    cluster, primary, replica = synced_pair(appendonly="yes")
    replica.call("CONFIG", "SET", "save", SAVES)
    primary.call("SET", "a", "1")
    cluster.run(1000)
    replica.call("CONFIG", "SET", "appendonly", "no")
    replica.disk.contents.pop("dump.rdb", None)
    assert replica.call("CLUSTER", "RESET") == b"OK"
    cluster.run(100)
    restart(replica, appendonly="no")
    assert replica.call("DBSIZE") == 0


def test_a_replica_changes_its_kind_of_file_without_a_full_sync():
    cluster, primary, replica = synced_pair()
    for appendonly in ("yes", "yes", "no", "yes"):
        primary.call("INCR", "a")
        cluster.run(1000)
        if not replica.node.options.appendonly:
            replica.call("SAVE")
        restart(replica, appendonly=appendonly)
        cluster.until(lambda: replica.node.server.replica_side.link_up, 10_000)
    assert info_fields(primary.call("INFO", "stats"))["sync_full"] == "1"
    assert replica.node.server.databases[0].string(b"a") == b"4"
