from __future__ import annotations

from typing import Any, get_args

import pytest

from starling.cluster.core.effects import EventKind
from starling.tools.lib.monitoring.timeline import (
    WIDTH,
    ClusterEvent,
    EventFormatter,
    Observation,
    Timeline,
    describe_event,
    parse_observation,
)

NAMES = {letter * 40: f"10.0.0.{number}:7000" for number, letter in enumerate("abcdef", 1)}


def report(
    observer: str, time_ms: int, event: str, node: str = "", *, slots: range = range(0), **more: Any
) -> Observation:
    fields = {"time": time_ms, "epoch": 7, "event": event, **more}
    if node:
        fields["node"] = node * 40
    return Observation(observer * 40, 1, fields, frozenset(slots))


def brief(events: list[ClusterEvent]) -> list[tuple[int, str, str]]:
    """Summarises each event as its time, its type, and the first letter of the id of each node that reported
    it.
    """
    return [
        (one.fields["time"], one.fields["event"], "".join(id_[0] for id_ in one.seen_by)) for one in events
    ]


def test_cluster_events_entry_is_parsed() -> None:
    reply = [b"id", 5, b"time", 9, b"event", b"slots", b"slots", [0, 1, 3, 3], b"voters", [b"x"]]
    assert parse_observation("a", reply) == Observation(
        "a", 5, {"time": 9, "event": "slots", "voters": ["x"]}, frozenset({0, 1, 3})
    )


def test_reports_of_the_same_event_are_merged_at_the_earliest_time() -> None:
    found = Timeline().add(
        [report("b", 20, "fail", "c"), report("a", 10, "fail", "c"), report("a", 5, "fail", "d")]
    )
    assert brief(found) == [(5, "fail", "a"), (10, "fail", "ab")]


def test_recovery_separates_two_failures() -> None:
    timeline = Timeline()
    first = [report("a", 10, "fail", "c"), report("a", 20, "fail-cleared", "c"), report("a", 30, "fail", "c")]
    assert brief(timeline.add(first)) == [(10, "fail", "a"), (20, "fail-cleared", "a"), (30, "fail", "a")]


def test_late_report_adds_no_event() -> None:
    timeline = Timeline()
    (promotion, _) = timeline.add(
        [report("a", 10, "promoted", "b"), report("a", 10, "slots", "b", slots=range(9))]
    )
    assert (
        timeline.add(
            [report("c", 99_999, "promoted", "b"), report("c", 99_999, "slots", "b", slots=range(9))]
        )
        == []
    )
    assert len(promotion.seen_by) == 2


def test_each_start_and_each_election_is_a_separate_event() -> None:
    starts = [report("a", 10, "started", "a"), report("a", 20, "started", "a")]
    elections = [report("b", 30, "election", "b"), report("b", 40, "election", "b", epoch=8)]
    assert len(Timeline().add(starts + elections)) == 4


def test_simultaneous_events_are_in_causal_order() -> None:
    found = Timeline().add(
        [report("a", 10, event, "b") for event in ("promoted", "election-won", "election", "fail")]
    )
    assert [event for _, event, _ in brief(found)] == ["fail", "election", "election-won", "promoted"]


def test_slot_moves_reported_in_pieces_are_merged() -> None:
    timeline = Timeline()
    pieces = [
        report("a", 10, "slots", "b", slots=range(100)),
        report("c", 11, "slots", "b", slots=range(50)),
        report("c", 5000, "slots", "b", slots=range(50, 120)),
    ]
    (event,) = timeline.add(pieces)
    assert (event.slots, len(event.seen_by)) == (set(range(120)), 2)
    (later,) = timeline.add([report("a", 6000, "slots", "b", slots=range(100, 130))])
    assert later.slots == set(range(120, 130)), "an event that was returned does not change"


def test_slots_that_move_back_form_a_new_event() -> None:
    moves = [report("a", 10, "slots", "b", slots=range(9)), report("a", 20, "slots", "c", slots=range(9))]
    assert len(Timeline().add([*moves, report("a", 30, "slots", "b", slots=range(9))])) == 3


@pytest.mark.parametrize(
    ("observation", "text"),
    [
        (
            report("a", 1, "fail", "b", voters=["a" * 40, "c" * 40]),
            "10.0.0.2:7000 is FAIL, as reported by 10.0.0.1:7000, 10.0.0.3:7000",
        ),
        (report("a", 1, "follows", "b", primary="9" * 40), "10.0.0.2:7000 is now a replica of 99999999"),
        (report("a", 1, "slots", "b", slots=range(3)), "10.0.0.2:7000 now owns slots 0-2"),
        (
            report("a", 1, "slots", "", slots=range(0, 10, 2), **{"from": "b" * 40}),
            "no node now owns 5 slots (from 10.0.0.2:7000)",
        ),
        (report("a", 1, "address", "b", address="h:1"), "bbbbbbbb changed its address to h:1"),
        (report("a", 1, "of a later version", "b"), "10.0.0.2:7000: of a later version"),
    ],
)
def test_event_descriptions(observation: Observation, text: str) -> None:
    (event,) = Timeline().add([observation])
    assert describe_event(event, NAMES) == text


