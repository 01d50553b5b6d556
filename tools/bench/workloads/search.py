"""Measures Search's queries, indexed writes, builds and memory, beside a Redis with RediSearch.

A row's ID ends with the number of documents.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from functools import cache, cached_property, partial
from itertools import count, islice
from typing import TypeAlias

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness.peers import with_modules_server
from starling.tools.bench.harness.results import TIMES, Plan, Row, Rows, row_of
from starling.tools.bench.harness.servers import LOAD_CORE, STARLING, cpu_s
from starling.tools.bench.workloads import cpu, shapes
from starling.tools.bench.workloads.cases import PIPELINE
from starling.tools.bench.workloads.connections import TIMEOUT_S, exchange, pipelines
from starling.tools.bench.workloads.datasets import Request
from starling.tools.bench.workloads.search_data import (
    DIMENSIONS,
    NEIGHBORS,
    QUERIES,
    SCHEMA,
    USERS,
    embeddings,
    knn,
    product,
    request,
)
from starling.tools.bench.workloads.targets import Target, fresh_targets, send_to_all
from starling.tools.lib.errors import AdminError

SIZES = {"25k": 25_000, "100k": 100_000, "250k": 250_000}
_FIELD_ROWS = {
    "build": "build of an index of tags, numbers and text",
    "memory": "memory of an index of tags, numbers and text",
    **{name: f"query for {text}" for name, (text, _) in QUERIES.items()},
    "write": "HSET of six indexed fields",
}
_FLAT_ROWS = {
    "flat-build": "build of a FLAT index",
    "flat-memory": "memory of a FLAT index",
    "flat-knn": "exact KNN",
    "flat-filtered": "exact KNN among 5% of the vectors",
    "flat-user-knn": "exact KNN among one user's ten vectors",
}
_JSON_ROWS = {
    "json-build": "build of a FLAT index of JSON documents",
    "json-memory": "memory of a FLAT index of JSON documents",
}
_HNSW_ROWS = {
    "hnsw-build": "build of an HNSW index",
    "hnsw-memory": "memory of an HNSW index",
    "hnsw-recall": "recall of HNSW with default settings",
    "hnsw-knn": "HNSW query at Starling's recall",
    "hnsw-knn95": "HNSW query at a recall of at least 0.95",
}
SUBJECTS = _FIELD_ROWS | _FLAT_ROWS | _JSON_ROWS | _HNSW_ROWS

_VECTOR = f"6 TYPE FLOAT32 DIM {DIMENSIONS} DISTANCE_METRIC COSINE"
_PROBES = 200
_EFFORTS = [0, *(round(10 * 1.25**power) for power in range(1, 22))]
"""The values of EF_RUNTIME to try, up to about 1,000. The first stands for the default."""
_BUILD_TIMEOUT_S = 3600
_MAX_PEER_GRAPH = 25_000
"""Redis needs minutes for a larger HNSW graph, so it builds one only if --rows asks for it."""
_SETTLE_S = 1.5
"""Starling returns free pages to the system after up to a second."""
_CATCH_UP = request("FT.SEARCH idx @category:{none} LIMIT 0 0")
"""Starling indexes a write in the background, but before the next query."""

_Source: TypeAlias = Callable[[int], Request]


def search_ids() -> list[str]:
    return [f"search.{name}:{size}" for size in SIZES for name in SUBJECTS]


def run_search(plan: Plan) -> Rows:
    """Measures the selected rows. Without --rows, it leaves out the sizes above `plan.keys`."""
    programs = with_modules_server(plan.programs)
    groups: list[tuple[dict[str, str], Callable[[_Run], Rows]]] = [
        (_FIELD_ROWS, _fields),
        (_FLAT_ROWS, _flat),
        (_JSON_ROWS, _json),
        (_HNSW_ROWS, _hnsw),
    ]
    for size in (size for size in SIZES if plan.rows or SIZES[size] <= plan.keys):
        for names, measure in groups:
            if any(plan.selects(f"search.{name}:{size}") for name in names):
                has_peer = plan.rows or measure is not _hnsw or SIZES[size] <= _MAX_PEER_GRAPH
                measured = [each for each in programs if has_peer or each.is_starling]
                with closing(fresh_targets(measured, 1, standalone=True)) as started:
                    yield from (
                        row for row in measure(_Run(plan, size, next(started))) if plan.selects(row.id)
                    )


class _Run:
    """New servers, on which one index is built and measured."""

    def __init__(self, plan: Plan, size: str, targets: Sequence[Target]) -> None:
        self._plan, self._size, self.targets = plan, size, targets
        self.documents = SIZES[size]

    def selects(self, name: str) -> bool:
        return self._plan.selects(f"search.{name}:{self._size}")

    def row(self, name: str, unit: str, *rounds: dict[str, float]) -> Row:
        return row_of(f"search.{name}:{self._size}", unit, *rounds)

    def build(self, prefix: str, schema: str, document: _Source, on: str = "HASH") -> Rows:
        """Loads the documents and indexes them. Yields the index's CPU time and memory per document."""
        create = request(f"FT.CREATE idx ON {on} PREFIX 1 doc: SCHEMA {schema}")
        # The libraries that a server loads for its first index are no cost per document.
        for target in self.targets:
            target.send(list(pipelines([[create, *map(document, range(50)), _CATCH_UP]])))
            target.client.call("FT.DROPINDEX", "idx")
        send_to_all(self.targets, pipelines([document(number)] for number in range(self.documents)))
        spent_us, before = {}, self._settled_bytes()
        for target in self.targets:
            before_s = cpu_s(target.client)
            target.client.call(*create)
            wait_for_index(target, self.documents)
            spent_us[target.name] = (cpu_s(target.client) - before_s) * 1e6 / self.documents
        after = self._settled_bytes()
        grown = {name: max(after[name] - before[name], 1) / self.documents for name in after}
        yield self.row(f"{prefix}build", cpu.UNIT, spent_us)
        yield self.row(f"{prefix}memory", shapes.UNIT, grown)

    def _settled_bytes(self) -> dict[str, int]:
        time.sleep(_SETTLE_S)
        return {target.name: target.resident_bytes() for target in self.targets}

    def timed(self, name: str, sources: _Source | dict[str, _Source], uses: int = 0) -> Rows:
        """Yields the CPU time per request, if the row is selected. Each server can have its own requests."""
        if not self.selects(name):
            return
        if callable(sources):
            sources = {target.name: sources for target in self.targets}
        requests = {target: map(sources[target.name], count()) for target in self.targets}

        def play(length: int) -> dict[str, float]:
            return {
                target.name: _spent_us(target, islice(each, length)) / length
                for target, each in requests.items()
            }

        with pinned_to(LOAD_CORE):
            play(2)  # A first query may import modules or fill caches.
            fitting = int(self._plan.seconds * 1e6 / max(1.0, *play(PIPELINE).values()))
            rounds = [
                play(self._plan.requests or max(uses, 4 * fitting, PIPELINE))
                for _ in range(self._plan.rounds)
            ]
        yield self.row(name, cpu.UNIT, *rounds)


