"""Measures the CPU time that a query costs all shards together, beside one node with all the documents.

A row's ID ends with the number of nodes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from itertools import count, islice
from statistics import median
from typing import TypeAlias

from starling.cluster.node.os.system import pinned_to
from starling.protocol.keyslot import key_slot
from starling.tools.bench.harness.results import Plan, Rows, row_of
from starling.tools.bench.harness.servers import CLUSTER, LOAD_CORE, Program, cpu_s, form_cluster, running
from starling.tools.bench.workloads import cpu
from starling.tools.bench.workloads.connections import exchange, pipelines
from starling.tools.bench.workloads.datasets import Request
from starling.tools.bench.workloads.search import wait_for_index
from starling.tools.bench.workloads.search_data import (
    DIMENSIONS,
    QUERIES,
    SCHEMA,
    embeddings,
    knn,
    product,
    request,
)
from starling.tools.bench.workloads.targets import CONNECTIONS, Target
from starling.tools.lib.nodes.slots import even_shares

DOCUMENTS = 250_000
NODES = (1, 3, 6)
_NO_MATCH = request("FT.SEARCH idx @category:{none}")
_FIELD_QUERIES = QUERIES | {
    "none": ("a tag of no document", lambda _: _NO_MATCH),
    "one-client": ("a tag of no document, from a single client", lambda _: _NO_MATCH),
}
SUBJECTS = {name: f"query for {text}" for name, (text, _) in _FIELD_QUERIES.items()} | {"hnsw": "HNSW query"}
_PROBES = 200
_REQUESTS_MIN = 4
_LOAD_BATCH = 5000

_Source: TypeAlias = Callable[[int], Request]


def sharded_search_ids() -> list[str]:
    return [row_id for name in SUBJECTS for row_id in _ids(name)]


def _ids(name: str) -> list[str]:
    return [f"sharded-search:{name}:{nodes}" for nodes in NODES]


def costs_by_query(values: Mapping[str, float]) -> dict[str, list[float]]:
    """Returns the figures for each number of NODES, of the queries that have all of them."""
    return {name: [values[row] for row in _ids(name)] for name in SUBJECTS if values.keys() >= {*_ids(name)}}


def run_sharded_search(plan: Plan) -> Rows:
    size = min(DOCUMENTS, plan.keys)
    names = [name for name in SUBJECTS if any(map(plan.selects, _ids(name)))]
    if queries := {name: source for name, (_, source) in _FIELD_QUERIES.items() if name in names}:
        with _indexed(plan, SCHEMA, (product(n, n) for n in range(size))) as clusters:
            for name, source in queries.items():
                yield from _timed(plan, clusters, name, source)
    if "hnsw" in names:
        vectors = embeddings(size + _PROBES)
        schema = f"vector VECTOR HNSW 6 TYPE FLOAT32 DIM {DIMENSIONS} DISTANCE_METRIC COSINE"
        documents = (request(f"HSET doc:{n} vector ?", vectors[n].tobytes()) for n in range(size))
        with _indexed(plan, schema, documents) as clusters:
            yield from _timed(plan, clusters, "hnsw", lambda n: knn(vectors[size + n % _PROBES].tobytes()))


class _Cluster:
    """Primaries on one core. A single node runs outside cluster mode, so that it pays for no fan-out."""

    def __init__(self, program: Program, nodes: int, stack: ExitStack) -> None:
        servers = [
            stack.enter_context(running(program, *(CLUSTER if nodes > 1 else ()))) for _ in range(nodes)
        ]
        if nodes > 1:
            form_cluster(*servers)
        self.name, self.nodes = program.name, nodes
        self.targets = [Target(server, stack) for server in servers]

    def load(self, writes: Sequence[Request]) -> None:
        slots = [(key_slot(bytes(each[1])), each) for each in writes]
        for target, (first, last) in zip(self.targets, even_shares(self.nodes), strict=True):
            target.send(list(pipelines([each] for slot, each in slots if first <= slot <= last)))

    def cost_us(self, requests: Sequence[Request], clients: int) -> float:
        chunks = list(pipelines(([each] for each in requests), 1))
        nodes = [target.client for target in self.targets]
        before_s = cpu_s(*nodes)
        list(exchange(self.targets[0].connections[:clients], chunks))
        return (cpu_s(*nodes) - before_s) * 1e6 / len(requests)


@contextmanager
def _indexed(plan: Plan, schema: str, documents: Iterator[Request]) -> Iterator[list[_Cluster]]:
    with ExitStack() as stack:
        builds, size = [each for each in plan.programs if each.is_starling], 0
        clusters = [_Cluster(program, nodes, stack) for nodes in NODES for program in builds]
        for cluster in clusters:
            cluster.targets[0].send(list(pipelines([[request(f"FT.CREATE idx SCHEMA {schema}")]])))
        while writes := list(islice(documents, _LOAD_BATCH)):
            size += len(writes)
            for cluster in clusters:
                cluster.load(writes)
        for cluster in clusters:
            wait_for_index(cluster.targets[0], size)
        yield clusters


def _timed(plan: Plan, clusters: Sequence[_Cluster], name: str, source: _Source) -> Rows:
    requests, clients = map(source, count()), 1 if name == "one-client" else CONNECTIONS

    def play(length: int) -> dict[_Cluster, float]:
        some = list(islice(requests, length))
        return {cluster: cluster.cost_us(some, clients) for cluster in clusters}

    with pinned_to(LOAD_CORE):
        for cluster in clusters:  # A client's first query opens its streams.
            cluster.cost_us([request("FT._LIST")] * clients, clients)
        play(1)
        fitting = int(plan.seconds * 1e6 / max(1.0, *play(_REQUESTS_MIN).values()))
        rounds = [play(plan.requests or max(8 * fitting, _REQUESTS_MIN)) for _ in range(plan.rounds)]
    for nodes, row_id in zip(NODES, _ids(name), strict=True):
        if plan.selects(row_id):
            costs = {of.name: median(each[of] for each in rounds) for of in clusters if of.nodes == nodes}
            yield row_of(row_id, cpu.UNIT, costs)
