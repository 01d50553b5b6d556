"""Runs the Search libraries with their snippets from docs/applications.md, and kills the primary under them.

Each program writes in numbered rounds, and checks that its queries find what all rounds so far have written.
It repeats a step after a closed connection, and fails on any other error.
"""

import subprocess
import sys
from contextlib import ExitStack, contextmanager

import pytest

from tests.apps.javascript import PROGRAMS, javascript_environment
from tests.apps.packages import python_environment
from tests.apps.snippets import snippet
from tests.e2e.unsharded import UnshardedCluster
from tests.support.oracle import Oracle
from tests.support.peers import modules_program
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps"), pytest.mark.timeout(900)]

PACKAGES = "langgraph==1.3.6 langgraph-checkpoint-redis==0.5.2 redis-om==1.1.0 redisvl==0.26.0 redis==7.4.1"
LIBRARIES = {
    "LangGraph": "use_langgraph.py",
    "redis-om for Python": "use_redis_om.py",
    "redis-om for Node": "use_redis_om.cjs",
    "redisvl": "use_redisvl.py",
}
ROUNDS = 5
WAIT_S = 180


@contextmanager
def running(title, port, parent):
    """Starts a library's program. Yields a function that counts its rounds, and fails if it has exited."""
    folder, program = parent / title, PROGRAMS / "search" / LIBRARIES[title]
    folder.mkdir()
    (folder / "snippet").write_text(snippet(title, sharded=False))
    is_python = program.suffix == ".py"
    environment = python_environment(PACKAGES.split()) if is_python else javascript_environment()
    environment["REDIS_URL"] = f"redis://127.0.0.1:{port}"
    command = [sys.executable if is_python else "node", program]
    with (
        (folder / "rounds").open("w") as output,
        subprocess.Popen(
            command, cwd=folder, env=environment, stdin=subprocess.PIPE, stdout=output
        ) as process,
    ):

        def rounds():
            if process.poll() is not None:
                pytest.fail(f"{title} has exited")
            return (folder / "rounds").read_text().count("\n")

        try:
            yield rounds
        finally:
            process.kill()


def wait_for_more_rounds(counters):
    goals = {rounds: rounds() + ROUNDS for rounds in counters}
    until("more rounds", lambda: min(rounds() - goal for rounds, goal in goals.items()) >= 0, WAIT_S)


def test_the_libraries_carry_on_when_the_primary_is_killed(tmp_path, tmp_path_factory):
    options = {"cluster-write-acks-timeout-ms": "30000"}
    with UnshardedCluster(tmp_path_factory.mktemp("search"), **options) as cluster, ExitStack() as stack:
        primary, replicas = cluster.wait_for_roles()
        port = cluster.standalone_ports[replicas[0]]
        counters = [stack.enter_context(running(title, port, tmp_path)) for title in LIBRARIES]
        wait_for_more_rounds(counters)
        cluster.kill(primary)
        wait_for_more_rounds(counters)


@pytest.mark.modules
def test_the_programs_pass_on_redis(tmp_path):
    # RediSearch 2.10.5 finds no phrase with an escaped dot, which the store needs for a nested namespace.
    titles = LIBRARIES.keys() - {"LangGraph"}
    with Oracle(tmp_path, program=modules_program()) as server, ExitStack() as stack:
        wait_for_more_rounds([stack.enter_context(running(title, server.port, tmp_path)) for title in titles])
