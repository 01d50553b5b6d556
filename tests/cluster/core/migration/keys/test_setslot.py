from __future__ import annotations

import random

import pytest

from starling.cluster.core.admin_commands import (
    AdminCommand,
    CommandRefused,
    DelSlots,
    Forget,
    Replicate,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
)
from starling.cluster.core.nodes_format import saved_text
from starling.cluster.core.server_reports import KeysLoaded
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from tests.cluster.core.migration.keys.cores import source
from tests.cluster.core.recorded import formed
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    make_core,
    node_id,
    pass_time,
    refusal,
    rumor,
    sent,
)

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("command", "text"),
    [
        (SetSlotMigrating((9,), node_id(1)), "ERR I'm not the owner of hash slot 9"),
        (SetSlotMigrating((1,), node_id(7)), f"ERR I don't know about node {node_id(7)}"),
        (SetSlotMigrating((1,), node_id(2)), "ERR Target node is not a master"),
        (SetSlotImporting((1,), node_id(1)), "ERR I'm already the owner of hash slot 1"),
        (SetSlotImporting((9,), node_id(7)), f"ERR I don't know about node {node_id(7)}"),
        (SetSlotImporting((9,), node_id(2)), "ERR Target node is not a master"),
        (SetSlotNode((1,), node_id(7)), f"ERR Unknown node {node_id(7)}"),
        (SetSlotNode((1,), node_id(2)), "ERR Target node is not a master"),
        (
            SetSlotNode((1,), node_id(1), (1,)),
            "ERR Can't assign hashslot 1 to a different node while I still hold keys for this hash slot.",
        ),
    ],
)
def test_an_invalid_setslot_is_refused_and_changes_nothing(command: AdminCommand, text: str) -> None:
    core = source()
    before = core.queries.nodes_text()
    assert refusal(core, command) == text
    assert core.queries.nodes_text() == before


def test_setslot_is_refused_on_a_replica() -> None:
    core = make_core(members=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    assert refusal(core, SetSlotStable((1,))) == "ERR Please use SETSLOT only with masters."


def test_open_slots_are_shown_and_closed() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotMigrating((1,), node_id(1)))
    core.execute(core.now_ms, SetSlotImporting((12,), node_id(1)))
    line = core.queries.node_line(core.me.node_id)
    assert line.endswith(f"1-2 [1->-{node_id(1)}] [12-<-{node_id(1)}]")
    core.execute(core.now_ms, SetSlotStable((1,)))
    core.execute(core.now_ms, SetSlotStable((12,)))
    assert core.queries.node_line(core.me.node_id).endswith(" 1-2")


def test_a_migrating_slot_cannot_get_a_second_target_while_the_first_is_usable() -> None:
    core = source()
    add_member(core, 3, slots=range(30, 31), epoch=6)
    for _ in range(2):
        core.execute(core.now_ms, SetSlotMigrating((1,), node_id(1)))
    with pytest.raises(CommandRefused, match=f"Hash slot 1 is already migrating to {node_id(1)}"):
        core.execute(core.now_ms, SetSlotMigrating((1,), node_id(3)))
    assert core.migrating == {1: node_id(1)}
    core.peers[node_id(1)].failed = True
    with pytest.raises(CommandRefused, match="already migrating"):
        core.execute(core.now_ms, SetSlotMigrating((1,), node_id(3)))
    core.peers[node_id(2)].failed = True
    core.execute(core.now_ms, SetSlotMigrating((1,), node_id(3)))
    assert core.migrating == {1: node_id(3)}
    core.execute(core.now_ms, SetSlotStable((1,)))
    core.execute(core.now_ms, SetSlotMigrating((1,), node_id(1)))


def test_a_replica_takes_over_slots_that_its_primary_imported_just_before_dying() -> None:
    cluster = formed(3, 1)
    replica = next(name for name in cluster.nodes if cluster.core(name).me.primary_id == cluster.id("n2"))
    slots = range(40)
    for slot in slots:
        cluster.run_admin("n2", SetSlotImporting((slot,), cluster.id("n1")))
        cluster.run_admin("n1", SetSlotMigrating((slot,), cluster.id("n2")))
        cluster.run_admin("n2", SetSlotNode((slot,), cluster.id("n2")))
        cluster.run_admin("n1", SetSlotNode((slot,), cluster.id("n2")))
    cluster.run(10)
    cluster.kill("n2")
    cluster.run(5000)
    living = cluster.nodes.keys() - {"n2"}
    assert {cluster.owner(slot, name) for slot in slots for name in living} == {replica}


def test_the_target_takes_the_greatest_epoch_once() -> None:
    core = source()
    for slot, epoch in ((12, 5), (13, 5)):
        core.execute(core.now_ms, SetSlotImporting((slot,), node_id(1)))
        core.execute(core.now_ms, SetSlotNode((slot,), core.me.node_id))
        assert core.me.config_epoch == epoch
    assert core.importing == {}
    assert core.queries.slot_ranges(core.me.node_id) == [(1, 2), (12, 13)]


