"""Tests the metrics of a self-managing cluster."""

from __future__ import annotations

from starling.cluster.node.monitoring.metrics import exposition
from tests.support.managed import coordinator_of, core_of, stable_cluster


def test_the_reason_label_has_no_countdown() -> None:
    cluster = stable_cluster(7, 1)
    coordinator = coordinator_of(cluster)
    next(host for host in cluster.hosts if core_of(host).me.is_replica).crash()
    cluster.until(lambda: "removing it in" in core_of(coordinator).autopilot.reason, 30_000)
    assert b'; removing it"' in b"".join(exposition(coordinator.node.server))
