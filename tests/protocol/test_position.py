"""Tests for comparing and encoding replication positions (histories of replication ids and offsets)."""

from __future__ import annotations

import pytest

from starling.protocol.position import (
    UNCOUNTED,
    Content,
    DataReport,
    Position,
    Relation,
    is_newer,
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
        DataReport(Position(A, 99), Content.NOTHING, is_live=True),
        DataReport(Position(), Content.KEYS),
        DataReport(Position(B, 50), Content.KEYS),
        DataReport(Position(C, 5), Content.KEYS, is_live=True),
    ]
    for index, one in enumerate(ranked):
        assert [is_newer(one, other) for other in ranked] == [rank < index for rank in range(4)]


def test_a_report_survives_encoding_and_later_fields():
    report = DataReport(
        Position(B, 7, ((A, UNCOUNTED),)), Content.FUNCTIONS, is_live=True, rival_epoch=2, primary_epoch=3
    )
    assert parse_report(report.encode().removesuffix(b" 2 3")) == DataReport(
        report.position, report.content, is_live=True
    )
    assert parse_report(report.encode()) == parse_report(report.encode() + b" more") == report
    assert parse_report(b"? 7 1 0") is None


@pytest.mark.parametrize("text", [b"", b"?", b"a:1", A.encode() + b":-1", A.encode() + b":1,x"])
def test_a_malformed_position_is_unknown(text):
    assert parse_position(text) == Position()
