"""Kills a real primary under load and checks that no acknowledged write is lost."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.e2e.cluster import RunningCluster
from tests.e2e.conftest import plain_and_tls
from tests.e2e.failover import kill_primaries

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("failover")]


@plain_and_tls
def test_with_write_acks_a_killed_primary_loses_no_write(tmp_path: Path, by_tls: bool) -> None:
    options = {"cluster-write-acks": "1", "cluster-write-acks-timeout-ms": "5000"}
    cluster = RunningCluster(tmp_path, 3, 1, tls=by_tls, **options)
    try:
        found = kill_primaries(cluster, 1, seed=1)
    finally:
        cluster.stop()
    assert found.lost == set()
    assert found.acknowledged >= 200
