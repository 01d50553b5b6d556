"""The standalone port of a sharded cluster, in Compose and in the chart's manifests."""

import pytest
import yaml

from tests.containers.base_images import ROOT
from tests.containers.chart import IMAGE, TLS, helm, options_of, pod_of, render
from tests.containers.engine import run
from tests.containers.project import COMPOSE_FILE, NODES, PASSWORD, Project, free_port_prefix
from tests.containers.release import CHART

__all__ = ["helm", "render"]
pytestmark = [pytest.mark.timeout(1800), pytest.mark.xdist_group("containers")]

APPLICATION = """
import os, redis
print(redis.Redis("redis", 6380, password=os.environ["REDISCLI_AUTH"]).mget("a", "b", "c"))
"""


class OneAddressProject(Project):
    """`ports` has the published standalone ports."""

    def __init__(self, engine):
        super().__init__(engine, PASSWORD, free_port_prefix())
        self.ports = {node: self.ports[node] + len(NODES) for node in NODES[:3]}
        self._env |= {f"STARLING_PORT{node[-1]}": str(port) for node, port in self.ports.items()}

    def compose(self, *args, **options):
        return super().compose(
            *args, files=[COMPOSE_FILE, ROOT / "docker-compose.one-address.yml"], **options
        )


@pytest.fixture
def project(engine):
    project = OneAddressProject(engine)
    try:
        project.compose("up", "--build", "--detach")
        yield project
    finally:
        project.remove()


def test_plain_clients_on_the_host_and_in_a_container_reach_all_shards(project):
    assert [project.cli(node, "SET a 1", "SET b 2", "SET c 3").split() for node in project.ports] == [
        ["OK"] * 3
    ] * 3
    assert project.compose("exec", "admin", "python", "-c", APPLICATION) == "[b'1', b'2', b'3']"


@pytest.mark.parametrize(
    ("values", "expected"),
    [({}, (0, 0)), ({"oneAddress": True}, (6380, 0)), ({"oneAddress": True, "tls": TLS}, (0, 6380))],
)
def test_the_chart_opens_the_port_only_on_request(render, values, expected):
    manifests = render(**values)
    options, ports = options_of(manifests), pod_of(manifests["StatefulSet"])["containers"][0]["ports"]
    assert (options.standalone_port, options.standalone_tls_port) == expected
    assert options.standalone_conflict() == ""
    assert ({"name": "standalone", "containerPort": 6380} in ports) == bool(values)


def test_the_chart_adds_one_service(helm):
    def services(*flags):
        found = yaml.safe_load_all(run([helm, "template", "starling", CHART, IMAGE, *flags]))
        return {each["metadata"]["name"]: each["spec"] for each in found if each["kind"] == "Service"}

    before, ports = services(), [{"name": "redis", "port": 6379, "targetPort": "standalone"}]
    assert services("--set=oneAddress=true") == before | {
        "starling-standalone": before["starling"] | {"ports": ports}
    }
    with pytest.raises(AssertionError, match="oneAddress is for sharded clusters"):
        services("--set=oneAddress=true,unsharded=true")
