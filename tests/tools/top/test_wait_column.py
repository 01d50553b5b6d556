"""Tests the column that shows how long writes wait for each node."""

from starling.tools.lib.live.rows import NodeRow
from starling.tools.top.table import layouts


def cells(wait_ms):
    row = NodeRow("a", ("10.0.0.1", 7000), None, "ok", 1, 0, 0, 0, None, wait_ms=wait_ms)
    return [[each.text(row) for each in columns if each.title == "wait ms"] for columns in layouts([row])]


def test_only_a_long_wait_is_shown_and_at_any_width():
    assert not any(cells(None) + cells(99))
    assert all(each == ["700"] for each in cells(700))
