"""Real nodes that have a password, but no cluster-secret until they follow the guide."""

import re
import shlex
from contextlib import ExitStack, closing

import pytest

from starling.tools.cli import main
from starling.tools.lib.client.connection import Client
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from tests.e2e.managed import TIMEOUT_S
from tests.e2e.passwords import OLD, OPTIONS, accepted, guide_section, writer
from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with UnshardedCluster(tmp_path_factory.mktemp("open-bus"), **OPTIONS) as cluster:
        cluster.wait_for_roles()
        yield cluster


def logs(cluster):
    return [cluster.log(port) for port in cluster.running_ports()]


def test_a_node_without_the_password_gets_and_changes_nothing(cluster, start):
    primary = cluster.client(cluster.wait_for_roles()[0])
    primary.call("CLUSTER", "SHARED", "CONFIG", "SET", "requirepass", OLD)
    primary.call("SET", "key", "value")
    port = free_port()
    seeds = primary.call("CONFIG", "GET", "cluster-seeds")[1].decode()
    flags = (
        f"--port {port} --bind {HOST} --cluster-enabled yes --cluster-unsharded yes --cluster-seeds {seeds}"
    )
    with ExitStack() as stack:
        stack.callback(start(*flags.split()).kill)
        outcome = f"Refusing the node at {HOST}:{port + 10000}|has joined at {HOST}:{port}"
        until("a decision", lambda: re.search(outcome, "".join(logs(cluster))), TIMEOUT_S, pause_s=0.1)
        assert len(primary.text("CLUSTER", "NODES").splitlines()) == 3
        client = stack.enter_context(closing(Client((HOST, port), timeout_s=TIMEOUT_S)))
        assert client.call_all([("CONFIG", "GET", "requirepass"), ("DBSIZE",)]) == [[b"requirepass", b""], 0]
        assert main(["acl", "setuser", f"{HOST}:{port}", "default", "nopass"]) == 1
    assert [accepted(each) for each in cluster.running_ports()] == [[OLD]] * 3


def test_the_guide_adds_a_secret_without_downtime(cluster):
    roles = cluster.wait_for_roles()
    assert "open-bus" not in cluster.starling("check", cluster.address, "-a", OLD)
    steps = guide_section("Adding the secret to a running cluster").replace("SECRET", "s" * 32)
    with writer(cluster, roles[1][0], OLD) as client:
        for line in re.findall("^starling (.*)", steps, re.MULTILINE):
            client.wait_for_writes(10)
            assert main(shlex.split(line.replace("HOST:PORT", f"-a {OLD} {cluster.address}"), True)) == 0
        client.wait_for_writes(10)
    assert (client.errors, client.lost(), cluster.wait_for_roles()) == ([], [], roles)
    assert {cluster.client(port).call("CONFIG", "GET", "cluster-secret")[1] for port in cluster.ports} == {
        b"s" * 32
    }
