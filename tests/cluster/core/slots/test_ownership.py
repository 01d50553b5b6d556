from __future__ import annotations

from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.cluster.core.admin_commands import (
    AddSlots,
    CommandRefused,
    DelSlots,
    FlushSlots,
    Forget,
    Replicate,
    SetConfigEpoch,
    SetSlotNode,
)
from starling.cluster.core.core import Core
from starling.cluster.core.effects import RoleChanged, Send, SlotsChanged
from starling.cluster.core.nodes_format import saved_text
from starling.cluster.core.slots.ownership import OVERRIDE_MS
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from tests.cluster.core.single_core import introduce, make_core, node_id, rumor, tell

claims = st.lists(
    st.tuples(st.integers(1, 3), st.integers(2, 9), st.integers(1, 4), st.sets(st.integers(0, 12))),
    min_size=1,
    max_size=8,
)


def owners(core: Core) -> list[str | None]:
    return [peer.node_id if peer else None for peer in core.owners[:13]]


def expect_no_more(core: Core) -> None:
    """Lets the time pass in which a slot that nobody claims may still find its new owner."""
    core.now_ms += OVERRIDE_MS
    core._slots.tick()


@settings(max_examples=60, deadline=None)
@given(claims, st.randoms(use_true_random=False))
def test_who_owns_what_does_not_depend_on_the_order_of_the_news(
    made: list[tuple[int, int, int, set[int]]], shuffler: Random
) -> None:
    # One version of a node's claim is one claim: the author never says two things under one number.
    said = {(who, version): (epoch, slots) for who, version, epoch, slots in made}
    facts = [
        bus.ClaimFact(node_id(who), version, epoch, "", slotset.from_slots(slots))
        for (who, version), (epoch, slots) in said.items()
    ]
    seen = []
    for _ in range(2):
        core = make_core()
        for number in (1, 2, 3):
            introduce(core, number)
        for fact in facts:
            tell(core, 1, rumor(1, fact))
        expect_no_more(core)
        seen.append((owners(core), core.view_hash))
        shuffler.shuffle(facts)
    assert seen[0] == seen[1]


def test_the_greater_epoch_wins_and_what_it_lets_go_falls_back() -> None:
    core = make_core()
    introduce(core, 1, slots=range(10), epoch=1)
    introduce(core, 2, slots=range(5, 8), epoch=2)
    assert core.slot_ranges(node_id(1)) == [(0, 4), (8, 9)]
    assert core.slot_ranges(node_id(2)) == [(5, 7)]
    tell(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 2, "", slotset.from_slots([5]))))
    assert core.slot_ranges(node_id(1)) == [(0, 4), (6, 9)]


def test_a_slot_that_was_given_away_is_held_for_its_old_owners_until_the_new_one_is_heard() -> None:
    core = make_core()
    introduce(core, 1, slots=range(slotset.SLOTS), epoch=1)
    introduce(core, 2)
    assert core.is_ok
    rest = slotset.ALL_SLOTS ^ 0b111
    tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 1, "", rest)))
    assert core.is_ok
    assert owners(core)[:4] == [node_id(1)] * 4
    tell(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 2, "", 0b11)))
    assert core.is_ok
    assert owners(core)[:4] == [node_id(2), node_id(2), node_id(1), node_id(1)]
    expect_no_more(core)
    assert owners(core)[:4] == [node_id(2), node_id(2), None, node_id(1)]


def test_whom_a_replaced_primary_follows_is_a_primary_before_it_says_so_itself() -> None:
    core = make_core()
    introduce(core, 1, slots=range(slotset.SLOTS), epoch=1)
    introduce(core, 2, of=1)
    introduce(core, 3, of=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    core.synced = True
    tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 1, node_id(2), 0)))
    assert core.is_ok
    assert core.node_line(node_id(2)).split()[2:4] == ["master", "-"]
    assert core.slot_ranges(node_id(2)) == [(0, 16383)]
    assert make_core(saved=saved_text(core)).slot_ranges(node_id(2)) == [(0, 16383)]
    # Its data is what the old primary's was.
    assert core.me.primary_id == node_id(2)
    assert core.synced
    expect_no_more(core)
    assert core.node_line(node_id(2)).split()[2:4] == ["slave", node_id(1)]
    assert core.slots_assigned() == 0


