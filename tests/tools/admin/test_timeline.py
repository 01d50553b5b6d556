from __future__ import annotations

from typing import Any

import pytest

from starling.tools.admin.timeline import (
    WIDTH,
    ClusterEvent,
    EventFormatter,
    Observation,
    Timeline,
    describe_event,
    parse_observation,
)

NAMES = {letter * 40: f"10.0.0.{number}:7000" for number, letter in enumerate("abcdef", 1)}


def saw(
    observer: str, time_ms: int, event: str, node: str = "", *, slots: range = range(0), **more: Any
) -> Observation:
    fields = {"time": time_ms, "epoch": 7, "event": event, **more}
    if node:
        fields["node"] = node * 40
    return Observation(observer * 40, 1, fields, frozenset(slots))


def brief(events: list[ClusterEvent]) -> list[tuple[int, str, str]]:
    """When, what, and the first letters of who saw it."""
    return [
        (one.fields["time"], one.fields["event"], "".join(id_[0] for id_ in one.seen_by)) for one in events
    ]


def test_a_reply_is_read() -> None:
    reply = [b"id", 5, b"time", 9, b"event", b"slots", b"slots", [0, 1, 3, 3], b"voters", [b"x"]]
    assert parse_observation("a", reply) == Observation(
        "a", 5, {"time": 9, "event": "slots", "voters": ["x"]}, frozenset({0, 1, 3})
    )


def test_the_same_seen_by_several_is_told_once_as_the_first_saw_it() -> None:
    found = Timeline().add([saw("b", 20, "fail", "c"), saw("a", 10, "fail", "c"), saw("a", 5, "fail", "d")])
    assert brief(found) == [(5, "fail", "a"), (10, "fail", "ab")]


def test_a_recovery_makes_two_failures() -> None:
    story = Timeline()
    first = [saw("a", 10, "fail", "c"), saw("a", 20, "fail-cleared", "c"), saw("a", 30, "fail", "c")]
    assert brief(story.add(first)) == [(10, "fail", "a"), (20, "fail-cleared", "a"), (30, "fail", "a")]


def test_who_learns_it_late_tells_nothing_new() -> None:
    story = Timeline()
    (promotion, _) = story.add([saw("a", 10, "promoted", "b"), saw("a", 10, "slots", "b", slots=range(9))])
    assert (
        story.add([saw("c", 99_999, "promoted", "b"), saw("c", 99_999, "slots", "b", slots=range(9))]) == []
    )
    assert len(promotion.seen_by) == 2


def test_each_start_and_each_election_is_its_own() -> None:
    starts = [saw("a", 10, "started", "a"), saw("a", 20, "started", "a")]
    elections = [saw("b", 30, "election", "b"), saw("b", 40, "election", "b", epoch=8)]
    assert len(Timeline().add(starts + elections)) == 4


def test_what_has_the_same_time_is_told_as_it_follows() -> None:
    found = Timeline().add(
        [saw("a", 10, event, "b") for event in ("promoted", "election-won", "election", "fail")]
    )
    assert [event for _, event, _ in brief(found)] == ["fail", "election", "election-won", "promoted"]


def test_slots_that_nodes_saw_in_different_pieces() -> None:
    story = Timeline()
    pieces = [
        saw("a", 10, "slots", "b", slots=range(100)),
        saw("c", 11, "slots", "b", slots=range(50)),
        saw("c", 5000, "slots", "b", slots=range(50, 120)),
    ]
    (event,) = story.add(pieces)
    assert (event.slots, len(event.seen_by)) == (set(range(120)), 2)
    (later,) = story.add([saw("a", 6000, "slots", "b", slots=range(100, 130))])
    assert later.slots == set(range(120, 130)), "what has been told does not change"


def test_slots_that_move_there_and_back() -> None:
    ways = [saw("a", 10, "slots", "b", slots=range(9)), saw("a", 20, "slots", "c", slots=range(9))]
    assert len(Timeline().add([*ways, saw("a", 30, "slots", "b", slots=range(9))])) == 3


@pytest.mark.parametrize(
    ("told", "text"),
    [
        (
            saw("a", 1, "fail", "b", voters=["a" * 40, "c" * 40]),
            "10.0.0.2:7000 is FAIL by the votes of 10.0.0.1:7000, 10.0.0.3:7000",
        ),
        (saw("a", 1, "follows", "b", primary="9" * 40), "10.0.0.2:7000 is a replica of 99999999 now"),
        (saw("a", 1, "slots", "b", slots=range(3)), "10.0.0.2:7000 has slots 0-2 now"),
        (
            saw("a", 1, "slots", "", slots=range(0, 10, 2), **{"from": "b" * 40}),
            "nobody has 5 slots of 10.0.0.2:7000 now",
        ),
        (saw("a", 1, "address", "b", address="h:1"), "bbbbbbbb is at h:1 now"),
        (saw("a", 1, "of a later version", "b"), "10.0.0.2:7000: of a later version"),
    ],
)
def test_sentences(told: Observation, text: str) -> None:
    (event,) = Timeline().add([told])
    assert describe_event(event, NAMES) == text


def test_a_page_has_80_columns_and_a_line_for_each_day() -> None:
    story, page = Timeline(), EventFormatter()
    day_ms = 86_400_000
    first, second, third = story.add(
        [saw("a", at_ms, "started", "a") for at_ms in (day_ms, day_ms + 1, 9 * day_ms)]
    )
    day, *lines = page.lines(first, "word " * 30)
    assert day.endswith("nodes")
    assert len(lines) > 1
    assert max(map(len, lines)) <= WIDTH
    assert lines[1].startswith(" " * 21 + "word")
    assert len(page.lines(second, "word")) == 1
    assert len(page.lines(third, "word")) == 2
