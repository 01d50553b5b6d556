"""Tests for the claim of a primary that was replaced while it was down, and so never withdrew it."""

from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import Replicate
from starling.protocol.gossip import slotset
from starling.protocol.gossip.messages import ClaimFact
from tests.cluster.core.single_core import add_member, deliver, make_core, node_id, rumor

SLOTS = slotset.from_slots(range(100))
DEAD, SUCCESSOR, OTHER = 1, 2, 3


@pytest.mark.parametrize("is_failed", [True, False])
def test_it_attracts_no_replica_when_the_successor_gives_its_slots_away(is_failed):
    core = make_core(allow_replica_migration=False)
    add_member(core, OTHER, slots=range(100, 16384), epoch=2)
    add_member(core, DEAD, slots=range(100), epoch=1)
    add_member(core, SUCCESSOR)
    core.peers[node_id(DEAD)].failed = is_failed
    deliver(core, OTHER, rumor(OTHER, ClaimFact(node_id(SUCCESSOR), 2, 3, "", SLOTS, node_id(DEAD))))
    core.execute(core.now_ms, Replicate(node_id(SUCCESSOR), 0))

    # The release overtakes the new owner's claim.
    deliver(core, OTHER, rumor(OTHER, ClaimFact(node_id(SUCCESSOR), 3, 3, "", 0, node_id(DEAD))))
    assert core.me.primary_id == node_id(SUCCESSOR)
    if is_failed:
        assert core.owners.id_of(0) == node_id(SUCCESSOR)
    deliver(core, OTHER, rumor(OTHER, ClaimFact(node_id(OTHER), 2, 4, "", slotset.ALL_SLOTS)))
    assert core.owners.id_of(0) == node_id(OTHER)
    assert core.me.primary_id == node_id(SUCCESSOR)