def test_the_source_claims_until_the_targets_claim_is_seen() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotMigrating((1,), node_id(1)))
    core.execute(core.now_ms, SetSlotNode((1,), node_id(1)))
    assert core.migrating == {}
    assert core.owners[1] is core.peers[node_id(1)]
    assert core.me.claims == slotset.from_slots([1, 2])
    core.tick(core.now_ms + 5000)
    assert core.owners[1] is core.peers[node_id(1)]
    claim = bus.ClaimFact(node_id(1), 2, 4, "", slotset.from_slots([1, *range(10, 20)]))
    deliver(core, 1, rumor(1, claim))
    assert core.me.claims == slotset.from_slots([2])
    assert core.owners[1] is core.peers[node_id(1)]


def test_setslot_node_on_a_third_node_expires_without_the_new_owners_claim() -> None:
    core = make_core()
    add_member(core, 1, slots=range(10), epoch=4)
    add_member(core, 2, slots=range(10, 20), epoch=5)
    core.execute(core.now_ms, SetSlotNode((3,), node_id(2)))
    assert core.owners[3] is core.peers[node_id(2)]
    core.tick(core.now_ms + 1000)
    assert core.owners[3] is core.peers[node_id(1)]


def test_loaded_keys_in_foreign_slots_make_a_node_claim_or_import_them() -> None:
    core = source()
    core.execute(core.now_ms, KeysLoaded((1, 12, 500)))
    assert core.queries.node_line(core.me.node_id).endswith(f" 1-2 500 [12-<-{node_id(1)}]")
    assert f"[12-<-{node_id(1)}]" in saved_text(core.state)


def test_a_replica_ignores_loaded_keys_in_foreign_slots() -> None:
    core = make_core()
    add_member(core, 1, slots=range(10), epoch=4)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    core.execute(core.now_ms, KeysLoaded((1, 12)))
    assert core.importing == {}
    assert core.owners[12] is None


def test_a_greater_epoch_does_not_win_back_a_handed_over_slot() -> None:
    """A node that gave a slot away with SETSLOT NODE must not announce it at a greater config epoch.
    Otherwise the new owner would lose the slot and delete its keys.
    """
    core = source()
    core.execute(core.now_ms, SetSlotNode((1,), node_id(1)))
    assert core.me.claim_fact().slots == slotset.from_slots((1, 2))
    before = core.me.config_epoch
    core.execute(core.now_ms, SetSlotImporting((10,), node_id(1)))
    core.execute(core.now_ms, SetSlotNode((10,), core.me.node_id))
    assert core.me.config_epoch > before
    assert core.me.claim_fact().slots == slotset.from_slots((2, 10))
    assert core.owners[1] is core.peers[node_id(1)]


def test_a_new_owner_outbids_a_late_claim_of_the_source() -> None:
    """The migration's source took a greater config epoch just before the migration, and its announcement
    arrives late. The new owner must raise its own epoch to keep the slot.
    """
    core = source()
    core.execute(core.now_ms, SetSlotImporting((12,), node_id(1)))
    core.execute(core.now_ms, SetSlotNode((12,), core.me.node_id))
    late = bus.ClaimFact(node_id(1), 2, 9, "", slotset.from_slots(range(10, 20)))
    deliver(core, 1, rumor(1, late))
    assert core.me.config_epoch == 10
    assert core.queries.slot_ranges(core.me.node_id) == [(1, 2), (12, 12)]
    core.execute(core.now_ms, SetSlotMigrating((12,), node_id(1)))
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 3, 11, "", late.slots)))
    assert core.queries.slot_ranges(core.me.node_id) == [(1, 2)]


@pytest.mark.parametrize("seed", range(30))
@pytest.mark.ci_cases(10)
def test_slots_stay_where_they_were_moved_last(seed: int) -> None:
    """Slots are migrated again before gossip about their last move has spread, and either the source or the
    target may get SETSLOT NODE first.
    """
    rng = random.Random(seed)
    cluster = formed(3, seed=seed, latency_ms=rng.choice([3, 10, 30]))
    slots = range(6)
    owner = "n1"
    for _ in range(6):
        source, (target, third) = owner, rng.sample(sorted({"n1", "n2", "n3"} - {owner}), 2)
        notified = [*rng.sample([source, target], 2), third]
        for slot in slots:
            cluster.run_admin(target, SetSlotImporting((slot,), cluster.id(source)))
            cluster.run_admin(source, SetSlotMigrating((slot,), cluster.id(target)))
            for name in notified:
                cluster.run_admin(name, SetSlotNode((slot,), cluster.id(target)))
                cluster.run(rng.choice([0, 0, 1, 5]))
        owner = target
        cluster.run(rng.choice([0, 10, 100]))
    cluster.run(3000)
    assert {cluster.owner(slot, name) for slot in slots for name in cluster.nodes} == {owner}


