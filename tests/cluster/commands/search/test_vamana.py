"""Tests for VECTOR SVS-VAMANA. No server with it was at hand, so they follow the documentation of Redis."""

import numpy as np
import pytest

from starling.tools.lib.bulk.indexes.redisearch import create_requests

BASIC = "TYPE FLOAT32 DIM 16 DISTANCE_METRIC L2"


def create(local, options="", name="i", algorithm="SVS-VAMANA"):
    args = f"{BASIC} {options}".split()
    return local.call("FT.CREATE", name, "SCHEMA", "v", "VECTOR", algorithm, len(args), *args)


def search(local, query, name="i", vector=bytes(64)):
    return local.call("FT.SEARCH", name, query, "NOCONTENT", "PARAMS", 2, "b", vector, "DIALECT", 2)


@pytest.mark.parametrize(
    ("options", "shown"),
    [
        ("", "32 construction_window_size 200"),
        (
            "COMPRESSION lvq4x8 GRAPH_MAX_DEGREE 64 SEARCH_WINDOW_SIZE 20 EPSILON 0.1",
            "64 construction_window_size 200 compression LVQ4x8 training_threshold 10240",
        ),
        (
            "COMPRESSION LeanVec8x8 TRAINING_THRESHOLD 1024 REDUCE 4 CONSTRUCTION_WINDOW_SIZE 9",
            "32 construction_window_size 9 compression LeanVec8x8 training_threshold 1024 reduced_dim 4",
        ),
    ],
)
def test_ft_info_shows_the_attributes_from_which_the_tools_recreate_it(local, options, shown):
    assert create(local, options) == b"OK"
    info = local.call("FT.INFO", "i")
    [attribute] = info[7]
    text = " ".join(str(each) if type(each) is int else each.decode() for each in attribute[7:])
    assert text == f"SVS-VAMANA data_type FLOAT32 dim 16 distance_metric L2 graph_max_degree {shown}"
    [request] = create_requests(info, set())
    local.call("FT.DROPINDEX", "i")
    assert local.call(*request) == b"OK" and local.call("FT.INFO", "i")[7] == [attribute]


@pytest.mark.parametrize("compression", [b"NO_COMPRESSION", b"GlobalSQ8"])
def test_the_tools_translate_what_only_redis_shows(local, compression):
    create(local)
    info = local.call("FT.INFO", "i")
    info[7][0] += b"compression", compression
    local.call("FT.DROPINDEX", "i")
    assert local.call(*create_requests(info, set())[0]) == b"OK"


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ("TYPE FLOAT64", b"Not supported data type"),
        ("M 16", b"Bad arguments for algorithm SVS-VAMANA: M"),
        ("COMPRESSION zip", b"COMPRESSION: Unknown argument"),
        ("GRAPH_MAX_DEGREE 0", b"outside acceptable bounds"),
        ("TRAINING_THRESHOLD 2000", b"irrelevant when compression was not requested"),
        ("COMPRESSION LVQ8 TRAINING_THRESHOLD 1023", b"cannot be lower"),
        ("COMPRESSION LVQ8 REDUCE 4", b"REDUCE is irrelevant"),
    ],
)
def test_bad_attributes_are_refused(local, options, error):
    assert error in create(local, options) and not local.server.search


def test_each_algorithm_takes_its_own_query_attributes(local):
    create(local)
    create(local, name="h", algorithm="HNSW")
    local.call("HSET", "a", "v", bytes(64))
    knn = "*=>[KNN 1 @v $b SEARCH_WINDOW_SIZE 20 USE_SEARCH_HISTORY auto SEARCH_BUFFER_CAPACITY 40]"
    within = "@v:[VECTOR_RANGE 1 $b]=>{$EPSILON: 0.1; $SEARCH_WINDOW_SIZE: 20; $use_search_history: ON}"
    for query in (knn, within):
        assert search(local, query) == [1, b"a"]
        assert search(local, query, "h").endswith(b"Invalid option")
        assert search(local, query.replace("20", "0")).endswith(b"Invalid value was given")
    assert search(local, knn.replace("auto", "x")).endswith(b"Invalid value was given")
    assert search(local, "*=>[KNN 1 @v $b EF_RUNTIME 5]").endswith(b"Invalid option")


@pytest.mark.slow
def test_it_finds_what_hnsw_finds_with_the_same_effort(local):
    create(local)
    create(local, name="h", algorithm="HNSW")
    create(local, name="f", algorithm="FLAT")
    vectors = [each.tobytes() for each in np.random.default_rng(1).normal(size=(1520, 16)).astype("<f4")]
    for key, vector in enumerate(vectors[20:]):
        local.call("HSET", key, "v", vector)
    for vector in vectors[:20]:
        knn = "*=>[KNN 10 @v $b{}]".format
        assert search(local, knn(""), "i", vector) == search(local, knn(""), "h", vector)
        exact = search(local, knn(""), "f", vector)
        assert search(local, knn(" SEARCH_WINDOW_SIZE 1500"), "i", vector) == exact
