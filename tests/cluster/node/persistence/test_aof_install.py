"""Tests that an AOF rewrite neither blocks nor loses writes, whatever happens while it is installed."""

import pytest

from starling.cluster.node.persistence.aof import rewrite
from tests.cluster.node.persistence.writer import Writer
from tests.cluster.node.simulated import hold_children

MANIFEST = "appendonlydir/appendonly.aof.manifest"


def rewriting_slowly(**settings):
    writer = Writer(appendfsync="no", **settings)
    writer.disk.fault, writer.disk.slow_ms = "slow", 40
    assert b"started" in writer.raw.send(b"BGREWRITEAOF\r\n", wait_ms=5)
    return writer


@pytest.mark.slow
@pytest.mark.parametrize("cuts_power", [False, True])
def test_a_slow_rewrite_delays_no_write_and_a_crash_leaves_no_gap(cuts_power):
    for count in range(2, 200, 3):
        writer = rewriting_slowly()
        while writer.count < count:
            writer.write()
        is_over = writer.is_idle()
        assert writer.restarted_count(count if cuts_power else None) == count or cuts_power
        if is_over:
            return
    pytest.fail("the rewrite does not end")


@pytest.mark.parametrize("seed", range(6))
def test_always_acknowledges_nothing_while_either_manifest_may_survive(seed, monkeypatch):
    writer, jobs = Writer(appendfsync="always"), []
    world = writer.single.world
    start = world.in_background

    def hold_the_cut(work, done):
        return jobs.append(work) if "install" in repr(work) else start(work, done)

    monkeypatch.setattr(world, "in_background", hold_the_cut)
    writer.raw.send(b"BGREWRITEAOF\r\n", wait_ms=5)
    writer.write_until(lambda: writer.rewriter.is_installing)
    if seed % 2:
        jobs[-1]()
    assert writer.raw.send(b"RPUSH l 0\r\n", wait_ms=500) == b""
    assert writer.restarted_count(seed) == writer.count


@pytest.mark.parametrize("policy", ["always", "no"])
@pytest.mark.parametrize("recovers", [False, True])
def test_a_manifest_that_is_in_place_despite_an_error_misses_no_write(recovers, policy, monkeypatch):
    writer = Writer(appendfsync=policy)
    folder = writer.single.node.persistence.aof.folder
    write = folder.write_rewritten

    def fail_at_the_end(manifest):
        write(manifest)
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(folder, "write_rewritten", fail_at_the_end)
    writer.raw.send(b"BGREWRITEAOF\r\n", wait_ms=300)
    assert writer.rewriter.is_installing
    if policy == "always":
        assert writer.raw.send(b"RPUSH l 0\r\n").startswith(b"-MISCONF")
    else:
        writer.write()
    if recovers:
        monkeypatch.undo()
        writer.raw.take(1500)
        assert writer.is_idle()
        writer.write()
    assert writer.restarted_count(0 if policy == "always" else None) == writer.count


@pytest.mark.parametrize("policy", ["always", "everysec"])
def test_many_writes_since_the_fork_are_copied_before_the_cut(policy, monkeypatch):
    monkeypatch.setattr(rewrite, "CUT_BYTES_MAX", 100)
    writer = Writer(appendfsync=policy)
    end_child = hold_children(writer.single)
    writer.raw.send(b"BGREWRITEAOF\r\n", wait_ms=5)
    writer.write_until(lambda: writer.count > 20)
    next_file = writer.single.node.persistence.aof.next_file
    assert not next_file.file.size_bytes
    end_child()
    writer.single.simulation.run_until(lambda: next_file.file.size_bytes, 1000)
    assert not writer.rewriter.is_installing
    writer.write_until(writer.is_idle)
    assert writer.rewriter.last_ok
    assert writer.restarted_count() == writer.count


@pytest.mark.parametrize("stage", ["is_running", "installing_ms", "is_installing"])
def test_the_aof_can_be_turned_off_and_on_at_any_stage(stage):
    writer = rewriting_slowly()
    writer.write_until(lambda: getattr(writer.rewriter, stage))
    for value in (b"no", b"yes"):
        assert writer.raw.send(b"CONFIG SET appendonly %b\r\n" % value, wait_ms=5) == b"+OK\r\n"
        writer.write()
    writer.write_until(writer.is_idle)
    assert (
        sum(name.startswith("appendonlydir/") and ".synced" not in name for name in writer.disk.contents) == 3
    )
    assert writer.restarted_count() == writer.count


def test_an_fsync_that_fails_after_the_aof_was_turned_off_refuses_no_write():
    writer = Writer()
    writer.disk.fault = "hanging-fsync"
    writer.raw.take(1500)
    assert writer.raw.send(b"CONFIG SET appendonly no\r\n") == b"+OK\r\n"
    writer.disk.fault = "fsync-errors"
    writer.raw.take(500)
    writer.write()


def test_files_without_a_manifest_are_neither_replayed_nor_overwritten():
    writer = Writer()
    writer.single.world.files.remove(MANIFEST)
    before = {name: data for name, data in writer.disk.contents.items() if name.startswith("appendonlydir/")}
    assert [writer.restarted_count(), writer.restarted_count()] == [0, 0]
    assert {name: writer.disk.contents[name] for name in before} == before


def test_a_failed_write_to_the_next_file_fails_only_the_rewrite():
    writer = Writer(appendfsync="no")
    end_child = hold_children(writer.single)
    writer.raw.send(b"BGREWRITEAOF\r\n", wait_ms=5)
    writer.write()
    writer.disk.errors.fail("ENOSPC", ["file.write"], times=1)
    end_child()
    writer.raw.take(200)
    assert b"aof_last_bgrewrite_status:err" in writer.raw.send(b"INFO persistence\r\n", wait_ms=5)
    assert not any(".2.base" in name for name in writer.disk.contents)
    writer.write()
    assert writer.restarted_count() == writer.count


@pytest.mark.parametrize(
    "commands", [["BGREWRITEAOF"], ["CONFIG SET appendonly no", "CONFIG SET appendonly yes"]]
)
def test_a_write_may_fail_during_a_cut(commands):
    writer = Writer(appendfsync="no")
    writer.disk.fault, writer.disk.slow_ms = "slow", 40
    for each in commands:
        writer.raw.send(each.encode() + b"\r\n", wait_ms=5)
    writer.write_until(lambda: writer.rewriter.is_installing)
    writer.disk.errors.fail("ENOSPC", ["file.write"], times=1)
    writer.write()
    writer.raw.take(3000)
    writer.write()
    assert writer.restarted_count() == writer.count
