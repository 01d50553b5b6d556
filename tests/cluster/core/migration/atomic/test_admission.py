"""Tests for the checks that precede an atomic slot migration."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_commands import StartExport, StartImport
from starling.protocol.gossip.messages import Update
from starling.tools.sim.cores.cluster import CoreCluster
from tests.cluster.core.migration.keys.cores import source
from tests.cluster.core.single_core import node_id

ID = node_id(99)


@pytest.mark.parametrize(
    ("command", "text"),
    [
        (StartExport("short", 0b10, node_id(1)), "ERR The migration id is invalid"),
        (StartExport(ID, 0, node_id(1)), "ERR No slots"),
        (StartExport(ID, 0b1010, node_id(1)), "ERR Slot 3 is not served by"),
        (StartExport(ID, 0b10, node_id(7)), "ERR Unknown node"),
        (StartExport(ID, 0b10, node_id(2)), "ERR Node .* is not a primary"),
        (StartImport(ID, 1 << 20, node_id(1)), "TRYAGAIN Slot 20 is not served by"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_an_impossible_migration_is_refused(command: StartExport | StartImport, text: str) -> None:
    core = source()
    with pytest.raises(CommandRefused, match=text):
        core.execute(core.now_ms, command)
    assert not core.slot_map.migrations


def test_slots_cannot_move_to_their_owner() -> None:
    core = source()
    with pytest.raises(CommandRefused, match="same shard"):
        core.queries.check_migration(0b10, core.me.node_id, core.me.node_id)


def test_it_does_not_wait_for_unknown_capabilities() -> None:
    core = source()
    core.peers[node_id(2)].capabilities = None
    core.execute(core.now_ms, StartExport(ID, 0b10, node_id(1)))
    assert ID in core.slot_map.migrations


def test_it_waits_for_the_claim_of_a_promoted_source() -> None:
    """The old primary's demotion arrives first, and makes its successor the owner under a wrong shard id."""
    cluster = CoreCluster()
    cluster.load(6, 3)
    cluster.run(1500)
    core = cluster.core("n1")
    old = core.peers[cluster.id("n2")]
    (successor,) = core.members.replicas_of(old.node_id)
    slots = old.owned
    demotion = replace(old.claim_fact(), version=old.claim_version + 1, primary_id=successor.node_id, slots=0)
    core.receive(core.now_ms, cluster.nodes["n2"].address, Update(old.node_id, core.current_epoch, demotion))
    assert successor.owned == slots
    with pytest.raises(CommandRefused, match=r"TRYAGAIN .* promotion"):
        core.execute(core.now_ms, StartImport(ID, slots, successor.node_id))
