"""Kills the primary of an unsharded cluster under cross-slot transactions from a plain client."""

import pytest

from tests.e2e.kill_times import kill_unsharded_primary
from tests.e2e.unsharded import UnshardedCluster

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]


def test_no_transaction_is_lost_torn_or_refused(tmp_path, by_tls):
    # On a loaded machine, a replica can take longer than the default second to acknowledge a write.
    options = {"appendonly": "no", "cluster-write-acks-timeout-ms": "30000"}
    with UnshardedCluster(tmp_path, tls=by_tls, **options) as cluster:
        for replica_index in (0, 1):
            kill = kill_unsharded_primary(cluster, replica_index)
            assert (kill.lost, kill.torn, kill.errors) == (0, 0, set())
