"""The INFO fields and the metric that show what the replies to writes wait for."""

from __future__ import annotations

from collections.abc import Mapping

from starling.cluster.engine.slow_copies import SlowCopies
from starling.cluster.node.monitoring.autopilot_metrics import Values

_SHOWN_MS = 5000
"""How long a wait is still shown after the last write."""


def wait_fields(copies: SlowCopies, now_ms: int) -> dict[str, str | int]:
    recent, totals = [], []
    for copy, each in copies.waits.items():
        is_shown = each.awaited >= 0 or now_ms - each.recent_at_ms < _SHOWN_MS
        recent.append(f"{copy}={each.longest_ms(now_ms) if is_shown else 0}")
        totals.append(f"{copy}={each.total_ms}")
    return {
        "write_waits_ms": ",".join(recent),
        "total_write_waits_ms": ",".join(totals),
        "slow_copies": " ".join(sorted(copies.suspects())),
    }


def wait_totals(fields: Mapping[str, object]) -> Values:
    pairs = (each.partition("=") for each in str(fields.get("total_write_waits_ms", "")).split(",") if each)
    return [({"copy": copy}, int(total_ms) / 1000) for copy, _, total_ms in pairs]
