"""The tool is killed in each phase of an import, and a second run finishes it."""

import subprocess
import sys

import pytest

from starling.testing import Cluster
from tests.support.server_process import REDIS_7_0
from tests.tools.importing.sides import KILLED_AT, Side, application

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("import-kills"), pytest.mark.timeout(900)]

FLAGS = {"replication": (), "limit": ("--database", "0")}
BEFORE_THE_START = ["ACL LIST", "REPLCONF capa", "CLUSTER IMPORT START"]
WHILE_COPYING = ["CLUSTER IMPORTAPPLY", "CLIENT NO-TOUCH ON", "WAIT+1"]
CLOSING = {
    "replication": ["CLIENT PAUSE", "REPLICAOF"],
    "limit": ["CONFIG SET min-replicas-to-write"],
}
WHILE_CLOSED = ["CONFIG REWRITE", "CLUSTER IMPORT COMPLETE", "CLUSTER IMPORT END"]
ONCE_OPEN = {"replication": ["CLIENT UNPAUSE"], "limit": []}


def steps(switch):
    return [*WHILE_CLOSED[::-1], *CLOSING[switch], *ONCE_OPEN[switch], *WHILE_COPYING, *BEFORE_THE_START]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    options = {"node_timeout_ms": 15_000, "cluster_settle_ms": 200, "write_acks": 0, "replicas": 1}
    with Cluster(tmp_path_factory.mktemp("target"), unsharded=True, **options) as started:
        yield started


@pytest.fixture
def new(cluster):
    side = Side([cluster.primary()])
    side.run("CLUSTER IMPORT END FORCE")
    cluster.reset()
    return side


@pytest.mark.parametrize(("switch", "step"), [(each, step) for each in FLAGS for step in steps(each)])
@pytest.mark.ci_cases(3)
def test_a_second_run_finishes_the_import(switch, step, launch, new, starling):
    old = Side([launch(REDIS_7_0, "--repl-diskless-sync-delay", "0", config="")])
    args = ["import", old.address, new.address, "--yes", *FLAGS[switch]]
    with application(old) as counters:
        assert subprocess.run([sys.executable, "-c", KILLED_AT, step, *args], timeout=120).returncode == -9
        old.nodes[0].run("CLIENT UNPAUSE")
        is_open = step in ONCE_OPEN[switch]
        assert old.accepts_writes() != (is_open or step in WHILE_CLOSED)
        # Until its import has started, the target is just an empty cluster.
        assert new.accepts_writes() == (is_open or step in BEFORE_THE_START)
        assert ("run it again" in " ".join(starling("status", new.address).split())) != new.accepts_writes()
        starling(*args)
    assert new.accepts_writes() and not old.accepts_writes()
    assert {key: int(new.run(f"GET {key}")) for key in counters} == counters
