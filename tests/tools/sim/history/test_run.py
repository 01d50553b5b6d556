"""Tests that `starling sim history` finds no lost write, and that it detects deliberately injected bugs."""

from __future__ import annotations

import os
import subprocess
import sys
from functools import partial
from itertools import product

import pytest

from starling.cluster.core.failover.elections import eligibility, obstacles
from starling.cluster.core.failover.handover.restart import Restart
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.migration.atomic.source import Source
from starling.cluster.core.migration.keys.failover import SlotFailover
from starling.cluster.core.state.promises import Promises
from starling.cluster.engine.in_sync_choice import InSyncChoice
from starling.tools.sim.autopilot.run import try_autopilot
from starling.tools.sim.history import operator
from starling.tools.sim.history.kinds import AUTOPILOT_GROUPS, DEFAULT, select
from starling.tools.sim.history.outcome import Outcome
from starling.tools.sim.history.run import _new_state, try_history
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("seeds", "acks"), [(range(1, 4), None), (range(1, 4), 1), (range(4, 11), None)], ids=str
)
@pytest.mark.ci_cases(2)
def test_no_acknowledged_write_is_lost(seeds, acks):
    outcomes = [try_history(seed, acks) for seed in seeds]
    assert [(each.seed, each.reason) for each in outcomes if each.is_broken] == []
    assert sum(each.appends.acknowledged for each in outcomes) > 50


def test_the_defaults_are_run_in_every_small_shape_with_no_durability_directive():
    states = [_new_state(seed, None, DEFAULT, None) for seed in range(1, 101)]
    shapes = {
        (each.setup.shape.shards, each.setup.shape.replicas + bool(each.setup.spares)) for each in states
    }
    assert shapes >= set(product((1, 2, 3), (0, 1, 2)))
    for each in states:
        assert not each.cluster.options().given & {"cluster-write-acks", "appendonly", "appendfsync", "save"}


def test_the_loss_is_found_when_a_lone_primary_may_be_replaced(monkeypatch):
    run = partial(try_history, kinds=select(["overlap"]), shards=3)
    with monkeypatch.context() as broken:
        broken.setattr(SyncRecords, "_is_lost", lambda *_: True)
        found = next(each for each in map(run, known_first(range(1, 41))) if each.appends.lost)
    assert run(found.seed).reason == ""


def test_writes_are_lost_without_write_acks():
    kinds = select(["partition", "failover"])
    assert any(try_history(seed, 0, kinds).appends.lost for seed in known_first(range(1, 20)))


@pytest.mark.parametrize(
    ("component", "safeguard", "kinds"),
    [
        (SlotFailover, "_open_marked_slots", ["cli-reshard", "failover", "kill-tool"]),
        (Restart, "data_loaded", ["quick-restart", "lost-files"]),
    ],
)
def test_the_loss_is_found_when_a_safeguard_is_removed(monkeypatch, component, safeguard, kinds):
    """Disables one safeguard against data loss, and checks that the simulator finds a lost write or a
    non-linearizable history.

    The first safeguard makes a promoted replica continue a slot migration in progress. The second keeps a
    restarted primary from serving stale data.
    """
    monkeypatch.setattr(component, safeguard, lambda *_: 0)
    # A fast failover would replace the primary before it restarts.
    monkeypatch.setattr("starling.tools.sim.history.phases._FAST_FAILOVER_SHARE", 0)
    outcomes = (try_history(seed, 1, select(kinds), duration_ms=3000) for seed in known_first(range(1, 41)))
    assert any(outcome.appends.lost or outcome.wrong for outcome in outcomes)


def test_a_stale_read_is_found_when_the_successor_does_not_wait_for_the_lease(monkeypatch):
    # Only a successor that has a replica can acknowledge a write.
    monkeypatch.setattr("starling.tools.sim.history.run._SHAPES", [(3, 2)])
    run = partial(try_history, acks=1, kinds=select(["reject"]), duration_ms=2500)
    with monkeypatch.context() as broken:
        broken.setattr(Promises, "replica_lease_ends_ms", lambda _: 0)
        found = next(each for each in map(run, known_first(range(1, 200))) if each.wrong)
    assert not found.appends.lost
    assert not run(found.seed).is_broken


def test_atomic_migrations_need_no_fix():
    kinds = select(without=["key-by-key", "outages"])
    outcomes = [try_history(seed, kinds=kinds, duration_ms=3000) for seed in range(1, 6)]
    assert [(each.seed, each.reason) for each in outcomes if each.is_broken] == []
    assert any(each.struck_steps for each in outcomes)


def test_the_loss_is_found_when_the_source_resumes_after_a_timeout(monkeypatch):
    """Gives the source of an atomic migration the rule of Redis and Valkey, which ignores the commit."""
    hand_over = Source._hand_over

    def resume_after_timeout(self, task):
        if self._slot_map.held_slots & task.record.slots and self._env.now_ms - task.report_ms > 20:
            self._table.remove(task)
            self._table.report_outcome(task, "timed out")
        else:
            hand_over(self, task)

    monkeypatch.setattr(Source, "_hand_over", resume_after_timeout)
    kinds = select(["migrate-slots", "pause", "bad-network"])
    outcomes = (try_history(seed, 1, kinds, duration_ms=2000) for seed in known_first(range(1, 61)))
    assert any(outcome.appends.lost or outcome.wrong for outcome in outcomes)


