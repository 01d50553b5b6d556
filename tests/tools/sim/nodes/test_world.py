from __future__ import annotations

from collections.abc import Callable

import pytest

from starling.tools.sim.nodes.world import SimDisk, SimWorld
from tests.tools.sim.nodes.hosts import Pair, Recorder


def test_killed_process_stops_running_and_its_streams_close() -> None:
    pair = Pair()
    fired: list[int] = []
    pair.worlds[0].call_at(pair.worlds[0].now_ms() + 50, lambda: fired.append(1))
    pair.worlds[0].kill()
    pair.simulation.run_for(1000)
    assert (pair.worlds[0].exit_code, fired) == (137, [])
    assert pair.client.ends == [""]
    assert pair.server.ends == []
    late = Recorder()
    pair.worlds[1].connect("10.0.0.1", 7000, late)
    pair.simulation.run_for(100)
    assert late.ends == ["Connection refused"]


def test_paused_process_runs_its_callbacks_after_resume() -> None:
    pair = Pair()
    fired: list[str] = []
    world = pair.worlds[0]
    world.pause()
    world.call_at(world.now_ms() + 10, lambda: fired.append("timer"))
    pair.client_link.write(b"one")
    pair.simulation.run_for(1000)
    assert (fired, pair.server.data) == ([], b"")
    world.resume()
    assert (fired, pair.server.data) == (["timer"], b"one")


def test_stop_delivers_pending_data_before_exiting() -> None:
    pair = Pair()
    pair.server_link.write(b"last words")
    pair.server_link.close()
    pair.worlds[0].stop(3)
    pair.simulation.run_for(100)
    assert pair.worlds[0].exit_code == 3
    assert pair.client.data == b"last words"


def test_ports_locks_and_addresses_are_exclusive() -> None:
    pair = Pair()
    world = pair.worlds[0]
    with pytest.raises(OSError, match="in use"):
        world.listen("*", 7000, Recorder)
    with pytest.raises(OSError, match="Cannot assign"):
        world.listen("::*", 7001, Recorder)
    with pytest.raises(OSError, match="not supported"):
        world.listen_unix("path", 0, Recorder)
    listener = world.listen("10.0.0.1", 7001, Recorder)
    listener.close()
    world.listen("10.0.0.1", 7001, Recorder)
    assert world.files.lock("lock")
    assert not world.files.lock("lock")


def test_files_outlive_the_process() -> None:
    pair, disk = Pair(), SimDisk()
    first = SimWorld(pair.simulation, pair.network, "10.0.0.3", disk, 1)
    first.files.write_atomically("a", [b"one", b"two"])
    first.files.write_atomically("b", b"three")
    assert first.files.lock("lock")
    first.kill()
    second = SimWorld(pair.simulation, pair.network, "10.0.0.3", disk, 2)
    assert (second.files.read("a"), second.files.read("b")) == (b"onetwo", b"three")
    assert second.files.lock("lock")
    second.files.remove("a")
    assert second.files.read("a") is None
    assert first.random.random() != second.random.random()


def test_forked_child_sees_a_snapshot_of_memory() -> None:
    pair = Pair()
    world = pair.worlds[0]
    state = [b"before"]
    chunks: list[bytes] = []
    done: list[str] = []
    child = world.fork_stream(lambda: [state[0], b"x" * 200_000], chunks.append, done.append)
    state[0] = b"after"
    child.pause_reading()
    pair.simulation.run_for(100)
    assert not chunks
    child.resume_reading()
    pair.simulation.run_for(100)
    assert b"".join(chunks) == b"before" + b"x" * 200_000
    assert done == [""]
    world.fork_stream(lambda: [b"y"], chunks.append, done.append).kill()
    pair.simulation.run_for(100)
    assert done == ["", "terminated by signal 10"]
    world.fork_save("file", lambda: [b"saved"], done.append)
    pair.simulation.run_for(100)
    assert world.files.read("file") == b"saved"


def test_stall_delays_timers() -> None:
    pair = Pair()
    world = pair.worlds[0]
    start_ms = world.now_ms()
    at_ms: list[int] = []
    world.call_at(start_ms + 10, lambda: at_ms.append(world.now_ms() - start_ms))
    world.stall(50_000)
    pair.simulation.run_for(100)
    assert at_ms == [50]


def test_abort_stops_the_calling_code() -> None:
    pair = Pair()
    reached: list[int] = []

    abort: Callable[[int], object] = pair.worlds[0].abort

    def give_up() -> None:
        abort(1)
        reached.append(1)

    pair.worlds[0].call_at(pair.worlds[0].now_ms(), give_up)
    pair.simulation.run_for(10)
    assert pair.worlds[0].exit_code == 1
    assert not reached


@pytest.mark.parametrize(
    ("fault", "message"), [("full", "No space"), ("read-only", "Read-only"), ("fsync-errors", "Input/output")]
)
def test_failing_disk_keeps_its_files_readable(fault, message) -> None:
    world = Pair().worlds[0]
    world.files.write_atomically("a", b"old")
    world.disk.fault = fault
    with pytest.raises(OSError, match=message):
        world.files.write_atomically("a", b"new")
    assert world.files.read("a") == b"old"


@pytest.mark.parametrize("is_killed", [False, True])
def test_hanging_disk_blocks_the_process_in_the_call(is_killed) -> None:
    pair = Pair()
    world = pair.worlds[0]
    world.disk.fault = "hanging"
    world.later(0, "write", lambda: world.files.write_atomically("a", b"new"))
    pair.client_link.write(b"one")
    pair.simulation.run_for(5000)
    assert (world.files.read("a"), pair.server.data) == (None, b"")
    if is_killed:
        world.kill()
    world.disk.fault = None
    pair.simulation.run_for(100)
    assert (world.files.read("a"), pair.server.data) == ((None, b"") if is_killed else (b"new", b"one"))


def test_slow_disk_and_resolver_delay_background_work_but_not_the_process() -> None:
    pair = Pair()
    world = pair.worlds[0]
    done: list[object] = []
    world.disk.fault, world.disk.slow_ms, pair.network.lookup_ms = "slow", 500, 550
    world.open_append("a").sync_soon(done.append)
    world.fork_save("b", lambda: [b"saved"], done.append)
    world.resolve("unknown", done.append)
    pair.client_link.write(b"one")
    pair.simulation.run_for(490)
    assert (done, pair.server.data) == ([], b"one")
    pair.simulation.run_for(100)
    assert done == ["", "", ()]


def test_a_timer_that_came_due_in_a_pause_can_still_be_cancelled() -> None:
    pair = Pair()
    world, fired = pair.worlds[0], []
    timer = world.call_at(world.now_ms() + 20, lambda: fired.append("timer"))
    world.call_at(world.now_ms() + 10, timer.cancel)
    world.stall(50_000)
    pair.simulation.run_for(100)
    assert fired == []