def test_what_was_given_to_a_node_that_is_replaced_before_it_is_heard_is_its_successors() -> None:
    for told in (True, False):
        core = make_core()
        core.execute(core.now_ms, SetConfigEpoch(3))
        core.execute(core.now_ms, AddSlots((1, 2)))
        introduce(core, 1, slots=range(5, 9), epoch=1)
        introduce(core, 2, of=1)
        core.execute(core.now_ms, SetSlotNode(2, node_id(1), 0))
        assert core.owners[2] is core.peers[node_id(1)]
        if told:
            tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 1, node_id(2), 0)))
            assert core.owners[2] is core.peers[node_id(2)]
        tell(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 5, "", slotset.from_slots([2, *range(5, 9)]))))
        assert core.owners[2] is core.peers[node_id(2)]
        assert core.me.claims == core.me.owned == 0b10


def test_a_replica_takes_no_slots() -> None:
    core = make_core()
    introduce(core, 1, slots=range(5), epoch=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    with pytest.raises(CommandRefused, match=r"^ERR Please use ADDSLOTS only with masters\.$"):
        core.execute(core.now_ms, AddSlots((7,)))
    assert core.owners[7] is None


def test_slots_lost_to_another_are_dropped_and_no_more_claimed() -> None:
    core = make_core()
    core.execute(core.now_ms, AddSlots(tuple(range(10))))
    introduce(core, 1)
    effects = tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 5, "", slotset.from_slots(range(3)))))
    assert SlotsChanged((), (0, 1, 2)) in effects
    assert core.me.claims == core.me.owned == slotset.from_slots(range(3, 10))
    assert not any(isinstance(effect, RoleChanged) for effect in effects)


@pytest.mark.parametrize("allowed", [True, False])
def test_whoever_loses_its_last_slot_follows_the_winner(allowed: bool) -> None:
    core = make_core(allow_replica_migration=allowed)
    core.execute(core.now_ms, AddSlots((1, 2)))
    introduce(core, 1)
    tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 5, "", slotset.from_slots(range(3)))))
    assert core.me.is_replica is allowed


def test_a_whole_shard_taken_over_is_followed_even_if_replicas_do_not_migrate() -> None:
    core = make_core(allow_replica_migration=False)
    core.execute(core.now_ms, AddSlots((1, 2)))
    introduce(core, 1)
    effects = tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 5, "", slotset.from_slots([1, 2]))))
    assert RoleChanged(node_id(1), "10.0.0.1", 7101) in effects


@pytest.mark.parametrize("allowed", [True, False])
def test_who_has_taken_over_is_followed_though_some_slots_went_elsewhere_since(allowed: bool) -> None:
    core = make_core(allow_replica_migration=allowed)
    core.execute(core.now_ms, AddSlots((1, 2, 3)))
    introduce(core, 1)
    introduce(core, 2, slots=range(5, 9), epoch=2)
    successor = bus.ClaimFact(node_id(1), 2, 5, "", slotset.from_slots([1, 2]), core.me.node_id)
    tell(core, 1, rumor(1, successor))
    tell(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 6, "", slotset.from_slots([3, *range(5, 9)]))))
    assert core.me.primary_id == node_id(1)


@pytest.mark.parametrize(("earlier", "latest"), [(1, 3), (3, 1)])
def test_of_two_successors_the_latest_is_followed(earlier: int, latest: int) -> None:
    core = make_core()
    core.execute(core.now_ms, AddSlots((1, 2)))
    introduce(core, 1)
    introduce(core, 3)
    for number, slot, epoch in ((earlier, 1, 5), (latest, 2, 7)):
        claim = bus.ClaimFact(node_id(number), 2, epoch, "", slotset.from_slots([slot]), core.me.node_id)
        tell(core, number, rumor(number, claim))
    assert core.me.primary_id == node_id(latest)


def test_a_replica_follows_the_one_that_took_its_primarys_slots() -> None:
    core = make_core()
    introduce(core, 1, slots=range(5), epoch=1)
    introduce(core, 2, of=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    tell(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 5, "", slotset.from_slots(range(5)))))
    assert core.me.primary_id == node_id(2)


def test_a_slot_of_another_that_is_deleted_here_comes_back() -> None:
    core = make_core()
    introduce(core, 1, slots=range(5), epoch=1)
    core.execute(core.now_ms, DelSlots((3,)))
    assert core.owners[3] is None
    core.tick(core.now_ms + 1000)
    assert core.owners[3] is core.peers[node_id(1)]


