from __future__ import annotations

import re

import pytest

from starling.tools.admin.check import check
from starling.tools.admin.client import AdminError
from starling.tools.admin.conflicts import ConflictError, OnConflict
from starling.tools.admin.fix import fix
from starling.tools.admin.slots import ranges
from tests.tools.admin.flock import Counted, Flock, three, with_replicas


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


def test_an_importer_without_keys_is_closed() -> None:
    flock = three()
    flock.nodes[3].importing[0] = flock.nodes[1].id
    fixed(flock)
    assert len(flock.nodes[1].keys[0]) == 5
    assert 0 in flock.nodes[1].slots


def test_a_move_to_an_empty_target_that_takes_no_writes_is_undone() -> None:
    flock = opened(three(), migrating=2, importing=[2], holders=[])
    flock.nodes[2].write_acks = 1
    fixed(flock)
    assert flock.sent("CLUSTER SETSLOT 0 STABLE") == [1, 2]
    assert 0 in flock.nodes[1].slots


def opened(flock, migrating, importing, holders):
    """Slot 0 of node 1 with these marks, and a counter at 0 on node 1 and on each of `holders`."""
    if migrating:
        flock.nodes[1].migrating[0] = flock.nodes[migrating].id
    for port in importing:
        flock.nodes[port].importing[0] = flock.nodes[1].id
    for port in (1, *holders):
        flock.nodes[port].keys[0] = {b"at%d" % port: b"0"}
    return flock


class Writer:
    """Increments keys of slot 0 before each request of the tool. It starts on a key once it has seen it."""

    def __init__(self, flock):
        self.flock = flock
        self.acknowledged = {key: 0 for node in flock.nodes.values() for key in node.keys.get(0, ())}
        self.acknowledged[b"new"] = 0

    def __call__(self, port, line):
        for key, count in self.acknowledged.items():
            keys = self.flock.serving(0, key)
            if keys is not None and (count or key in keys or key == b"new"):
                keys[key] = b"%d" % (int(keys.get(key, 0)) + 1)
                self.acknowledged[key] += 1

    def assert_nothing_lost(self):
        found = {key: int(self.flock.serving(0, key).get(key, -1)) for key in self.acknowledged}
        assert found == self.acknowledged


@pytest.mark.parametrize("migrating", [None, 2])
@pytest.mark.parametrize("importing", [[], [2], [3], [2, 3]], ids=str)
@pytest.mark.parametrize("holders", [[], [2], [3], [2, 3]], ids=str)
def test_no_write_is_lost_in_any_state(migrating, importing, holders):
    flock = opened(three(), migrating, importing, holders if migrating or importing else [])
    flock.before = writer = Writer(flock)
    fixed(flock)
    writer.assert_nothing_lost()


@pytest.mark.parametrize("state", [(2, []), (None, [2]), (2, [2])], ids=str)
def test_marks_are_not_cleared_while_keys_are_on_both_sides(state):
    flock = opened(three(), *state, holders=[2])
    fixed(flock)
    assert not flock.sent("CLUSTER SETSLOT 0 STABLE")
    assert flock.nodes[2].keys[0].keys() == {b"at1", b"at2"}


@pytest.mark.usefixtures("no_pauses")
@pytest.mark.parametrize("victim", [1, 2])
def test_a_failover_before_any_step_is_ridden_out(victim):
    calm = opened(with_replicas(), 2, [2], [2])
    fix(calm.cluster(3), Counted(), print)
    for at in [at for at, (_, line) in enumerate(calm.log) if re.search("SETSLOT|MIGRATE|GETKEYS", line)]:
        flock = opened(with_replicas(), 2, [2], [2])
        writer = Writer(flock)

        def before(port, line, at=at, flock=flock, writer=writer):
            if len(flock.log) == at + 1:
                flock.fail_over(victim, keeps_marks=True)
            writer(port, line)

        flock.before = before
        fix(flock.cluster(3), Counted(), print)
        assert check(flock.cluster(3)).is_sound
        writer.assert_nothing_lost()


def test_a_target_that_redis_has_failed_over_is_found_by_its_keys():
    flock = opened(with_replicas(), 2, [2], [2])
    flock.fail_over(2, keeps_marks=False)
    fixed(flock)
    assert flock.nodes[5].keys[0].keys() == {b"at1", b"at2"}


@pytest.mark.usefixtures("no_retries")
def test_a_slot_stays_open_while_its_target_is_down():
    flock = opened(three(), 2, [2], [2])
    flock.nodes[2].is_down, flock.nodes[2].slots = True, set()
    flock.nodes[3].slots |= set(range(5461, 10923))
    with pytest.raises(AdminError, match="can't be reached and may have some of its keys"):
        fixed(flock)
    assert not flock.sent("CLUSTER SETSLOT")
    fix(flock.cluster(1), Counted(), print, with_unreachable_primaries=True)
    assert not flock.nodes[1].migrating


def test_slots_are_not_given_away_in_the_middle_of_a_failover():
    flock = with_replicas()
    cluster = flock.cluster(3)
    old, new = flock.nodes[1], flock.nodes[4]
    slots, old.slots, old.primary_id = old.slots, set(), new.id
    flock.log.clear()

    def promote_once_read(port, line):
        if len(flock.sent("CLUSTER NODES")) > len(flock.nodes):
            new.slots, new.primary_id = slots, None

    flock.before = promote_once_read
    fix(cluster, Counted(), print)
    assert not flock.sent("CLUSTER SETSLOT")


def diverged():
    flock = opened(three(), None, [2], [2])
    flock.nodes[1].keys[0] |= {b"k": b"four", b"same": b"v"}
    flock.nodes[2].keys[0] |= {b"k": b"one two three", b"same": b"v"}
    return flock


def test_different_copies_are_both_kept_and_named_and_the_rest_is_repaired():
    flock = diverged()
    flock.nodes[3].importing[1] = flock.nodes[1].id
    with pytest.raises(ConflictError, match=r"older: 'k' \(slot 0, .*--on-conflict keep-owner"):
        fixed(flock)
    assert flock.nodes[1].keys[0] == {b"k": b"four"}
    assert flock.nodes[2].keys[0] == {b"k": b"one two three", b"same": b"v", b"at1": b"0", b"at2": b"0"}
    assert check(flock.cluster(1)).open_slots.keys() == {0}


@pytest.mark.parametrize(("choice", "kept"), [("keep-owner", b"four"), ("keep-importer", b"one two three")])
def test_the_operator_chooses_a_copy(choice, kept):
    flock = diverged()
    fix(flock.cluster(1), Counted(), print, on_conflict=OnConflict(choice))
    assert check(flock.cluster(1)).is_sound
    assert flock.serving(0, b"k")[b"k"] == kept


def test_keys_in_other_databases_count_and_move():
    flock = opened(three(), 2, [], [])
    flock.nodes[1].other_databases = {1: {0: {b"a": b"v"}}}
    flock.nodes[2].other_databases = {3: {0: {b"b": b"v"}}}
    fixed(flock)
    assert 0 in flock.nodes[2].slots
    assert flock.nodes[2].other_databases == {1: {0: {b"a": b"v"}}, 3: {0: {b"b": b"v"}}}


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
