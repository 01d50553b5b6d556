"""Tests the restart of a primary whose replica has newer data, but only in its memory."""

from __future__ import annotations

import pytest

from starling.protocol.data_check import OPTION
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard, is_down
from tests.cluster.node.simulated import hold_children, set_fault

pytestmark = pytest.mark.slow


def test_a_lone_primary_does_not_hand_over_to_a_replica_whose_disk_lacks_acknowledged_writes():
    shard = Shard(real_defaults=True)
    primary, replica = shard.primary, shard.replica
    shard.write()
    hold_children(replica)
    replid = primary.node.replication.id
    replica.call("REPLCONF", OPTION, "resync", replid)
    shard.until(replica.node.replication.awaits_aof, TIMEOUT_MS)
    shard.write()
    assert primary.core.agreed_in_sync == (primary.node_id,)

    set_fault([primary], "hanging")
    Connection(shard, primary).send("SET", f"{KEY}:unstored", "1")
    shard.until(lambda: replica.call("DBSIZE") == 2, 100)
    primary.crash()
    set_fault([primary], None)
    primary.start()
    shard.until(lambda: primary.core.agreed_in_sync is not None, TIMEOUT_MS)

    primary.crash()
    shard.run(2 * TIMEOUT_MS)
    shard.restart(replica)
    shard.run(2 * TIMEOUT_MS)
    assert is_down(replica.call("LLEN", KEY))
    primary.start()
    shard.assert_nothing_lost()
