"""Measures the CPU time of the TOPK commands, beside a Redis with RedisBloom.

A row's ID ends with the number of items that each sketch has counted. It lists a fifth of them.
"""

from __future__ import annotations

from functools import partial

from starling.tools.bench.workloads.cases import Case, on, repeated
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.sketches import Sketches, run_beside_modules

TITLE = "Top-k"

_sketches = partial(Sketches, "topk", add="TOPK.INCRBY", counted=True)
_SIZES: dict[str, Dataset] = {
    "50": _sketches(2000, 50, create="TOPK.RESERVE 10"),
    "5k": _sketches(10, 5000, create="TOPK.RESERVE 1000 4000 5 0.9"),
}

CASES = on(
    _SIZES,
    Case("topk.reserve", "TOPK.RESERVE $tmp $size", "DEL $tmp"),
    Case("topk.add", "TOPK.ADD $key $member", alters=True, misses=True),
    Case("topk.add:ten", f"TOPK.ADD $key {repeated('$member', 10)}", alters=True, misses=True),
    Case("topk.incrby", "TOPK.INCRBY $key $member 5", alters=True, misses=True),
    Case("topk.query", f"TOPK.QUERY $key {repeated('$member', 10)}", misses=True),
    Case("topk.count", f"TOPK.COUNT $key {repeated('$member', 10)}", misses=True),
    Case("topk.list", "TOPK.LIST $key WITHCOUNT"),
    Case("topk.info", "TOPK.INFO $key"),
)
run = partial(run_beside_modules, CASES)


def ids() -> list[str]:
    return [case.id for case in CASES]
