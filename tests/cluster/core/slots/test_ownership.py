from __future__ import annotations

from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.cluster.core.admin_commands import (
    AddSlots,
    DelSlots,
    FlushSlots,
    Forget,
    Replicate,
    SetSlotNode,
)
from starling.cluster.core.core import Core
from starling.cluster.core.data.slot_transitions import OVERRIDE_MS
from starling.cluster.core.effects import RoleChanged, Send, SlotsChanged
from starling.cluster.core.nodes_format import saved_text
from starling.protocol.data_state import DataEvent
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from tests.cluster.core.single_core import add_member, deliver, make_core, node_id, refusal, rumor

claims = st.lists(
    st.tuples(st.integers(1, 3), st.integers(2, 9), st.integers(1, 4), st.sets(st.integers(0, 12))),
    min_size=1,
    max_size=8,
)


def owners(core: Core) -> list[str | None]:
    return [core.owners.id_of(slot) or None for slot in range(13)]


def expire_expected_slots(core: Core) -> None:
    """Advances the clock past the grace period in which a released slot still counts as its old owner's, so
    that slots that no node claims become unassigned.
    """
    core.state.env.now_ms += OVERRIDE_MS
    core._components.slots.tick()


@settings(max_examples=60, deadline=None)
@given(claims, st.randoms(use_true_random=False))
@pytest.mark.slow
def test_ownership_does_not_depend_on_the_order_of_claims(
    made: list[tuple[int, int, int, set[int]]], shuffler: Random
) -> None:
    # A node never makes two different claims with the same version.
    unique = {(claimant, version): (epoch, slots) for claimant, version, epoch, slots in made}
    facts = [
        bus.ClaimFact(node_id(claimant), version, epoch, "", slotset.from_slots(slots))
        for (claimant, version), (epoch, slots) in unique.items()
    ]
    seen = []
    for _ in range(2):
        core = make_core(members=3)
        for fact in facts:
            deliver(core, 1, rumor(1, fact))
        expire_expected_slots(core)
        seen.append((owners(core), core.members.view_hash))
        shuffler.shuffle(facts)
    assert seen[0] == seen[1]


def test_the_greater_epoch_wins_and_released_slots_fall_back_to_the_other_claimant() -> None:
    core = make_core()
    add_member(core, 1, slots=range(10), epoch=1)
    add_member(core, 2, slots=range(5, 8), epoch=2)
    assert core.queries.slot_ranges(node_id(1)) == [(0, 4), (8, 9)]
    assert core.queries.slot_ranges(node_id(2)) == [(5, 7)]
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 2, "", slotset.from_slots([5]))))
    assert core.queries.slot_ranges(node_id(1)) == [(0, 4), (6, 9)]


def test_a_released_slot_stays_with_its_old_owner_until_a_new_claim_or_timeout() -> None:
    core = make_core()
    add_member(core, 1, slots=range(slotset.SLOTS), epoch=1)
    add_member(core, 2)
    assert core.is_ok
    rest = slotset.ALL_SLOTS ^ 0b111
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 1, "", rest)))
    assert core.is_ok
    assert owners(core)[:4] == [node_id(1)] * 4
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 2, "", 0b11)))
    assert core.is_ok
    assert owners(core)[:4] == [node_id(2), node_id(2), node_id(1), node_id(1)]
    expire_expected_slots(core)
    assert owners(core)[:4] == [node_id(2), node_id(2), None, node_id(1)]


def test_a_demoted_primarys_successor_counts_as_a_primary_before_its_claim_arrives() -> None:
    core = make_core()
    add_member(core, 1, slots=range(slotset.SLOTS), epoch=1)
    add_member(core, 2, of=1)
    add_member(core, 3, of=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    core.local_copy.data.apply(DataEvent.CATCH_UP)
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 1, node_id(2), 0)))
    assert core.is_ok
    assert core.queries.node_line(node_id(2)).split()[2:4] == ["master", "-"]
    assert core.queries.slot_ranges(node_id(2)) == [(0, 16383)]
    assert make_core(saved=saved_text(core.state)).queries.slot_ranges(node_id(2)) == [(0, 16383)]
    # The successor has the old primary's data, so this replica still counts as synced.
    assert core.me.primary_id == node_id(2)
    assert core.local_copy.data.state.is_complete
    expire_expected_slots(core)
    assert core.queries.node_line(node_id(2)).split()[2:4] == ["slave", node_id(1)]
    assert core.queries.slots_assigned() == 0


