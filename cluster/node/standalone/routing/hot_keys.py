"""HOTKEYS for the whole cluster. Every node tracks, because a replica may serve reads or be promoted."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from itertools import batched
from typing import Any, Final

from starling.cluster.node.standalone.routing.request import Procedure, decode, is_error, to_pieces
from starling.cluster.node.standalone.routing.survey import Survey
from starling.protocol.keyslot import SLOTS

HOTKEYS: Final = frozenset(("hotkeys|start", "hotkeys|stop", "hotkeys|reset", "hotkeys|get"))
_MERGES: Final[dict[bytes, Callable[[list[Any]], Any]]] = {
    **dict.fromkeys((b"tracking-active", b"sample-ratio", b"collection-duration-ms"), max),
    b"collection-start-time-unix-ms": min,
    b"selected-slots": lambda _: [[0, SLOTS - 1]],
}
"""How to merge the fields that are not sums."""


def hot_keys(survey: Survey, name: str, argv: list[bytes], protocol: int) -> Procedure:
    parts = yield from survey.ask(argv, insists=name != "hotkeys|get")
    replies = [part.reply for part in parts]
    # A node that is unreachable, loading or too old is skipped, but not one that is still tracking.
    if refusals := [each for each in replies if each[0].startswith(b"-ERR hotkey tracking")]:
        return refusals[0]
    results = [each for each in replies if not is_error(each) and decode(each) is not None]
    if not results or name != "hotkeys|get":
        return (results or replies)[0]
    own = survey.tunnels.server.hot_keys
    reports = [_fields(decode(each)[0]) for each in results]
    return to_pieces([_merged(reports, own.options.top_count if own is not None else 0)], protocol)


def _fields(report: Any) -> dict[bytes, Any]:
    return report if isinstance(report, dict) else dict(batched(report, 2, strict=True))


def _merged(reports: list[dict[bytes, Any]], count: int) -> dict[bytes, Any]:
    """`count` is this node's COUNT, or 0 if it has missed the start."""
    merged: dict[bytes, Any] = {}
    for name in dict.fromkeys(name for report in reports for name in report):
        values = [report[name] for report in reports if name in report]
        if name.startswith(b"by-"):
            weights: Counter[bytes] = Counter()
            for ranking in values:
                weights.update(dict(batched(ranking, 2, strict=True)))
            top = weights.most_common(count or max(map(len, values)) // 2)
            merged[name] = [each for pair in top for each in pair]
        else:
            merged[name] = _MERGES.get(name, sum)(values)
    return merged
