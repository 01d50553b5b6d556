"""Tests on real processes that a cluster with write acks recovers from overlapping faults by itself."""

from __future__ import annotations

import pytest
from redis.exceptions import ResponseError

from starling.testing import Cluster, Options
from tests.support.connecting import USES_TLS
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


def is_primary(node):
    return node.admin.call("ROLE")[0] == b"master"


def test_a_replica_that_was_stopped_replaces_its_dead_primary_at_any_age(tmp_path):
    directives = {"cluster-replica-validity-factor": "1", "repl-ping-replica-period": "1"}
    options = Options(replicas=1, tls=USES_TLS, directives=directives)
    with Cluster(tmp_path / "cluster", options) as cluster:
        primary, (replica,), client = cluster.primary_of("a"), cluster.replicas_of("a"), cluster.client()
        client.set("{a}old", "kept")
        replica.pause()
        with pytest.raises(ResponseError, match="UNCERTAIN"):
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
