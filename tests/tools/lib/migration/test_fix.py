from __future__ import annotations

import re

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.check import check
from starling.tools.lib.migration.conflicts import ConflictError, OnConflict
from starling.tools.lib.migration.fix import fix
from starling.tools.lib.nodes.slots import ranges
from tests.tools.lib.fake_cluster import (
    HOST,
    CountingProgress,
    FakeClient,
    FakeCluster,
    three_primaries,
    with_replicas,
)

pytestmark = pytest.mark.slow


def fixed(fake: FakeCluster) -> list[str]:
    messages: list[str] = []
    fix(fake.cluster(1), CountingProgress(), messages.append)
    assert check(fake.cluster(1)).is_healthy
    return messages


def test_healthy_cluster_needs_no_repair() -> None:
    assert fixed(three_primaries()) == []


def test_assigning_slots_counts_as_progress_toward_the_retry_limit(fake, no_retries) -> None:
    slot = max(fake.nodes[3].slots)
    fake.nodes[3].slots.remove(slot)
    # The autopilot can make a spare a replica at any moment.
    fake.fail_once[2, f"CLUSTER SETSLOT {slot} NODE {fake.nodes[3].id}"] = (
        "ERR Please use SETSLOT only with masters."
    )
    fake.nodes[3].keys[slot] = {b"k": b"v"}
    fixed(fake)
    assert not fake.fail_once


def test_interrupted_migration_is_finished(fake) -> None:
    fake.nodes[1].migrating[0] = fake.nodes[2].id
    fake.nodes[2].importing[0] = fake.nodes[1].id
    fake.nodes[2].keys = {0: {b"moved already": b"v"}}
    (messages,) = fixed(fake)
    assert "resuming the migration" in messages
    assert 0 in fake.nodes[2].slots
    assert len(fake.nodes[2].keys[0]) == 6


def test_migration_open_only_at_the_source_is_undone(fake) -> None:
    fake.nodes[1].migrating[0] = fake.nodes[2].id
    fixed(fake)
    assert 0 in fake.nodes[1].slots
    assert len(fake.nodes[1].keys[0]) == 5


def test_an_importer_without_keys_is_closed(fake) -> None:
    fake.nodes[3].importing[0] = fake.nodes[1].id
    fixed(fake)
    assert len(fake.nodes[1].keys[0]) == 5
    assert 0 in fake.nodes[1].slots


def test_a_node_that_refuses_a_list_of_slots_gets_short_pipelines(fake, count_setslots) -> None:
    sizes = count_setslots(FakeClient)
    fake.nodes[3].importing = dict.fromkeys(range(300), fake.nodes[1].id)
    fixed(fake)
    assert sizes == [1, 256, 44]


def test_migration_to_an_empty_target_that_rejects_writes_is_undone() -> None:
    fake = opened(three_primaries(), migrating=2, importing=[2], holders=[])
    fake.nodes[2].write_acks = 1
    fixed(fake)
    assert fake.sent("CLUSTER SETSLOT 0 STABLE") == [1, 2]
    assert 0 in fake.nodes[1].slots


def opened(fake, migrating, importing, holders):
    """Sets up an interrupted migration of slot 0, and returns the fake cluster. The arguments are node
    numbers.

    Node 1 owns the slot. If `migrating` is set, node 1 marks the slot as MIGRATING to that node. The nodes in
    `importing` mark the slot as IMPORTING. Node 1 and the nodes in `holders` each get one counter key in the
    slot.
    """
    if migrating:
        fake.nodes[1].migrating[0] = fake.nodes[migrating].id
    for port in importing:
        fake.nodes[port].importing[0] = fake.nodes[1].id
    for port in (1, *holders):
        fake.nodes[port].keys[0] = {b"at%d" % port: b"0"}
    return fake


class Writer:
    """A fake client that increments the keys of slot 0 before each command that `fix` sends, to detect lost
    writes.

    Some keys start on a node to which no redirect leads. The client leaves such a key alone until it first
    becomes reachable.
    """

    def __init__(self, fake):
        self.fake = fake
        self.acknowledged = {key: 0 for node in fake.nodes.values() for key in node.keys.get(0, ())}
        self.acknowledged[b"new"] = 0

    def __call__(self, port, line):
        for key, count in self.acknowledged.items():
            keys = self.fake.serving(0, key)
            if keys is not None and (count or key in keys or key == b"new"):
                keys[key] = b"%d" % (int(keys.get(key, 0)) + 1)
                self.acknowledged[key] += 1

    def assert_nothing_lost(self):
        found = {key: int(self.fake.serving(0, key).get(key, -1)) for key in self.acknowledged}
        assert found == self.acknowledged


@pytest.mark.parametrize("migrating", [None, 2])
@pytest.mark.parametrize("importing", [[], [2], [3], [2, 3]], ids=str)
@pytest.mark.parametrize("holders", [[], [2], [3], [2, 3]], ids=str)
def test_no_write_is_lost_in_any_state(migrating, importing, holders):
    fake = opened(three_primaries(), migrating, importing, holders if migrating or importing else [])
    fake.before = writer = Writer(fake)
    fixed(fake)
    writer.assert_nothing_lost()


