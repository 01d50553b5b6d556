"""Tests a replica that is ahead of its restarted primary, and returns only after a slot has moved away."""

import pytest

from tests.cluster.node.migrating import KEY, is_primary
from tests.cluster.node.migration.moving import OTHER_SLOT, Moving

pytestmark = pytest.mark.slow


def test_a_primary_that_has_handed_over_a_slot_does_not_yield_to_a_replica_that_missed_it():
    shards = Moving("auto", replicas=1, appendonly="yes", appendfsync="always")
    source, replica = shards.source, shards.source_replica
    assert shards.call("SET", KEY, "old") == b"OK"
    source.disk.fault = "hanging"
    shards.cluster.send(source.host, "SET", OTHER_SLOT, "unanswered")
    shards.run(20)
    replica.world.pause()
    source.crash()
    source.disk.fault = None
    source.start()
    shards.until(lambda: source.core.agreed_in_sync is not None and source.core.is_ok)
    shards.start()
    shards.until(lambda: shards.target.core.me.claims & 1)
    replica.world.resume()
    shards.run(10_000)
    assert is_primary(source)
    assert shards.call("SET", KEY, "new") == b"OK"
    assert not shards.open_slots()
