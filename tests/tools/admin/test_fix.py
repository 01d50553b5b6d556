from __future__ import annotations

import pytest

from starling.tools.admin.check import check
from starling.tools.admin.client import AdminError
from starling.tools.admin.fix import fix
from starling.tools.admin.slots import ranges
from tests.tools.admin.flock import Counted, Flock, three


def fixed(flock: Flock) -> list[str]:
    said: list[str] = []
    fix(flock.cluster(1), Counted(), said.append)
    assert check(flock.cluster(1)).is_sound
    return said


def test_nothing_to_do() -> None:
    assert fixed(three()) == []


def test_a_begun_move_is_finished() -> None:
    flock = three()
    flock.nodes[1].migrating[0] = flock.nodes[2].id
    flock.nodes[2].importing[0] = flock.nodes[1].id
    flock.nodes[2].keys = {0: {b"moved already": b"v"}}
    (said,) = fixed(flock)
    assert "going on with the move" in said
    assert 0 in flock.nodes[2].slots
    assert len(flock.nodes[2].keys[0]) == 6


def test_a_move_of_which_only_the_source_knows_is_undone() -> None:
    flock = three()
    flock.nodes[1].migrating[0] = flock.nodes[2].id
    fixed(flock)
    assert 0 in flock.nodes[1].slots
    assert len(flock.nodes[1].keys[0]) == 5


def test_keys_of_a_stray_import_come_back() -> None:
    flock = three()
    flock.nodes[3].importing[0] = flock.nodes[1].id
    flock.nodes[3].keys = {0: {b"stray": b"v", b"0:1": b"stale"}}
    fixed(flock)
    assert flock.nodes[1].keys[0][b"stray"] == b"v"
    assert flock.nodes[1].keys[0][b"0:1"] == b"v", "where both have a key, the owner's value stays"
    assert not flock.nodes[3].keys[0]


def test_an_orphaned_slot_goes_where_its_keys_are() -> None:
    flock = three()
    flock.nodes[1].slots.discard(0)
    flock.nodes[2].keys = {0: {b"one": b"v"}}
    fixed(flock)
    assert 0 in flock.nodes[1].slots
    assert len(flock.nodes[1].keys[0]) == 6


def test_an_empty_orphan_goes_to_the_poorest() -> None:
    flock = three()
    flock.nodes[2].slots -= {6000, 6001}
    fixed(flock)
    assert sorted(len(node.slots) for node in flock.nodes.values()) == [5461, 5461, 5462]


def test_empty_orphans_are_dealt_in_whole_ranges_and_at_one_epoch() -> None:
    flock = three()
    flock.nodes[1].slots, flock.nodes[1].keys = set(), {}
    flock.nodes[2].slots.clear()
    fixed(flock)
    assert [len(ranges(node.slots)) for node in flock.nodes.values()] == [1, 1, 1]
    assert flock.sent("CLUSTER BUMPEPOCH") == [1, 2]


def test_of_two_owners_the_higher_epoch_stays() -> None:
    flock = three()
    flock.nodes[2].slots.add(0)
    flock.nodes[1].migrating[0] = flock.nodes[2].id
    fixed(flock)
    assert [port for port, node in flock.nodes.items() if 0 in node.slots] == [2]
    assert len(flock.nodes[2].keys[0]) == 5


@pytest.mark.parametrize("flags", [set(), {"fail"}])
def test_the_slots_of_a_primary_that_is_down_stay_its_own_unless_told_otherwise(flags: set[str]) -> None:
    flock = three()
    flock.nodes[2].is_down, flock.nodes[2].flags = True, flags
    owned, said = set(flock.nodes[2].slots), list[str]()
    with pytest.raises(AdminError, match="owns slots and can't be reached: wait for its replica"):
        fix(flock.cluster(1), Counted(), said.append)
    assert not flock.sent("CLUSTER SETSLOT")
    fix(flock.cluster(1), Counted(), said.append, with_unreachable_primaries=True)
    assert owned <= flock.nodes[1].slots | flock.nodes[3].slots


def test_orphans_go_to_no_primary_that_takes_no_writes() -> None:
    flock = three()
    flock.nodes[2].slots -= {6000, 6001}
    flock.nodes[2].write_acks = 1
    fixed(flock)
    assert {6000, 6001} <= flock.nodes[1].slots | flock.nodes[3].slots
