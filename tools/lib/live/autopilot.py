"""Describes the autopilot of a self-managing cluster in short texts, for `top` and the dashboard."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Literal, NamedTuple

from starling.tools.lib.console.units import counted, first_few
from starling.tools.lib.health.autopilot_status import AutopilotStatus
from starling.tools.lib.live.rows import NodeRow

_NAMED_MAX = 6


class AutopilotSummary(NamedTuple):
    """`activity` is the current step or the reason for a wait, and `facts` are (label, text) pairs."""

    state: str
    tone: Literal["good", "warn", "busy"]
    activity: str
    warnings: list[str]
    facts: list[tuple[str, str]]


def summarize(status: AutopilotStatus, rows: list[NodeRow], names: Mapping[str, str]) -> AutopilotSummary:
    """Describes `status`. `names` has a label for each node id."""

    def listed(ids: Iterable[str]) -> str:
        return first_few(sorted(names.get(node_id, node_id[:8]) for node_id in ids), _NAMED_MAX)

    spares = [row.id for row in rows if row.is_spare and not row.is_drained and row.state == "ok"]
    facts = {
        "shape": _shape(status, sum(bool(row.slots) for row in rows)),
        "spread databases": "" if status.spread in ("all", "none") else status.spread,
        "coordinator": listed(filter(None, [status.coordinator])) or "none",
        "voters": _voters(status),
        "spares": listed(spares) or "none",
        "drained": listed(row.id for row in rows if row.is_drained),
        "zones": _zones(rows),
    }
    return AutopilotSummary(
        status.state.replace("-", " "),
        "good" if status.state == "stable" else "busy" if status.state == "working" else "warn",
        status.step.text if status.step else status.reason,
        list(status.warnings),
        [(label, text) for label, text in facts.items() if text],
    )


def _shape(status: AutopilotStatus, shards: int) -> str:
    shape = status.shape
    if not shape.shards:
        return ""
    text = f"{counted(shape.shards, 'shard')} with {counted(shape.replicas, 'replica')}"
    text += f", on {counted(shape.nodes, 'node')}" if shape.nodes else ""
    return text if shards in (0, shape.shards) else f"{text} (now {counted(shards, 'shard')})"


def _voters(status: AutopilotStatus) -> str:
    """Returns "" if the primaries are the voters."""
    count = len(status.voters)
    up = sum(each.id in status.voters and each.health in ("ok", "loading") for each in status.members)
    return f"{up} of {count} reachable, {count // 2 + 1} needed" if count else ""


def _zones(rows: list[NodeRow]) -> str:
    """Lists each zone with its number of nodes, or returns "" if no node has a zone."""
    counts = Counter(row.zone for row in rows if row.zone)
    return ", ".join(f"{zone} ({count})" for zone, count in sorted(counts.items()))
