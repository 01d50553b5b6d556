"""Runs Crawlee's Bloom deduplication and redis-py's BF commands on each kind of deployment."""

import sys

import pytest
import redis

from starling.testing import Cluster, Server
from tests.apps.javascript import PROGRAMS
from tests.apps.packages import python_environment
from tests.support.process import output_of

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps"), pytest.mark.timeout(600)]

PACKAGES = "crawlee==1.11.0", "redis==8.2.1"


@pytest.fixture(scope="module", params=["node", "unsharded", "sharded"])
def target(request, tmp_path_factory):
    """A port for clients without cluster support, and whether there are shards behind it."""
    if request.param == "node":
        with Server(tmp_path_factory.mktemp("node")) as server:
            yield server.port, False
        return
    is_sharded = request.param == "sharded"
    shape = {"replicas": 0, "standalone_split_transactions": "yes"} if is_sharded else {"unsharded": True}
    with Cluster(write_acks=0, one_address=True, node_timeout_ms=10_000, **shape) as cluster:
        yield cluster.nodes[-1].standalone_port, is_sharded


def test_crawlee_visits_each_page_once(target):
    port, is_sharded = target
    alias = ["{crawl}"] * is_sharded  # Its scripts use three keys of a queue.
    command = sys.executable, PROGRAMS / "crawl.py", f"redis://127.0.0.1:{port}", *alias
    lines = output_of(*command, env=python_environment(PACKAGES)).splitlines()
    assert sorted(int(line.split()[1]) for line in lines if line.startswith("visited")) == [*range(30)]
    with redis.Redis(port=port) as client:
        assert [client.bf().card(key) for key in client.keys("*_bloom_filter")] == [30, 30]


@pytest.mark.parametrize("protocol", [2, 3])
def test_redis_py(target, protocol):
    with redis.Redis(port=target[0], protocol=protocol) as client:
        bf = client.bf()
        client.delete("a", "b")
        assert bf.create("a", 0.001, 2, expansion=4)
        assert [bf.add("a", "x"), *bf.madd("a", "x", "y"), *bf.insert("a", ["z"], noCreate=True)] == [
            1,
            0,
            1,
            1,
        ]
        iterator, chunk = bf.scandump("a", 0)
        while iterator:
            bf.loadchunk("b", iterator, chunk)
            iterator, chunk = bf.scandump("a", iterator)
        assert [bf.exists("b", "x"), *bf.mexists("b", "z", "other"), bf.card("b")] == [1, 1, 0, 3]
