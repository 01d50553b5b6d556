from __future__ import annotations

import random

import pytest

from starling.cluster.core.admin_commands import (
    AddSlots,
    AdminCommand,
    CommandRefused,
    Forget,
    KeysLoaded,
    Replicate,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
)
from starling.cluster.core.core import Core
from starling.cluster.core.nodes_format import saved_text
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from tests.cluster.core.cluster import Cluster
from tests.cluster.core.single_core import introduce, make_core, node_id, pass_time, rumor, sent, tell


def source() -> Core:
    core = make_core()
    core.execute(core.now_ms, AddSlots((1, 2)))
    introduce(core, 1, slots=range(10, 20), epoch=4)
    introduce(core, 2, of=1)
    return core


@pytest.mark.parametrize(
    ("order", "text"),
    [
        (SetSlotMigrating(9, node_id(1)), "ERR I'm not the owner of hash slot 9"),
        (SetSlotMigrating(1, node_id(7)), f"ERR I don't know about node {node_id(7)}"),
        (SetSlotMigrating(1, node_id(2)), "ERR Target node is not a master"),
        (SetSlotImporting(1, node_id(1)), "ERR I'm already the owner of hash slot 1"),
        (SetSlotImporting(9, node_id(7)), f"ERR I don't know about node {node_id(7)}"),
        (SetSlotImporting(9, node_id(2)), "ERR Target node is not a master"),
        (SetSlotNode(1, node_id(7), 0), f"ERR Unknown node {node_id(7)}"),
        (SetSlotNode(1, node_id(2), 0), "ERR Target node is not a master"),
        (
            SetSlotNode(1, node_id(1), 3),
            "ERR Can't assign hashslot 1 to a different node while I still hold keys for this hash slot.",
        ),
    ],
)
def test_what_is_refused(order: AdminCommand, text: str) -> None:
    core = source()
    before = core.nodes_text()
    with pytest.raises(CommandRefused) as refused:
        core.execute(core.now_ms, order)
    assert str(refused.value) == text
    assert core.nodes_text() == before


def test_a_replica_refuses() -> None:
    core = make_core()
    introduce(core, 1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    with pytest.raises(CommandRefused, match=r"^ERR Please use SETSLOT only with masters\.$"):
        core.execute(core.now_ms, SetSlotStable(1))


def test_open_slots_are_shown_and_closed() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotMigrating(1, node_id(1)))
    core.execute(core.now_ms, SetSlotImporting(12, node_id(1)))
    line = core.node_line(core.me.node_id)
    assert line.endswith(f"1-2 [1->-{node_id(1)}] [12-<-{node_id(1)}]")
    core.execute(core.now_ms, SetSlotStable(1))
    core.execute(core.now_ms, SetSlotStable(12))
    assert core.node_line(core.me.node_id).endswith(" 1-2")


def test_a_slot_on_its_way_is_given_to_no_other_node_as_long_as_the_first_can_take_it() -> None:
    core = source()
    introduce(core, 3, slots=range(30, 31), epoch=6)
    for _ in range(2):
        core.execute(core.now_ms, SetSlotMigrating(1, node_id(1)))
    with pytest.raises(CommandRefused, match=f"Hash slot 1 is already migrating to {node_id(1)}"):
        core.execute(core.now_ms, SetSlotMigrating(1, node_id(3)))
    assert core.migrating == {1: node_id(1)}
    core.peers[node_id(1)].failed = True
    with pytest.raises(CommandRefused, match="already migrating"):
        core.execute(core.now_ms, SetSlotMigrating(1, node_id(3)))
    core.peers[node_id(2)].failed = True
    core.execute(core.now_ms, SetSlotMigrating(1, node_id(3)))
    assert core.migrating == {1: node_id(3)}
    core.execute(core.now_ms, SetSlotStable(1))
    core.execute(core.now_ms, SetSlotMigrating(1, node_id(1)))


def test_what_a_primary_got_just_before_it_died_its_replica_takes_over() -> None:
    cluster = Cluster(1)
    cluster.form(3, 1)
    replica = next(name for name in cluster.nodes if cluster.core(name).me.primary_id == cluster.id("n2"))
    slots = range(40)
    for slot in slots:
        cluster.execute("n2", SetSlotImporting(slot, cluster.id("n1")))
        cluster.execute("n1", SetSlotMigrating(slot, cluster.id("n2")))
        cluster.execute("n2", SetSlotNode(slot, cluster.id("n2"), 0))
        cluster.execute("n1", SetSlotNode(slot, cluster.id("n2"), 0))
    cluster.run(10)
    cluster.kill("n2")
    cluster.run(5000)
    living = cluster.nodes.keys() - {"n2"}
    assert {cluster.owner(slot, name) for slot in slots for name in living} == {replica}