@pytest.mark.parametrize("state", [(2, []), (None, [2]), (2, [2])], ids=str)
def test_slot_is_not_set_stable_while_both_sides_have_keys(state):
    fake = opened(three_primaries(), *state, holders=[2])
    fixed(fake)
    assert not fake.sent("CLUSTER SETSLOT 0 STABLE")
    assert fake.nodes[2].keys[0].keys() == {b"at1", b"at2"}


@pytest.mark.usefixtures("no_pauses")
@pytest.mark.parametrize("victim", [1, 2])
def test_fix_survives_a_failover_before_any_step(victim):
    baseline = opened(with_replicas(), 2, [2], [2])
    fix(baseline.cluster(3), CountingProgress(), print)
    for at in [at for at, (_, line) in enumerate(baseline.log) if re.search("SETSLOT|MIGRATE|GETKEYS", line)]:
        fake = opened(with_replicas(), 2, [2], [2])
        writer = Writer(fake)

        def before(port, line, at=at, fake=fake, writer=writer):
            if len(fake.log) == at + 1:
                fake.fail_over(victim, keeps_marks=True)
            writer(port, line)

        fake.before = before
        fix(fake.cluster(3), CountingProgress(), print)
        assert check(fake.cluster(3)).is_healthy
        writer.assert_nothing_lost()


def test_successor_of_a_failed_redis_target_is_found_by_its_keys():
    fake = opened(with_replicas(), 2, [2], [2])
    fake.fail_over(2, keeps_marks=False)
    fixed(fake)
    assert fake.nodes[5].keys[0].keys() == {b"at1", b"at2"}


@pytest.mark.usefixtures("no_retries")
def test_a_slot_stays_open_while_its_target_is_down():
    fake = opened(three_primaries(), 2, [2], [2])
    fake.nodes[2].is_down, fake.nodes[2].slots = True, set()
    fake.nodes[3].slots |= set(range(5461, 10923))
    with pytest.raises(AdminError, match="can't be reached and may have some of its keys"):
        fixed(fake)
    assert not fake.sent("CLUSTER SETSLOT")
    force(fake)
    assert not fake.nodes[1].migrating


def test_slots_are_not_given_away_in_the_middle_of_a_failover():
    fake = with_replicas()
    cluster = fake.cluster(3)
    old, new = fake.nodes[1], fake.nodes[4]
    slots, old.slots, old.primary_id = old.slots, set(), new.id
    fake.log.clear()

    def promote_once_read(port, line):
        if len(fake.sent("CLUSTER NODES")) > len(fake.nodes):
            new.slots, new.primary_id = slots, None

    fake.before = promote_once_read
    fix(cluster, CountingProgress(), print)
    assert not fake.sent("CLUSTER SETSLOT")


def diverged():
    fake = opened(three_primaries(), None, [2], [2])
    fake.nodes[1].keys[0] |= {b"k": b"four", b"same": b"v"}
    fake.nodes[2].keys[0] |= {b"k": b"one two three", b"same": b"v"}
    return fake


def test_conflicting_copies_are_kept_and_reported_and_other_slots_are_repaired():
    fake = diverged()
    fake.nodes[3].importing[1] = fake.nodes[1].id
    with pytest.raises(ConflictError, match=r"older: 'k' \(slot 0, .*--on-conflict keep-owner"):
        fixed(fake)
    assert fake.nodes[1].keys[0] == {b"k": b"four"}
    assert fake.nodes[2].keys[0] == {b"k": b"one two three", b"same": b"v", b"at1": b"0", b"at2": b"0"}
    assert check(fake.cluster(1)).open_slots.keys() == {0}


@pytest.mark.parametrize(("choice", "kept"), [("keep-owner", b"four"), ("keep-importer", b"one two three")])
def test_the_operator_chooses_a_copy(choice, kept):
    fake = diverged()
    fix(fake.cluster(1), CountingProgress(), print, on_conflict=OnConflict(choice))
    assert check(fake.cluster(1)).is_healthy
    assert fake.serving(0, b"k")[b"k"] == kept


def test_keys_in_other_databases_count_and_move():
    fake = opened(three_primaries(), 2, [], [])
    fake.nodes[1].other_databases = {1: {0: {b"a": b"v"}}}
    fake.nodes[2].other_databases = {3: {0: {b"b": b"v"}}}
    fixed(fake)
    assert 0 in fake.nodes[2].slots
    assert fake.nodes[2].other_databases == {1: {0: {b"a": b"v"}}, 3: {0: {b"b": b"v"}}}


def test_uncovered_slot_goes_to_the_node_with_its_keys(fake) -> None:
    fake.nodes[1].slots.discard(0)
    fake.nodes[2].keys = {0: {b"one": b"v"}}
    fixed(fake)
    assert 0 in fake.nodes[1].slots
    assert len(fake.nodes[1].keys[0]) == 6


