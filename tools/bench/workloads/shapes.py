"""Measures resident memory per item for every type and size, with and without TTLs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import cache
from itertools import count

from starling.protocol.keyslot import SLOTS, key_slot
from starling.tools.bench.harness.results import Plan, Rows, row_of
from starling.tools.bench.workloads.connections import Chunk, pipelines
from starling.tools.bench.workloads.datasets import TTL_S, Dataset
from starling.tools.bench.workloads.targets import Target, encoded, fresh_targets, load, send_to_all

UNIT = " bytes"
COLLECTIONS = {
    "hash": Dataset("hash", 1),
    "hash-field-ttl": Dataset("hash", 1, field_ttl=True),
    "list": Dataset("list", 1),
    "set": Dataset("set", 1),
    "intset": Dataset("set", 1, integers=True),
    "zset": Dataset("zset", 1),
    "stream": Dataset("stream", 1),
}


def shapes(largest: int) -> dict[str, Dataset]:
    """Returns the data sets by row ID. A huge collection has `largest` elements, and the others together two
    fifths as many, or as many in a short run.
    """
    items = max(largest * 2 // 5, min(largest, 100_000))
    many = {
        "counter": Dataset("string", items, integers=True),
        "string-short": Dataset("string", items),
        "string-100": Dataset("string", items, value_bytes=(60, 160)),
        "string-1000": Dataset("string", items // 10, value_bytes=(600, 1600)),
        "hll-100": Dataset("hll", items // 25, 100),
    }
    for name, data in COLLECTIONS.items():
        many |= {f"{name}-{size}": replace(data, keys=items // size, size=size) for size in (5, 100, 500)}
    found = {}
    for name, data in many.items():
        found[f"memory:{name}"] = data = replace(data, keys=max(data.keys, 1))
        found[f"memory:{name}:ttl"] = replace(data, key_ttl=True)
    # One key's TTL makes no difference among a million elements.
    return found | {f"memory:{name}-huge": replace(data, size=largest) for name, data in COLLECTIONS.items()}


def run_shapes(plan: Plan) -> Rows:
    return measure_shapes(plan, shapes(plan.keys))


def measure_shapes(plan: Plan, datasets: Mapping[str, Dataset], *, per_key: bool = False) -> Rows:
    """Measures each selected shape once, on new servers, since a used one would reuse freed memory."""
    selected = {row_id: data for row_id, data in datasets.items() if plan.selects(row_id)}
    with closing(fresh_targets(plan.programs, len(selected))) as started:
        for (row_id, data), targets in zip(selected.items(), started, strict=True):
            items = data.size if per_key else 1
            yield row_of(row_id, UNIT, {name: each * items for name, each in per_item(targets, data).items()})


def per_item(targets: Sequence[Target], data: Dataset) -> dict[str, float]:
    """Loads the data into new servers, and returns by how many bytes per string or element each has grown."""
    # What a server allocates on the first use of a command is no cost per item.
    for target in load(targets, replace(data, keys=1, size=min(data.size, 4))):
        target.client.call("FLUSHALL", "SYNC")
    before = {target.name: target.resident_bytes() for target in send_to_all(targets, _ballast())}
    loaded = send_to_all(targets, encoded(data))
    for target in targets:
        target.data = data if target in loaded else None
    items = data.keys * data.size
    return {target.name: max(target.resident_bytes() - before[target.name], 1) / items for target in loaded}


@cache
def _ballast() -> list[Chunk]:
    """Returns pipelines that put one string with a TTL into every hash slot.

    The strings pay for the servers' fixed structures per slot, which would count against the few keys of
    large collections. They also use up the free memory left from startup, in which items would cost nothing.
    """
    values = Dataset("string", 0, value_bytes=(16, 1000))
    keys: dict[int, bytes] = {}
    for number in count():
        key = b"ballast:%d" % number
        keys[key_slot(key)] = key
        if len(keys) == SLOTS:
            break
    return list(pipelines([(b"SET", key, values.value(slot), b"EX", TTL_S)] for slot, key in keys.items()))