def test_a_tool_that_drops_keys_is_found_and_shown(monkeypatch):
    def move_without_keys(cluster, slot, _source, target, *_options):
        cluster.client(target).call_all(
            [("CLUSTER", "SETSLOT", slot, "NODE", target.id), ("CLUSTER", "BUMPEPOCH")]
        )

    monkeypatch.setattr(operator.redis_cli, "move_slot", move_without_keys)
    outcome = try_history(1, kinds=select(["cli-reshard"]), shards=3, with_timeline=True)
    assert outcome.appends.lost
    assert {"counter", "list"} <= {key.partition("}")[2] for key in outcome.wrong}
    assert sum("NOT LINEARIZABLE" in line for line in outcome.timeline) == 1


@pytest.mark.parametrize(
    ("tool", "rule", "fault"),
    [
        ("migrate-slots", "node.migration.atomic.exporting.used_databases", lambda each: each[:1] + each[2:]),
        ("cli-reshard", "commands.cluster.slots._listed_database", lambda ctx, _: ctx.db),
    ],
    ids=["atomic", "key-by-key"],
)
def test_a_migration_that_skips_a_database_is_found(monkeypatch, tool, rule, fault):
    run = partial(try_history, kinds=select([tool, "databases"]), shards=3, duration_ms=1500)
    with monkeypatch.context() as broken:
        broken.setattr(f"starling.cluster.{rule}", fault)
        found = next(each for each in map(run, known_first(range(1, 11))) if each.wrong)
    assert run(found.seed).reason == ""


def test_a_fix_that_leaves_a_slot_open_is_found(monkeypatch):
    def only_open(cluster, slot, source, target, *_options):
        cluster.client(target).call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)

    monkeypatch.setattr(operator.redis_cli, "move_slot", only_open)
    monkeypatch.setattr(operator, "fix", lambda *_arguments: None)
    assert try_history(1, kinds=select(["cli-reshard"]), shards=3).reason.startswith("open after fix")


def test_keys_that_only_fix_makes_reachable_are_found(monkeypatch):
    def unassign(cluster, slot, source, *_options):
        cluster.client(source).call("CLUSTER", "DELSLOTS", slot)

    monkeypatch.setattr(operator.redis_cli, "move_slot", unassign)
    monkeypatch.setattr("starling.tools.sim.history.phases.RECOVERY_MS", 1000)
    assert "unreachable without fix" in try_history(1, kinds=select(["cli-reshard"]), shards=3).reason


@pytest.mark.parametrize("run", [try_history, try_autopilot])
@pytest.mark.ci_cases(1)
def test_trace_is_the_same_in_another_process_and_with_a_timeline(run):
    code = f"from {run.__module__} import {run.__name__} as run; print(run(3).trace_hash)"
    environment = os.environ | {"PYTHONHASHSEED": "1", "PYTHONPATH": os.pathsep.join(sys.path)}
    printed = subprocess.check_output([sys.executable, "-c", code], env=environment, text=True)
    assert run(3, with_timeline=True).trace_hash == printed.strip()


def test_kinds_are_selected_by_name_and_by_group():
    assert select() == DEFAULT
    assert select(without=["firewall"]) == select(without=["reject", "one-way-reject"])
    assert select(["crash"], groups=AUTOPILOT_GROUPS) == {"crash", "quick-restart"}
    assert select(["fix", "pause"]) == {"fix", "pause"}
    assert select(["all", "wipe-overlap"], ["wipe"]) == DEFAULT - {"wipe"} | {"wipe-overlap"}
    assert select(without=["faults"]) == select(["operations"])
    assert select(["faults"], ["wipe"]) == select(without=["operations", "wipe"])


def test_the_reason_names_each_failure():
    assert not Outcome(1).is_broken
    outcome = Outcome(1, stuck="did not recover", wrong={"k": []})
    assert outcome.is_broken
    assert outcome.reason == "not linearizable: k; did not recover"


def drop_stalled_replicas(monkeypatch):
    monkeypatch.setattr(InSyncChoice, "_must_leave", lambda *_: True)


def let_in_sync_replicas_age_out(monkeypatch):
    def obstacle(env, members, replication):
        if replication.is_too_old():
            return obstacles.Obstacle.DATA_TOO_OLD
        return obstacles.data_obstacle(env, members, replication)

    monkeypatch.setattr(eligibility, "data_obstacle", obstacle)


@pytest.mark.parametrize("break_rule", [drop_stalled_replicas, let_in_sync_replicas_age_out])
def test_a_shard_that_needs_an_operator_is_found_when_a_rule_is_broken(monkeypatch, break_rule):
    kinds = select(["overlap"])
    monkeypatch.setattr("starling.tools.sim.history.phases.RECOVERY_MS", 10_000)
    with monkeypatch.context() as broken:
        break_rule(broken)
        outcomes = (try_history(seed, 1, kinds) for seed in known_first(range(1, 41)))
        found = next(each for each in outcomes if "needs an operator" in each.reason)
    outcome = try_history(found.seed, 1, kinds)
    assert outcome.checked_liveness
    assert not outcome.is_broken
