from __future__ import annotations

import pytest

from starling.cluster.commands.server.latency_graph import COLUMNS, age, graph
from tests.support.oracle import Oracle


@pytest.mark.parity
def test_the_graph_matches_redis(oracle: Oracle) -> None:
    oracle.raw("CONFIG", "SET", "latency-monitor-threshold", 1)
    for seconds in ("1.1", "0.3", "1.5"):
        oracle.raw("DEBUG", "SLEEP", seconds)
    while True:
        before, drawn, after = (
            oracle.call(*args) for args in (("TIME",), ("LATENCY", "GRAPH", "command"), ("TIME",))
        )
        if before.children[0].text == after.children[0].text:
            break
    history = oracle.call("LATENCY", "HISTORY", "command").children
    samples = [(int(each.children[0].text), int(each.children[1].text)) for each in history]
    worst = max(ms for _, ms in samples)
    assert len(samples) > 1
    assert graph("command", samples, worst, int(before.children[0].text)) == drawn.text.decode()


def test_the_graph_wraps_after_80_columns() -> None:
    lines = graph("e", [(100, n) for n in range(COLUMNS + 2)], 90, 100).split("\n")
    assert lines[:2] == ["e - high 81 ms, low 0 ms (all time high 90 ms)", "-" * COLUMNS]
    assert lines[5] == "_" * 7 + "o" * 7 + "#" * 7 + "|" * 59
    assert lines[6:9] == [" " * COLUMNS, "0" * COLUMNS, "s" * COLUMNS]
    assert lines[9:] == ["", "##", "||", "||", "||", "  ", "00", "ss", ""]


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [(0, "0s"), (59, "59s"), (60, "1m"), (7199, "1h"), (86399, "23h"), (200000, "2d")],
)
def test_ages_use_the_largest_unit_that_fits(seconds: int, expected: str) -> None:
    assert age(seconds) == expected
