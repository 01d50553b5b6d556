"""Tests of VECTOR fields, mostly against distances that numpy computes in double precision."""

from __future__ import annotations

import json
import math
import os
import tracemalloc
from itertools import zip_longest

import numpy as np
import psutil
import pytest
from pyroaring import BitMap

from starling.cluster.search.budget import Budget, QueryMemory
from starling.cluster.search.fields import vector as vector_field
from starling.cluster.search.fields.vector import VectorIndex
from starling.cluster.search.query.tree import Everything, Missing, Nearest, VectorRange
from starling.cluster.search.schema import Field, NotIndexable, VectorOptions
from starling.cluster.search.vectors import kernels
from starling.cluster.spec.errors import CommandError
from starling.testing import Server

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

METRICS = ["L2", "IP", "COSINE"]
BUDGET = Budget(QueryMemory(lambda: 0))
KEYS = [b"%05d" % (9999 - id_) for id_ in range(10_000)]


@pytest.fixture(params=[False, True] if getattr(kernels, "USES_AVX2", False) else [False])
def each_kernel(request, monkeypatch) -> None:
    monkeypatch.setattr(kernels, "USES_AVX2", request.param, raising=False)


def finished(steps):
    try:
        while True:
            next(steps)
    except StopIteration as stop:
        return stop.value


class Vectors:
    def __init__(self, vectors, metric="L2", algorithm="HNSW", element="FLOAT32") -> None:
        options = VectorOptions(algorithm, element, len(vectors[0]), metric)
        self.index = VectorIndex(Field(b"v", b"v", "VECTOR", vector=options))
        self.element, self.live = element, BitMap()
        for id_, vector in enumerate(vectors):
            self.add(id_, vector)

    def blob(self, vector) -> bytes:
        if self.element == "BFLOAT16":
            return np.array(vector, np.float32).view(np.uint16)[1::2].tobytes()
        return np.array(vector, self.element.lower()).tobytes()

    def add(self, id_, vector) -> None:
        self.index.add(id_, self.index.from_hash(self.blob(vector)))
        self.live.add(id_)

    def steps(self, query, count, options=None, child=None):
        node = Nearest(b"v", self.blob(query), options or {}, b"", count, child or Everything())
        return self.index.nearest(KEYS, node, self.live, BUDGET)

    def nearest(self, query, count=10, options=None, child=None):
        return finished(self.steps(query, count, options, child))

    def within(self, query, radius, options=None):
        node = VectorRange(b"v", self.blob(query), options or {}, b"", radius)
        return finished(self.index.within(KEYS, node, self.live, BUDGET))


def distances(vectors, query, metric="L2"):
    if metric == "L2":
        return np.square(vectors - query).sum(axis=1)
    lengths = np.linalg.norm(vectors, axis=1) * np.linalg.norm(query) if metric == "COSINE" else 1
    return 1 - vectors @ query / lengths


def normal(*shape):
    return np.random.default_rng(shape).normal(size=shape)


@pytest.mark.usefixtures("each_kernel")
@pytest.mark.parametrize("metric", METRICS)
@pytest.mark.parametrize("element", ["FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"])
def test_every_type_and_metric_has_the_right_distances(element, metric) -> None:
    vectors = np.random.default_rng(1).integers(256, size=(1100, 43)) - (0 if element == "UINT8" else 128)
    field, expected = Vectors(vectors, metric, element=element), distances(vectors, vectors[0], metric)
    found = field.nearest(vectors[0], 10, {b"EF_RUNTIME": b"1000"})
    error = {"FLOAT64": 1e-12, "FLOAT16": 1e-3, "BFLOAT16": 1e-2}.get(element, 1e-6)
    assert list(found.values()) == pytest.approx(np.sort(expected)[:10], abs=error)
    assert list(found.values()) == pytest.approx(expected[list(found)], abs=error)
    text = json.dumps(vectors[0].tolist()).encode()
    assert field.index.from_json([text]) == field.index.from_hash(field.blob(vectors[0]))


