from __future__ import annotations

from starling.protocol.gossip import codec
from starling.protocol.gossip import messages as bus


def test_a_fact_is_known_by_its_kind_and_its_subject() -> None:
    assert bus.fact_key(bus.DoubtFact("a" * 40, 1)) == (5, "a" * 40)
    assert bus.fact_key(bus.MemberFact("a" * 40, 1, "", 1, 2)) == (1, "a" * 40)


def test_each_kind_of_message_has_its_own_name() -> None:
    names = [layout.kind.kind for layout in codec._LAYOUTS.values() if layout.kind is not bus.ShardBatch]
    assert len(set(names)) == len(names)
    assert "" not in names
