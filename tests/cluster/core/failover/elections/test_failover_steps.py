"""Tests that the merged events of simulated nodes explain a failover."""

import json

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.tools.lib.monitoring.timeline import Timeline, describe_event, parse_observation
from tests.cluster.core.failover.elections.fast_failover import TIMEOUT_MS, fast, kill_and_time

pytestmark = pytest.mark.slow


def steps(shard):
    """Returns the JSON of `starling events` for the timed steps, by event type."""
    reports = [
        parse_observation(host.node.core.me.node_id, row)
        for host in shard.alive()
        for row in host.call("CLUSTER", "EVENTS")
    ]
    events = [json.loads(each.as_json(describe_event(each, {}))) for each in Timeline().add(reports)]
    timed = [each for each in events if "step-ms" in each or each["event"] == "link-lost"]
    assert len(timed) == len({each["event"] for each in timed})
    return {each["event"]: each for each in timed}


@pytest.mark.parametrize("acks", [0, 1])
def test_the_steps_after_a_crash_add_up_to_the_outage(acks):
    shard = fast(replicas=2, acks=acks)
    outage_ms = kill_and_time(shard)
    shard.run(100)
    found = steps(shard)
    assert list(found) == ["link-lost", "refused", "fail", "election", "election-won", *["writable"] * acks]
    assert found["fail"]["evidence"] == "refused"
    assert set(found["fail"]["voters"]) == {host.node.core.me.node_id for host in shard.hosts[1:3]}
    *_, last = found.values()
    assert last["total-ms"] == sum(each.get("step-ms", 0) for each in found.values())
    assert outage_ms - 30 <= last["total-ms"] <= outage_ms


def test_a_hung_primary_fails_by_the_timeout():
    shard = fast()
    shard.primary.world.pause()
    shard.until(lambda: shard.replica.node.core.me.owned, 2 * TIMEOUT_MS)
    shard.primary.crash()
    found = steps(shard)
    assert list(found) == ["pfail", "fail", "election", "election-won"]
    assert found["fail"]["evidence"] == "timeout"
    assert TIMEOUT_MS <= found["pfail"]["step-ms"] < found["election-won"]["total-ms"] < TIMEOUT_MS + 2000


def test_a_successor_is_not_writable_until_it_has_a_replica():
    shard = fast(acks=1)
    shard.primary.crash()
    shard.run(5000)
    assert isinstance(shard.replica.call("SET", "{06S}", "1"), ErrorReply)
    assert "writable" not in steps(shard)
    shard.primary.start()
    shard.settle()
    shard.write()
    assert steps(shard)["writable"]["total-ms"] > 5000
