"""Runs all JSON commands of redis-py and node-redis with default settings, on each way to connect."""

import asyncio

import pytest
import redis
import redis.asyncio

from starling.testing import Cluster, Server
from tests.apps.javascript import run_javascript
from tests.support.oracle import Oracle
from tests.support.peers import modules_program

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.xdist_group("apps"),
    pytest.mark.filterwarnings("ignore:Call to deprecated nummultby"),
    pytest.mark.filterwarnings("ignore:.*cluster_error_retry_attempts"),  # redis-py itself passes that.
]
PROTOCOLS = pytest.mark.parametrize("options", [{}, {"protocol": 2}, {"protocol": 3}], ids=str)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(
        replicas=0, write_acks=0, one_address=True, node_timeout_ms=30_000, standalone_split_transactions=True
    ) as running:
        yield running


@pytest.fixture(
    scope="module",
    params=["node", "cluster", "one-address", pytest.param("redis", marks=pytest.mark.modules)],
)
def target(request, tmp_path_factory):
    """A port, and what listens there. Redis shows that the expected results are right."""
    kind = request.param
    if kind in ("node", "redis"):
        folder = tmp_path_factory.mktemp(kind)
        with Server(folder) if kind == "node" else Oracle(folder, program=modules_program()) as server:
            yield server.port, kind
    else:
        node = request.getfixturevalue("cluster").primaries()[0]
        yield node.port if kind == "cluster" else node.standalone_port, kind


def calls(options, *, spans_slots):
    """Returns each call's method, arguments and result."""
    a, b = ("a", "b") if spans_slots else ("{a}1", "{a}2")
    document = {"n": 1, "s": "é", "t": True, "l": [1], "o": {"x": None}}
    is_resp3 = options.get("protocol") == 3
    return [
        ("set", (a, "$", document), True),
        ("set", (a, "$.n", 2, True), None),
        ("get", (a,), document),
        ("get", (a, "$.n", "$..x"), {"$.n": [1], "$..x": [None]}),
        ("get", (b,), None),
        ("type", (a, "$.n"), [[b"integer"]] if is_resp3 else [b"integer"]),
        ("type", (a,), [b"object"] if is_resp3 else b"object"),
        ("numincrby", (a, "$.n", 2), [3]),
        ("nummultby", (a, ".n", 1.5), [4.5] if is_resp3 else 4.5),
        ("strappend", (a, "x", "$.s"), [3]),
        ("strlen", (a, ".s"), 3),
        ("toggle", (a, "$.t"), [0]),
        ("toggle", (a, ".t"), True),
        ("arrappend", (a, "$.l", 2, "three"), [3]),
        ("arrinsert", (a, ".l", 0, 0), 4),
        ("arrindex", (a, "$.l", "three"), [3]),
        ("arrpop", (a, ".l"), "three"),
        ("arrtrim", (a, "$.l", 1, 2), [2]),
        ("arrlen", (a, "$.*"), [None, None, None, 2, None]),
        ("resp", (a, ".l"), ["[", 1, 2]),
        ("merge", (a, "$.o", {"x": None, "y": 1}), True),
        ("objkeys", (a, ".o"), [b"y"] if is_resp3 else ["y"]),
        ("objlen", (a,), 5),
        ("debug", ("MEMORY", b), 0),
        ("mset", ([(a, "$.n", 7), (b, "$", {"n": 8})],), True),
        ("mget", ([b, a, "{a}none"], "$.n"), [[8], [7], None]),
        ("clear", (a, "$.l"), 1),
        ("forget", (b,), 1),
        ("delete", (a,), 1),
    ]


@PROTOCOLS
def test_redis_py(target, options):
    port, kind = target
    with (redis.RedisCluster if kind == "cluster" else redis.Redis)("127.0.0.1", port, **options) as client:
        for name, args, result in calls(options, spans_slots=kind != "cluster"):
            assert getattr(client.json(), name)(*args) == result, name
        assert kind == "cluster" or client.json().debug("HELP")  # A cluster client needs a key.
        for is_atomic in (True, False):
            pipeline = client.json().pipeline(transaction=is_atomic)
            queued = calls(options, spans_slots=kind != "cluster" and not is_atomic)
            for name, args, _ in queued:
                getattr(pipeline, name)(*args)
            assert pipeline.execute() == [result for *_, result in queued]


@PROTOCOLS
def test_redis_py_with_asyncio(target, options):
    port, kind = target
    connect = redis.asyncio.RedisCluster if kind == "cluster" else redis.asyncio.Redis

    async def run():
        async with connect(host="127.0.0.1", port=port, **options) as client:
            for name, args, result in calls(options, spans_slots=kind != "cluster"):
                assert await getattr(client.json(), name)(*args) == result, name
            pipeline, queued = client.pipeline(), calls(options, spans_slots=False)
            for name, args, _ in queued:
                getattr(pipeline.json(), name)(*args)
            assert await pipeline.execute() == [result for *_, result in queued]

    asyncio.run(run())


def test_node_redis(target):
    run_javascript("json.cjs", *map(str, target))
