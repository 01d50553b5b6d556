"""Tests for the balancing policy, on a model that also chooses and moves the slots."""

from dataclasses import replace
from itertools import permutations
from random import Random

import pytest

from starling.cluster.core.autopilot.planning.balance import why_no_room
from starling.cluster.core.autopilot.snapshot import Failure, Liveness, Member
from starling.protocol.gossip import slotset
from starling.protocol.gossip.usage import Balancing, Metric, Usage
from tests.cluster.core.autopilot.balancing.shards import MB, Shards, skewed, uniform

BUSY = 300_000_000
"""A load of 30% of a core."""


def changed(snapshot, index, **fields):
    members = list(snapshot.members)
    members[index] = replace(members[index], **fields)
    return replace(snapshot, members=tuple(members))


def shifted(shards, count):
    """Gives the first slots of shard 0 to shard 1, as an administrator might."""
    slots = slotset.from_ranges([(0, count - 1)])
    shards.owned["0"] ^= slots
    shards.owned["1"] |= slots
    return shards


def heavier_first(total, factor):
    return {slot: int(weight * factor) if slot < 5461 else weight for slot, weight in uniform(total).items()}


@pytest.mark.parametrize("balance", ["off", "slots", "memory", "load"])
def test_a_new_shape_without_data_gets_equal_slots_in_few_steps_and_ranges(balance):
    shards = Shards(3, balance)
    assert shards.settle() == 0
    assert shards.resize(5).settle() == 4
    assert shards.counts() == [3276, 3277, 3277, 3277, 3277]
    assert shards.resize(3).settle() == 4
    assert shards.counts() == [5461, 5461, 5462]
    assert shards.ranges() <= 5
    assert shards.balancing is Balancing.IDLE


def test_any_change_of_shape_takes_fewer_steps_than_there_are_shards():
    random, shards = Random(1), Shards(3)
    for _ in range(25):
        before, count = len(shards.owned), random.randrange(3, 16)
        assert shards.resize(count).settle() < max(before, count)
        counts = shards.counts()
        assert (len(counts), sum(counts)) == (count, slotset.SLOTS)
        assert counts[-1] - counts[0] <= 1


def test_large_data_moves_in_pieces_that_add_no_ranges():
    shards = Shards(3, sizes=uniform(6000 * MB))
    assert 10 <= shards.resize(5).settle() <= 14
    assert shards.ranges() <= 6


def test_slots_are_evened_out_only_beyond_the_threshold():
    assert shifted(Shards(3), 100).settle() == 0
    shards = shifted(Shards(3), 200)
    assert shards.settle() == 1
    assert shards.counts() == [5461, 5461, 5462]


@pytest.mark.parametrize("balance", ["off", "memory", "load"])
def test_uneven_slots_stay_without_a_new_shape_or_a_weight_worth_balancing(balance):
    shards = shifted(Shards(3, balance, sizes={1: 1000}, loads={1: 1000}), 3000)
    shards.balancing = Balancing.EVENING
    assert shards.settle() == 0
    assert shards.balancing is Balancing.IDLE


@pytest.mark.parametrize("kind", ["range", "tags", "zipf"])
@pytest.mark.parametrize("seed", range(6))
def test_skewed_memory_converges_in_bounded_steps_through_changes_of_shape(kind, seed):
    count = 3 + seed % 3
    shards = Shards(count, "memory", skewed(Random(seed), kind, 100 * MB))
    for each in (count, count + 1, count):
        shards.resize(each).settle(steps_max=3 * each)
        assert len(shards.owned) == each
        assert shards.spread() <= 0.08
        assert (shards.plan.reason, shards.balancing) == ("", Balancing.IDLE)


@pytest.mark.parametrize("seed", range(20))
def test_a_few_heavy_slots_never_cause_a_step_that_cannot_help(seed):
    random = Random(seed)
    sizes = {random.randrange(slotset.SLOTS): int(MB * random.paretovariate(1)) for _ in range(1 + seed)}
    shards = Shards(3, "memory", sizes)
    for count in (3, 6, 4):
        shards.resize(count).settle(steps_max=30)
        assert len(shards.owned) == count
        assert not shards.plan.reason


