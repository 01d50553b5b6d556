"""Changes the voters of an unsharded cluster of real processes."""

from __future__ import annotations

import pytest

from tests.e2e.load import Appender
from tests.e2e.managed import SeededCluster
from tests.e2e.subcommands import INTERVAL_S, run

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

UNSHARDED = {"cluster-unsharded": "yes", "cluster-shards": "0", "cluster-replicas": "2"}


def with_voters(cluster, count, members):
    return cluster.wait_for_status(
        f"{count} voters",
        lambda one: one.is_stable and (len(one.voters), len(one.members)) == (count, members),
    )


def test_the_voters_grow_shrink_and_replace_a_killed_primary(tmp_path, by_tls):
    options = UNSHARDED | {"cluster-replace-after-ms": "3000"}
    with SeededCluster(tmp_path, 5, tls=by_tls, **options) as cluster:
        with_voters(cluster, 3, 5)
        cluster.wait_until_ok()
        with Appender(cluster, INTERVAL_S) as writer:
            for replicas in (4, 2):
                writer.wait_for_writes(20)
                run(cluster, "scale", "--replicas", str(replicas), "--wait")
                status = with_voters(cluster, replicas + 1, 5)
            cluster.kill(status.member(status.coordinator).port)
            assert status.coordinator not in with_voters(cluster, 3, 4).voters
            writer.wait_for_writes(20)
        assert writer.lost() == []
