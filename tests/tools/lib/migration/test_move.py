from __future__ import annotations

import re
from contextlib import nullcontext
from copy import deepcopy

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.check import check
from starling.tools.lib.migration.move import MoveError, estimate_volumes, move_slots
from starling.tools.lib.migration.plan import Move
from starling.tools.lib.migration.rehearsal import rehearse
from starling.tools.lib.nodes.slot_usage import total
from tests.tools.lib.fake_cluster import HOST, CountingProgress, FakeCluster, three_primaries, with_replicas


def moves(fake: FakeCluster, *slots: int) -> list[Move]:
    return [Move(slot, fake.nodes[1].id, fake.nodes[2].id) for slot in slots]


def test_keys_and_slots_arrive() -> None:
    fake, progress = three_primaries(), CountingProgress()
    cluster = fake.cluster(1)
    assert total(estimate_volumes(cluster, moves(fake, 0, 1, 100)).values()).keys == 10
    move_slots(cluster, moves(fake, 0, 1, 100), progress, batch=2)
    assert {0, 1, 100} <= fake.nodes[2].slots
    assert not {0, 1, 100} & fake.nodes[1].slots
    assert len(fake.keys(2)) == 10
    assert len(fake.keys(1)) == 5
    assert (progress.keys, progress.slots) == (10, 3)
    assert not fake.nodes[1].migrating
    assert not fake.nodes[2].importing


def test_target_gets_importing_and_node_before_the_source(fake) -> None:
    move_slots(fake.cluster(1), moves(fake, 0), CountingProgress())
    assert fake.sent("CLUSTER SETSLOT") == [2, 1, 2, 1, 3]
    assert fake.sent("CLUSTER SETSLOT 0 NODE") == [2, 1, 3]


def test_primary_without_slots_first_gets_a_single_slot(fake) -> None:
    fake.nodes[2].slots.clear()
    move_slots(fake.cluster(1), moves(fake, 0, 1, 2), CountingProgress())
    commands = [line.split()[2:4] for port, line in fake.log if port == 2 and "CLUSTER SETSLOT" in line]
    assert commands == [
        [slot, state] for slots in ("0", "12") for state in ("IMPORTING", "NODE") for slot in slots
    ]


def test_different_copy_at_the_target_is_kept_and_an_identical_one_is_replaced(fake) -> None:
    fake.nodes[2].keys = {0: {b"0:1": b"other"}, 1: {b"1:1": b"v"}}
    with pytest.raises(MoveError, match=r"slots \[0\] stopped .* '0:1' \(slot 0.* 1 of 2 slots have moved"):
        move_slots(fake.cluster(1), moves(fake, 0, 1), CountingProgress())
    assert fake.nodes[1].keys[0] == {b"0:1": b"v"}
    assert fake.nodes[2].keys[0][b"0:1"] == b"other"
    assert 1 in fake.nodes[2].slots


@pytest.mark.parametrize("fails_over", [False, True])
def test_copy_left_by_a_failed_migrate_is_replaced_unless_the_source_failed_over(fails_over):
    fake = with_replicas()
    fake.fail_once[(1, "MIGRATE")] = "IOERR error or timeout reading to target instance"

    def store_a_copy(port, line):
        if line.startswith("MIGRATE") and fake.fail_once:
            fake.nodes[2].keys = {0: {b"0:1": b"old"}}
        elif fails_over and not fake.fail_once and not fake.nodes[1].is_down:
            fake.fail_over(1, keeps_marks=False)

    fake.before = store_a_copy
    with pytest.raises(MoveError, match="two different copies") if fails_over else nullcontext():
        move_slots(fake.cluster(1), moves(fake, 0), CountingProgress())
    assert fake.nodes[2].keys[0][b"0:1"] == (b"old" if fails_over else b"v")


@pytest.mark.usefixtures("no_pauses")
@pytest.mark.parametrize("keeps_marks", [False, True])
@pytest.mark.parametrize("victim", [1, 2])
@pytest.mark.slow
def test_move_survives_a_failover_before_any_step(victim, keeps_marks):
    baseline = with_replicas()
    move_slots(baseline.cluster(1), moves(baseline, 0, 1), CountingProgress())
    for at in [at for at, (_, line) in enumerate(baseline.log) if re.search("SETSLOT|MIGRATE|GETKEYS", line)]:
        fake = with_replicas()
        fake.before = lambda *_, at=at, fake=fake: (
            len(fake.log) == at + 1 and fake.fail_over(victim, keeps_marks=keeps_marks)
        )
        move_slots(fake.cluster(1), moves(fake, 0, 1), CountingProgress())
        target = fake.nodes[5 if victim == 2 else 2]
        assert {0, 1} <= target.slots
        assert len(fake.keys(target.port)) == 10
        assert check(fake.cluster(3)).is_healthy


@pytest.mark.usefixtures("no_retries")
def test_a_source_that_is_empty_because_it_restarted_does_not_hand_over(fake):
    fake.nodes[1].keys, fake.nodes[1].state = {}, "fail"
    with pytest.raises(MoveError, match="reports that the cluster is down"):
        move_slots(fake.cluster(1), moves(fake, 0), CountingProgress())
    assert not fake.sent("CLUSTER SETSLOT 0 NODE")


