"""Tests the measurement of a cluster that founds itself."""

from __future__ import annotations

import pytest

from starling.tools.sim.cores.managed import autopilot
from starling.tools.sim.cores.measure import Case
from starling.tools.sim.cores.runs import invalid_reason


@pytest.mark.slow
def test_only_the_coordinators_idle_traffic_grows_with_the_cluster():
    small, large = (autopilot(Case(nodes, duration_ms=2000)).figures for nodes in (12, 36))
    assert small["stable_ms"] is not None
    assert large["stable_ms"] is not None
    for name in ("ordinary_bytes_s", "seed_bytes_s"):
        assert large[name] == pytest.approx(small[name], rel=0.25)
    assert large["coordinator_messages_s"] - small["coordinator_messages_s"] == pytest.approx(36 - 12, abs=6)


def test_a_shape_with_too_few_shards_is_refused():
    assert "at least 3 primaries" in invalid_reason("autopilot", Case(4))
