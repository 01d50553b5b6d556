"""Tests for the planner's rules. model.py explains the notation of the clusters."""

import pytest

from starling.cluster.core.autopilot.snapshot import Failure, Liveness, Plan, Policy
from starling.protocol.gossip.autopilot_state import Shape, Step, StepKind
from starling.protocol.gossip.usage import Usage
from tests.cluster.core.autopilot.planning.model import Model
from tests.cluster.core.autopilot.planning.zones import is_safe


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        ("0 3 | 1 4 | 2 5 ; 6", ""),
        # Repair
        ("0 3! | 1 4 | 2 5 ; 6", "ATTACH 6 0"),
        ("0 3! | 1 4 | 2 5", "n3 is down, and no spare can replace it; restart it or add a node"),
        ("0 3!! | 1 4 | 2 5", "needs 1 more node"),
        ("0 | 1 | 2 5 ; 6-", "needs 2 more nodes"),
        ("0 3? | 1 4 | 2 5 ; 6", "waiting for n3 to respond"),
        ("0 3! 6 | 1 4 | 2 5", "n3 is down and its shard is complete again; removing it in 300 s"),
        ("0 3!! 6~ | 1 4 | 2 5", "waiting for n6 to sync with n0"),
        ("0 3!! 6 | 1 4 | 2 5", "REMOVE 3 0"),
        ("0 3-! 6 | 1 4 | 2 5", "REMOVE 3 0"),
        ("0 3 | 1 4 | 2 5 ; 6!", ""),
        ("0 3 | 1 4 | 2 5 ; 6!!", "REMOVE 6"),
        ("0 3 | 1 4 | 2 5 ; 6-!", "REMOVE 6"),
        ("0!! 3 | 1 4 | 2 5 ; 6", "n0 is down; waiting for one of its replicas to take over"),
        (
            "0!! 3!! | 1 4 | 2 5 ; 6",
            "all members of the shard of n0 are down; its slots stay with it until one returns, or until "
            "starling fix --with-unreachable-primaries gives up its data",
        ),
        # Surplus
        ("0 3 6 | 1 4 | 2 5", "RELEASE 6 0"),
        ("0 3~ 6~ | 1 4 | 2 5", "waiting for n3 to sync with n0"),
        ("0a 3a 6b | 1b 4c | 2c 5a", "RELEASE 3 0"),
        ("0 3 | 1 4 | 2 5 | empty 6 7", "RELEASE 7 6"),
        # Drain
        ("0 3- | 1 4 | 2 5 ; 6", "ATTACH 6 0"),
        ("0 3- 6~ | 1 4 | 2 5", "waiting for n6 to sync with n0"),
        ("0 3- 6 | 1 4 | 2 5", "RELEASE 3 0"),
        ("0 3- | 1 4 | 2 5", "needs 1 more node"),
        ("0- 3 | 1 4 | 2 5", "FAILOVER 3 0"),
        ("0- 3^ 6 | 1 4 | 2 5", "FAILOVER 6 0"),
        ("0- 3^ 6^ | 1 4 | 2 5 ; 7^ 8", "ATTACH 8 0"),
        (
            "0- 3^ 6^ | 1 4 | 2 5",
            "cannot drain n0: its replicas have cluster-replica-no-failover "
            "or replica-priority 0, or are sick",
        ),
        # Zones
        ("0a 3b | 1a 4c | 2c 5a", "FAILOVER 3 0"),
        ("0a 3b | 1a 4b | 2b 5c", "FAILOVER 5 2"),
        ("0a 3b | 1a 4b | 2b 5c^", ""),
        ("0a 3a | 1b 4a | 2c 5a ; 6a 7b", "ATTACH 7 0"),
        ("0a 3a | 1b 4c | 2c 5a ; 6a", "ATTACH 6 1"),
        ("0a 3b! | 1b 4c | 2c 5a ; 6a 7c", "ATTACH 7 0"),
        ("0a 3b! | 1b 4c | 2c 5a ; 6c 7c 8b", "ATTACH 8 0"),
        ("0a 3b- | 1b 4c | 2c 5a ; 6c 7c 8b", "ATTACH 8 0"),
        ("0a 3a! | 1b 4c | 2c 5b ; 6a 7c", "ATTACH 7 0"),
        # A new coordinator does not know the zone of a dead member.
        ("0a 3! | 1b 4c | 2c 5a ; 6c 7c 8b", "ATTACH 8 0"),
    ],
)
def test_the_next_step_toward_three_shards_with_one_replica(cluster, expected):
    shards = sum("empty" not in shard for shard in cluster.split("|"))
    assert Model(cluster, Shape(shards, 1)).next() == expected


def test_an_unmanaged_cluster_has_no_plan():
    assert Model("0 | 1 | 2 ; 3", Shape()).plan() == Plan()


