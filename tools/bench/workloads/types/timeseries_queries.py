"""Measures the CPU time of the queries that select time series by labels, beside RedisTimeSeries.

A row's ID has the number of series that match, and ends with the number in the database.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from starling.tools.bench.harness.peers import with_modules_server
from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.workloads.cases import Case, on
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.datasets import Dataset, Request, scramble

TITLE = "Time series: label queries"


@dataclass(frozen=True)
class Labelled(Dataset):
    """Series with `size` samples. Each of 1,000 hosts has the same number, and so has each of 10 metrics."""

    others: int = 0
    """The number of strings for each series."""

    def requests(self) -> Iterator[Request]:
        for number in range(self.keys):
            key, host = self.key(number), number % 1000
            labels = b"id", key, b"host", host, b"rack", host % 10, b"metric", number // 1000 % 10
            yield (b"TS.CREATE", key, b"LABELS", *labels)
            samples = ((key, 1000 * at, scramble(number + at) % 1000) for at in range(self.size))
            yield (b"TS.MADD", *[each for sample in samples for each in sample])
            if self.others:
                yield (b"MSET", *[b"{%d}%d" % (number, at // 2) for at in range(2 * self.others)])


_MANY: dict[str, Dataset] = {"100k": Labelled("timeseries", 100_000, 1, standalone=True, others=10)}
_LONG: dict[str, Dataset] = {"10k": Labelled("timeseries", 10_000, 100, standalone=True)}
_AVERAGES = "- + AGGREGATION avg 10000"

CASES = [
    *on(
        _MANY,
        Case("ts.queryindex:1", "TS.QUERYINDEX id=$key"),
        Case("ts.queryindex:10", "TS.QUERYINDEX metric=0 host=0"),
        Case("ts.queryindex:1k", "TS.QUERYINDEX metric=0 rack=0", depth=1),
        Case("ts.mget:1", "TS.MGET FILTER id=$key"),
        Case("ts.mget:100", "TS.MGET WITHLABELS FILTER host=0"),
        Case("ts.mrange:1", "TS.MRANGE - + FILTER id=$key"),
    ),
    *on(
        _LONG,
        Case("ts.mrange:10", "TS.MRANGE - + SELECTED_LABELS metric FILTER host=0"),
        Case("ts.mrevrange:10", "TS.MREVRANGE - + COUNT 5 FILTER host=0"),
        Case("ts.mrange:avg:10", f"TS.MRANGE {_AVERAGES} FILTER host=0"),
        Case("ts.mrange:group:10", "TS.MRANGE - + FILTER host=0 GROUPBY host REDUCE max"),
        Case("ts.mrange:group:1k", f"TS.MRANGE {_AVERAGES} FILTER metric=0 GROUPBY rack REDUCE sum", depth=1),
    ),
]


def ids() -> list[str]:
    return [case.id for case in CASES]


def run(plan: Plan) -> Rows:
    yield from run_cases(replace(plan, programs=with_modules_server(plan.programs)), CASES)