def test_empty_uncovered_slot_goes_to_the_primary_with_fewest_slots(fake) -> None:
    fake.nodes[2].slots -= {6000, 6001}
    fixed(fake)
    assert sorted(len(node.slots) for node in fake.nodes.values()) == [5461, 5461, 5462]


def test_empty_uncovered_slots_are_assigned_in_ranges_after_an_epoch_bump(fake) -> None:
    fake.nodes[1].slots, fake.nodes[1].keys = set(), {}
    fake.nodes[2].slots.clear()
    fixed(fake)
    assert [len(ranges(node.slots)) for node in fake.nodes.values()] == [1, 1, 1]
    assert fake.sent("CLUSTER BUMPEPOCH") == [1, 1, 2, 2], "before and after each claim"
    assert next(line for _, line in fake.log if re.search("SETSLOT|BUMP", line)) == "CLUSTER BUMPEPOCH"


def test_slot_with_two_owners_goes_to_the_higher_epoch(fake) -> None:
    fake.nodes[2].slots.add(0)
    fake.nodes[1].migrating[0] = fake.nodes[2].id
    fixed(fake)
    assert [port for port, node in fake.nodes.items() if 0 in node.slots] == [2]
    assert len(fake.nodes[2].keys[0]) == 5


@pytest.mark.parametrize("flags", [set(), {"fail"}])
def test_slots_of_an_unreachable_primary_are_reassigned_only_when_forced(fake, flags: set[str]) -> None:
    fake.nodes[2].is_down, fake.nodes[2].flags = True, flags
    owned, messages = set(fake.nodes[2].slots), list[str]()
    with pytest.raises(AdminError, match="owns slots and can't be reached: wait for its replica"):
        fix(fake.cluster(1), CountingProgress(), messages.append)
    assert not fake.sent("CLUSTER SETSLOT")
    force(fake)
    assert owned <= fake.nodes[1].slots | fake.nodes[3].slots


def force(fake):
    fix(fake.cluster(1), CountingProgress(), print, may_give_up={node.id for node in fake.nodes.values()})


def test_a_primary_that_dies_during_a_forced_repair_keeps_its_slots(fake, no_retries):
    fake.nodes[3].is_down = True
    owned = set(fake.nodes[2].slots)

    def die_at_first_setslot(port, line):
        fake.nodes[2].is_down |= "SETSLOT" in line

    fake.before = die_at_first_setslot
    with pytest.raises(AdminError, match=r":2 .*owns slots and can't be reached"):
        force(fake)
    assert owned.isdisjoint(fake.nodes[1].slots)


@pytest.mark.parametrize("role", ["owner", "migration target"])
@pytest.mark.parametrize("then", ["promoted", "stopped", "emptied"])
def test_a_primary_is_not_given_up_while_its_replica_has_keys(no_retries, role, then):
    fake, slot = (with_replicas(), 6000) if role == "owner" else (opened(with_replicas(), 2, [2], []), 0)
    primary, replica = fake.nodes[2], fake.nodes[5]
    fake.nodes[3].slots |= primary.slots - {slot}
    primary.slots &= {slot}
    primary.is_down = True
    primary.keys = replica.keys = {slot: {b"k": b"v"}}
    with pytest.raises(AdminError, match="stop all nodes of its shard"):
        force(fake)
    assert not fake.sent("CLUSTER SETSLOT")
    if then == "promoted":
        fake.fail_over(2, keeps_marks=True)
    elif then == "stopped":
        replica.is_down = True
    else:
        replica.keys = {}
    force(fake)
    (owner,) = (each for each in fake.nodes.values() if slot in each.slots and not each.is_down)
    assert not owner.migrating
    assert (b"k" in owner.keys.get(slot, {})) == (then == "promoted")


@pytest.mark.parametrize("port", [2, 5], ids=["primary", "replica"])
@pytest.mark.parametrize("state", ["has keys", "is loading"])
def test_a_node_that_has_returned_is_not_given_up_for_its_fail_flag(port, state, capsys):
    fake = with_replicas()
    for each in (2, 5):
        fake.nodes[each].is_down, fake.nodes[each].flags = each != port, {"fail"}
    if state == "has keys":
        fake.nodes[port].keys = {6000: {b"k": b"v"}}
    else:
        fake.fail_once[port, "CLUSTER MYID"] = "LOADING Redis is loading the dataset in memory"
    with pytest.raises(AdminError, match="stop all nodes of its shard"):
        force(fake)
    assert re.match(rf"{HOST}:{port} .* is running", capsys.readouterr().out)
    assert not fake.sent("CLUSTER SETSLOT")


def test_uncovered_slots_avoid_primaries_that_reject_writes(fake) -> None:
    fake.nodes[2].slots -= {6000, 6001}
    fake.nodes[2].write_acks = 1
    fixed(fake)
    assert {6000, 6001} <= fake.nodes[1].slots | fake.nodes[3].slots