def test_a_handed_over_slot_goes_to_the_successor_of_a_replaced_target() -> None:
    for announced in (True, False):
        core = make_core(epoch=3, slots=(1, 2))
        add_member(core, 1, slots=range(5, 9), epoch=1)
        add_member(core, 2, of=1)
        core.execute(core.now_ms, SetSlotNode((2,), node_id(1)))
        assert core.owners[2] is core.peers[node_id(1)]
        if announced:
            deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 1, node_id(2), 0)))
            assert core.owners[2] is core.peers[node_id(2)]
        deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 5, "", slotset.from_slots([2, *range(5, 9)]))))
        assert core.owners[2] is core.peers[node_id(2)]
        assert core.me.claims == core.me.owned == 0b10


def test_addslots_is_refused_on_a_replica() -> None:
    core = make_core()
    add_member(core, 1, slots=range(5), epoch=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    assert refusal(core, AddSlots((7,))) == "ERR Please use ADDSLOTS only with masters."
    assert core.owners[7] is None


def test_lost_slots_are_dropped_and_no_longer_claimed() -> None:
    core = make_core(slots=range(10), members=1)
    effects = deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 5, "", slotset.from_slots(range(3)))))
    assert SlotsChanged((), (0, 1, 2)) in effects
    assert core.me.claims == core.me.owned == slotset.from_slots(range(3, 10))
    assert not any(isinstance(effect, RoleChanged) for effect in effects)


@pytest.mark.parametrize("allowed", [True, False])
def test_a_primary_that_loses_its_last_slot_replicates_the_winner_if_allowed(allowed: bool) -> None:
    core = make_core(allow_replica_migration=allowed, slots=(1, 2), members=1)
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 5, "", slotset.from_slots(range(3)))))
    assert core.me.is_replica is allowed


def test_a_fully_replaced_primary_becomes_a_replica_even_without_replica_migration() -> None:
    core = make_core(allow_replica_migration=False, slots=(1, 2), members=1)
    effects = deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 5, "", slotset.from_slots([1, 2]))))
    assert RoleChanged(node_id(1), "10.0.0.1", 7101) in effects


@pytest.mark.parametrize("allowed", [True, False])
def test_a_replaced_primary_replicates_its_successor_even_if_some_slots_moved_on(allowed: bool) -> None:
    core = make_core(allow_replica_migration=allowed, slots=(1, 2, 3), members=1)
    add_member(core, 2, slots=range(5, 9), epoch=2)
    successor = bus.ClaimFact(node_id(1), 2, 5, "", slotset.from_slots([1, 2]), core.me.node_id)
    deliver(core, 1, rumor(1, successor))
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 6, "", slotset.from_slots([3, *range(5, 9)]))))
    assert core.me.primary_id == node_id(1)


@pytest.mark.parametrize(("earlier", "latest"), [(1, 3), (3, 1)])
def test_a_replaced_primary_replicates_the_later_of_two_successors(earlier: int, latest: int) -> None:
    core = make_core(slots=(1, 2), members=1)
    add_member(core, 3)
    for number, slot, epoch in ((earlier, 1, 5), (latest, 2, 7)):
        claim = bus.ClaimFact(node_id(number), 2, epoch, "", slotset.from_slots([slot]), core.me.node_id)
        deliver(core, number, rumor(number, claim))
    assert core.me.primary_id == node_id(latest)