@pytest.mark.usefixtures("each_kernel")
def test_special_half_precision_numbers_keep_their_values() -> None:
    field = Vectors([[math.inf], [65504], [2**-14], [0], [-(2**-20)], [math.nan]], "IP", element="FLOAT16")
    expected = [-math.inf, -65503.0, 1 - 2**-14, 1.0, 1 + 2**-20, math.nan]
    assert str(list(field.nearest([1]).values())) == str(expected)


@pytest.mark.usefixtures("each_kernel")
@pytest.mark.parametrize("metric", METRICS)
@pytest.mark.parametrize("scale", [1e-20, 1, 1e15])
def test_flat_is_exact_when_only_the_low_bits_differ(metric, scale) -> None:
    vectors = (1.0077 + normal(1050, 19) / 1e4) * np.sign(normal(19)) * scale
    field = Vectors(vectors, metric, "FLAT")
    for query in (vectors[900], -vectors[900], normal(19)):
        assert list(field.nearest(query).items()) == list(field.nearest(query, 2000).items())[:10]


SHAPES = {
    "2 dimensions": lambda n: normal(n, 2),
    "8 dimensions": lambda n: normal(n, 8),
    "tiny": lambda n: normal(n, 100) / 100,
    "not centered": lambda n: normal(n, 100) + 10,
    "all lengths": lambda n: normal(n, 64) * np.exp(normal(n, 1)),
    "one wide axis": lambda n: normal(n, 64) * [30, *[1] * 63],
    "sparse": lambda n: np.maximum(normal(n, 128) - 1.8, 0.001),
    "clusters": lambda n: normal(n, 64) / 10 + normal(50, 64)[np.arange(n) * 50 // n],
    "drifting": lambda n: normal(n, 64).cumsum(axis=0),
}


def recall(field, vectors, queries, metric):
    ids, hits = np.array(field.live), 0
    for query in queries:
        nearest = ids[distances(vectors[ids], query, metric).argsort()[:10]]
        hits += len(field.nearest(query).keys() & set(nearest))
    return hits / (10 * len(queries))


@pytest.mark.slow
@pytest.mark.parametrize("metric", METRICS)
@pytest.mark.parametrize("shape", SHAPES)
def test_recall_does_not_depend_on_the_data(shape, metric) -> None:
    vectors = SHAPES[shape](3000)
    field = Vectors(vectors, metric)
    field.live -= BitMap(range(0, 3000, 150))
    assert recall(field, vectors, vectors[::150], metric) >= 0.95


@pytest.mark.slow
@pytest.mark.usefixtures("each_kernel")
def test_long_vectors_are_found_by_their_codes() -> None:
    vectors = normal(110, 5001).repeat(10, axis=0) + normal(1100, 5001)
    field = Vectors(vectors)
    for first in (0, 500, 1090):
        assert set(field.nearest(vectors[first])) == set(range(first, first + 10))


@pytest.mark.usefixtures("each_kernel")
def test_codes_spare_most_measurements() -> None:
    vectors = normal(2048, 128) + normal(64, 128)[np.arange(2048) % 64] + 50
    field = Vectors(vectors)
    # Each row that is measured now turns up in the result.
    for block in field.index._blocks.all:
        block.rows, block.is_split = bytearray(field.blob(vectors[0]) * len(block.ids)), False
    assert 5 <= len(field.within(vectors[0], np.sort(distances(vectors, vectors[0]))[5])) < 200


@pytest.mark.parametrize("algorithm", ["FLAT", "HNSW"])
@pytest.mark.parametrize("stride", [1, 3, 500])
def test_filters_and_ranges_are_complete(algorithm, stride) -> None:
    vectors = normal(5000, 20)
    field, expected = Vectors(vectors, "L2", algorithm), distances(vectors, vectors[1])
    field.live = BitMap(range(0, 6000, stride))
    ranked = [id_ for id_ in expected.argsort() if id_ % stride == 0]
    assert list(field.nearest(vectors[1], 3)) == ranked[:3]
    assert set(field.nearest(vectors[1], 2**63)) == set(ranked)
    assert set(field.within(vectors[1], 25)) == {id_ for id_ in ranked if expected[id_] <= 25}
    assert field.nearest(vectors[1], 0) == {}


@pytest.mark.parametrize("metric", METRICS)
def test_ties_are_broken_by_key(metric) -> None:
    field = Vectors([[0.1, 0.7]] * 1120, metric)
    for query in ([0.1, 0.7], [3, 1], [math.nan, 1]):
        assert list(field.nearest(query, 3)) == [1119, 1118, 1117]


def test_undefined_distances_come_last_and_are_in_no_range() -> None:
    field = Vectors([[1, 0], [0.1, 0.7], [0, 0], [math.nan, 1], [math.inf, 1], [3e30, 1e30]], "COSINE")
    found = [f"{id_}={distance:.12g}" for id_, distance in field.nearest([1, 0]).items()]
    assert found == ["0=0", "5=0.0513167381287", "1=0.858578622341", "4=nan", "3=nan", "2=nan"]
    assert list(field.within([1, 0], 1e300)) == [0, 5, 1]
    assert field.within([0, 0], 2) == {}


@pytest.mark.parametrize("metric", ["L2", "COSINE"])
@pytest.mark.parametrize("outlier", [0, 1e6, 1e12, 1e38, math.inf, math.nan])
def test_an_outlier_does_not_hide_other_vectors(metric, outlier) -> None:
    vectors = normal(1200, 16)
    field = Vectors([[outlier] * 16, *vectors[1:]], metric)
    assert len(field.nearest([outlier] * 16)) == 10
    field.live.remove(0)
    assert recall(field, vectors, normal(10, 16), metric) >= 0.95
    assert all(id_ in field.within(vectors[id_], 1e-6) for id_ in range(1, 20))


def test_a_document_is_as_near_as_its_nearest_vector() -> None:
    field = Vectors([[5, 0], [9, 0]])
    field.index.add(2, field.index.from_json([b"[7,0]", b"null", *[b"[2,0]"] * 50, b"[1.0,0]"]))
    field.live.add(2)
    assert field.nearest([0, 0], 2) == field.within([0, 0], 25) == {2: 1, 0: 25}
    assert field.index.from_json([b"null"]) is None


def test_a_query_is_not_disturbed_by_writes_and_sweeps() -> None:
    vectors = normal(5500, 4)
    field, dead, results = Vectors(vectors), BitMap(range(0, 5500, 2)), []
    field.live -= dead
    expected = field.nearest(vectors[0], 2000)

    def query():
        results.append((yield from field.steps(vectors[0], 2000)))

    running = []
    for number, _ in enumerate(field.index.sweep(dead)):
        running += [query()] if number % 40 == 0 else []
        if number % 5 == 0:
            next(zip_longest(*running), None)
        field.index.add(6000 + number, [field.blob(vectors[0])])
    list(zip_longest(*running))
    assert results == [expected] * len(running)


@pytest.mark.slow
def test_memory_is_known_and_bounded_while_ids_are_used_again() -> None:
    vectors, random = normal(2100, 128), np.random.default_rng(1)
    tracemalloc.start()
    try:
        field = Vectors(vectors)
        assert field.index.memory_bytes() == pytest.approx(tracemalloc.get_traced_memory()[0], rel=0.05)
    finally:
        tracemalloc.stop()
    for _ in range(20):
        dead = BitMap(random.integers(2100, size=150).tolist())
        finished(field.index.sweep(dead))
        old = vectors[dead[0]].copy()
        for id_ in dead:
            vectors[id_] = random.normal(size=128)
            field.add(id_, vectors[id_])
        assert field.within(old, 1) == {} and field.within(vectors[dead[0]], 0) == {dead[0]: 0}
        assert field.index.memory_bytes() < 1.35 * 2100 * 512
    finished(field.index.sweep(field.live))
    assert field.index.memory_bytes() == 0 and field.nearest(old) == {}


@pytest.mark.parametrize(
    "text", [b"[]", b"[1]", b"1", b'"a"', b"{}", b"[1,true]", b'["a,b"]', b"[[1,2]]", b"[1,1.5]", b"[1,128]"]
)
def test_other_json_values_are_not_indexed(text) -> None:
    with pytest.raises(NotIndexable):
        Vectors([[1, 2]], element="INT8").index.from_json([text])


@pytest.mark.parametrize(
    ("action", "error"),
    [
        (lambda field: field.add(1, [1]), r"blob size 4 \(expected size 8\)"),
        (lambda field: field.nearest([1]), r"blob size \(4\) does not match"),
        (lambda field: field.within([1, 2], -1), r"negative radius \(-1\)"),
        (lambda field: field.within([1, 2], 1, {b"EF_RUNTIME": b"5"}), "Invalid option"),
        (lambda field: field.within([1, 2], 1, {b"EPSILON": b"x"}), "Invalid value"),
        (lambda field: field.nearest([1, 2], 1, {b"EF_RUNTIME": b"9" * 5000}), "Invalid value"),
        (lambda field: field.nearest([1, 2], 1, {b"EPSILON": b"1"}), "non-range"),
        (lambda field: field.nearest([1, 2], 1, {b"BATCH_SIZE": b"1"}), "non-hybrid"),
        (lambda field: field.nearest([1, 2], 1, {b"HYBRID_POLICY": b"x"}, Missing(b"t")), "invalid hybrid"),
    ],
)
def test_bad_input_gets_the_error_of_redis(action, error) -> None:
    with pytest.raises((CommandError, NotIndexable), match=error):
        action(Vectors([[1, 2]]))


@pytest.mark.e2e
def test_a_vector_index_starts_no_threads(monkeypatch) -> None:
    for name in [each for each in os.environ if each.endswith("_THREADS")]:
        monkeypatch.delenv(name)
    with Server() as server:
        client = server.client()
        process = psutil.Process(client.info("server")["process_id"])
        before = process.num_threads()
        client.execute_command("FT.CREATE i SCHEMA v VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC L2")
        client.hset("key", "v", "ab")
        assert "key" in str(client.execute_command("FT.SEARCH i *"))
        assert process.num_threads() <= before


@pytest.mark.usefixtures("each_kernel")
@pytest.mark.parametrize("element", ["FLOAT32", "FLOAT16"])
def test_a_narrow_filter_finds_its_rows_after_a_sweep_has_moved_them(element, monkeypatch) -> None:
    vectors = normal(2500, 20).astype(element.lower()).astype(float)
    field = Vectors(vectors, algorithm="FLAT", element=element)
    list(field.index.sweep(BitMap(range(0, 1500, 3))))
    whole = finished(field.steps(vectors[1], 2500))
    field.live = BitMap(range(1, 2500, 51))
    monkeypatch.setattr(vector_field, "_mask", None)
    assert (
        list(field.nearest(vectors[1]).items())
        == [each for each in whole.items() if each[0] in field.live][:10]
    )


def test_json_numbers_are_rounded_as_by_numpy() -> None:
    field, rng = Vectors([[0] * 50]), np.random.default_rng(1)
    for _ in range(100):
        numbers = rng.normal(size=50) * 10.0 ** rng.integers(*rng.choice([(-3, 3), (-40, 30)]), size=50)
        numbers = [*numbers[:25].astype(np.float32).tolist(), *numbers[25:47].tolist(), 0, -7, 10**17]
        text = json.dumps(numbers, separators=(",", ":")).encode()
        assert field.index.from_json([text]) == [field.blob(numbers)]