@pytest.mark.parametrize("total", range(200_000, 1_500_000, 150_000))
def test_small_data_is_balanced_by_either_slots_or_memory_but_not_both_in_turn(total):
    shards = Shards(3, "memory", dict.fromkeys(range(0, 5000, 100), total // 50))
    assert shards.resize(5).settle() <= 8


def test_memory_balancing_starts_at_one_threshold_and_stops_at_a_lower_one():
    shards = Shards(3, "memory", heavier_first(30 * MB, 1.1))
    assert 0.05 < shards.spread() < 0.08
    assert shards.settle() == 0
    shards.balancing = Balancing.EVENING
    assert shards.settle() > 0
    assert shards.spread() <= 0.03


def test_uneven_shards_whose_data_is_changing_are_not_reported_as_stable():
    shards = Shards(3, "memory", heavier_first(30 * MB, 2))
    shards.uncertainty = 10 * MB
    assert shards.settle() == 0
    assert shards.plan.reason.startswith("the data is changing too fast")
    shards.sizes = heavier_first(30 * MB, 1.1)
    assert (shards.settle(), shards.plan.reason) == (0, "")


def test_load_has_wider_thresholds_which_its_noise_widens_further():
    assert Shards(3, "load", loads=heavier_first(BUSY, 1.3)).settle() == 0
    shards = Shards(3, "load", loads=heavier_first(BUSY, 2))
    shards.uncertainty = BUSY // 5
    assert shards.settle() == 0
    shards.uncertainty = 0
    assert shards.settle() == 2
    assert shards.spread() <= 0.1


@pytest.mark.parametrize("balance", ["memory", "load"])
def test_a_slot_that_outweighs_a_shard_stays_and_is_reported(balance):
    weights = uniform(100 * MB) | {100: 80 * MB}
    shards = Shards(3, balance, **{"sizes" if balance == "memory" else "loads": weights})
    assert shards.settle() <= 3
    assert slotset.contains(shards.owned["0"], 100)
    [warning] = shards.plan.warnings
    assert warning.startswith(f"slot 100 on node0:7000 alone has more {balance}")
    assert not shards.plan.reason


def test_heavy_slots_that_cannot_be_shared_are_reported_and_the_other_shards_evened_out():
    sizes = {1: 60 * MB, 2: 60 * MB} | dict.fromkeys(range(6000, 6220), MB // 2)
    shards = Shards(3, "memory", sizes | dict.fromkeys(range(12000, 12140), MB // 2))
    assert shards.settle() <= 2
    assert [shards.weight(name, Metric.MEMORY) // MB for name in "012"] == [120, 90, 90]
    assert "slots of node0:7000, such as slot 1, are too heavy" in shards.plan.warnings[0]


def test_moved_slots_rest_except_for_a_new_shape():
    shards = Shards(3, "memory", heavier_first(30 * MB, 2))
    shards.resting = set(range(5461))
    assert shards.settle() == 0
    assert shards.plan.reason == "the slots that node0:7000 could give up have moved recently"
    shards.resting = set(range(2000, 5461))
    assert not shards.resting & set(shards.step())
    shards.resting = set(range(slotset.SLOTS))
    shards.resize(4).settle()
    assert shards.spread() <= 0.03


@pytest.mark.parametrize("balance", ["slots", "memory"])
def test_a_slot_above_the_size_of_a_move_leaves_a_shard_that_is_removed(balance):
    shards = Shards(4, balance, uniform(100 * MB) | {16000: 900 * MB})
    shards.resize(3).settle()
    assert (len(shards.owned), sum(shards.counts())) == (3, slotset.SLOTS)


@pytest.mark.parametrize("balance", ["memory", "load"])
def test_a_shard_whose_weight_is_in_one_large_slot_is_not_emptied_slot_by_slot(balance):
    shards = Shards(4, balance, {14000: 900 * MB}, {14000: BUSY})
    shards.resize(3).settle(steps_max=6)
    assert len(shards.owned) == 3


def test_a_shard_that_replaces_another_gets_its_first_slots_before_the_other_loses_its_last():
    shards = Shards(3, "off")
    shards.owned["3"], shards.leaving = 0, {"2"}
    assert shards.settle() == 2
    assert list(shards.owned) == ["0", "1", "3"]


@pytest.mark.parametrize("balance", ["slots", "memory"])
def test_a_shard_is_not_emptied_into_full_ones(balance):
    shards = Shards(4, balance, uniform(300 * MB), maxmemory=110 * MB).resize(3)
    members = shards.snapshot().members
    assert "hold 75.0 MB, but the others have only 39.0 MB" in why_no_room(
        shards.snapshot(), members[:3], members[3:]
    )
    shards.settle(steps_max=6)
    assert shards.plan.reason.startswith(
        "cannot empty node3:7000: more slots would take node0:7000 above 80%"
    )
    shards.maxmemory = 130 * MB
    snapshot = shards.snapshot()
    assert why_no_room(snapshot, snapshot.members[:3], snapshot.members[3:]) == ""
    shards.settle()
    assert len(shards.owned) == 3


@pytest.mark.parametrize("balance", ["off", "slots", "memory"])
def test_a_full_cache_grows_as_far_as_the_new_shard_has_room_and_is_then_stable(balance):
    shards = Shards(9, balance, uniform(900 * MB), maxmemory=100 * MB)
    shards.resize(10).settle(steps_max=11)
    assert shards.weight("9", Metric.MEMORY) > 75 * MB
    assert not shards.plan.reason
    assert "uneven: more slots would take node9:7000 above 80% of maxmemory" in shards.plan.warnings[0]
    shards.maxmemory *= 2
    shards.settle()
    assert shards.spread() <= 0.03


def test_the_fullest_member_of_the_target_shard_limits_a_move():
    shards = Shards(3, sizes=uniform(300 * MB)).resize(4)
    snapshot = shards.snapshot()
    replica = Member("r", "replica:7000", primary_id="3", usage=Usage(used_bytes=MB, maxmemory=10 * MB))
    assert shards.decide(members=(*snapshot.members, replica)).step.move.max_bytes == 7 * MB
    source = replace(snapshot.members[0].usage, needed_bytes=8 * MB)
    members = [replace(each, usage=source) if each.slots else each for each in snapshot.members]
    assert "would take replica:7000 above 80%" in shards.decide(members=(*members, replica)).reason
    unsure = replace(replica, liveness=Liveness.UNSURE)
    assert shards.decide(members=(*snapshot.members, unsure)).reason == "replica:7000 has not reported"


def test_a_move_waits_for_its_primaries():
    shards = Shards(3).resize(4)
    snapshot, step = shards.snapshot(), shards.decide().step
    assert "node1:7000 has not ended" in shards.decide(changed(snapshot, 1, is_migrating=True)).reason
    assert "node3:7000 has not reported" in shards.decide(changed(snapshot, 3, liveness=Liveness.DOWN)).reason
    assert shards.decide(failures={step.node_id: Failure(step, "NOAUTH")}).reason.endswith("failed: NOAUTH")


def test_weights_of_other_slots_or_in_another_metric_decide_nothing():
    shards = Shards(3, "memory", heavier_first(30 * MB, 2))
    snapshot = shards.snapshot()
    assert shards.decide(changed(snapshot, 1, slots=7)).reason.startswith(
        "node1:7000 is measuring the memory"
    )
    by_load = replace(snapshot.members[1].usage, metric=Metric.LOAD)
    assert "is measuring the memory" in shards.decide(changed(snapshot, 1, usage=by_load)).reason


@pytest.mark.parametrize(("ours", "theirs"), list(permutations(["off", "slots", "memory"], 2)))
def test_primaries_that_differ_in_cluster_balance_move_slots_only_for_a_new_shape(ours, theirs):
    shards = shifted(Shards(3, ours, uniform(30 * MB)), 3000)
    plan = shards.decide(changed(shards.snapshot(), 1, balance=theirs))
    assert (plan.step, plan.reason) == (None, "")
    [warning] = plan.warnings
    assert warning.startswith(f"cluster-balance is {ours} on the coordinator, but {theirs} on node1:7000;")
    plan = shards.decide(changed(shards.resize(4).snapshot(), 1, balance=theirs))
    assert plan.step.move.metric is Metric.SLOTS
