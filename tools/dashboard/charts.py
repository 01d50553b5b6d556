"""What the nodes have counted in the last minutes."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Mapping, Sequence
from typing import Any

from starling.tools.live.rows import NodeRow

_KEPT_S = 180
_GAP_S = 5
"""After so long without a point nobody had looked. A shorter pause is that of a busy machine."""
_LINES_MAX = 10
"""Nobody can tell more of them apart, and to draw fifty takes a third of a second."""


class Charts:
    """The primaries' requests/s and memory, a point a second. The page has no memory of its own: it does not
    grow, and loses nothing when it is loaded again."""

    def __init__(self) -> None:
        self._points: deque[tuple[int, dict[str, tuple[int | None, int | None]]]] = deque()

    def add(self, now_s: int, rows: Sequence[NodeRow]) -> None:
        """Takes a point for each primary with slots, once a second."""
        points = self._points
        while points and points[0][0] <= now_s - _KEPT_S:
            points.popleft()
        if points and points[-1][0] < now_s - _GAP_S:
            points.append((now_s - 1, {}))  # Else a line would lead from there to here.
        if not points or points[-1][0] != now_s:
            points.append((now_s, {row.id: (row.requests, row.memory_bytes) for row in rows if row.slots}))

    def to_json(self) -> dict[str, Any]:
        """Ready for JSON: the times, and a line through them for those nodes that have most, with null where
        they have no point."""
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
