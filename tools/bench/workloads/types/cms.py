"""Measures the CPU time of the CMS commands, beside a Redis with RedisBloom.

A row's ID ends with the width of each sketch, which is also its number of items.
"""

from __future__ import annotations

from functools import partial

from starling.tools.bench.workloads.cases import Case, on, repeated
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.sketches import Sketches, run_beside_modules

TITLE = "Count-min sketches"

_sketches = partial(Sketches, "cms", siblings=3, add="CMS.INCRBY", counted=True)
_SIZES: dict[str, Dataset] = {
    "50": _sketches(2000, 50, create="CMS.INITBYDIM 50 5"),
    "20k": _sketches(5, 20_000, create="CMS.INITBYDIM 20000 10"),
}

CASES = [
    *on(
        _SIZES,
        Case("cms.initbydim", "CMS.INITBYDIM $tmp $size 5", "DEL $tmp"),
        Case("cms.incrby", "CMS.INCRBY $key $member 1", alters=True),
        Case("cms.incrby:ten", f"CMS.INCRBY $key {repeated('$member $n', 10)}", alters=True),
        Case("cms.query", "CMS.QUERY $key $member"),
        Case("cms.query:ten", f"CMS.QUERY $key {repeated('$member', 10)}"),
        Case("cms.merge", "CMS.MERGE $key 2 $key+1 $key+2 WEIGHTS 1 3", alters=True),
        Case("cms.info", "CMS.INFO $key"),
    ),
    Case("cms.initbyprob:50", "CMS.INITBYPROB $tmp 0.04 0.01", "DEL $tmp", data=_SIZES["50"]),
    Case("cms.initbyprob:20k", "CMS.INITBYPROB $tmp 0.0001 0.01", "DEL $tmp", data=_SIZES["20k"]),
]
run = partial(run_beside_modules, CASES)


def ids() -> list[str]:
    return [case.id for case in CASES]
