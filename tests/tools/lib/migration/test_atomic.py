"""Tests atomic resharding against a fake cluster whose migrations follow a script."""

from __future__ import annotations

import pytest

from starling.tools.admin import subcommands
from starling.tools.cli import main
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health import reading
from starling.tools.lib.migration import atomic, move
from starling.tools.lib.migration.fix import fix
from starling.tools.lib.migration.move import Method, MoveError, MoveStoppedError, Pace, move_slots
from starling.tools.lib.migration.plan import Move
from starling.tools.lib.nodes import slot_usage
from starling.tools.lib.nodes.migrations import Dialect, Outcome, dialect_of, running_migrations
from starling.tools.lib.nodes.slot_usage import Volume
from tests.tools.lib.fake_cluster import HOST, CountingProgress
from tests.tools.lib.fake_migrations import MigratingCluster

pytestmark = pytest.mark.usefixtures("no_pauses")


@pytest.fixture
def fake(monkeypatch):
    found = MigratingCluster()
    monkeypatch.setattr(atomic, "_FIRST_PAUSE_S", 0)
    monkeypatch.setattr(subcommands, "Cluster", lambda address, access, **_: found.cluster(address[1]))
    for module in (subcommands, reading):
        monkeypatch.setattr(module, "Client", lambda address, access, **_: found.client(address))
    return found


def run(fake, slots=(0, 1, 2), method=Method.AUTO, **pace):
    moves = [Move(slot, fake.nodes[1].id, fake.nodes[2].id) for slot in slots]
    progress, notes = CountingProgress(), []
    pace = Pace(dict.fromkeys(slots, Volume(5, 500)), **pace)
    move_slots(fake.cluster(3), moves, progress, method=method, pace=pace, report=notes.append)
    return progress, notes


def test_slots_move_in_one_migration_and_progress_ends_at_the_reported_size(fake):
    progress, notes = run(fake)
    assert fake.started() == ["0 2"]
    assert not fake.sent("CLUSTER SETSLOT")
    assert len(fake.keys(2)) == 15
    assert (progress.keys, progress.slots, progress.size, 1500 + progress.expected) == (15, 3, 900, 900)
    assert notes == []


@pytest.mark.parametrize("old_port", [1, 2])
def test_an_old_node_on_either_side_moves_slots_key_by_key(fake, old_port):
    fake.old_ports.add(old_port)
    with pytest.raises(MoveError, match=r"cannot migrate atomically.*0 of 3 slots have moved"):
        run(fake, method=Method.ATOMIC)
    progress, notes = run(fake)
    assert (progress.keys, progress.slots, len(fake.keys(2)), fake.started()) == (15, 3, 15, [])
    assert len(notes) == 1


@pytest.mark.parametrize(
    ("error", "ending"),
    [
        ("NOAUTH Authentication required.", "masteruser and masterauth)"),
        ("it is not supported by node 4", "node 4"),
        ("The target could not apply FUNCTION: ERR Function g already exists", "function libraries)"),
    ],
)
def test_a_failure_that_only_atomic_migration_has_falls_back(fake, error, ending):
    fake.script = [error]
    progress, notes = run(fake)
    [note] = notes
    assert note.startswith(f"Moving slots key by key: {error.rstrip('.')}")
    assert note.endswith(ending)
    assert (progress.keys, len(fake.keys(2))) == (15, 15)


@pytest.mark.parametrize(
    "error",
    ["the connection was lost", "Error reply to AUTH from the source: -WRONGPASS invalid internal password"],
)
def test_a_failed_migration_is_repeated_and_counted_once(fake, error):
    fake.script = [error] * 2
    progress, _ = run(fake)
    assert len(fake.started()) == 3
    assert (progress.keys, progress.size) == (15, 900)


@pytest.mark.parametrize(("error", "attempts"), [("OOM the target is full", 1), ("lag", atomic.ATTEMPTS_MAX)])
def test_a_lasting_failure_ends_the_reshard(fake, error, attempts):
    fake.script = [error] * 100
    with pytest.raises(MoveError, match=error):
        run(fake)
    assert (len(fake.started()), len(fake.keys(1))) == (attempts, 15)


