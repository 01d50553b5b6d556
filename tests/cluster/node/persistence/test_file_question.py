"""Tests that a start stops for a snapshot that an operator has put in place, and for no other."""

import random
from contextlib import suppress
from itertools import count

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.tools.sim.nodes.scheduler import ProcessEnded
from tests.cluster.node.simulated import restart, standalone
from tests.cluster.node.single import SingleNode

QUESTION = "Choose which file"


def run(single, commands):
    raw = single.connect()
    for command in commands.split("; "):
        assert raw.send(command.encode() + b"\r\n", wait_ms=300)[:1] in (b"+", b":")
    return single


def after(commands):
    return run(SingleNode(real_defaults=True), commands)


def loaded(single, **settings):
    single.restart(**settings)
    return single.connect().send(b"GET a\r\n").split()[-1].decode()


@pytest.mark.parametrize("since", ["PING", "SAVE", "BGSAVE", "BGREWRITEAOF; SAVE", "FLUSHALL"])
def test_an_older_snapshot_of_the_same_node_stops_the_start(since):
    single = after("SET a backup; SAVE")
    backup = single.disk.contents["dump.rdb"]
    run(single, f"SET a later; {since}").disk.contents["dump.rdb"] = backup
    before = dict(single.disk.contents)
    for _ in range(2):
        with pytest.raises(StartError, match=QUESTION):
            single.restart()
    assert dict(single.disk.contents) == before
    assert loaded(single, appendonly="no") == "backup"


@pytest.mark.parametrize("ours", ["SET a ours", "SET a ours; SAVE", "SET a ours; BGREWRITEAOF"])
def test_a_later_snapshot_of_another_node_stops_the_start(ours):
    single, other = after(ours), SingleNode(real_defaults=True)
    other.simulation.run_for(10_000)
    single.disk.contents["dump.rdb"] = run(other, "SET a theirs; SET b 1; SAVE").disk.contents["dump.rdb"]
    with pytest.raises(StartError, match=QUESTION):
        single.restart()


def test_a_copy_of_a_snapshot_with_the_same_data_as_the_aof_does_not():
    single = after("SET a 1; SAVE")
    single.disk.contents["dump.rdb"] = single.disk.contents["dump.rdb"]
    assert loaded(single) == "1"


def test_a_copy_of_the_whole_directory_does_not():
    single = after("SET a 1; SAVE; INCR a")
    single.disk.contents.update(sorted(single.disk.contents.items()))
    assert [loaded(single), loaded(single)] == ["2", "2"]


@pytest.mark.parametrize("damage", [b"", b"[]", b'{"snapshots": {"dump.rdb": [1, 2, 3, 4, 5, 6]}}', b"\xff"])
def test_a_damaged_owner_file_does_not(damage):
    single = after("SET a 1; SAVE; INCR a")
    single.disk.contents["appendonlydir.owner"] = damage
    assert loaded(single) == "2"


@pytest.mark.slow
@pytest.mark.parametrize("commands", ["SAVE", "BGSAVE", "BGSAVE; BGREWRITEAOF", "FLUSHALL", "SHUTDOWN"])
def test_a_power_cut_at_any_step_of_a_save_does_not(commands):
    for attempt in count():
        single = after("SET a 1; SAVE; INCR a")
        single.disk.changes_left = attempt // 3 + 1
        with suppress(ProcessEnded):
            request = commands.replace("; ", "\r\n") + "\r\nSET b 1\r\n"
            single.connect().send(request.encode(), wait_ms=1000)
        has_finished, single.disk.changes_left = single.world.alive or single.logged("bye bye"), None
        single.world.kill()
        single.disk.cut_power(random.Random(attempt))
        assert loaded(single) in ("2", "$-1" if commands == "FLUSHALL" else "2")
        if has_finished:
            break
    assert attempt > 20


@pytest.mark.slow
def test_a_power_cut_at_any_step_of_a_full_sync_does_not():
    for attempt in count():
        cluster, (primary, replica) = standalone(2, real_defaults=True, repl_diskless_sync_delay="0")
        primary.call("SET", "a", "theirs")
        replica.call("SET", "a", "ours")
        replica.call("SAVE")
        replica.call("REPLICAOF", primary.host, str(primary.node.options.port))
        replica.disk.changes_left = attempt // 3
        cluster.run(1000)
        has_finished, replica.disk.changes_left = replica.world.alive, None
        replica.crash()
        replica.disk.cut_power(random.Random(attempt))
        restart(replica)
        assert replica.call("GET", "a") in (b"theirs", b"theirs" if has_finished else b"ours")
        if has_finished:
            break
    assert attempt > 40


def test_a_full_sync_on_an_earlier_release_does_not():
    cluster, (primary, replica) = standalone(2, real_defaults=True, repl_diskless_sync_delay="0")
    owner = replica.disk.contents["appendonlydir.owner"]
    replica.call("REPLICAOF", primary.host, str(primary.node.options.port))
    cluster.run(1000)
    primary.call("SET", "a", "1")
    cluster.run(100)
    replica.disk.contents["appendonlydir.owner"] = owner  # Release 1.4 does not update it.
    restart(replica)
    assert replica.call("GET", "a") == b"1"
