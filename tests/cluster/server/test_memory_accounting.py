"""Tests how `used_memory` is computed from allocator measurements and estimates."""

from __future__ import annotations

import pytest

from starling.cluster.server.memory_accounting import (
    RECOUNTS_AHEAD_NS,
    UNCOUNTED_TABLES_BYTES_MAX,
    WRITE_BYTES,
    Allocated,
    MemoryAccounting,
)
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace

START = Allocated(1000, 50_000)


class Process:
    def __init__(self) -> None:
        self.measurement = START
        self.forced = 0

    def allocated(self, *, force: bool = False) -> Allocated:
        self.forced += force
        return self.measurement


def accounting(*databases: Keyspace) -> tuple[MemoryAccounting, Process]:
    process = Process()
    return MemoryAccounting(process, Clock(), databases), process


def test_memory_allocated_before_startup_does_not_count() -> None:
    measured, _ = accounting()
    assert measured.used_bytes() == 0


def test_used_memory_follows_the_allocators() -> None:
    measured, process = accounting()
    process.measurement = Allocated(1100, 60_000)
    assert measured.used_bytes() == 100 + 10_000
    process.measurement = Allocated(1050, 55_000)
    assert measured.used_bytes() == 50 + 5_000
    assert measured.peak_bytes == 100 + 10_000
    process.measurement = Allocated(0, 0)
    assert measured.used_bytes() == 0


def test_writes_and_evictions_are_estimated_between_measurements() -> None:
    measured, process = accounting()
    measured.wrote([b"SET", b"k", b"v" * 100])
    assert measured.used_bytes() == 104 + WRITE_BYTES
    measured.freed(50)
    assert measured.used_bytes() == 54 + WRITE_BYTES
    process.measurement = Allocated(1000, 50_007)
    assert measured.used_bytes() == 7


def test_a_large_estimate_forces_a_measurement() -> None:
    measured, process = accounting()
    for _ in range(3):
        measured.wrote([b"SET", b"k", b"v" * 30_000])
        measured.used_bytes()
    assert process.forced == 1


def test_replica_and_aof_buffers_do_not_count_toward_maxmemory() -> None:
    process, waiting = Process(), [3000]
    measured = MemoryAccounting(process, Clock(), (), lambda: waiting[0])
    process.measurement = Allocated(1000, 60_000)
    assert (measured.used_bytes(), measured.limited_bytes()) == (10_000, 7000)
    waiting[0] = 0  # the buffers have drained, but the last measurement still includes them
    assert measured.limited_bytes() == 7000
    process.measurement = Allocated(1000, 57_000)
    assert measured.limited_bytes() == 7000


def test_the_lua_heap_does_not_count() -> None:
    process = Process()
    measured = MemoryAccounting(process, Clock(), (), lua_bytes=lambda: 4000)
    process.measurement = Allocated(1000, 60_000)
    assert (measured.used_bytes(), measured.limited_bytes()) == (6000, 6000)
    process.measurement = Allocated(1000, 60_000, includes_native_libraries=False)
    assert measured.used_bytes() == 10_000


def test_info_reads_a_running_total_instead_of_estimating() -> None:
    measured, process = accounting()
    process.measurement = Allocated(1100, 50_000, cached_until_ns=1 << 62, is_running_total=True)
    assert measured.used_bytes() == 100
    measured.wrote([b"SET", b"k", b"v"])
    process.measurement = process.measurement._replace(small_bytes=1132)
    assert measured.reported_bytes() == 132


def test_info_reports_the_current_buffers_with_either_kind_of_measurement() -> None:
    process, waiting = Process(), [0]
    measured = MemoryAccounting(process, Clock(), [], lambda: waiting[0])
    for is_running_total in (True, True, True, False, False):
        waiting[0] += 100
        process.measurement = Allocated(1100, 50_000, 7, 1 << 62, is_running_total=is_running_total)
        measured.reported_bytes()
        assert measured.reported_waiting_bytes() == waiting[0]