def test_a_refused_setslot_does_not_close_slots_that_clients_already_use(fake):

    def other_tool(port, line):
        if "1 MIGRATING" in line:
            fake.nodes[1].migrating[1] = fake.nodes[3].id
            fake.serving(0, b"new")[b"new"] = b"v"

    fake.before = other_tool
    with pytest.raises(MoveError, match=r"Hash slot 1 is already migrating .* 1 of 2 have moved"):
        move_slots(fake.cluster(1), moves(fake, 0, 1), CountingProgress())
    assert b"new" in fake.serving(0, b"new")
    assert not fake.nodes[2].importing


def test_the_rehearsal_fails_if_the_target_lacks_a_database(fake):
    fake.nodes[1].other_databases = {3: {0: {b"a": b"3"}}}
    fake.fail_once[2, "SELECT 3"] = "ERR DB index is out of range"
    cluster = fake.cluster(1)
    source, target = (cluster.find(fake.nodes[port].id) for port in (1, 2))
    with pytest.raises(AdminError, match="keys in database 3, which the target refuses"):
        rehearse(cluster, source, target, estimate_volumes(cluster, moves(fake, 0)))


def test_keys_of_all_databases_move(fake):
    fake.nodes[1].other_databases = {1: {0: {b"a": b"1"}}, 3: {0: {b"a": b"3"}, 100: {b"b": b"3"}}}
    expected = deepcopy(fake.nodes[1].other_databases)
    assert total(estimate_volumes(fake.cluster(1), moves(fake, 0, 100)).values()).keys == 8
    move_slots(fake.cluster(1), moves(fake, 0, 100), CountingProgress())
    assert fake.nodes[2].other_databases == expected
    assert not any(fake.selected.values())


def test_another_primary_that_fails_does_not_stop_the_move(fake) -> None:
    cluster = fake.cluster(1)
    fake.nodes[3].is_down = True
    move_slots(cluster, moves(fake, 0), CountingProgress())
    assert 0 in fake.nodes[2].slots


@pytest.mark.usefixtures("no_retries")
def test_failure_names_the_slots_and_the_next_step(fake) -> None:
    fake.before = lambda _, line: line.startswith("MIGRATE") and setattr(fake.nodes[2], "is_down", True)
    with pytest.raises(
        MoveError,
        match=r"slots \[1-2\] stopped .* gave up .* IOERR .* 0 of 2 slots .*starling fix 127\.0\.0\.1:1",
    ):
        move_slots(fake.cluster(1), moves(fake, 1, 2), CountingProgress())
    assert fake.nodes[1].migrating


def test_migrate_uses_the_targets_address_as_the_source_knows_it(fake) -> None:
    """The admin tool may know the migration's target node as `localhost`, which the source node would take to
    mean its own machine.
    """
    cluster = fake.cluster(1)
    cluster.find(fake.nodes[2].id).address = ("localhost", 2)
    move_slots(cluster, moves(fake, 0), CountingProgress())
    assert any(f"MIGRATE {HOST} 2 " in line for _, line in fake.log)


def test_slots_that_another_tool_is_moving_are_not_touched(fake) -> None:
    fake.nodes[1].migrating[2] = fake.nodes[3].id
    with pytest.raises(MoveError, match=r"Hash slot 2 is already migrating .* 0 of 3 have moved"):
        move_slots(fake.cluster(1), moves(fake, 1, 2, 3), CountingProgress())
    assert fake.nodes[1].migrating == {2: fake.nodes[3].id}
    assert not fake.nodes[2].importing


def test_a_replica_that_falls_behind_for_a_moment_does_not_end_the_move(fake) -> None:
    fake.fail_once[(1, "MIGRATE")] = "ERR Target instance replied with error: NOREPLICAS Not enough good ..."
    move_slots(fake.cluster(1), moves(fake, 0, 1), CountingProgress())
    assert {0, 1} <= fake.nodes[2].slots
    assert len(fake.keys(2)) == 10


def test_loading_source_is_retried() -> None:
    fake, progress = three_primaries(), CountingProgress()
    cluster = fake.cluster(1)
    fake.fail_once[(1, "MIGRATE")] = "LOADING Redis is loading the dataset in memory"
    move_slots(cluster, moves(fake, 0), progress)
    assert 0 in fake.nodes[2].slots
    assert progress.keys == len(fake.keys(2)) == 5


def test_setslot_node_is_retried_if_the_source_still_holds_keys(fake) -> None:
    fake.fail_once[(1, "CLUSTER SETSLOT 0 NODE")] = "ERR Can't assign hashslot 0 ... while I still hold keys"
    move_slots(fake.cluster(1), moves(fake, 0), CountingProgress())
    assert fake.sent("CLUSTER SETSLOT 0 NODE") == [2, 1, 2, 1, 3]


def test_detached_replica_without_slots_is_not_taken_for_a_successor():
    fake = with_replicas()
    fake.fail_once[(1, "MIGRATE")] = "IOERR error or timeout reading to target instance"

    def detach(port, line):
        if line.startswith("MIGRATE"):
            fake.nodes[5].primary_id, fake.nodes[5].epoch = None, 99

    fake.before = detach
    move_slots(fake.cluster(1), moves(fake, 0), CountingProgress())
    assert len(fake.nodes[2].keys[0]) == 5
    assert not fake.nodes[5].importing
