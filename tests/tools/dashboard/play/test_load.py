from __future__ import annotations

import pytest

from starling.testing import Cluster
from starling.tools.dashboard.play.load import Load
from starling.tools.lib.client.waiting import wait_until
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


def test_writes_are_counted_verified_and_deleted(starling_cluster: Cluster) -> None:
    load = Load(starling_cluster)
    load.begin()
    with starling_cluster.client() as client:
        first = set(client.scan_iter("starling:writes:*"))
        assert first
        assert load.to_json()["checked"] is None
        load.read_back()
        assert load.to_json()["checked"]
        assert load.lost == 0
        client.delete(*first)
        load.check()
        assert load.lost > 0
        assert first.isdisjoint(client.scan_iter("starling:writes:*"))
        load.begin()
        assert load.lost == 0
        primary = starling_cluster.primary_of("a")
        load.read_back()
        primary.kill()
        assert load.to_json()["checked"] is None
        starling_cluster.wait_failover()
        until("a late write", lambda: load.to_json()["late"])
        load.check()
        assert load.to_json()["late"] > 0
        assert load.longest_gap_s > 0.5
        load.end()
        assert not load.to_json()["is_running"]
        assert not list(client.scan_iter("starling:writes:*"))
    assert load.to_json()["writes"] > 10


def test_current_write_error_is_reported(starling_cluster: Cluster) -> None:
    load = Load(starling_cluster)
    load.begin()
    assert load.to_json()["refusal"] == ""
    for replica in starling_cluster.replicas_of("a"):
        replica.kill()
    wait_until(
        "a refusal", lambda: "" if "NOREPLICAS" in (now := load.to_json()["refusal"]) else f"now: {now}", 20
    )
    starling_cluster.heal()
    wait_until("writes to go on", lambda: load.to_json()["refusal"], 20)
    load.end()
