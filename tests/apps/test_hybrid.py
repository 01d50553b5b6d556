"""The hybrid searches of Agno and redisvl work unchanged in every kind of deployment."""

import pytest

from starling.testing import Cluster
from tests.apps.javascript import PROGRAMS
from tests.apps.packages import python_environment, search_python
from tests.support.process import output_of

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps"), pytest.mark.timeout(900)]

PACKAGES = "agno==3.3.7 redisvl==0.30.0 redis==8.2.1"


def search(port, client_class):
    program = PROGRAMS / "search" / "use_hybrid.py"
    environment = python_environment(PACKAGES.split(), python=search_python()) | {"AGNO_TELEMETRY": "false"}
    output_of(search_python(), program, f"redis://127.0.0.1:{port}", client_class, env=environment)


def test_on_one_node(starling_server):
    search(starling_server.port, "Redis")


@pytest.mark.parametrize(
    "shape", [{"one_address": True, "replicas": 0, "write_acks": 0}, {"unsharded": True}]
)
def test_in_a_cluster(shape):
    with Cluster(**shape, node_timeout_ms=30_000, cluster_settle_ms=100) as cluster:
        search(cluster.nodes[-1].standalone_port, "Redis")
        search(cluster.nodes[-1].port, "RedisCluster")
