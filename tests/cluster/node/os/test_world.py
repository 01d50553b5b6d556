from __future__ import annotations

import signal
from contextlib import suppress
from functools import partial

from starling.cluster.node.os.system import peak_resident_bytes
from starling.cluster.node.os.world import OsWorld
from tests.cluster.node.loops import run_until
from tests.support.platforms import needs_linux


def test_timers_never_fire_early_and_can_be_cancelled(world: OsWorld) -> None:
    start_ms = world.now_ms()
    fired: list[tuple[int, int]] = []

    def note(when_ms: int) -> None:
        fired.append((when_ms, world.now_ms()))

    delays_ms = (30, 1, 12, 7)
    for delay_ms in delays_ms:
        world.call_at(start_ms + delay_ms, partial(note, start_ms + delay_ms))
    world.call_at(start_ms + 5, lambda: fired.append((0, 0))).cancel()
    run_until(world, lambda: len(fired) == 4)
    # On a busy machine, several timers can be due in one loop iteration and fire in any order.
    assert {when for when, _ in fired} == {start_ms + delay_ms for delay_ms in delays_ms}
    assert all(at >= when > 0 for when, at in fired)


def test_the_monotonic_clock_starts_at_unix_time(world: OsWorld) -> None:
    assert abs(world.now_ms() - world.unix_ms()) < 1000
    assert abs(world.unix_us() // 1000 - world.unix_ms()) < 1000


def test_run_returns_the_exit_code_passed_to_stop() -> None:
    world = OsWorld()
    world.loop.call_soon(world.stop, 3)
    assert world.run() == 3


def test_has_input_sees_what_a_thread_has_left_for_the_event_loop(world: OsWorld) -> None:
    called: list[int] = []
    assert not world.has_input()
    world.loop.call_soon_threadsafe(called.append, 1)
    assert world.has_input() and world.has_input()
    run_until(world, lambda: bool(called))
    assert not world.has_input()


def test_usage_reports_plausible_memory_and_cpu_figures(world: OsWorld) -> None:
    usage = world.usage()
    assert 1 << 20 < usage.rss_bytes <= peak_resident_bytes() * 1.2
    assert usage.system_memory_bytes > usage.rss_bytes
    assert usage.cpu_user_s > 0


def test_stall_blocks_the_process(world: OsWorld) -> None:
    before_ms = world.now_ms()
    world.stall(20_000)
    assert world.now_ms() >= before_ms + 19


@needs_linux
def test_an_unwritable_log_does_not_raise(world: OsWorld) -> None:
    world.log_to("/dev/full")
    for _ in range(3):
        world.log("a line")
    with suppress(OSError):
        world.log_file.close()


def test_signals_are_handled_before_and_after_the_loop_starts(world: OsWorld) -> None:
    before, handled = signal.getsignal(signal.SIGTERM), list[int]()
    try:
        world.on_signal(signal.SIGTERM, lambda: handled.append(1))
        signal.raise_signal(signal.SIGTERM)
        run_until(world, lambda: len(handled) == 1)
        world.loop.call_soon(signal.raise_signal, signal.SIGTERM)
        run_until(world, lambda: len(handled) == 2)
    finally:
        world.loop.remove_signal_handler(signal.SIGTERM)
        signal.signal(signal.SIGTERM, before)


def test_a_child_fails_if_one_of_its_chunks_is_not_delivered(world: OsWorld) -> None:
    def lose(_chunk):
        raise MemoryError

    reported, ends = [], []
    world.on_error = lambda _where, error: reported.append(type(error))
    world.fork_stream(lambda: [bytes(1 << 20)] * 4, lose, ends.append)
    run_until(world, lambda: bool(ends))
    assert (ends, reported) == (["Cannot allocate memory"], [MemoryError])


def test_a_failing_datagram_handler_does_not_drop_later_datagrams(world: OsWorld) -> None:
    reported, numbers = [], []
    world.on_error = lambda _where, error: reported.append(type(error))
    port = world.datagram("127.0.0.1", 0, lambda data, *_: numbers.append(int(data)))
    for data in (b"x", b"1"):
        port.send(data, "127.0.0.1", port.port)
    run_until(world, lambda: numbers == [1])
    port.close()
    assert reported == [ValueError]


def test_the_error_of_background_work_reaches_its_callback(world: OsWorld, tmp_path) -> None:
    errors = []
    world.in_background(lambda: world.files.sync(str(tmp_path / "missing")), errors.append)
    run_until(world, lambda: bool(errors))
    assert isinstance(errors[0], FileNotFoundError)
