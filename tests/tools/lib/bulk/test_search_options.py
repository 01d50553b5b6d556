"""FILTER, SVS-VAMANA, FT.EXPLAIN and FT.CONFIG with real processes."""

import pytest
import redis
from redis.commands.search.query import Query

from starling.testing import Cluster
from tests.support.documents import MODULE, launch_with_json
from tests.support.server_process import STARLING
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e
OPTIONS = {"write_acks": 0, "node_timeout_ms": 15_000, "cluster_settle_ms": 200}
ADULTS = "FT.CREATE i FILTER @age>16 SCHEMA t TEXT"
PEOPLE = "HSET a t x age 20", "HSET b t x age 10"
VECTOR = "FT.ALTER i SCHEMA ADD v VECTOR SVS-VAMANA 8 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2 COMPRESSION LVQ8"
QUERY = "FT.SEARCH i x NOCONTENT"
ONLY_A = b"*2\r\n:1\r\n$1\r\na\r\n"


def test_both_options_survive_a_restart_replication_and_a_restore(launch, tmp_path, starling):
    node = launch(STARLING, "--appendonly", "yes", "--repl-diskless-sync-delay", "0")
    replica, target = launch(STARLING), launch(STARLING)
    node.run(ADULTS, *PEOPLE, VECTOR)
    node.shutdown()
    node.start()
    replica.replicate(node)
    starling("backup", node.address, tmp_path / "backup")
    starling("restore", target.address, tmp_path / "backup", "--yes")
    for each in (node, replica, target):
        assert each.run(QUERY) == ONLY_A and b"+LVQ8" in each.run("FT.INFO i")
    node.run("HSET a age 1")
    replica.catch_up(node)
    assert replica.run(QUERY) == b"*1\r\n:0\r\n"


@pytest.mark.parametrize("kind", [STARLING, pytest.param(MODULE, marks=pytest.mark.modules)])
@pytest.mark.parametrize("unsharded", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_cluster_after_an_import(kind, unsharded, launch, tmp_path, starling):
    source = launch_with_json(launch, kind, config="")
    source.run(ADULTS, *PEOPLE, "CONFIG SET repl-diskless-sync-delay 0")
    shape = {"unsharded": True, "replicas": 1} if unsharded else {"one_address": True, "replicas": 0}
    with Cluster(tmp_path / "target", **shape, **OPTIONS) as cluster:
        side = Side(cluster.nodes)
        starling("import", source.address, side.address, "--yes")
        assert side.run(QUERY) == [1, b"a"]
        with redis.Redis("127.0.0.1", cluster.nodes[-1].standalone_port, decode_responses=True) as client:
            assert client.ft("i").explain(Query("dogs").verbatim()) == "dogs\n"
            client.execute_command("FT.CONFIG", "SET", "DEFAULT_DIALECT", 2)
        for node in cluster.nodes:
            assert side.ask(node, ("FT.CONFIG", "GET", "DEFAULT_DIALECT")) == [[[b"DEFAULT_DIALECT", b"2"]]]


def test_config_rewrite_keeps_a_setting(launch):
    node = launch(STARLING, config="search-timeout 700\n")
    node.run("FT.CONFIG SET DEFAULT_DIALECT 2", "CONFIG REWRITE")
    node.shutdown()
    node.start()
    assert node.run("CONFIG GET search-default-dialect search-timeout").split()[4::4] == [b"2", b"700"]
