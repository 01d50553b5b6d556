"""Measures the CPU time of the CF commands, beside a Redis with RedisBloom.

A row's ID ends with the number of items in each filter, which is a quarter of its capacity.
"""

from __future__ import annotations

from functools import partial

from starling.tools.bench.workloads.cases import Case, on, repeated
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.sketches import Sketches, run_beside_modules

TITLE = "Cuckoo filters"

_SIZES: dict[str, Dataset] = {
    "50": Sketches("cuckoo", 5000, 50, create="CF.RESERVE 200", add="CF.INSERT ITEMS"),
    "50k": Sketches("cuckoo", 10, 50_000, create="CF.RESERVE 200000", add="CF.INSERT ITEMS"),
}
_TEN = repeated("$fresh", 10)
_DELETE_TEN = ";".join(f"CF.DEL $key $fresh+{offset}" for offset in range(10))

CASES = on(
    _SIZES,
    Case("cf.reserve", "CF.RESERVE $tmp $size", "DEL $tmp"),
    Case("cf.add", "CF.ADD $key $fresh", "CF.DEL $key $fresh", alters=True),
    Case("cf.addnx", "CF.ADDNX $key $member", misses=True),
    Case("cf.insert", f"CF.INSERT $key ITEMS {_TEN}", _DELETE_TEN, alters=True),
    Case("cf.insertnx", f"CF.INSERTNX $key ITEMS {repeated('$member', 10)}", misses=True),
    Case("cf.del", "CF.DEL $key $member", "CF.ADD $key $member", alters=True),
    Case("cf.compact", "CF.COMPACT $key"),
    Case("cf.exists", "CF.EXISTS $key $member"),
    Case("cf.mexists", f"CF.MEXISTS $key {repeated('$member', 10)}"),
    Case("cf.count", "CF.COUNT $key $member"),
    Case("cf.info", "CF.INFO $key"),
    Case("cf.debug", "CF.DEBUG $key"),
    Case("cf.scandump", "CF.SCANDUMP $key 1", depth=1),
    Case("cf.loadchunk", "CF.LOADCHUNK $key 100 $new", alters=True),
)
run = partial(run_beside_modules, CASES)


def ids() -> list[str]:
    return [case.id for case in CASES]
