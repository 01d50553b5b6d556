"""Measures a node's requests per second without the monitor's own, so that an idle node looks idle."""

from __future__ import annotations

from collections.abc import Mapping

_GAP_MAX_S = 5.0
"""After a longer pause in polling, the average would not be the present rate."""


class RequestRate:
    """Compares successive INFO replies. Without an earlier one, it uses the node's own estimate."""

    def __init__(self) -> None:
        self.per_second = 0
        self._run_id = ""
        self._total = self._own = 0
        self._at_s = 0.0

    def update(self, info: Mapping[str, str], own: int, now_s: float) -> None:
        """`own` is the number of requests that the monitor has sent to the node so far."""
        run_id, total = info.get("run_id", ""), int(info.get("total_commands_processed", 0))
        elapsed_s = now_s - self._at_s
        if run_id == self._run_id and total > self._total and 0 < elapsed_s < _GAP_MAX_S:
            others = total - self._total - (own - self._own)
            acks_per_s = int(info.get("connected_slaves", 0))  # Each replica's heartbeat counts as a command.
            self.per_second = max(0, round(others / elapsed_s) - acks_per_s)
        else:
            self.per_second = int(info.get("instantaneous_ops_per_sec", 0))
        self._run_id, self._total, self._own, self._at_s = run_id, total, own, now_s