def test_the_target_takes_the_greatest_epoch_once() -> None:
    core = source()
    for slot, epoch in ((12, 5), (13, 5)):
        core.execute(core.now_ms, SetSlotImporting(slot, node_id(1)))
        core.execute(core.now_ms, SetSlotNode(slot, core.me.node_id, 0))
        assert core.me.config_epoch == epoch
    assert core.importing == {}
    assert core.slot_ranges(core.me.node_id) == [(1, 2), (12, 13)]


def test_the_source_claims_until_the_targets_claim_is_seen() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotMigrating(1, node_id(1)))
    core.execute(core.now_ms, SetSlotNode(1, node_id(1), 0))
    assert core.migrating == {}
    assert core.owners[1] is core.peers[node_id(1)]
    assert core.me.claims == slotset.from_slots([1, 2])
    core.tick(core.now_ms + 5000)
    assert core.owners[1] is core.peers[node_id(1)]
    claim = bus.ClaimFact(node_id(1), 2, 4, "", slotset.from_slots([1, *range(10, 20)]))
    tell(core, 1, rumor(1, claim))
    assert core.me.claims == slotset.from_slots([2])
    assert core.owners[1] is core.peers[node_id(1)]


def test_a_third_node_that_is_told_too_early_waits_for_the_owners_word() -> None:
    core = make_core()
    introduce(core, 1, slots=range(10), epoch=4)
    introduce(core, 2, slots=range(10, 20), epoch=5)
    core.execute(core.now_ms, SetSlotNode(3, node_id(2), 0))
    assert core.owners[3] is core.peers[node_id(2)]
    core.tick(core.now_ms + 1000)
    assert core.owners[3] is core.peers[node_id(1)]


def test_keys_of_slots_that_are_not_its_own_make_a_node_take_or_import_them() -> None:
    core = source()
    core.execute(core.now_ms, KeysLoaded((1, 12, 500)))
    assert core.node_line(core.me.node_id).endswith(f" 1-2 500 [12-<-{node_id(1)}]")
    assert f"[12-<-{node_id(1)}]" in saved_text(core)


def test_a_replica_has_the_keys_that_its_primary_has() -> None:
    core = make_core()
    introduce(core, 1, slots=range(10), epoch=4)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    core.execute(core.now_ms, KeysLoaded((1, 12)))
    assert core.importing == {}
    assert core.owners[12] is None


def test_a_greater_epoch_takes_nothing_back_that_was_given_away() -> None:
    """The new owner would lose the slot, and delete its keys."""
    core = source()
    core.execute(core.now_ms, SetSlotNode(1, node_id(1), 0))
    assert core.me.claim_fact().slots == slotset.from_slots((1, 2))
    before = core.me.config_epoch
    core.execute(core.now_ms, SetSlotImporting(10, node_id(1)))
    core.execute(core.now_ms, SetSlotNode(10, core.me.node_id, 0))
    assert core.me.config_epoch > before
    assert core.me.claim_fact().slots == slotset.from_slots((2, 10))
    assert core.owners[1] is core.peers[node_id(1)]


def test_a_new_owner_outbids_the_node_that_it_has_the_slot_from() -> None:
    """That one had taken its config epoch a moment ago, and the word of it comes late."""
    core = source()
    core.execute(core.now_ms, SetSlotImporting(12, node_id(1)))
    core.execute(core.now_ms, SetSlotNode(12, core.me.node_id, 0))
    late = bus.ClaimFact(node_id(1), 2, 9, "", slotset.from_slots(range(10, 20)))
    tell(core, 1, rumor(1, late))
    assert core.me.config_epoch == 10
    assert core.slot_ranges(core.me.node_id) == [(1, 2), (12, 12)]
    core.execute(core.now_ms, SetSlotMigrating(12, node_id(1)))
    tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 3, 11, "", late.slots)))
    assert core.slot_ranges(core.me.node_id) == [(1, 2)]


