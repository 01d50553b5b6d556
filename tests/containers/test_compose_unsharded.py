"""Starts docker-compose.unsharded.yml, and uses it with plain clients."""

from __future__ import annotations

import re
import sys

import pytest

from tests.containers.engine import wait_for
from tests.containers.project import PASSWORD, UnshardedProject, free_port_prefix

pytestmark = [pytest.mark.timeout(1800), pytest.mark.xdist_group("containers")]

APPLICATION = """
import os, redis
login = {"password": os.environ["REDISCLI_AUTH"], "db": 1}
by_sentinel = redis.Sentinel([("redis", 26379)]).master_for("mymaster", **login)
print(redis.Redis("redis", **login).mget("a", "b"), by_sentinel.mget("a", "b"))
"""


@pytest.fixture
def project(engine):
    project = UnshardedProject(engine, PASSWORD, free_port_prefix())
    try:
        project.compose("up", "--build", "--detach")
        yield project
    finally:
        project.remove()


def test_plain_clients_on_the_host_and_in_a_container_outlive_the_primary(project):
    def write(node):
        return project.cli(node, "SELECT 1", "MSET a 1 b 2").split() == ["OK", "OK"]

    for node in project.ports:
        wait_for(f"a write through {node}", lambda: write(node))  # noqa: B023
    tool = (sys.executable, "-m", "starling.tools.cli", "status", f"127.0.0.1:{project.admin_port}", "--wait")
    assert "1 primary with 2 replicas" in project.run(project.engine.on_host(*tool))
    assert project.cluster_secret in project.compose("exec", "node1", "printenv", "STARLING_CLUSTER_SECRET")
    victim = re.search(r"node\d", project.cli("node1", "CONFIG GET cluster-announce-hostname"))[0]
    project.compose("kill", victim)

    application = ("exec", "admin", "python", "-c", APPLICATION)
    wait_for("the failover", lambda: project.compose(*application, check=False).count("[b'1', b'2']") == 2)
    for node in project.ports.keys() - {victim}:
        wait_for(f"a write through {node}", lambda: write(node))  # noqa: B023

    # The archiver starts while a node is down. Its profile is on only because the command names it.
    assert "archive" not in project.compose("ps", "--all", "--services")
    project.compose("up", "--detach", "--no-deps", "archive")
    wait_for("a restore point", lambda: "Restore points begin" in project.compose("logs", "archive"))
    project.compose("exec", "archive", "python", "-c", "import obstore")
    project.compose("rm", "--stop", "--force", "archive")
    verify = (
        "run",
        "--rm",
        "--no-deps",
        "--entrypoint=starling",
        "archive",
        "archive",
        "verify",
        "--max-age=off",
    )
    assert "restorable" in project.compose(*verify, "/data/archive")

    # The victim misses a rotation, and returns with the old password in its environment.
    rotate = ("exec", "--no-TTY", "admin", "starling", "rotate-password", "redis:7000")
    for step in (rotate, (*rotate, "--retire")):
        project.compose(*step, stdin="rotated")
    project.use_password("rotated")
    project.compose("start", victim)
    health = ("ps", "--format={{.Health}}", *project.ports)
    wait_for("the health checks", lambda: project.compose(*health).split() == ["healthy"] * 3)
    wait_for(f"a write through {victim}", lambda: write(victim))
