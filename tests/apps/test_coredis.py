"""Runs coredis, which refuses to send a command that is newer than the server's reported version."""

import sys

import pytest

from starling.testing import Cluster, Server
from tests.apps.javascript import PROGRAMS
from tests.apps.packages import python_environment
from tests.support.process import output_of

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps"), pytest.mark.timeout(900)]

SETTINGS = {"write_acks": 0, "node_timeout_ms": 30_000}


def run(kind, port):
    environment = python_environment(["coredis==6.9.0"])
    output_of(sys.executable, PROGRAMS / "use_coredis.py", kind, str(port), env=environment)


def test_one_node(tmp_path):
    with Server(tmp_path) as server:
        run("Redis", server.port)


def test_an_unsharded_cluster():
    with Cluster(unsharded=True, **SETTINGS) as cluster:
        run("Redis", cluster.replicas_of("key")[0].standalone_port)


def test_three_shards():
    with Cluster(replicas=0, one_address=True, **SETTINGS) as cluster:
        run("RedisCluster", cluster.primaries()[0].port)
        run("Redis", cluster.primaries()[0].standalone_port)
