"""Tests a network partition and its healing on real processes."""

from __future__ import annotations

from pathlib import Path

import pytest

from starling.testing import Cluster, Node, Options
from starling.tools.lib.client.connection import ServerError
from tests.support.connecting import USES_TLS
from tests.support.platforms import needs_network_faults
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

KEY = "7"


def refusal(node: Node) -> str:
    """Sends a write and returns the error code, or "" if the node accepts it."""
    try:
        node.admin.call("SET", KEY, "x")
    except ServerError as error:
        return error.code
    return ""


@needs_network_faults
@pytest.mark.portable
def test_a_primary_that_is_cut_off_refuses_writes_and_comes_back_as_a_replica(tmp_path: Path) -> None:
    with Cluster(tmp_path, Options(replicas=1, write_acks=0, tls=USES_TLS)) as cluster:
        first = cluster.primary_of(KEY)
        assert refusal(first) == ""
        cluster.partition([first])
        until("the minority to refuse writes", lambda: refusal(first) == "CLUSTERDOWN")
        cluster.wait_failover()
        successor = cluster.primary_of(KEY)
        assert successor is not first
        with cluster.writes() as writes:
            assert refusal(successor) == ""
            assert refusal(first) == "CLUSTERDOWN"
            assert first.admin.call("ROLE")[0] == b"master"
            cluster.heal()
            assert first.admin.call("ROLE")[:3] == [b"slave", successor.address.encode(), successor.port]
        assert refusal(first) == "MOVED"
        assert writes.lost == []