def test_others_are_not_told_of_a_deleted_slot_until_one_of_them_takes_it() -> None:
    """They would all refuse service meanwhile, and mostly the slot has an owner again at once."""
    core = make_core()
    core.execute(core.now_ms, SetConfigEpoch(9))
    core.execute(core.now_ms, AddSlots((1, 2, 3)))
    introduce(core, 1, slots=range(10, 20), epoch=4)
    told, core.effects = core.me.claim_version, []
    core.execute(core.now_ms, DelSlots((2,)))
    assert core.slots_assigned() == 12
    assert not any(isinstance(effect, Send) for effect in core.take_effects())
    core.tick(core.now_ms + 5000)
    assert core.slots_assigned() == 12
    assert core.me.claim_version == told
    tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 4, "", slotset.from_slots([2, *range(10, 20)]))))
    assert core.owners[2] is core.peers[node_id(1)]
    assert core.me.claims == slotset.from_slots([1, 3])


def test_a_deleted_slot_can_be_added_again() -> None:
    core = make_core()
    core.execute(core.now_ms, AddSlots((1, 2)))
    introduce(core, 1, slots=range(10, 20), epoch=4)
    core.execute(core.now_ms, FlushSlots())
    core.execute(core.now_ms, AddSlots((2,)))
    core.tick(core.now_ms + 5000)
    assert core.slot_ranges(core.me.node_id) == [(2, 2)]


def test_add_delete_and_flush() -> None:
    core = make_core()
    core.execute(core.now_ms, AddSlots((1, 2, 3)))
    core.execute(core.now_ms, DelSlots((2,)))
    assert core.slot_ranges(core.me.node_id) == [(1, 1), (3, 3)]
    core.execute(core.now_ms, FlushSlots())
    assert core.slots_assigned() == 0
    with pytest.raises(CommandRefused, match=r"^ERR Slot 1 is already unassigned$"):
        core.execute(core.now_ms, DelSlots((1,)))
    with pytest.raises(CommandRefused, match=r"^ERR Slot 4 specified multiple times$"):
        core.execute(core.now_ms, AddSlots((4, 4)))
    core.execute(core.now_ms, AddSlots((4,)))
    with pytest.raises(CommandRefused, match=r"^ERR Slot 4 is already busy$"):
        core.execute(core.now_ms, AddSlots((5, 4)))
    assert core.owners[5] is None


def test_a_forgotten_owners_slots_are_nobodys() -> None:
    core = make_core()
    introduce(core, 1, slots=range(5), epoch=1)
    introduce(core, 2, slots=range(3), epoch=2)
    core.execute(core.now_ms, Forget(node_id(2)))
    assert core.slot_ranges(node_id(1)) == [(0, 4)]
    core.execute(core.now_ms, Forget(node_id(1)))
    assert core.slots_assigned() == 0


def test_our_own_word_from_before_our_disk_went_back_is_said_anew() -> None:
    core = make_core()
    introduce(core, 1)
    core.execute(core.now_ms, AddSlots((1,)))
    old = core.me.claim_version
    tell(core, 1, bus.Update(node_id(1), 0, bus.ClaimFact(core.me.node_id, old + 100, 0, "", 0)))
    assert core.me.claim_version > old + 100
    assert core.me.owned == 2


def test_claims_that_only_some_nodes_conf_remembers_are_weighed_alike_everywhere() -> None:
    """They have no versions, and who made them may never come back."""
    gone, younger = node_id(1), slotset.from_slots(range(5, 9))
    facts = [
        bus.ClaimFact(gone, 0, 3, "", slotset.from_slots(range(5))),
        bus.ClaimFact(gone, 0, 4, "", younger),
        bus.ClaimFact(gone, 0, 4, node_id(2), 0),
    ]
    views = set()
    for order in (facts, facts[::-1], [facts[1], facts[0], facts[2]]):
        core = make_core()
        core._merge(bus.MemberFact(gone, 1, "10.0.0.1", 7101, 17101), core.me)
        for fact in order:
            core._merge(fact, core.me)
        expect_no_more(core)
        assert core.peers[gone].owned == younger
        views.add(core.peers[gone].record_hash)
    assert len(views) == 1
    assert not core._merge(facts[0], core.me)
    assert core._merge(bus.ClaimFact(gone, 1, 1, "", 0), core.me)
