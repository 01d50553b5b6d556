from __future__ import annotations

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.server.cluster_events import EVENTS_KEPT, MERGE_WINDOW_MS, ClusterEvents

FAIL = ClusterEvent("notice", "", "fail", "a" * 40)
START_MS = 1_700_000_000_000


def moved(slot: int, to: str = "b") -> ClusterEvent:
    return ClusterEvent("debug", "", "slots", to * 40, "a" * 40, slots=1 << slot)


def filled(*events: ClusterEvent) -> ClusterEvents:
    ring = ClusterEvents(START_MS)
    for number, event in enumerate(events):
        ring.add(START_MS + number, 1, event)
    return ring


def test_only_the_latest_events_are_kept() -> None:
    ring = filled(*[FAIL] * (EVENTS_KEPT + 5))
    entries = ring.read()
    assert [entry.at_ms for entry in entries] == list(range(START_MS + 5, START_MS + 5 + EVENTS_KEPT))
    assert ring.read(2) == entries[-2:]


def test_reading_resumes_after_the_given_id() -> None:
    ring = filled(*[FAIL] * 5)
    first, second, third, *_ = ring.read()
    assert ring.read(2, first.id) == [second, third]
    assert ring.read(since=ring.read()[-1].id) == []


def test_ids_increase_across_restarts() -> None:
    last = filled(*[FAIL] * EVENTS_KEPT).read()[-1]
    later = ClusterEvents(START_MS + 1000)
    later.add(START_MS + 1000, 1, FAIL)
    assert len(later.read(since=last.id)) == 1


def test_an_id_from_before_the_clock_was_set_back_returns_all_events() -> None:
    ring = filled(FAIL)
    assert len(ring.read(since=ring.read()[0].id + 10**9)) == 1


def test_a_reshard_is_one_event() -> None:
    ring = filled(FAIL, *(moved(slot) for slot in range(2000)), moved(2000, "c"))
    _, many, one = ring.read()
    assert (many.at_ms, many.slots) == (START_MS + 1, (1 << 2000) - 1)
    assert one.event == moved(2000, "c")


def test_an_event_that_has_been_read_is_not_extended() -> None:
    ring = filled(moved(1), moved(2))
    (before,) = ring.read()
    ring.add(START_MS + 2, 1, moved(3))
    (after,) = ring.read(since=before.id)
    assert (before.slots, after.slots) == (0b110, 0b1000)


def test_slot_moves_far_apart_in_time_are_separate_events() -> None:
    ring = filled(moved(1))
    ring.add(START_MS + MERGE_WINDOW_MS + 1, 1, moved(2))
    assert len(ring.read()) == 2


def test_an_election_event_keeps_its_own_epoch() -> None:
    ring = filled(ClusterEvent("warning", "", "election", "a" * 40, "b" * 40, 9), FAIL)
    assert [entry.epoch for entry in ring.read()] == [9, 1]
