"""Takes a shard with the default settings down to one in-sync copy, and reads what `status` says."""

import json

import pytest

from tests.cluster.node.monitoring.http_client import scrape
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard
from tests.cluster.node.simulated import formed_cluster
from tests.tools.admin.autopilot.addresses import at
from tests.tools.lib.health.reported import codes
from tests.tools.lib.health.staging import Operator

pytestmark = pytest.mark.slow


def metric(host, name):
    return next(value for (each, _), value in scrape(host.node.server).items() if each == name)


def can_stop(starling, cluster, host):
    return json.loads(starling(cluster, f"status {at(host)} --can-stop {at(host)} --json").out)


def shard_with_one_copy():
    """The replica is down, and lacks the last three writes."""
    shard = Shard(real_defaults=True, shutdown_on_sigterm="failover")
    shard.write()
    shard.replica.crash()
    shard.run(2 * TIMEOUT_MS)
    shard.write()
    return shard


def test_the_only_in_sync_copy_is_a_warning_and_cannot_stop(starling):
    shard = shard_with_one_copy()
    operator = Operator(starling, shard)
    finding = operator.sees("one-in-sync-copy", at(shard.primary))
    assert at(shard.replica) in finding["remedies"][0]["action"]
    assert metric(shard.primary, "starling_only_in_sync_copy") == 1
    answer = can_stop(starling, shard, shard.primary)
    assert not answer["can_stop"]
    assert "is the only in-sync copy" in answer["findings"][0]["text"]
    shard.replica.start()
    operator.sees_gone("one-in-sync-copy", "node-failed")
    assert metric(shard.primary, "starling_only_in_sync_copy") == 0
    shard.run(TIMEOUT_MS)
    assert [can_stop(starling, shard, each)["findings"] for each in (shard.primary, shard.replica)] == [
        [],
        [],
    ]


def test_the_successor_of_a_dead_primary_is_the_only_copy(starling):
    shard = Shard(real_defaults=True)
    shard.write()
    shard.primary.crash()
    shard.run(4 * TIMEOUT_MS)
    finding = Operator(starling, shard).sees("one-in-sync-copy", at(shard.replica))
    assert at(shard.primary) in finding["remedies"][0]["action"]


def test_a_cluster_without_replicas_has_no_finding(starling):
    cluster = formed_cluster(3, primaries=3, real_defaults=True)
    cluster.set(KEY, "value")
    assert Operator(starling, cluster).findings() == []


def test_a_shard_waits_for_its_only_copy_until_a_takeover(starling):
    shard = shard_with_one_copy()
    shard.primary.crash()
    shard.replica.start()
    shard.run(4 * TIMEOUT_MS)
    finding = Operator(starling, shard).sees("no-successor", "only in-sync copy, so the shard waits for it")
    start, takeover = finding["remedies"]
    assert at(shard.primary) in start["action"]
    assert "--takeover" in takeover["command"]
    assert "even acknowledged ones" in takeover["may_lose"]
    assert takeover["may_lose"].startswith("nothing if no client wrote")


def test_a_copy_that_returns_empty_is_reported_as_a_loss(starling):
    shard = shard_with_one_copy()
    shard.restart(shard.primary, files={})
    shard.replica.start()
    shard.settle()
    Operator(starling, shard).sees("writes-lost", at(shard.replica))
    ages_s = [metric(each, "starling_lost_writes_age_seconds") for each in (shard.primary, shard.replica)]
    assert min(ages_s) < 60


@pytest.mark.parametrize(("hours", "expected"), [(23, ["writes-lost"]), (24, [])])
def test_a_loss_is_shown_once_per_shard_and_for_a_day(hours, expected):
    fields = {"cluster_lost_writes_age_ms": str(hours * 3600_000)}
    assert codes(fields, fields, {}) == expected


@pytest.mark.parametrize("shards", [1, 2])
def test_the_primary_of_a_small_cluster_can_hand_over_and_stop(starling, shards):
    shard = Shard(shards, real_defaults=True, shutdown_on_sigterm="failover")
    shard.write()
    shard.run(1200)
    assert can_stop(starling, shard, shard.primary)["can_stop"]
    shard.send(shard.primary.host, "SHUTDOWN", "FAILOVER")
    shard.until(lambda: not shard.primary.world.alive, 20_000)
    shard.run(3 * TIMEOUT_MS)
    shard.write()
    assert shard.held_by(shard.replica) == shard.written
