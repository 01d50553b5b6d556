"""Keeps the last few minutes of node metrics for the dashboard's charts."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Mapping, Sequence
from typing import Any

from starling.tools.lib.live.rows import NodeRow

_KEPT_S = 180
_GAP_S = 5
"""A chart breaks its line where two samples are further apart than this. Such a gap means that sampling
stopped because no browser had the dashboard open. Shorter gaps only mean that the machine was busy.
"""
_LINES_MAX = 10
"""The maximum number of lines per chart. More cannot be told apart, and drawing fifty takes a third of a
second.
"""


class Charts:
    """The request rate and memory of each primary, sampled once a second.

    The history is kept here and not in the browser, so the page does not grow and loses nothing on reload.
    """

    def __init__(self) -> None:
        self._points: deque[tuple[int, dict[str, tuple[int | None, int | None]]]] = deque()

    def add(self, now_s: int, rows: Sequence[NodeRow]) -> None:
        """Records the request rate and memory of each primary that owns slots, at most once a second."""
        points = self._points
        while points and points[-1][0] > now_s:  # The clock was set back.
            points.pop()
        while points and points[0][0] <= now_s - _KEPT_S:
            points.popleft()
        if points and points[-1][0] < now_s - _GAP_S:
            points.append((now_s - 1, {}))  # An empty point breaks the lines across the gap.
        if not points or points[-1][0] != now_s:
            shown = [row for row in rows if row.slots or len(rows) == 1]  # A standalone node has no slots.
            points.append((now_s, {row.id: (row.requests, row.memory_bytes) for row in shown}))

    def to_json(self) -> dict[str, Any]:
        """Returns the chart data: the timestamps, and series of request rate and memory for the ten primaries
        with the highest values. None marks a missing sample.
        """
        points = [points for _, points in self._points]
        return {
            "times": [at_s for at_s, _ in self._points],
            "requests": _lines([{node_id: each[0] for node_id, each in one.items()} for one in points]),
            "memory": _lines([{node_id: each[1] for node_id, each in one.items()} for one in points]),
        }


def _lines(points: Sequence[Mapping[str, int | None]]) -> dict[str, list[int | None]]:
    totals: Counter[str] = Counter()
    for one in points:
        totals.update({node_id: value or 0 for node_id, value in one.items()})
    most = sorted(node_id for node_id, _ in totals.most_common(_LINES_MAX))
    return {node_id: [one.get(node_id) for one in points] for node_id in most}
