from __future__ import annotations

import fcntl
import os
import signal
import subprocess
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from starling.cluster.node.os.system import open_descriptors
from starling.cluster.node.os.world import OsWorld
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.local.processes import environment
from tests.cluster.node.loops import run_until
from tests.support.platforms import IS_LINUX


def test_a_child_streams_memory_as_it_was_at_the_fork(world: OsWorld) -> None:
    state = {"value": b"before"}
    chunks: list[bytes] = []
    done: list[str] = []

    def produce() -> Iterable[bytes]:
        yield state["value"]
        for _ in range(100):
            yield b"x" * 50_000

    child = world.fork_stream(produce, chunks.append, done.append)
    state["value"] = b"after"
    child.pause_reading()
    assert not chunks
    child.resume_reading()
    run_until(world, lambda: bool(done))
    assert done == [""]
    assert b"".join(chunks) == b"before" + b"x" * 5_000_000
    child.kill()


def test_a_failed_or_killed_child_reports_the_reason(world: OsWorld) -> None:
    done: list[str] = []

    def fail() -> Iterable[bytes]:
        yield b"some"
        raise RuntimeError("no more")

    world.fork_stream(fail, lambda _: None, done.append)
    run_until(world, lambda: len(done) == 1)
    assert done == ["no more"]

    def forever() -> Iterable[bytes]:
        while True:
            yield b"x" * 1_000_000

    world.fork_stream(forever, lambda _: None, done.append).kill()
    run_until(world, lambda: len(done) == 2)
    assert done[1] == f"terminated by signal {signal.SIGUSR1:d}"


def test_a_child_saves_a_file_or_leaves_the_old_one(world: OsWorld, tmp_path: Path) -> None:
    target = tmp_path / "dump.rdb"
    done: list[str] = []
    world.fork_save(str(target), lambda: [b"one", b"two"], done.append)
    run_until(world, lambda: len(done) == 1)
    assert target.read_bytes() == b"onetwo"

    def fail() -> Iterable[bytes]:
        yield b"half"
        raise OSError("disk is gone")

    world.fork_save(str(target), fail, done.append)
    run_until(world, lambda: len(done) == 2)
    assert done == ["", "disk is gone"]
    assert [path.name for path in tmp_path.iterdir()] == ["dump.rdb"]
    assert target.read_bytes() == b"onetwo"


def test_a_killed_child_leaves_no_temporary_file(world: OsWorld, tmp_path: Path) -> None:
    done: list[str] = []
    target = tmp_path / "dump.rdb"

    def forever() -> Iterable[bytes]:
        while True:
            yield b"x" * 1_000_000

    child = world.fork_save(str(target), forever, done.append)
    temporary = tmp_path / f"temp-{child.pid}.rdb"
    run_until(world, temporary.exists)
    os.kill(child.pid, signal.SIGSTOP)
    child.kill()
    assert list(tmp_path.iterdir()) == []
    child.kill()
    child = world.fork_save(str(target), forever, done.append)
    temporary = tmp_path / f"temp-{child.pid}.rdb"
    run_until(world, temporary.exists)
    os.kill(child.pid, signal.SIGKILL)
    run_until(world, lambda: len(done) == 2)
    assert done == [f"terminated by signal {signal.SIGUSR1:d}", "terminated by signal 9"]
    assert list(tmp_path.iterdir()) == []


def test_a_kill_does_not_wait_for_a_child_that_cannot_die_yet(world: OsWorld, tmp_path: Path) -> None:
    done: list[str] = []

    def stuck() -> Iterable[bytes]:
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})  # An fsync delays the signal likewise.
        (tmp_path / "stuck").touch()
        while True:
            signal.pause()
            yield b""

    child = world.fork_save(str(tmp_path / "dump.rdb"), stuck, done.append)
    run_until(world, (tmp_path / "stuck").exists)
    child.kill()
    names = [path.name for path in tmp_path.iterdir()]
    os.kill(child.pid, signal.SIGKILL)
    run_until(world, lambda: bool(done))
    assert names == ["stuck"]


def test_a_child_reports_its_progress_before_it_finishes(world: OsWorld, tmp_path: Path) -> None:
    progress = Progress()
    done: list[str] = []
    world.fork_save(str(tmp_path / "file"), lambda: progress.counted(b"a", b"b"), done.append, progress)
    run_until(world, lambda: bool(done))
    assert (done, progress.keys_done, len(progress.cow_bytes)) == ([""], 2, 1)
    assert (progress.cow_bytes[0] > 0) == IS_LINUX


class Progress:
    """A fake progress counter for a forked child, which counts each chunk of output as one saved key."""

    def __init__(self) -> None:
        self.keys_done = 0
        self.cow_bytes: list[int] = []

    def counted(self, *chunks: bytes) -> Iterator[bytes]:
        for chunk in chunks:
            self.keys_done += 1
            yield chunk

    def record_report(self, keys_done: int, cow_bytes: int) -> None:
        self.keys_done = keys_done
        self.cow_bytes.append(cow_bytes)


def test_a_child_closes_descriptors_only_up_to_the_highest_open_one(
    world: OsWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    close_range, ends = os.closerange, []

    def noted(first: int, end: int) -> None:
        ends.append(end)
        close_range(first, end)

    def produce() -> Iterable[bytes]:
        yield b"%d %d" % (max(ends), len(open_descriptors()))

    monkeypatch.setattr(os, "closerange", noted)
    highest = fcntl.fcntl(1, fcntl.F_DUPFD, max(open_descriptors()) + 20)
    chunks: list[bytes] = []
    done: list[str] = []
    world.fork_stream(produce, chunks.append, done.append)
    os.close(highest)
    run_until(world, lambda: bool(done))
    # Three standard streams, three pipes, and the directory listing.
    assert chunks == [b"%d 7" % (highest + 1)]


SAVES_FOREVER = """
import sys, time
from starling.cluster.node.os import fork
from starling.cluster.node.os.world import OsWorld

def produce():
    print("saving", flush=True)
    for _ in range(10_000):  # A signal that comes just before a sleep is handled only after it.
        time.sleep(0.01)
    yield b"late"

if sys.argv[1] == "timer":
    fork.signal_on_parent_death = lambda number: False
OsWorld().fork_save("dump.rdb", produce, print)
time.sleep(100)
"""


@pytest.mark.parametrize("way", ["signal", "timer"])
def test_a_child_removes_its_file_when_the_parent_dies(tmp_path: Path, way: str) -> None:
    command = [sys.executable, "-c", SAVES_FOREVER, way]
    with subprocess.Popen(command, cwd=tmp_path, env=environment(), stdout=subprocess.PIPE) as parent:
        try:
            assert parent.stdout.readline() == b"saving\n"
            assert len(list(tmp_path.iterdir())) == 1
        finally:
            parent.kill()
    wait_until("the file to be removed", lambda: " ".join(map(str, tmp_path.iterdir())), 30)