@pytest.mark.parametrize(
    ("maxmemory", "script", "started"),
    [(4000, [], ["0 1", "2 2"]), (40_000, ["OOM too large"], ["0 2", "0 0", "1 1", "2 2"])],
)
def test_a_cache_gets_its_slots_in_groups_that_fit(fake, monkeypatch, maxmemory, script, started):
    monkeypatch.setattr(move, "info", lambda *_: {"maxmemory": maxmemory, "maxmemory_policy": "allkeys-lru"})
    fake.script = script
    run(fake)
    assert (fake.started(), len(fake.keys(2))) == (started, 15)


@pytest.mark.parametrize("port", [1, 2])
def test_the_successor_of_either_primary_continues(fake, port):
    def before(at, line):
        if "STATUS ID" in line and not fake.nodes[port].is_down:
            fake.fail_over(port, keeps_marks=False)
            fake.tasks.clear()

    fake.before = before
    run(fake)
    assert len(fake.keys(5 if port == 2 else 2)) == 15


def test_a_migration_is_found_again_after_an_error_of_the_tool(fake):
    fake.fail_once[2, "CLUSTER MIGRATION STATUS ID"] = "BUSY A script is running."
    run(fake)
    assert (len(fake.started()), len(fake.keys(2))) == (1, 15)


def test_a_stop_request_cancels_the_running_migration(fake):
    with pytest.raises(MoveStoppedError, match="1 of 3 slots have moved, and the others are unchanged"):
        run(fake, slots_at_once=1, should_stop=lambda: len(fake.tasks) == 2)
    assert [task["state"] for task in fake.tasks] == ["completed", "canceled"]


def test_a_stop_request_waits_for_a_hand_over_that_has_begun(fake):
    fake.can_cancel = False
    with pytest.raises(MoveStoppedError, match="1 of 3 slots have moved"):
        run(fake, slots_at_once=1, should_stop=lambda: bool(fake.tasks))
    assert 0 in fake.nodes[2].slots


def test_a_stop_request_finishes_the_slots_that_are_open(fake):
    with pytest.raises(MoveStoppedError, match="2 of 3 slots have moved"):
        run(
            fake,
            method=Method.KEYS,
            slots_at_once=2,
            should_stop=lambda: bool(fake.nodes[2].importing or fake.keys(2)),
        )
    assert not fake.nodes[1].migrating
    assert len(fake.keys(2)) == 10


def test_a_migration_that_an_operator_cancels_is_not_repeated(fake):
    fake.before = lambda port, line: "STATUS ID" in line and fake.tasks[0].update(state="canceled")
    with pytest.raises(MoveError, match="another client cancelled"):
        run(fake)


def test_a_bandwidth_limit_is_passed_to_starling(fake):
    run(fake, max_bandwidth=500)
    assert fake.started() == ["0 2 MAXBANDWIDTH 500"]


def test_a_bandwidth_limit_pauses_between_groups_of_slots_otherwise(fake, monkeypatch):
    pauses = []
    monkeypatch.setattr(move, "clock_s", lambda: 0.0)
    monkeypatch.setattr(move, "sleep_unless", lambda _, duration_s: pauses.append(duration_s))
    run(fake, method=Method.KEYS, max_bandwidth=500)
    assert pauses == [0, 2]


def test_fix_forgets_a_target_that_was_lost_in_the_hand_over_only_if_forced(fake, capsys):
    fake.nodes[2].slots |= fake.nodes[3].slots
    fake.nodes[3].slots = set()
    fake.start(3, range(2))
    fake.tasks[0]["state"] = "committed"
    fake.nodes[3].is_down, fake.nodes[3].flags = True, {"fail"}
    main(["fix", f"{HOST}:1"])
    assert "If its whole shard is lost" in capsys.readouterr().out
    assert not fake.sent("CLUSTER FORGET")
    main(["fix", f"{HOST}:1", "--with-unreachable-primaries", "--yes"])
    assert sorted(fake.sent("CLUSTER FORGET")) == [1, 2, 4, 5]


def test_a_running_migration_is_shown_by_check_and_left_alone(fake, starling):
    fake.start(2, range(2))
    text = starling("check", f"{HOST}:1").out
    assert "[INFO] Slots [0-1] are migrating atomically from 127.0.0.1:1" in text
    starling("fix", f"{HOST}:1")
    reshard = ("reshard", "--from", f"{HOST}:1", "--to", f"{HOST}:3", "--slots=1", "-y")
    for name, *args in (reshard, ("rebalance", "-y"), ("del-node", f"{HOST}:2")):
        assert starling(name, f"{HOST}:1", *args, code=1).err.count("migrating") == 1
    assert [task["state"] for task in fake.tasks] == ["snapshot"]