def test_a_cached_measurement_is_reused_unless_much_is_written() -> None:
    _, process = accounting()
    now_ns = [0]
    measured = MemoryAccounting(process, Clock(stopwatch_ns=lambda: now_ns[0]), ())
    process.measurement = Allocated(1000, 51_000, cached_until_ns=10)
    assert measured.used_bytes() == 1000
    process.measurement = Allocated(1000, 52_000, cached_until_ns=20)
    assert measured.used_bytes() == 1000
    now_ns[0] = 10
    assert measured.used_bytes() == 2000
    process.measurement = Allocated(1000, 53_000)
    measured.wrote([bytes(1 << 20)])
    assert measured.used_bytes() == 3000


def test_forced_measurements_take_a_bounded_share_of_the_time() -> None:
    process, now_ns = Process(), 0
    measured = MemoryAccounting(process, Clock(0, lambda: now_ns), ())
    for now_ns, counts in ((0, 4), (RECOUNTS_AHEAD_NS // 2, 6), (100 * RECOUNTS_AHEAD_NS, 10)):
        for _ in range(20):
            process.measurement = Allocated(0, 0, cached_until_ns=now_ns + RECOUNTS_AHEAD_NS // 4)
            measured.recount()
        assert process.forced == counts


def test_the_tables_of_very_many_databases_count() -> None:
    databases = [Keyspace(Clock(1), index) for index in range(100)]
    measured, process = accounting(*databases)
    for each in databases:
        each.put(b"key", b"value")
    process.measurement = Allocated(START.small_bytes, START.large_bytes + 15_000_000)
    assert measured.used_bytes() == 15_000_000 - UNCOUNTED_TABLES_BYTES_MAX


def cache_times_ns(durations_ns, has_large_bytes):
    """Returns how much longer each measurement is kept, if measuring buffers or ledgers takes these times."""
    process, now_ns, results = Process(), [0], []

    def slow_bytes():
        now_ns[0] += durations_ns[len(results)]
        return 0

    process.measurement = Allocated(0, 0, has_large_bytes=has_large_bytes)
    clock = Clock(0, lambda: now_ns[0])
    callback = {"waiting_bytes" if has_large_bytes else "buffer_bytes": slow_bytes}
    measured = MemoryAccounting(process, clock, [Keyspace(clock)], **callback)
    for _ in durations_ns:
        now_ns[0] += 10**9
        process.measurement = process.measurement._replace(cached_until_ns=now_ns[0])
        measured.used_bytes()
        results.append(measured.cached_until_ns - process.measurement.cached_until_ns)
    return results


@pytest.mark.parametrize("has_large_bytes", [True, False])
def test_a_stall_during_a_measurement_does_not_freeze_used_memory(has_large_bytes):
    assert max(cache_times_ns([1000, 10**9, 1000, 10**7, 10**7], has_large_bytes)) < 4_000_000


@pytest.mark.parametrize("has_large_bytes", [True, False])
def test_measurements_that_are_often_slow_take_a_bounded_share_of_the_time(has_large_bytes):
    assert cache_times_ns([5_000_000] * 10, has_large_bytes)[-1] == 100_000_000
    assert cache_times_ns([1000, 1000, 1_000_000] * 10, has_large_bytes)[-1] == 20_000_000
    assert cache_times_ns([10**9] * 20, has_large_bytes)[-1] == 200_000_000


def test_buffers_do_not_let_the_estimate_grow() -> None:
    process, waiting_bytes = Process(), 200 << 20
    measured = MemoryAccounting(process, Clock(), (), lambda: waiting_bytes)
    process.measurement = START._replace(large_bytes=START.large_bytes + waiting_bytes)
    assert measured.limited_bytes() == 0
    measured.wrote([bytes(1 << 20)])
    measured.limited_bytes()
    assert process.forced == 1


def test_a_measurement_from_before_a_buffer_drained_is_not_adopted() -> None:
    process, clock = Process(), Clock(stopwatch_ns=lambda: 2)
    process.measurement = START._replace(cached_until_ns=1)
    measured = MemoryAccounting(process, clock, ())
    by_defragmentation = START._replace(large_bytes=200 << 20, cached_until_ns=3)
    process.allocated = lambda force: START if force else by_defragmentation
    assert measured.limited_bytes() == 0
