"""Tests for comparing and encoding replication positions (histories of replication ids and offsets)."""

from __future__ import annotations

import pytest

from starling.protocol.data_state import DataState
from starling.protocol.position import (
    UNCOUNTED,
    Content,
    DataReport,
    Position,
    Relation,
    is_better,
    parse_position,
    parse_report,
    relation,
)

A, B, C = "a" * 40, "b" * 40, "c" * 40


@pytest.mark.parametrize(
    ("one", "other", "forward", "backward"),
    [
        (Position(A, 9), Position(A, 9), Relation.INCLUDES, Relation.INCLUDES),
        (Position(A, 9), Position(A, 8), Relation.INCLUDES, Relation.BEHIND),
        (Position(B, 9, ((A, 9),)), Position(A, 9), Relation.INCLUDES, Relation.INCLUDES),
        (Position(C, 20, ((B, 15), (A, 9))), Position(A, 9), Relation.INCLUDES, Relation.BEHIND),
        (Position(A, 12), Position(B, 9, ((A, 9),)), Relation.INCLUDES, Relation.BEHIND),
        (Position(B, 10, ((A, 9),)), Position(A, 50), Relation.SUPERSEDES, Relation.BEHIND),
        (Position(B, 0, ((A, UNCOUNTED),)), Position(A, 0), Relation.SUPERSEDES, Relation.BEHIND),
        (Position(B, 10, ((A, 9),)), Position(C, 11, ((A, 9),)), Relation.UNRELATED, Relation.UNRELATED),
        (Position(), Position(), Relation.UNRELATED, Relation.UNRELATED),
    ],
)
def test_positions_are_compared_in_both_directions(one, other, forward, backward):
    assert (relation(one, other), relation(other, one)) == (forward, backward)


def test_unrelated_copies_are_ranked_by_content_then_liveness_then_offset():
    ranked = [
        DataReport(Position(A, 99), Content.NOTHING, DataState.BEHIND),
        DataReport(Position(), Content.KEYS),
        DataReport(Position(B, 50), Content.KEYS),
        DataReport(Position(C, 5), Content.KEYS, DataState.BEHIND),
    ]
    for index, one in enumerate(ranked):
        assert [is_better(one, other) for other in ranked] == [rank < index for rank in range(4)]


@pytest.mark.parametrize(
    ("state", "offset", "wins"),
    [
        (DataState.RESTORED, 5, True),
        (DataState.SUSPECT, 9, True),
        (DataState.SUSPECT, 5, False),
        (DataState.DAMAGED, 5, False),
        (DataState.DAMAGED, 10, True),
    ],
)
def test_a_damaged_copy_beats_only_older_ones_that_are_in_doubt_too(state, offset, wins):
    damaged = DataReport(Position(A, 9), Content.KEYS, DataState.DAMAGED)
    other = DataReport(Position(A, offset), Content.KEYS, state)
    assert (is_better(other, damaged), is_better(damaged, other)) == (wins, not wins)


@pytest.mark.parametrize("state", DataState)
def test_an_unknown_state_still_says_whether_a_copy_is_complete_or_flawed(state):
    text = DataReport(Position(A, 9), Content.KEYS, state, primary_epoch=1).encode()
    assert parse_report(text).state is state
    inferred = parse_report(text.rsplit(b" ", 2)[0] + b" 5").state
    assert (inferred.is_complete, inferred.is_flawed) == (state.is_complete, state.is_flawed)


def test_a_report_survives_encoding_and_later_fields():
    report = DataReport(
        Position(B, 7, ((A, UNCOUNTED),)), Content.FUNCTIONS, DataState.BEHIND, rival_epoch=2, primary_epoch=3
    )
    assert parse_report(report.encode()) == parse_report(report.encode() + b" more") == report
    assert parse_report(report.encode().rpartition(b" ")[0]) == report
    assert parse_report(DataReport(Position(), Content.KEYS, is_unstored=True).encode()).is_unstored
    assert parse_report(b"? 7 1 0 0 0 90") is parse_report(b"? 1 1 0") is None


@pytest.mark.parametrize("text", [b"", b"?", b"a:1", A.encode() + b":-1", A.encode() + b":1,x"])
def test_a_malformed_position_is_unknown(text):
    assert parse_position(text) == Position()
