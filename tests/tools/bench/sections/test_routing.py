"""Tests the comparison with twemproxy."""

import shutil

import pytest

from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import STARLING, redis_server
from starling.tools.bench.sections.routing import run_routing


@pytest.mark.e2e
@pytest.mark.skipif(not shutil.which("nutcracker"), reason="twemproxy is not installed")
def test_both_sides_are_measured_with_and_without_pipelining():
    rows = list(run_routing(Plan([STARLING, redis_server()], 1, 0, keys=100, requests=500)))
    assert [row.title for row in rows[:2]] == ["GET", "GET, pipeline 16"]
    assert all(row.ratio() for row in rows)
