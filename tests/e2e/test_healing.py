"""Tests on real processes that a cluster with write acks recovers from overlapping faults by itself."""

from __future__ import annotations

import shlex

import pytest
from redis.exceptions import ResponseError

from starling.testing import Cluster, Options
from starling.tools.up.processes import NODE_COMMAND
from tests.support import releases
from tests.support.connecting import USES_TLS
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def is_primary(node):
    return node.admin.call("ROLE")[0] == b"master"


def upgrade_shard_of(cluster, key):
    """Restarts a shard's two nodes with this release, and leaves the other shards on theirs."""
    for node in (*cluster.replicas_of(key), cluster.primary_of(key)):
        node._command = NODE_COMMAND
        node.restart()
        cluster.wait_ok()


@pytest.mark.parametrize("voters_release", ["", releases.FIRST_SELF_MANAGING], ids=["current", "e662a7c9"])
@pytest.mark.ci_cases(1)
def test_a_replica_that_was_stopped_replaces_its_dead_primary_at_any_age(tmp_path, voters_release):
    server = shlex.join(releases.node_command(voters_release)) if voters_release else ""
    directives = {"cluster-replica-validity-factor": "1", "repl-ping-replica-period": "1"}
    directives["cluster-write-acks"] = "1"  # The fixture sets it only for its own release.
    options = Options(replicas=1, tls=USES_TLS, directives=directives, server=server)
    with Cluster(tmp_path / "cluster", options) as cluster:
        if voters_release:
            upgrade_shard_of(cluster, "a")
        primary, (replica,), client = cluster.primary_of("a"), cluster.replicas_of("a"), cluster.client()
        client.set("{a}old", "kept")
        replica.pause()
        with pytest.raises(ResponseError, match="NOREPLICAS"):
            client.set("{a}new", "in doubt")
        until("writes to be refused", lambda: b":noreplicas" in primary.admin.call("INFO", "replication"))
        assert client.get("{a}old") == b"kept"
        with pytest.raises(ResponseError, match="could not be confirmed"):
            client.get("{a}new")
        primary.kill()
        voter = cluster.primary_of("b")
        until(
            "the failure to be noticed", lambda: b"cluster_state:fail" in voter.admin.call("CLUSTER", "INFO")
        )
        replica.resume()
        until("the replica to be elected", lambda: is_primary(replica))
        primary.start()
        cluster.wait_ok()
        client = cluster.client()
        assert client.get("{a}old") == b"kept"
        assert client.set("{a}new", "acknowledged")
