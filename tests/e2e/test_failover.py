"""Kills a real primary under load and checks that no acknowledged write is lost."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.e2e import scenarios
from tests.e2e.cluster import RunningCluster
from tests.e2e.conftest import plain_and_tls

pytestmark = pytest.mark.e2e


@plain_and_tls
def test_with_write_acks_a_killed_primary_loses_no_write(tmp_path: Path, by_tls: bool) -> None:
    options = {"cluster-write-acks": "1", "cluster-write-acks-timeout-ms": "5000"}
    with RunningCluster(tmp_path, 3, 1, tls=by_tls, **options) as cluster:
        found, _ = scenarios.kill_under_writers(cluster, [0])
    assert found.lost == []
    assert found.acknowledged >= 200
