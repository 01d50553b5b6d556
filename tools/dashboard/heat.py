"""Collects keys, memory or load per slot, by which the dashboard can colour its ring."""

from __future__ import annotations

import threading
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any, NamedTuple

from starling.tools.lib.errors import AdminError
from starling.tools.lib.live.monitor import ClusterMonitor
from starling.tools.lib.nodes.slot_usage import SlotStats, growth, measured_bytes, slot_stats
from starling.tools.lib.nodes.slots import SLOT_COUNT
from starling.tools.lib.nodes.topology import Member

SLOTS_PER_SEGMENT = 64
METRICS = {"keys": "key-count", "memory": "memory-bytes", "load": "cpu-usec"}
_REUSED_S = 2.0
"""Several browser tabs share one reading, because a reading costs each primary some milliseconds."""
_PAUSE_FACTOR = 10
"""Measuring memory visits every key, so it is repeated only after this many times as long as it took."""
_BASELINE_MAX_S = 30.0
"""An older reading of the CPU counters is not used for the current load."""
_THREADS = 16
_ENABLE = "CONFIG SET cluster-slot-stats-enabled yes"
_NO_SIZES = f"A node does not report the memory of its slots. If it has the setting, run: {_ENABLE}"


class _Reading(NamedTuple):
    """One primary's value for each of its slots, and a remark for the user if values are missing."""

    values: Mapping[int, float]
    remark: str = ""


class Heat:
    """Reads CLUSTER SLOT-STATS from all primaries on demand."""

    def __init__(self, monitor: ClusterMonitor) -> None:
        self._monitor = monitor
        self._lock = threading.Lock()
        self._latest: dict[str, tuple[float, dict[str, Any]]] = {}
        """For each metric, when its reading expires, and that reading."""
        self._baselines: dict[str, tuple[float, SlotStats]] = {}

    def to_json(self, metric: str) -> dict[str, Any]:
        """Returns the metric's sum for each segment of the ring, the slot with the highest value, and
        remarks. A segment without data is None. Load is in CPU microseconds per second. Raises AdminError.
        """
        if metric not in METRICS:
            raise AdminError(f"The metric must be one of {', '.join(METRICS)}")
        with self._lock:
            started_s = time.monotonic()
            if metric not in self._latest or started_s >= self._latest[metric][0]:
                found = self._collect(metric)
                pause_s = _PAUSE_FACTOR * (time.monotonic() - started_s) if metric == "memory" else 0
                self._latest[metric] = time.monotonic() + max(_REUSED_S, pause_s), found
            return self._latest[metric][1]

    def _collect(self, metric: str) -> dict[str, Any]:
        owners = [member for member in self._monitor.members if member.slots]
        with ThreadPoolExecutor(_THREADS) as pool:
            readings = list(pool.map(lambda member: self._read(member, metric), owners))
        values = {slot: value for reading in readings for slot, value in reading.values.items()}
        segments: list[float | None] = [None] * (SLOT_COUNT // SLOTS_PER_SEGMENT)
        for slot, value in values.items():
            segments[slot // SLOTS_PER_SEGMENT] = (segments[slot // SLOTS_PER_SEGMENT] or 0) + value
        top = max(values, key=values.__getitem__, default=None)
        return {
            "metric": metric,
            "segments": [None if each is None else round(each) for each in segments],
            "top": {"slot": top, "value": round(values[top])} if top is not None and values[top] else None,
            "remarks": sorted({reading.remark for reading in readings} - {""}),
        }

    def _read(self, member: Member, metric: str) -> _Reading:
        silent = _Reading({}, f"{self._monitor.name(member)} does not answer.")
        if self._monitor.state(member) in ("paused", "FAIL", "PFAIL"):
            return silent
        try:
            with closing(self._monitor.client(member)) as client:
                if metric == "memory":
                    sizes = measured_bytes(client, member.slots)
                    return _Reading(sizes) if sizes else _Reading({}, _NO_SIZES)
                stats = slot_stats(client)
        except AdminError:
            return silent
        if not stats:
            return _Reading({}, "A node lacks or refuses CLUSTER SLOT-STATS.")
        if values := _column(stats, METRICS[metric]):
            return self._rates(member, stats) if metric == "load" else _Reading(values)
        return _Reading({}, f"To measure load, run on each node: {_ENABLE}")

    def _rates(self, member: Member, stats: SlotStats) -> _Reading:
        now_s = time.monotonic()
        before_s, before = self._baselines.get(member.id, (now_s, {}))
        self._baselines[member.id] = now_s, stats
        if not 0 < now_s - before_s <= _BASELINE_MAX_S:
            return _Reading({}, "Measuring ...")
        grown = growth(before, stats, METRICS["load"])
        return _Reading({slot: usec / (now_s - before_s) for slot, usec in grown.items()})


def _column(stats: SlotStats, name: str) -> dict[int, float]:
    return {slot: metrics[name] for slot, metrics in stats.items() if name in metrics}