def test_formatter_wraps_at_80_columns_and_prints_a_header_per_day() -> None:
    timeline, formatter = Timeline(), EventFormatter()
    day_ms = 86_400_000
    first, second, third = timeline.add(
        [report("a", at_ms, "started", "a") for at_ms in (day_ms, day_ms + 1, 9 * day_ms)]
    )
    day, *lines = formatter.lines(first, "word " * 30)
    assert day.endswith("seen by")
    assert len(lines) > 1
    assert max(map(len, lines)) <= WIDTH
    assert lines[1].startswith(" " * 21 + "word")
    assert len(formatter.lines(second, "word")) == 1
    assert len(formatter.lines(third, "word")) == 2


def test_each_attempt_of_a_migration_is_one_event_and_no_slot_move() -> None:
    kinds = ["migration", "migration-failed", "migration", "slots", "migration-done"]
    reports = [
        report(observer, 10 * at, kind, "b", slots=range(5), **{"from": "a" * 40})
        for at, kind in enumerate(kinds)
        for observer in "ab"
    ]
    events = Timeline().add(reports)
    assert brief(events) == [(10 * at, kind, "ab") for at, kind in enumerate(kinds)]
    assert (
        describe_event(events[0], NAMES) == "10.0.0.2:7000 started to import slots 0-4 (from 10.0.0.1:7000)"
    )


def test_the_coordinators_events_are_never_merged_and_show_addresses() -> None:
    node_id = "ab" * 20
    lines = [(1, "stable", "Stable"), (2, "config", f"Node {node_id} is drained"), (3, "stable", "Stable")]
    observations = [
        Observation("a", at_ms, {"time": at_ms, "epoch": 7, "event": kind, "text": text})
        for at_ms, kind, text in lines
    ]
    texts = [describe_event(event, {node_id: "h:1"}) for event in Timeline().add(observations)]
    assert texts == ["Stable", "Node h:1 is drained", "Stable"]


def texts(*reports: Observation) -> list[str]:
    names = {letter * 40: letter for letter in "abcdef"}
    return [describe_event(event, names) for event in Timeline().add(reports)]


def test_every_type_of_event_has_a_description() -> None:
    for kind in get_args(EventKind):
        assert texts(report("a", 1, kind, "b")) != [f"b: {kind}"]


def test_a_change_of_voters_lists_them_all() -> None:
    before, after = [each * 40 for each in "abc"], [each * 40 for each in "abcde"]
    reports = [report(by, 1, "voters", voters=before) for by in "ab"]
    assert texts(*reports, report("a", 2, "voters", voters=after)) == [
        "the voters are now a, b, c",
        "the voters are now a, b, c, d, e",
    ]


def test_a_failover_by_timeout_is_timed_from_the_unanswered_ping() -> None:
    assert texts(
        report("d", 1000, "link-lost", "a"),
        report("d", 1001, "refused", "a"),
        report("b", 6000, "pfail", "a", **{"waited-ms": 5000}),
        report("d", 6040, "fail", "a", voters=["b" * 40, "c" * 40]),
        report("b", 6041, "fail", "a", evidence="timeout"),
        report("d", 6640, "election", "d", primary="a" * 40),
        report("d", 6650, "election-won", "d", primary="a" * 40),
    )[2:] == [
        "a does not answer (PFAIL) [+5000 ms]",
        "a is FAIL (ping timeout), as reported by b, c [+40 ms]",
        "d started an election in epoch 7 [+600 ms]",
        "d won the election in epoch 7 [+10 ms, total 5650 ms]",
    ]


def test_steps_are_not_timed_from_an_earlier_incident() -> None:
    assert texts(
        report("d", 0, "link-lost", "a"),
        report("e", 60_000, "link-lost", "a"),
        report("e", 61_000, "link-lost", "a"),
        report("e", 61_002, "refused", "a"),
        report("e", 61_005, "fail", "a", evidence="refused"),
        report("e", 63_000, "fail-cleared", "a"),
        report("d", 90_000, "election", "d", primary="a" * 40),
        report("d", 90_004, "election-won", "d", primary="a" * 40),
    ) == [
        "d lost the replication link to a",
        *["e lost the replication link to a"] * 2,
        "a refuses connections from e [+2 ms]",
        "a is FAIL (connections refused) [+3 ms]",
        "a is no longer FAIL",
        "d started an election in epoch 7",
        "d won the election in epoch 7 [+4 ms]",
    ]
