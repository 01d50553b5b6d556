from __future__ import annotations

import resource

import pytest

from starling.tools.bench.harness.servers import REFERENCE, STARLING, Program
from starling.tools.bench.sections import outages, restarts
from tests.support.peers import peer_program

pytestmark = pytest.mark.e2e


@pytest.fixture(autouse=True)
def _short_timeout(monkeypatch):
    monkeypatch.setattr(outages, "TIMEOUT_MS", 2000)


@pytest.mark.parametrize("fault", ["stuck script", "power cut", "full disk"])
@pytest.mark.ci_cases(1)
def test_a_replica_serves_the_right_data_after_a_fault(fault):
    if fault == "full disk" and not hasattr(resource, "prlimit"):
        pytest.skip("needs prlimit")
    (reading,) = outages.read(STARLING, fault, is_durable=False)
    assert reading.title == f"{fault}, everysec"


def test_a_restart_reports_its_syncs_and_the_time_without_writes():
    readings = restarts.read(STARLING, 1000, ["both replicas killed"])
    found = {each.title.partition(": ")[2]: each.value for each in readings}
    assert found["full syncs"] + found["partial syncs"] >= 2
    assert found["without writes"] > found["lost writes"] == 0


def test_the_time_includes_the_timeout_of_the_sentinels():
    redis = Program(REFERENCE, (str(peer_program("redis-8.8")),))
    (reading,) = outages.read(redis, "hang", is_durable=True)
    assert reading.value * 1000 >= outages.TIMEOUT_MS / 2