def _spent_us(target: Target, requests: Iterable[Request]) -> float:
    chunks = list(pipelines(([each] for each in requests), PIPELINE))
    before_s = cpu_s(target.client, with_children=True)  # RediSearch collects its garbage in a child.
    target.send(chunks)
    target.client.call(*_CATCH_UP, timeout_s=TIMEOUT_S)
    return (cpu_s(target.client, with_children=True) - before_s) * 1e6


def wait_for_index(target: Target, documents: int) -> None:
    deadline_s = time.monotonic() + _BUILD_TIMEOUT_S
    while time.monotonic() < deadline_s:
        ((reply,),) = exchange(target.connections, list(pipelines([[request("FT.INFO idx")]])))
        info = dict(zip(reply[::2], reply[1::2], strict=True))
        if not int(info[b"indexing"]):
            if int(info[b"num_docs"]) == documents:
                return
            break
        time.sleep(0.1)
    raise AdminError(f"{target.name} did not index all {documents} documents")


def _fields(run: _Run) -> Rows:
    size = run.documents
    yield from run.build("", SCHEMA, lambda n: product(n, n))
    for name, (_, source) in QUERIES.items():
        yield from run.timed(name, source)
    # So many documents are replaced that the cost of sweeping out their old entries is included.
    yield from run.timed("write", lambda n: product(n * 7919 % size, size + n), size // 2)


class _Vectors:
    def __init__(self, run: _Run) -> None:
        self._run = run
        self.recall = cache(self._recall)
        vectors = embeddings(_PROBES + run.documents)
        self._probes, self._stored = vectors[:_PROBES], vectors[_PROBES:]

    def build(self, algorithm: str) -> Rows:
        return self._run.build(
            f"{algorithm.lower()}-",
            f"category TAG owner TAG vector VECTOR {algorithm} {_VECTOR}",
            lambda n: request(
                f"HSET doc:{n} category c{n % 20} owner u{n // 10} vector ?", self._stored[n].tobytes()
            ),
        )

    def build_json(self) -> Rows:
        def document(number: int) -> Request:
            fields = {"category": f"c{number % 20}", "vector": self._stored[number].tolist()}
            return request(f"JSON.SET doc:{number} $ ?", json.dumps(fields))

        schema = f"$.category AS category TAG $.vector AS vector VECTOR FLAT {_VECTOR}"
        return self._run.build("json-", schema, document, "JSON")

    def query(self, number: int, effort: int = 0, condition: str = "*") -> Request:
        return knn(self._probes[number % _PROBES].tobytes(), effort, condition)

    @cached_property
    def _neighbors(self) -> list[set[bytes]]:
        nearest = (row.argpartition(-NEIGHBORS)[-NEIGHBORS:] for row in self._probes @ self._stored.T)
        return [{b"doc:%d" % number for number in each} for each in nearest]

    def _recall(self, target: Target, effort: int = 0) -> float:
        chunks = list(pipelines(([self.query(number, effort)] for number in range(_PROBES)), 1))
        replies = zip(exchange(target.connections[:1], chunks), self._neighbors, strict=True)
        return sum(len(keys.intersection(reply[1::2])) for (reply,), keys in replies) / (_PROBES * NEIGHBORS)

    def queries_with_recall(self, target: Target, recall: float) -> _Source:
        enough = (effort for effort in _EFFORTS if self.recall(target, effort) >= recall)
        return partial(self.query, effort=next(enough, _EFFORTS[-1]))


def _flat(run: _Run) -> Rows:
    vectors = _Vectors(run)
    yield from vectors.build("FLAT")
    yield from run.timed("flat-knn", vectors.query)
    yield from run.timed("flat-filtered", lambda n: vectors.query(n, condition=f"@category:{{c{n % 20}}}"))
    yield from run.timed("flat-user-knn", lambda n: vectors.query(n, condition=f"@owner:{{u{n % USERS}}}"))


def _json(run: _Run) -> Rows:
    return _Vectors(run).build_json()


def _hnsw(run: _Run) -> Rows:
    vectors = _Vectors(run)
    yield from vectors.build("HNSW")
    recalls = {target.name: vectors.recall(target) for target in run.targets}
    yield run.row("hnsw-recall", TIMES, recalls)
    for name, recall in (("hnsw-knn", recalls[STARLING.name]), ("hnsw-knn95", 0.95)):
        if run.selects(name):
            sources = {target.name: vectors.queries_with_recall(target, recall) for target in run.targets}
            yield from run.timed(name, sources, _PROBES)