@pytest.mark.parametrize("seed", range(30))
def test_slots_stay_where_they_were_moved_last(seed: int) -> None:
    """From node to node, before the last owner's claim has come round. Tools tell either side first."""
    rng = random.Random(seed)
    cluster = Cluster(seed, latency_ms=rng.choice([3, 10, 30]))
    cluster.form(3)
    slots = range(6)
    owner = "n1"
    for _ in range(6):
        source, (target, third) = owner, rng.sample(sorted({"n1", "n2", "n3"} - {owner}), 2)
        told = [*rng.sample([source, target], 2), third]
        for slot in slots:
            cluster.execute(target, SetSlotImporting(slot, cluster.id(source)))
            cluster.execute(source, SetSlotMigrating(slot, cluster.id(target)))
            for name in told:
                cluster.execute(name, SetSlotNode(slot, cluster.id(target), 0))
                cluster.run(rng.choice([0, 0, 1, 5]))
        owner = target
        cluster.run(rng.choice([0, 10, 100]))
    cluster.run(3000)
    assert {cluster.owner(slot, name) for slot in slots for name in cluster.nodes} == {owner}


def test_who_gave_a_slot_away_says_so_until_the_new_owner_claims_it() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotNode(1, node_id(1), 0))
    given = bus.SlotsHandedOver(core.me.node_id, core.current_epoch, slotset.from_slots([1]))
    for _ in range(2):
        assert [send.message for send in sent(pass_time(core, 1500), bus.SlotsHandedOver)] == [given]
    tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 4, "", slotset.from_slots([1, *range(10, 20)]))))
    assert not sent(pass_time(core, 3000), bus.SlotsHandedOver)


def test_a_node_claims_what_it_was_given_unless_a_third_one_has_it() -> None:
    core = source()
    introduce(core, 3, slots=range(30, 31), epoch=6)
    given = slotset.from_slots([10, 30, 40])
    tell(core, 1, bus.SlotsHandedOver(node_id(1), 3, given))
    assert core.slot_ranges(core.me.node_id) == [(1, 2)], "the sender has taken a new epoch since"
    tell(core, 1, bus.SlotsHandedOver(node_id(1), 4, given))
    assert core.slot_ranges(core.me.node_id) == [(1, 2), (10, 10), (40, 40)]
    assert core.me.config_epoch == 7


def test_the_other_side_of_a_move_may_be_forgotten() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotImporting(12, node_id(1)))
    core.execute(core.now_ms, SetSlotNode(12, core.me.node_id, 0))
    core.execute(core.now_ms, SetSlotNode(1, node_id(1), 0))
    core.execute(core.now_ms, Forget(node_id(1)))
    pass_time(core, 3000)
    assert (core.owners[12], core.owners[1]) == (core.me, None)


def test_a_node_that_may_have_been_replaced_outbids_nobody() -> None:
    core = make_core(write_acks=1)
    core.execute(core.now_ms, AddSlots((1, 2)))
    introduce(core, 1, slots=range(10, 20), epoch=4)
    before = core.me.config_epoch
    assert not core.is_ok
    tell(core, 1, bus.SlotsHandedOver(node_id(1), 4, slotset.from_slots([10])))
    assert (core.me.config_epoch, core.owners[10]) == (before, core.peers[node_id(1)])


def test_what_was_imported_and_given_away_again_is_the_next_owners() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotImporting(12, node_id(1)))
    core.execute(core.now_ms, SetSlotNode(12, core.me.node_id, 0))
    core.execute(core.now_ms, SetSlotNode(12, node_id(1), 0))
    before = core.me.config_epoch
    tell(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, before + 1, "", slotset.from_slots(range(10, 20)))))
    assert (core.me.config_epoch, core.owners[12]) == (before, core.peers[node_id(1)])


def test_the_own_replica_that_has_taken_over_is_not_outbid() -> None:
    core = source()
    core.execute(core.now_ms, SetSlotImporting(12, node_id(1)))
    core.execute(core.now_ms, SetSlotNode(12, core.me.node_id, 0))
    introduce(core, 3)
    heir = bus.ClaimFact(node_id(3), 2, core.me.config_epoch + 1, "", core.me.owned, core.me.node_id)
    tell(core, 3, rumor(3, heir))
    assert core.me.primary_id == node_id(3)
    assert core.owners[12] is core.peers[node_id(3)]