@pytest.mark.parametrize(
    ("cluster", "shape", "acks", "expected"),
    [
        ("0 3! | 1 4? | 2 5 ; 6", Shape(3, 1), 0, "ATTACH 6 0"),
        ("0 3! | 1 4 6 | 2 5", Shape(3, 1), 0, "RELEASE 6 1"),
        ("0 3! | 1 4 | 2 5 | empty 6 7", Shape(4, 1), 0, "RELEASE 7 6"),
        ("0 3! | 1 4 6 | 2 5 ; 7?", Shape(3, 1), 0, "waiting for n7 to respond"),
        ("0 3 6! | 1 4 7 | 2 5 8 ; 9", Shape(3, 2), 2, "ATTACH 9 0"),
        ("0 3 6!! | 1 4 7 | 2 5 8 ; 9", Shape(3, 2), 1, "waiting for the cluster to settle"),
    ],
)
def test_only_an_unprotected_shard_is_repaired_before_the_cluster_settles(cluster, shape, acks, expected):
    model = Model(cluster, shape, is_settled=False, policy=Policy(write_acks=acks))
    assert model.next() == expected
    assert model.plan().is_urgent == (not expected.startswith("waiting"))


@pytest.mark.parametrize("same", [{"machine": "n3"}, {"ordinal": 3}])
def test_a_node_in_the_stead_of_a_dead_one_replaces_it_at_once(same):
    model = Model("0 3! 6 | 1 4 7 | 2 5 8 ; 9 10", Shape(3, 2))
    model.set(10, **same)
    assert model.next() == "ATTACH 10 0"
    model.apply(model.plan().step)
    model.syncing.clear()
    assert model.next() == "REMOVE 3 0"


def test_a_founding_member_with_a_dead_ones_address_does_not_replace_it():
    model = Model("0 3! 6 | 1 4 | 2 5")
    model.set(4, machine="n3")
    assert model.next().endswith("removing it in 300 s")


@pytest.mark.parametrize(("nodes", "expected"), [(6, "REMOVE 6"), (7, "")])
def test_a_dead_member_of_unknown_ordinal_is_leaving_if_all_that_stay_are_up(nodes, expected):
    model = Model("0 3 | 1 4 | 2 5 ; 6!", Shape(3, 1, nodes))
    model.set(6, ordinal=-1)
    assert model.next() == expected


def test_a_promoted_stand_in_hands_back_and_leaves():
    model = Model("6 0 3 | 1 4 | 2 5")
    model.set(6, attached_step=9)
    model.run()
    assert model.kinds() == ["FAILOVER", "RELEASE"]
    assert {0, 3} in model.groups()


def test_a_replaced_primary_belongs_to_its_successors_shard():
    model = Model("3 | 1 4 | 2 5 ; 0! 6")
    model.set(0, shard_id="shard 3")
    assert model.run().reason == "n0 is down and its shard is complete again; removing it in 300 s"
    model.set(0, liveness=Liveness.UP)
    assert model.next() == "ATTACH 0 3"


def test_a_replica_of_a_replica_is_pointed_at_the_primary():
    model = Model("0 3 | 1 4 | 2 5 ; 6")
    model.set(6, primary_id="3")
    assert model.next() == "ATTACH 6 0"


@pytest.mark.parametrize("primary_id", ["forgotten", "6"])
def test_an_orphan_is_released_unless_slots_are_unassigned(primary_id):
    model = Model("0 3 | 1 4 | 2 5 ; 6")
    model.set(6, primary_id=primary_id)
    assert model.next() == "RELEASE 6"
    model.own("0", model.members["0"].owned & ~3)
    assert model.next() == "2 slots without an owner; run starling fix"
    assert model.plan().warnings == ("replicas without a primary are kept while slots are not served: n6",)


def test_only_attach_starts_during_a_migration():
    model = Model("0 3 6 | 1 4- | 2 5 ; 7")
    model.set(2, is_migrating=True)
    assert model.run().reason == "waiting for the slot migration on n2 to end"
    assert model.kinds() == ["ATTACH"]


def test_a_spare_with_keys_is_not_used():
    model = Model("0 | 1 4 | 2 5 ; 6")
    model.set(6, usage=Usage(keys=1))
    assert model.plan() == Plan(
        reason="needs 1 more node", warnings=("spares that hold keys are not used: n6",)
    )


@pytest.mark.parametrize(
    ("cluster", "kind", "expected"),
    [
        ("0 | 1 4 | 2 5 ; 6 7", StepKind.ATTACH, "ATTACH 7 0"),
        ("0 | 1 4 | 2 5 ; 6", StepKind.ATTACH, "attach of n6 failed: disk full"),
        ("0 3 6 | 1 4 7 | 2 5", StepKind.RELEASE, "RELEASE 7 1"),
        ("0 3 6 | 1 4 | 2 5", StepKind.RELEASE, "release of n6 failed: disk full"),
    ],
)
def test_a_node_whose_step_failed_is_skipped(cluster, kind, expected):
    assert Model(cluster, failures={"6": Failure(Step(kind, "6"), "disk full")}).next() == expected


