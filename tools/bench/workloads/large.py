"""Measures the CPU time and the added peak memory of single commands on huge values."""

from __future__ import annotations

import math
from contextlib import closing
from typing import TypeAlias

from starling.tools.bench.harness.results import Plan, Rows, row_of
from starling.tools.bench.harness.servers import cpu_s
from starling.tools.bench.workloads.cases import Batch, Batches, Case
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.targets import Target, fresh_targets, load

CPU, PEAK = "cpu", "peak"
_UNITS = {CPU: " ms", PEAK: " MB"}
_PEAK_MIN_MB = 1.0
"""Smaller peaks count as this much, because a ratio between them would be noise."""

_Figures: TypeAlias = dict[str, float]


def large_cases(size: int) -> list[Case]:
    """Returns the commands, on collections of `size` elements. LCS gets 4 kB strings for a million."""
    text_bytes = 4 * math.isqrt(size)
    texts = Dataset("string", 1, value_bytes=(text_bytes, text_bytes), siblings=2)
    sets, sorted_sets = Dataset("set", 1, size, siblings=2), Dataset("zset", 1, size)
    return [
        Case("large:sort", "SORT $key DESC", data=Dataset("list", 1, size, integers=True)),
        Case("large:copy", "COPY $key $tmp", data=sorted_sets),
        Case("large:dump-list", "DUMP $key", data=Dataset("list", 1, size)),
        Case("large:dump-hash", "DUMP $key", data=Dataset("hash", 1, size)),
        Case(
            "large:xreadgroup",
            "XREADGROUP GROUP workers alice STREAMS $key >",
            data=Dataset("stream", 1, size, group="new"),
        ),
        Case(
            "large:geosearch",
            "GEOSEARCH $key FROMLONLAT 13.15 52.09 BYRADIUS 5 km ASC WITHDIST",
            data=Dataset("geo", 1, size),
        ),
        Case("large:sinter", "SINTER $key $key+1", data=sets),
        Case("large:sunionstore", "SUNIONSTORE $tmp $key $key+1", data=sets),
        Case("large:sdiffstore", "SDIFFSTORE $tmp $key $key+1", data=sets),
        Case(
            "large:zunionstore", "ZUNIONSTORE $tmp 2 $key $key+1", data=Dataset("zset", 1, size, siblings=2)
        ),
        Case("large:lcs", "LCS $key $key+1", data=texts),
    ]


def large_ids(size: int) -> list[str]:
    """Returns the IDs of all rows."""
    return [f"{case.id}:{figure}" for case in large_cases(size) for figure in _UNITS]


def run_large(plan: Plan) -> Rows:
    """Runs each selected command once, on new servers, since memory freed earlier would hide its peak."""
    cases = [each for each in large_cases(plan.keys) if any(plan.selects(f"{each.id}:{f}") for f in _UNITS)]
    with closing(fresh_targets(plan.programs, len(cases))) as started:
        for case, targets in zip(cases, started, strict=True):
            (batch,) = Batches(case, {}).make(1)
            found = {target.name: _measure(target, batch) for target in load(targets, case.data)}
            for figure, unit in _UNITS.items():
                row_id = f"{case.id}:{figure}"
                values = {name: of[figure] for name, of in found.items() if figure in of}
                if values and plan.selects(row_id):
                    yield row_of(row_id, unit, values)


def _measure(target: Target, batch: Batch) -> _Figures:
    before_s, before_bytes = cpu_s(target.client), target.reset_peak()
    target.send(batch.timed)
    figures = {CPU: (cpu_s(target.client) - before_s) * 1000}
    if before_bytes is not None:
        figures[PEAK] = max((target.peak_bytes() - before_bytes) / 1e6, _PEAK_MIN_MB)
    return figures
