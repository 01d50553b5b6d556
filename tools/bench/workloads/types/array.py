"""Measures the CPU time of the AR commands and the memory of arrays, beside Redis 8.8.

A row's ID ends with the number of elements in each array, after `n` for integers and `d` for decimals.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import batched

from starling.tools.bench.harness.peers import with_newest_redis
from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.harness.servers import Program
from starling.tools.bench.workloads.cases import Case, on, repeated
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.datasets import Dataset, Request, scramble
from starling.tools.bench.workloads.shapes import measure_shapes

TITLE = "Arrays"


@dataclass(frozen=True)
class Arrays(Dataset):
    """Arrays whose cursor is at their end."""

    decimals: bool = False
    stride: int = 1
    """The distance between two indexes."""

    def value(self, number: int) -> bytes:
        return b"%.2f" % (scramble(number) % 100_000 / 100) if self.decimals else super().value(number)

    def requests(self) -> Iterator[Request]:
        for number in range(self.keys):
            for some in batched(range(self.size), 250, strict=False):
                pairs = ((each * self.stride, self.value(number * self.size + each)) for each in some)
                yield (b"ARMSET", self.key(number), *(arg for pair in pairs for arg in pair))
            yield (b"ARSEEK", self.key(number), self.size * self.stride)


_SMALL, _LARGE = Arrays("array", 2000, 50), Arrays("array", 4, 50_000)
_SIZES: dict[str, Dataset] = {"50": _SMALL, "50k": _LARGE}
_NUMBERS: dict[str, Dataset] = {
    "n50": replace(_SMALL, integers=True),
    "n50k": replace(_LARGE, integers=True),
    "d50k": replace(_LARGE, decimals=True),
}
_REFILL = f"ARSET $key $index {repeated('$value', 10)}"

CASES = [
    *on(
        _SIZES,
        Case("arget", "ARGET $key $index"),
        Case("armget", f"ARMGET $key {repeated('$index', 10)}"),
        Case("argetrange", "ARGETRANGE $key $index $index+39"),
        Case("arscan", "ARSCAN $key $index $index+39"),
        Case("arlastitems", "ARLASTITEMS $key 40"),
        Case("arinfo", "ARINFO $key FULL"),
        Case("argrep:match", "ARGREP $key - + MATCH $value"),
        Case("argrep:nocase", "ARGREP $key - + EXACT $value NOCASE"),
        Case("argrep:glob", "ARGREP $key - + GLOB $value*"),
        Case("argrep:re", "ARGREP $key - + RE ^[a-m]+_[a-z]"),
        Case("arop:match", "AROP $key 0 $last MATCH $value"),
        Case("ardel", "ARDEL $key $index", "ARSET $key $index $value"),
        Case("ardelrange", "ARDELRANGE $key $index $index+9", _REFILL),
        Case("arinsert", "ARINSERT $key $new", "ARDELRANGE $key $size 99999999; ARSEEK $key $size"),
        Case("arset", "ARSET $key $index $new", alters=True, misses=True),
        Case("armset", f"ARMSET $key {repeated('$index $new', 10)}", alters=True, misses=True),
        Case("arring", f"ARRING $key $size {repeated('$new', 3)}", alters=True),
        Case("arseek", "ARSEEK $key $index", alters=True),
    ),
    *on(
        {"50": _SMALL},
        Case("arlen", "ARLEN $key"),
        Case("arcount", "ARCOUNT $key"),
        Case("arnext", "ARNEXT $key"),
        Case("arset:create", f"ARSET $tmp 0 {repeated('$new', 10)}", "DEL $tmp"),
    ),
    *on(
        _NUMBERS,
        *(Case(f"arop:{name.lower()}", f"AROP $key 0 $last {name}") for name in ("SUM", "MAX", "OR", "USED")),
    ),
]
_SHAPES = {
    "array.memory:5": replace(_SMALL, size=5),
    **{f"array.memory:{name}": data for name, data in (_SIZES | _NUMBERS).items()},
    "array.memory:sparse-n50k": replace(_LARGE, integers=True, stride=1000),
    "array.memory:long-50k": replace(_LARGE, value_bytes=(60, 400)),
}


def ids() -> list[str]:
    return [*(case.id for case in CASES), *_SHAPES]


def run(plan: Plan) -> Rows:
    """Measures the selected rows. Those of memory have `plan.keys` elements."""
    *builds, redis = with_newest_redis(plan.programs, (8, 8))[0]
    plan = replace(plan, programs=[*builds, Program("Redis", redis.command)])
    yield from run_cases(plan, CASES)
    sized = {row_id: replace(data, keys=max(plan.keys // data.size, 1)) for row_id, data in _SHAPES.items()}
    yield from measure_shapes(plan, sized)
