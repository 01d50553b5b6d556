"""Checks that time per request and memory per item stay flat as the data grows: for each type with millions
of items, and for the forms of commands that must not read all of their data.

Each row is a figure at 10 or 100 times the base size, divided by the same figure at the base size.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

from starling.tools.bench.harness.results import Plan, Rows, row_of
from starling.tools.bench.workloads.cases import Case
from starling.tools.bench.workloads.cpu import measure
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.flat_forms import FORMS
from starling.tools.bench.workloads.shapes import COLLECTIONS, per_item
from starling.tools.bench.workloads.targets import Target, fresh_targets, load

UNIT = " times"
_SHAPES = {"string": Dataset("string", 1), "string-ttl": Dataset("string", 1, key_ttl=True), **COLLECTIONS}
_SET = ("SISMEMBER $key $member", "SADD $key $fresh", "SREM $key $fresh")
_REQUESTS = {
    "string": ("GET $key", "SET $key $new", ""),
    "string-ttl": ("GET $key", "SET $key $new EX $ttl", ""),
    "hash": ("HGET $key $member", "HSET $key $member $new", ""),
    "hash-field-ttl": ("HGET $key $member", "HEXPIRE $key $ttl FIELDS 1 $member", ""),
    "list": ("LRANGE $key -10 -1", "LPUSH $key $fresh", "RPOP $key"),
    "set": _SET,
    "intset": _SET,
    "zset": ("ZRANK $key $member", "ZINCRBY $key $n $member", ""),
    "stream": ("XRANGE $key $id + COUNT 1", "XADD $key MAXLEN $size * n $n body $new", ""),
}
"""A read, a write, and what undoes the write's growth."""
_FIGURES = ("memory", "read", "write")
_FORM_ITEMS_MIN = 1000
"""Smaller collections may be packed, and then cost more as they grow."""
_LONGER = 2
"""Measurements last this many times as long as a command's, since each row divides two of them."""


def _factors(name: str) -> tuple[int, ...]:
    return (10, 100) if name == "string-ttl" else (10,)


def _ids(name: str, factor: int) -> dict[str, str]:
    return {figure: f"flat:{name}:x{factor}:{figure}" for figure in _FIGURES}


def flatness_ids() -> list[str]:
    """Returns the IDs of all rows."""
    return [each for name in _SHAPES for factor in _factors(name) for each in _ids(name, factor).values()]


def run_flatness(plan: Plan) -> Rows:
    """Measures the selected shapes. The base size is a tenth of `plan.keys`."""
    for name in _SHAPES:
        factors = [each for each in _factors(name) if any(map(plan.selects, _ids(name, each).values()))]
        if not factors:
            continue
        with closing(fresh_targets(plan.programs, 1 + len(factors))) as started:
            base = _measure(plan, name, 1, next(started))
            for factor, targets in zip(factors, started, strict=True):
                grown = _measure(plan, name, factor, targets)
                for figure, row_id in _ids(name, factor).items():
                    growth = {server: each / base[figure][server] for server, each in grown[figure].items()}
                    if plan.selects(row_id):
                        yield row_of(row_id, UNIT, growth)


def growth_ids() -> list[str]:
    return [f"growth:{case.id}" for case in FORMS]


def run_growth(plan: Plan) -> Rows:
    """Measures each selected form with a hundredth and with a tenth of `plan.keys` items."""
    groups: dict[Dataset, list[Case]] = {}
    for case, row_id in zip(FORMS, growth_ids(), strict=True):
        if plan.selects(row_id):
            groups.setdefault(case.data, []).append(replace(case, id=row_id))
    base = max(plan.keys // 100, _FORM_ITEMS_MIN)
    with closing(fresh_targets(plan.programs, 1 if groups else 0)) as started:
        for targets in started:
            for data, cases in groups.items():
                small, large = (_costs(plan, cases, _sized(data, n), targets) for n in (base, 10 * base))
                for case, before, after in zip(cases, small, large, strict=True):
                    growth = {name: each / before[name] for name, each in after.items() if before.get(name)}
                    yield row_of(case.id, UNIT, growth)


def _sized(data: Dataset, items: int) -> Dataset:
    return replace(data, keys=items) if data.kind == "string" else replace(data, size=items)


def _costs(plan: Plan, cases: list[Case], data: Dataset, targets: Sequence[Target]) -> list[dict[str, float]]:
    """Returns each case's lowest CPU time per request, by server."""
    rows = [measure(plan, replace(case, data=data), load(targets, data)) for case in cases]
    return [{name: min(each[name].value for each in row.rounds) for name in row.rounds[0]} for row in rows]


def _measure(plan: Plan, name: str, factor: int, targets: Sequence[Target]) -> dict[str, dict[str, float]]:
    data = _sized(_SHAPES[name], max(plan.keys // 10, 1) * factor)
    memory = per_item(targets, data)
    loaded = [target for target in targets if target.data == data]
    read, write, undo = _REQUESTS[name]
    cases = [Case("read", read), Case("write", write, undo)]
    costs = _costs(replace(plan, seconds=plan.seconds * _LONGER), cases, data, loaded)
    return dict(zip(_FIGURES, (memory, *costs), strict=True))
