"""The twin of cluster/commands/gauge.py."""

from __future__ import annotations

from starling.cluster.server.memory_accounting import (
    RECOUNTS_AHEAD_NS,
    SMALL_OBJECT_BYTES,
    UNCOUNTED_TABLES_BYTES_MAX,
    WRITE_BYTES,
    Allocated,
    MemoryAccounting,
)
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.table import IS_PACKED

START = Allocated(1000, 50_000)


class Process:
    def __init__(self) -> None:
        self.told = START
        self.asked_anew = 0

    def allocated(self, *, force: bool = False) -> Allocated:
        self.asked_anew += force
        return self.told


def gauge(*databases: Keyspace) -> tuple[MemoryAccounting, Process]:
    process = Process()
    return MemoryAccounting(process, Clock(), databases), process


def test_what_was_there_at_the_start_does_not_count() -> None:
    measured, _ = gauge()
    assert measured.used_bytes() == 0


def test_it_grows_and_shrinks_with_what_is_allocated() -> None:
    measured, process = gauge()
    process.told = Allocated(1100, 60_000)
    assert measured.used_bytes() == 100 * SMALL_OBJECT_BYTES + 10_000
    process.told = Allocated(1050, 55_000)
    assert measured.used_bytes() == 50 * SMALL_OBJECT_BYTES + 5_000
    assert measured.peak_bytes == 100 * SMALL_OBJECT_BYTES + 10_000
    process.told = Allocated(0, 0)
    assert measured.used_bytes() == 0


def test_between_counts_it_goes_by_what_was_written_and_freed() -> None:
    measured, process = gauge()
    measured.wrote([b"SET", b"k", b"v" * 100])
    assert measured.used_bytes() == 104 + WRITE_BYTES
    measured.freed(50)
    assert measured.used_bytes() == 54 + WRITE_BYTES
    process.told = Allocated(1000, 50_007)
    assert measured.used_bytes() == 7


def test_only_so_much_is_estimated_before_memory_is_counted_anew() -> None:
    measured, process = gauge()
    for _ in range(3):
        measured.wrote([b"SET", b"k", b"v" * 30_000])
        measured.used_bytes()
    assert process.asked_anew == 1


def test_what_waits_for_others_is_not_limited() -> None:
    process, waiting = Process(), [3000]
    measured = MemoryAccounting(process, Clock(), (), lambda: waiting[0])
    process.told = Allocated(1000, 60_000)
    assert (measured.used_bytes(), measured.limited_bytes()) == (10_000, 7000)
    waiting[0] = 0  # it has gone, but is still in what was counted
    assert measured.limited_bytes() == 7000
    process.told = Allocated(1000, 57_000)
    assert measured.limited_bytes() == 7000


def test_luas_heap_is_not_ours_to_make_smaller() -> None:
    process = Process()
    measured = MemoryAccounting(process, Clock(), (), lua_bytes=lambda: 4000)
    process.told = Allocated(1000, 60_000)
    assert (measured.used_bytes(), measured.limited_bytes()) == (6000, 6000)
    process.told = Allocated(1000, 60_000, has_libraries=False)
    assert measured.used_bytes() == 10_000


def test_the_average_small_object_comes_from_the_keys() -> None:
    database = Keyspace(Clock(1))
    for number in range(1000):
        database.put(b"key%d" % number, b"v" * 400)
    measured, process = gauge(database)
    for count in range(20):
        process.told = Allocated(3000 * (count + 1), 50_000)
        measured.used_bytes()
    # a key of 48 bytes, a value of 448, and the entry between the two; or all in one, and the slot's table
    assert 150 < measured.small_object_bytes < (350 if IS_PACKED else 250)


def test_objects_that_belong_to_no_key_are_taken_to_be_ordinary_ones() -> None:
    """Code that was loaded late would count as much as values do, and cost keys."""
    database = Keyspace(Clock(1))
    for number in range(1000):
        database.put(b"key%d" % number, b"v" * 400)
    measured, process = gauge(database)
    used = []
    for others in (0, 10_000):
        process.told = Allocated(START.small_blocks + 4000 + others, 50_000 + database.fixed_bytes())
        used.append(measured.used_bytes())
    assert 400_000 < used[0] < 700_000
    assert 550_000 < used[1] - used[0] < 800_000


def test_new_keys_are_known_at_once() -> None:
    """All at once there are many more, of another size: what was sampled before says little of them."""
    database = Keyspace(Clock(1))
    for number in range(1000):
        database.put(b"old%d" % number, b"v")
    measured, process = gauge(database)
    process.told = Allocated(4000, 50_000)
    measured.used_bytes()
    assert 50 < measured.small_object_bytes < (100 if IS_PACKED else 80)
    for number in range(100_000):
        database.put(b"new%d" % number, b"%0400d" % number)
    process.told = Allocated(400_000, 50_000)
    measured.used_bytes()
    assert 150 < measured.small_object_bytes < (450 if IS_PACKED else 200)


def test_all_keys_may_be_in_one_slot() -> None:
    database = Keyspace(Clock(1))
    for number in range(1000):
        database.put(b"{tag}%d" % number, b"%0400d" % number)
    measured, process = gauge(database)
    process.told = Allocated(400_000, 50_000)
    measured.used_bytes()
    assert measured.small_object_bytes > 150


def test_the_process_is_not_asked_while_it_keeps_its_count_unless_much_is_written() -> None:
    _, process = gauge()
    now_ns = [0]
    measured = MemoryAccounting(process, Clock(stopwatch_ns=lambda: now_ns[0]), ())
    process.told = Allocated(1000, 51_000, kept_until_ns=10)
    assert measured.used_bytes() == 1000
    process.told = Allocated(1000, 52_000, kept_until_ns=20)
    assert measured.used_bytes() == 1000
    now_ns[0] = 10
    assert measured.used_bytes() == 2000
    process.told = Allocated(1000, 53_000)
    measured.wrote([bytes(1 << 20)])
    assert measured.used_bytes() == 3000


def test_counts_out_of_turn_take_a_bounded_share_of_the_time() -> None:
    process, now_ns = Process(), 0
    measured = MemoryAccounting(process, Clock(0, lambda: now_ns), ())
    for now_ns, counts in ((0, 4), (RECOUNTS_AHEAD_NS // 2, 6), (100 * RECOUNTS_AHEAD_NS, 10)):
        for _ in range(20):
            process.told = Allocated(0, 0, kept_until_ns=now_ns + RECOUNTS_AHEAD_NS // 4)
            measured.recount()
        assert process.asked_anew == counts


def test_the_tables_of_very_many_databases_count() -> None:
    databases = [Keyspace(Clock(1), index) for index in range(100)]
    measured, process = gauge(*databases)
    for each in databases:
        each.put(b"key", b"value")
    process.told = Allocated(START.small_blocks, START.large_bytes + 15_000_000)
    assert measured.used_bytes() == 15_000_000 - UNCOUNTED_TABLES_BYTES_MAX
