"""Measures the CPU time of the BF commands and the memory of filters, beside a Redis with RedisBloom.

A row's ID ends with the number of items in each filter, which is half of its capacity.
"""

from __future__ import annotations

from dataclasses import replace

from starling.tools.bench.harness.peers import with_modules_server
from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.workloads.cases import Case, on, repeated
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.shapes import measure_shapes

TITLE = "Bloom filters"

_SMALL = {"50": Dataset("bloom", 5000, 50)}
_SIZES = _SMALL | {"50k": Dataset("bloom", 10, 50_000)}
_TEN = repeated("$fresh", 10)

CASES = [
    *on(
        _SIZES,
        Case("bf.reserve", "BF.RESERVE $tmp 0.01 $size", "DEL $tmp"),
        Case("bf.scandump", "BF.SCANDUMP $key 1", depth=1),
        Case("bf.exists", "BF.EXISTS $key $member"),
        Case("bf.exists:absent", "BF.EXISTS $key $fresh", misses=True),
        Case("bf.mexists", f"BF.MEXISTS $key {repeated('$member', 10)}"),
        Case("bf.add:present", "BF.ADD $key $member", misses=True),
        Case("bf.add", "BF.ADD $key $fresh", alters=True),
        Case("bf.madd", f"BF.MADD $key {_TEN}", alters=True),
        Case("bf.insert", f"BF.INSERT $key CAPACITY 1000 ERROR 0.001 ITEMS {_TEN}", alters=True),
    ),
    *on(
        _SMALL,
        Case("bf.add:create", "BF.ADD $tmp $fresh", "DEL $tmp"),
        Case("bf.card", "BF.CARD $key"),
        Case("bf.info", "BF.INFO $key"),
        Case("bf.debug", "BF.DEBUG $key"),
        Case("bf.loadchunk", "BF.LOADCHUNK $key 100 $new", alters=True),
    ),
]
_SHAPES = {f"bf.memory:{name}": data for name, data in _SIZES.items()}


def ids() -> list[str]:
    return [*(case.id for case in CASES), *_SHAPES]


def run(plan: Plan) -> Rows:
    """Measures the selected rows. Those of memory have five times `plan.keys` items."""
    plan = replace(plan, programs=with_modules_server(plan.programs))
    yield from run_cases(plan, CASES)
    items = plan.keys * 5
    sized = {row_id: replace(data, keys=max(items // data.size, 1)) for row_id, data in _SHAPES.items()}
    yield from measure_shapes(plan, sized, per_key=True)