def test_the_source_repeats_the_hand_over_until_the_target_claims_the_slot() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotNode((1,), node_id(1)))
    handed_over = bus.SlotsHandedOver(core.me.node_id, core.current_epoch, slotset.from_slots([1]))
    for _ in range(2):
        assert [send.message for send in sent(pass_time(core, 1500), bus.SlotsHandedOver)] == [handed_over]
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 4, "", slotset.from_slots([1, *range(10, 20)]))))
    assert not sent(pass_time(core, 3000), bus.SlotsHandedOver)


def test_a_node_claims_handed_over_slots_unless_a_third_node_owns_them() -> None:
    core = source()
    add_member(core, 3, slots=range(30, 31), epoch=6)
    handed_over = slotset.from_slots([10, 30, 40])
    deliver(core, 1, bus.SlotsHandedOver(node_id(1), 3, handed_over))
    assert core.queries.slot_ranges(core.me.node_id) == [(1, 2)], "the sender has taken a new epoch since"
    deliver(core, 1, bus.SlotsHandedOver(node_id(1), 4, handed_over))
    assert core.queries.slot_ranges(core.me.node_id) == [(1, 2), (10, 10), (40, 40)]
    assert core.me.config_epoch == 7


def test_the_other_side_of_a_migration_can_be_forgotten() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotImporting((12,), node_id(1)))
    core.execute(core.now_ms, SetSlotNode((12,), core.me.node_id))
    core.execute(core.now_ms, SetSlotNode((1,), node_id(1)))
    core.execute(core.now_ms, Forget(node_id(1)))
    pass_time(core, 3000)
    assert (core.owners[12], core.owners[1]) == (core.me, None)


def test_a_node_that_may_have_been_replaced_does_not_outbid() -> None:
    core = make_core(write_acks=1, slots=(1, 2))
    add_member(core, 1, slots=range(10, 20), epoch=4)
    before = core.me.config_epoch
    assert not core.is_ok
    deliver(core, 1, bus.SlotsHandedOver(node_id(1), 4, slotset.from_slots([10])))
    assert (core.me.config_epoch, core.owners[10]) == (before, core.peers[node_id(1)])


def test_a_slot_that_was_imported_and_handed_over_again_is_not_defended() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotImporting((12,), node_id(1)))
    core.execute(core.now_ms, SetSlotNode((12,), core.me.node_id))
    core.execute(core.now_ms, SetSlotNode((12,), node_id(1)))
    before = core.me.config_epoch
    deliver(
        core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, before + 1, "", slotset.from_slots(range(10, 20))))
    )
    assert (core.me.config_epoch, core.owners[12]) == (before, core.peers[node_id(1)])


def test_a_node_does_not_outbid_its_own_successor() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotImporting((12,), node_id(1)))
    core.execute(core.now_ms, SetSlotNode((12,), core.me.node_id))
    add_member(core, 3)
    successor = bus.ClaimFact(node_id(3), 2, core.me.config_epoch + 1, "", core.me.owned, core.me.node_id)
    deliver(core, 3, rumor(3, successor))
    assert core.me.primary_id == node_id(3)
    assert core.owners[12] is core.peers[node_id(3)]


@pytest.mark.parametrize("release", [SetSlotNode((1,), node_id(1)), DelSlots((1,))])
def test_setslot_node_is_accepted_for_a_slot_that_was_already_released(release: AdminCommand) -> None:
    """This node has given the slot up but still announces it. A further SETSLOT NODE must succeed without
    giving the slot away a second time.
    """
    core = source()
    core.execute(core.now_ms, release)
    core.execute(core.now_ms, SetSlotNode((1,), node_id(1)))
    assert core.owners[1] is core.peers[node_id(1)]
    core.execute(core.now_ms, SetSlotNode((1,), core.me.node_id))
    assert core.owners[1] is core.me
    core.execute(core.now_ms, SetSlotNode((1,), node_id(1)))
    assert core.owners[1] is core.peers[node_id(1)]


def test_a_slot_can_be_handed_over_again_after_its_target_became_our_replica() -> None:
    core = source()
    add_member(core, 3)
    core.execute(core.now_ms, SetSlotNode((1,), node_id(3)))
    deliver(core, 3, rumor(3, bus.ClaimFact(node_id(3), 2, 0, core.me.node_id, 0)))
    assert core.owners[1] is core.me
    core.execute(core.now_ms, SetSlotNode((1,), node_id(1)))
    assert core.owners[1] is core.peers[node_id(1)]