@pytest.mark.usefixtures("no_retries")
def test_a_slot_in_hand_over_is_not_taken_for_unowned(fake):
    fake.start(2, range(1))
    fake.nodes[1].slots.remove(0)
    assert main(["check", f"{HOST}:1"]) == 0
    with pytest.raises(AdminError, match="handing over slots"):
        fix(fake.cluster(1), CountingProgress(), print)
    assert not fake.sent("CLUSTER SETSLOT")


def test_fix_cancels_an_import_that_redis_keeps_retrying(fake, capsys):
    fake.start(2, range(1))
    fake.tasks[0].update(state="failed", last_error="Connection refused")
    assert running_migrations(fake.client((HOST, 2)))[0].outcome is Outcome.RETRYING
    main(["check", f"{HOST}:1"])
    assert "`starling fix` cancels it" in capsys.readouterr().out
    assert main(["fix", f"{HOST}:1"]) == 0
    assert "cancelled an atomic migration that kept failing" in capsys.readouterr().out
    assert (main(["check", f"{HOST}:1"]), "failing" in capsys.readouterr().out) == (0, False)
    assert fake.tasks[0]["state"] == "canceled"


@pytest.mark.parametrize(
    "command", ["reshard --to 127.0.0.1:2 --from 127.0.0.1:1 --slots 3", "rebalance --by keys"]
)
def test_a_dry_run_changes_nothing_and_does_not_ask(fake, starling, command):
    text = starling(*command.split(), f"{HOST}:1", "--dry-run").out
    assert " keys, about " in text
    assert "atomically" in text
    assert not fake.tasks
    assert len(fake.keys(1)) == 15


def test_forcing_atomic_migration_is_refused_before_any_slot_moves(fake, starling):
    fake.old_ports.add(3)
    text = starling("rebalance", f"{HOST}:1", "--weight", f"{HOST}:1=0", "--method=atomic", "-y", code=1).err
    assert "Nothing was changed" in text
    assert not fake.tasks


@pytest.mark.parametrize("option", ["--max-bandwidth=fast", "--max-bandwidth=-1", "--seconds=nan"])
def test_invalid_options_are_rejected_in_one_line(fake, starling, option):
    assert starling("rebalance", f"{HOST}:1", option, code=1).err.count("\n") == 1


def test_an_invalid_status_is_an_error(fake):
    fake.start(2, range(1))
    assert dialect_of(fake.client((HOST, 2))) is Dialect.STARLING
    fake.tasks[0]["slots"] = "0-99999999999"
    with pytest.raises(AdminError, match="invalid slot migration status"):
        running_migrations(fake.client((HOST, 2)))


def test_a_source_that_has_become_a_replica_needs_no_setslot(fake, no_retries):
    source, target = fake.nodes[1], fake.nodes[2]
    fake.nodes[3].slots |= source.slots - {0, 1, 2}
    source.slots = {0, 1, 2}

    def gossip(port, line):
        if target.slots >= {0, 1, 2}:
            source.slots, source.migrating, source.primary_id = set(), {}, target.id

    fake.before = gossip
    progress, _ = run(fake, method=Method.KEYS)
    assert progress.slots == 3
    assert 3 in fake.sent("CLUSTER SETSLOT")


def test_the_size_of_a_few_keys_excludes_the_memory_of_the_idle_node(fake, monkeypatch):
    monkeypatch.setattr(slot_usage, "info", lambda *_: {"used_memory_dataset": "1500000"})
    cluster = fake.cluster(1)
    client = cluster.client(cluster.find(fake.nodes[1].id))
    assert slot_usage.rough_volumes(client, [0, 100]) == {0: Volume(5, 500), 100: Volume()}
    fake.fail_once[1, "MEMORY USAGE"] = "NOPERM this user has no permissions to run the 'memory' command"
    assert slot_usage.rough_volumes(client, [0]) == {0: Volume(5, 500_000)}


def test_slot_statistics_replace_a_count_for_each_slot(fake, monkeypatch):
    monkeypatch.setattr(slot_usage, "slot_stats", lambda *_: {0: {"key-count": 7, "memory-bytes": 70}})
    cluster = fake.cluster(1)
    client = cluster.client(cluster.find(fake.nodes[1].id))
    assert slot_usage.rough_volumes(client, [0, 100]) == {0: Volume(7, 70), 100: Volume()}
    assert not fake.sent("CLUSTER COUNTKEYSINSLOT")
