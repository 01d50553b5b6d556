"""Tests for the text form of migration records, in nodes.conf and the replication stream."""

from __future__ import annotations

import pytest

from starling.cluster.core.data.migration_records import RECORDED, Phase, SlotMigration, from_text, to_text
from starling.cluster.core.nodes_format import CorruptNodesConf, parse, saved_text
from starling.protocol.gossip import slotset
from tests.cluster.core.single_core import make_core, node_id

PREFIX = f"{node_id(1)}:ready:{node_id(2)}:{node_id(3)}"


@pytest.mark.parametrize("phase", sorted(RECORDED))
def test_records_survive_their_text_form(phase: Phase) -> None:
    scattered = slotset.from_slots(range(0, slotset.SLOTS, 3))
    records = [
        SlotMigration(node_id(1), scattered, phase, node_id(2), node_id(3), 7),
        SlotMigration(node_id(4), 2, phase, node_id(2), node_id(2), 0),
    ]
    assert list(from_text(to_text(records)).values()) == records


def test_fields_of_a_later_release_are_ignored() -> None:
    assert from_text(f"{PREFIX}:7:1-2:more") == from_text(f"{PREFIX}:7:1-2")


@pytest.mark.parametrize(
    "text",
    [
        PREFIX,
        f"{PREFIX}:7:",
        f"{PREFIX}:7:5",
        f"{PREFIX}:7:5-4",
        f"{PREFIX}:7:0-16384",
        f"{PREFIX}:-1:0-1",
        f"{PREFIX}:{2**62}:0-1",
        f"{PREFIX[1:]}:7:0-1",
        f"{PREFIX}:7:0-1".replace("ready", "holding"),
        f"{PREFIX}:7:0-1".replace("ready", "unknown"),
        ";".join([f"{PREFIX}:7:0-1"] * 1000),
    ],
    ids=lambda text: text[120:140],
)
def test_a_malformed_record_is_rejected(text: str) -> None:
    conf = saved_text(make_core().state).replace(" end 1", f" migrations {text} end 1")
    with pytest.raises(CorruptNodesConf, match="bad migrations"):
        parse(conf)
