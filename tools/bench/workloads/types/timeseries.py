"""Measures the CPU time of the TS commands that name keys, and the memory of series, beside RedisTimeSeries.

A row's ID ends with the number of samples in each series. *Regular* series are gauges that seldom change,
sampled every second. *Noisy* ones have full-precision values, and timestamps that are up to 50 ms late.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

from starling.tools.bench.harness.peers import with_modules_server
from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.workloads.cases import Case, on
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.datasets import Dataset, Request, scramble
from starling.tools.bench.workloads.shapes import measure_shapes

TITLE = "Time series"

_START_MS = 1_700_000_000_000


@dataclass(frozen=True)
class Series(Dataset):
    is_noisy: bool = True
    has_rule: bool = False

    def value(self, number: int) -> bytes:
        return (
            b"%r" % (scramble(number) / 2**32 * 99.7)
            if self.is_noisy
            else b"%d" % (scramble(number // 200) % 90)
        )

    def entry_id(self, element: int) -> bytes:
        """Returns a timestamp."""
        return b"%d" % (_START_MS + 1000 * element + self.is_noisy * scramble(element) % 50)

    def _collection(self, key: bytes, first: int) -> Iterator[Request]:
        yield (
            b"TS.CREATE",
            key,
            b"DUPLICATE_POLICY",
            b"LAST",
            b"LABELS",
            b"sensor",
            key,
            b"unit",
            b"celsius",
        )
        if self.has_rule:
            yield (b"TS.CREATE", b"{%b}:minutes" % key)
            yield (b"TS.CREATERULE", key, b"{%b}:minutes" % key, b"AGGREGATION", b"avg", 60_000)
        for start in range(0, self.size, 250):
            samples = range(start, min(start + 250, self.size))
            yield (
                b"TS.MADD",
                *(each for at in samples for each in (key, self.entry_id(at), self.value(first + at))),
            )


_SMALL: dict[str, Dataset] = {"50": Series("timeseries", 2000, 50)}
_SIZES = _SMALL | {"20k": Series("timeseries", 10, 20_000)}
_MILLION: dict[str, Dataset] = {
    "regular:1m": Series("timeseries", 1, 1_000_000, is_noisy=False),
    "noisy:1m": Series("timeseries", 1, 1_000_000),
}
_ADD = "TS.ADD $key $next_id $new"
_PAIR = "TS.CREATE $tmp; TS.CREATE $tmp+1"
_RULE = "TS.CREATERULE $tmp $tmp+1 AGGREGATION avg 1000"
_AGGREGATIONS = [
    Case(f"ts.range:{name}:{samples}", f"TS.RANGE $key - + AGGREGATION {name} {samples}000", depth=1)
    for name in ("avg", "max", "count", "std.s", "twa")
    for samples in (10, 100, 10_000)
]

CASES = [
    *on(
        _SIZES,
        Case("ts.get", "TS.GET $key"),
        Case("ts.info", "TS.INFO $key"),
        Case("ts.range", "TS.RANGE $key $id $id+20"),
        Case("ts.range:avg", "TS.RANGE $key $id $id+20 AGGREGATION avg 5000"),
        Case("ts.range:all", "TS.RANGE $key - +", depth=1),
        Case("ts.revrange", "TS.REVRANGE $key - + COUNT 10"),
        Case("ts.add:replace", "TS.ADD $key $id $new", alters=True),
        Case("ts.del", "TS.DEL $key $id $id", "TS.ADD $key $id $value"),
        Case("ts.add", _ADD, alters=True),
        Case("ts.madd", "TS.MADD " + " ".join(["$key * $new"] * 10), alters=True),
        Case("ts.incrby", "TS.INCRBY $key $n TIMESTAMP $next_id", alters=True),
        Case("ts.decrby", "TS.DECRBY $key $n TIMESTAMP $next_id", alters=True),
    ),
    *on({"50": Series("timeseries", 20, 50, has_rule=True)}, Case("ts.add:compacted", _ADD, alters=True)),
    *on(
        _SMALL,
        Case("ts.create", "TS.CREATE $tmp RETENTION 60000 LABELS sensor $tmp unit celsius", "DEL $tmp"),
        Case("ts.alter", "TS.ALTER $key RETENTION 0 LABELS sensor $key unit celsius"),
        Case("ts.createrule", _RULE, "DEL $tmp $tmp+1", _PAIR),
        Case("ts.deleterule", "TS.DELETERULE $tmp $tmp+1", "DEL $tmp $tmp+1", f"{_PAIR}; {_RULE}"),
    ),
    *on(_MILLION, *_AGGREGATIONS),
]
_SHAPES = {
    f"ts.memory:{kind}:{name}": Series(data.kind, data.keys, data.size, is_noisy=kind == "noisy")
    for kind in ("regular", "noisy")
    for name, data in _SIZES.items()
}


def ids() -> list[str]:
    return [*(case.id for case in CASES), *_SHAPES]


def run(plan: Plan) -> Rows:
    """Measures the selected rows. Those of memory have five times `plan.keys` samples."""
    plan = replace(plan, programs=with_modules_server(plan.programs))
    yield from run_cases(plan, CASES)
    count = plan.keys * 5
    sized = {row_id: replace(data, keys=max(count // data.size, 1)) for row_id, data in _SHAPES.items()}
    yield from measure_shapes(plan, sized, per_key=True)
