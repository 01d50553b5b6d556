"""CLUSTER RESET holds across a power cut."""

from __future__ import annotations

import pytest

from tests.cluster.node.replication.shard import AOF, Shard


@pytest.mark.parametrize("settings", [AOF, {}], ids=["aof", "rdb"])
def test_a_replica_that_was_reset_does_not_load_its_old_keys(settings):
    shard = Shard(**settings)
    shard.write()
    host = shard.replica
    assert host.call("SAVE") == b"OK"
    assert host.call("CLUSTER", "RESET") == b"OK"
    host.crash()
    host.disk.cut_power(shard.simulation.random)
    host.start()
    assert host.call("DBSIZE") == 0
    assert len(host.node.core.peers) == 1