def test_a_replica_switches_to_the_node_that_took_its_primarys_slots() -> None:
    core = make_core()
    add_member(core, 1, slots=range(5), epoch=1)
    add_member(core, 2, of=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    deliver(core, 2, rumor(2, bus.ClaimFact(node_id(2), 2, 5, "", slotset.from_slots(range(5)))))
    assert core.me.primary_id == node_id(2)


def test_delslots_of_another_nodes_slot_is_temporary() -> None:
    core = make_core()
    add_member(core, 1, slots=range(5), epoch=1)
    core.execute(core.now_ms, DelSlots((3,)))
    assert core.owners[3] is None
    core.tick(core.now_ms + 1000)
    assert core.owners[3] is core.peers[node_id(1)]


def test_delslots_is_not_announced_until_another_node_claims_the_slot() -> None:
    """Announcing DELSLOTS at once would take the whole cluster down, although the slot usually gets a new
    owner right away.
    """
    core = make_core(epoch=9, slots=(1, 2, 3))
    add_member(core, 1, slots=range(10, 20), epoch=4)
    announced, core.outbox.effects = core.me.claim_version, []
    core.execute(core.now_ms, DelSlots((2,)))
    assert core.queries.slots_assigned() == 12
    assert not any(isinstance(effect, Send) for effect in core.take_effects())
    core.tick(core.now_ms + 5000)
    assert core.queries.slots_assigned() == 12
    assert core.me.claim_version == announced
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 4, "", slotset.from_slots([2, *range(10, 20)]))))
    assert core.owners[2] is core.peers[node_id(1)]
    assert core.me.claims == slotset.from_slots([1, 3])


def test_a_deleted_slot_can_be_added_again() -> None:
    core = make_core(slots=(1, 2))
    add_member(core, 1, slots=range(10, 20), epoch=4)
    core.execute(core.now_ms, FlushSlots())
    core.execute(core.now_ms, AddSlots((2,)))
    core.tick(core.now_ms + 5000)
    assert core.queries.slot_ranges(core.me.node_id) == [(2, 2)]


def test_add_delete_and_flush() -> None:
    core = make_core(slots=(1, 2, 3))
    core.execute(core.now_ms, DelSlots((2,)))
    assert core.queries.slot_ranges(core.me.node_id) == [(1, 1), (3, 3)]
    core.execute(core.now_ms, FlushSlots())
    assert core.queries.slots_assigned() == 0
    assert refusal(core, DelSlots((1,))) == "ERR Slot 1 is already unassigned"
    assert refusal(core, AddSlots((4, 4))) == "ERR Slot 4 specified multiple times"
    core.execute(core.now_ms, AddSlots((4,)))
    assert refusal(core, AddSlots((5, 4))) == "ERR Slot 4 is already busy"
    assert core.owners[5] is None


def test_a_forgotten_owners_slots_go_to_other_claimants_or_become_unassigned() -> None:
    core = make_core()
    add_member(core, 1, slots=range(5), epoch=1)
    add_member(core, 2, slots=range(3), epoch=2)
    core.execute(core.now_ms, Forget(node_id(2)))
    assert core.queries.slot_ranges(node_id(1)) == [(0, 4)]
    core.execute(core.now_ms, Forget(node_id(1)))
    assert core.queries.slots_assigned() == 0


def test_our_claim_is_reannounced_above_a_version_that_our_disk_has_lost() -> None:
    core = make_core(members=1)
    core.execute(core.now_ms, AddSlots((1,)))
    old = core.me.claim_version
    deliver(core, 1, bus.Update(node_id(1), 0, bus.ClaimFact(core.me.node_id, old + 100, 0, "", 0)))
    assert core.me.claim_version > old + 100
    assert core.me.owned == 2


def test_unversioned_claims_from_nodes_conf_resolve_the_same_in_any_order() -> None:
    """Slot claims loaded from nodes.conf have no version, and their node may never return to announce a newer
    one. All nodes must still pick the same claim.
    """
    gone, newer_slots = node_id(1), slotset.from_slots(range(5, 9))
    facts = [
        bus.ClaimFact(gone, 0, 3, "", slotset.from_slots(range(5))),
        bus.ClaimFact(gone, 0, 4, "", newer_slots),
        bus.ClaimFact(gone, 0, 4, node_id(2), 0),
    ]
    views = set()
    for order in (facts, facts[::-1], [facts[1], facts[0], facts[2]]):
        core = make_core()
        core._components.merge(bus.MemberFact(gone, 1, "10.0.0.1", 7101, 17101), core.me)
        for fact in order:
            core._components.merge(fact, core.me)
        expire_expected_slots(core)
        assert core.peers[gone].owned == newer_slots
        views.add(core.peers[gone].record_hash)
    assert len(views) == 1
    assert not core._components.merge(facts[0], core.me)
    assert core._components.merge(bus.ClaimFact(gone, 1, 1, "", 0), core.me)
