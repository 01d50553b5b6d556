"""Measures the CPU time of the JSON commands and the memory of documents, beside a Redis with RedisJSON.

A row's ID ends with the size of its documents. `Dataset.document()` defines their contents.
"""

from __future__ import annotations

from dataclasses import replace

from starling.tools.bench.harness.peers import with_modules_server
from starling.tools.bench.harness.results import Plan, Rows
from starling.tools.bench.workloads.cases import Case, on
from starling.tools.bench.workloads.cpu import run_cases
from starling.tools.bench.workloads.datasets import Dataset
from starling.tools.bench.workloads.shapes import measure_shapes

COUNTER = "json.numincrby"
TENFOLD = {"200b": "2kb", "1kb": "10kb", "10kb": "100kb", "100kb": "1mb"}
"""The pairs of sizes at which the costs of a counter are compared."""

_ITEMS = {"200b": 1, "1kb": 6, "2kb": 12, "10kb": 60, "100kb": 600, "1mb": 6000}
_MAIN_SIZES = ("200b", "10kb", "1mb")
_ALL_ITEMS = 30_000
"""Each data set has this many items, so that the processor's caches favor no size."""


def _sets(*sizes: str, visited: bool = True, siblings: int = 1) -> dict[str, Dataset]:
    data = Dataset("json", 0, visited=visited, siblings=siblings)
    return {size: replace(data, keys=_ALL_ITEMS // _ITEMS[size], size=_ITEMS[size]) for size in sizes}


def _whole(*cases: Case, visited: bool) -> list[Case]:
    """The largest documents are not pipelined, because that would measure the growth of client buffers."""
    sized = on(_sets(*_MAIN_SIZES, visited=visited), *cases)
    return [replace(case, depth=1) if case.id.endswith(":1mb") else case for case in sized]


_PATH = "$.items[$index]"
_ITEM = f"$key {_PATH}"
_SET_WHOLE, _GET_NAME = "JSON.SET $key $ $document", f"JSON.GET {_ITEM}.name"
_RESET_NAME = f'JSON.SET {_ITEM}.name "$value"'
_ADD_EXTRA, _DELETE_EXTRA = f"JSON.SET {_ITEM}.extra $n", f"JSON.DEL {_ITEM}.extra"
_NEW_ITEM = '{"name":"$new","stock":5,"price":9.95,"tags":["new"]}'
_APPEND, _POP = f"JSON.ARRAPPEND $key $.items {_NEW_ITEM}", "JSON.ARRPOP $key $.items"

CASES = [
    *_whole(Case("json.set:whole", _SET_WHOLE), Case("json.get:whole", "JSON.GET $key"), visited=False),
    *_whole(
        Case("json.get:whole:visited", "JSON.GET $key"),
        Case("json.get:first", f"{_SET_WHOLE}; {_GET_NAME}"),
        visited=True,
    ),
    *on(
        _sets(*_ITEMS), Case(COUNTER, f"JSON.NUMINCRBY {_ITEM}.stock $n", f"JSON.NUMINCRBY {_ITEM}.stock -$n")
    ),
    *on(
        _sets(*_MAIN_SIZES),
        Case("json.get:member", _GET_NAME),
        Case("json.set:member", f'JSON.SET {_ITEM}.name "$new"', _RESET_NAME),
        Case("json.arrappend", _APPEND, _POP),
        Case("json.arrpop", _POP, before=_APPEND),
        Case("json.get:filter", "JSON.GET $key $.items[?(@.line==$index)].name"),
        Case("json.get:descent", "JSON.GET $key $..width"),
        Case(
            "json.merge",
            f'JSON.MERGE {_ITEM} {{"name":"$new","size":{{"unit":"inch"}}}}',
            f'JSON.MERGE {_ITEM} {{"name":"$value","size":{{"unit":"cm"}}}}',
        ),
    ),
    *on(
        _sets("10kb"),
        Case("json.del", _DELETE_EXTRA, before=_ADD_EXTRA),
        Case("json.forget", f"JSON.FORGET {_ITEM}.extra", before=_ADD_EXTRA),
        Case("json.clear", f"JSON.CLEAR {_ITEM}.extra", _DELETE_EXTRA, _ADD_EXTRA),
        Case("json.nummultby", f"JSON.NUMMULTBY {_ITEM}.price 2", f"JSON.NUMMULTBY {_ITEM}.price 0.5"),
        Case("json.numpowby", f"JSON.NUMPOWBY {_ITEM}.extra 2", _DELETE_EXTRA, _ADD_EXTRA),
        Case("json.toggle", f"JSON.TOGGLE {_ITEM}.active", f"JSON.TOGGLE {_ITEM}.active"),
        Case("json.strappend", f'JSON.STRAPPEND {_ITEM}.name "$new"', _RESET_NAME),
        Case("json.arrinsert", f"JSON.ARRINSERT $key $.items 30 {_NEW_ITEM}", f"{_POP} 30"),
        Case("json.arrtrim", "JSON.ARRTRIM $key $.items 0 $last", before=_APPEND),
        Case("json.arrindex", f'JSON.ARRINDEX {_ITEM}.tags "sale"'),
        Case("json.arrlen", "JSON.ARRLEN $key $.items"),
        Case("json.strlen", f"JSON.STRLEN {_ITEM}.name"),
        Case("json.objlen", f"JSON.OBJLEN {_ITEM}"),
        Case("json.objkeys", f"JSON.OBJKEYS {_ITEM}"),
        Case("json.type", f"JSON.TYPE {_ITEM}.price"),
        Case("json.resp", f"JSON.RESP {_ITEM}"),
        Case("json.debug-memory", f"JSON.DEBUG MEMORY {_ITEM}"),
    ),
    *on(
        _sets("10kb", siblings=2),
        Case("json.mget", f"JSON.MGET $key $key+1 {_PATH}.name"),
        Case(
            "json.mset",
            f"JSON.MSET {_ITEM}.extra $n $key+1 {_PATH}.extra $n",
            f"{_DELETE_EXTRA}; JSON.DEL $key+1 {_PATH}.extra",
        ),
    ),
]

_SHAPES = {
    f"json.memory:{state}:{size}": data
    for state in ("new", "visited")
    for size, data in _sets(*_MAIN_SIZES, visited=state == "visited").items()
}


def document_ids() -> list[str]:
    return [*(case.id for case in CASES), *_SHAPES]


def run_documents(plan: Plan) -> Rows:
    """Measures the selected rows. Those of memory have 50 MB of text if `plan.keys` is a million."""
    plan = replace(plan, programs=with_modules_server(plan.programs))
    yield from run_cases(plan, CASES)
    items = plan.keys * 3 // 10
    sized = {row_id: replace(data, keys=max(items // data.size, 1)) for row_id, data in _SHAPES.items()}
    yield from measure_shapes(plan, sized, per_key=True)
