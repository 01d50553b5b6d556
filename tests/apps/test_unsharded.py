"""Runs job queues and a cache through a replica's standalone port, and kills the primary under them.

With `STARLING_APP_KILLS=10 pytest -s`, each library gets that many kills, and as many restarts of a Redis
with `appendfsync always` for comparison.
"""

import sys

import pytest

from starling.testing import Server
from tests.apps.javascript import PROGRAMS, run_javascript
from tests.apps.queues import CLUSTER_ERRORS, KILLS, LIBRARIES, WAIT_S, run_across
from tests.e2e.unsharded import UnshardedCluster
from tests.support.peers import peer_program
from tests.support.process import output_of

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps"), pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    # On a loaded machine, a replica can take longer than the default second to acknowledge a write.
    options = {"cluster-write-acks-timeout-ms": "1000" if KILLS else "30000"}
    with UnshardedCluster(tmp_path_factory.mktemp("unsharded"), **options) as running:
        yield running


@pytest.mark.parametrize(
    "program", ["celery_tasks.py", "rq_and_huey.py", "django_cache.py", "locks_and_limits.py", "bullmq.cjs"]
)
def test_the_programs_for_a_standalone_node_run_through_a_replica(cluster, program):
    primary, replicas = cluster.wait_for_roles()
    cluster.client(primary).call("FLUSHALL")
    arguments = str(cluster.standalone_ports[replicas[0]]), "node"
    if program.endswith(".py"):
        output_of(sys.executable, PROGRAMS / program, *arguments)
    else:
        run_javascript(program, *arguments)


@pytest.mark.parametrize("number", range(KILLS or 1))
@pytest.mark.parametrize("name", LIBRARIES)
@pytest.mark.ci_cases(1)
def test_jobs_finish_across_a_killed_primary(cluster, name, number, tmp_path_factory):
    primary, replicas = cluster.wait_for_roles()
    cluster.client(primary).call("FLUSHALL")
    url = f"redis://127.0.0.1:{cluster.standalone_ports[replicas[number % 2]]}/1"
    try:
        log = run_across(
            lambda: cluster.kill(primary), name, url, tmp_path_factory.mktemp(f"starling-{name}")
        )
    finally:
        if primary not in cluster.running_ports():
            cluster.restart(primary, timeout_s=WAIT_S)
    assert not [line for line in log.splitlines() if CLUSTER_ERRORS.search(line)]


@pytest.mark.skipif(not KILLS, reason="set STARLING_APP_KILLS for the comparison with Redis")
@pytest.mark.parametrize("number", range(KILLS or 1))
@pytest.mark.parametrize("name", LIBRARIES)
@pytest.mark.release
def test_jobs_finish_across_a_restarted_redis(name, number, tmp_path_factory):
    with Server(server=peer_program("redis-8.8"), appendonly=True, appendfsync="always") as server:
        run_across(server.restart, name, f"{server.url}/1", tmp_path_factory.mktemp(f"redis-{name}"))