def test_new_shards_get_replicas_before_slots_as_far_as_the_nodes_go():
    model = Model("0 3 | 1 4 | 2 5 ; 6 7 8 9 10", Shape(6, 1))
    assert model.run().reason == "needs 1 more node"
    assert model.kinds()[:3] == ["ATTACH", "ATTACH", "MOVE"]
    assert len(model.shards()) == 5


def test_shrinking_prefers_the_shards_with_leaving_members():
    model = Model("0 9 | 6 7 | 1 2 | 8 3 | 4 5", Shape(3, 1, nodes=6))
    assert model.plan().draining == 4
    assert model.run() == Plan()
    assert model.groups() == {frozenset(each) for each in ((1, 2), (4, 5), (0, 3))}


def test_shrinking_keeps_the_seeds_although_their_shards_have_fewer_keys():
    model = Model("0 5 10 | 1 6 11 | 2 7 12 | 3 8 13 | 4 9 14", Shape(3, 1))
    for seed in (0, 6, 12):
        model.set(seed, is_seed=True)
    for primary in (3, 4):
        model.set(primary, usage=Usage(keys=9))
    model.run()
    assert model.groups() == {frozenset(each) for each in ((0, 5), (1, 6), (2, 12))}


def test_a_shard_that_is_kept_for_its_seed_stays_although_the_zones_replace_the_seed():
    model = Model("4a | 2b | 1a | 0b | 3d | 5d", Shape(3, 0))
    for seed in range(3):
        model.set(seed, is_seed=True)
    model.run()
    assert {shard[0].shard_id for shard in model.shards()} == {"shard 0", "shard 1", "shard 2"}
    assert is_safe(model.zones())


@pytest.mark.parametrize("dead", [3, 9])
def test_shrinking_goes_on_while_a_node_is_dead(dead):
    model = Model("0 9 | 6 7 | 1 2 | 8 3 | 4 5", Shape(3, 1, nodes=6))
    model.set(dead, liveness=Liveness.DOWN)
    assert bool(model.run().reason) == (dead < 6)
    assert len(model.shards()) == 3
    if dead < 6:
        model.set(dead, liveness=Liveness.UP)
    assert model.run() == Plan()


def test_a_half_emptied_shard_is_finished_although_another_loses_a_member():
    model = Model("0 4 | 1 5 | 2 6 | 3 7", Shape(3, 1))
    model.apply(model.plan().step)
    model.set(7, liveness=Liveness.DOWN)
    model.run()
    assert {step.node_id for step in model.steps if step.kind is StepKind.MOVE and step.move.may_empty} == {
        "0"
    }


def test_a_shard_that_has_received_slots_is_not_emptied_whatever_it_reports():
    model = Model("0 5 | 1 6 | 2 7 | 3 8 | 4 9", Shape(3, 1))
    for node_id in model.members:
        model.set(node_id, usage=Usage(keys=9, data_bytes=900))
    while step := model.plan().step:
        model.apply(step)
        model.set(step.peer_id, usage=Usage(keys=1, data_bytes=100))
        assert step.kind is not StepKind.MOVE or step.node_id in ("0", "1")
    assert len(model.shards()) == 3


def test_no_slots_move_while_a_shard_is_down():
    model = Model("0 4 | 1 5 | 2 6 | 3!! 7!!", Shape(3, 1))
    assert model.run().reason.startswith("all members of the shard of n3 are down")
    assert not model.steps


def test_growing_uses_its_last_spare_to_fix_the_zones_first():
    model = Model("0a 3b | 1b 4c | 2c 5b ; 6a 7a", Shape(4, 1))
    model.run()
    assert all(len(set(zones)) == 2 for zones in model.zones())


def test_zones_that_cannot_be_fixed_are_warnings():
    model = Model("0a 3a | 1a 4a | 2b 5a ; 6a")
    assert not is_safe(model.zones())
    assert model.plan() == Plan(
        warnings=(
            "the shard of n0 lies within zone a, like 1 other shard",
            "zone a has 2 of 3 primaries; without it, the rest is no majority",
        ),
        spares=1,
    )


def test_a_stopped_spare_is_a_warning_and_no_reason_to_wait():
    plan = Model("0 3 | 1 4 | 2 5 ; 6!", Shape(3, 1)).plan()
    assert (plan.step, plan.reason) == (None, "")
    assert plan.warnings == ("spares that are down are removed after cluster-replace-after-ms: n6",)
