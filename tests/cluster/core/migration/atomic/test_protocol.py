"""Tests for the hand-over of an atomic slot migration. tests/scenarios/atomic_*.txt covers the failovers."""

from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import Reset
from starling.cluster.core.data.migration_commands import AbortMigration, HoldSlots, ImportComplete
from starling.cluster.core.data.migration_records import Phase
from starling.cluster.core.migration.atomic.source import Source
from starling.cluster.core.migration.atomic.table import Task
from starling.cluster.core.server_reports import KeysLoaded
from starling.protocol.gossip import messages as bus
from starling.tools.sim.cores.fault_search import run_checked
from starling.tools.sim.cores.script import Script
from tests.cluster.core.migration.atomic.moving import ID, SLOTS, make_durable, phases, started


def test_each_step_waits_until_the_previous_one_is_durable() -> None:
    cluster = started()
    source, target = cluster.core("n1"), cluster.core("n2")
    assert (source.slot_map.held_slots, target.slot_map.hidden_slots) == (0, SLOTS)
    cluster.run_admin("n1", HoldSlots(ID, 5000))
    cluster.run_admin("n2", ImportComplete(ID))
    cluster.run(500)
    assert phases(cluster) == [Phase.HOLDING, Phase.READY]
    assert (source.slot_map.held_slots, source.serving[0], source.serving[3]) == (SLOTS, 0, 1)

    make_durable(cluster, "n2")
    cluster.run(500)
    assert phases(cluster) == [Phase.COMMITTED, Phase.READY]
    assert not target.me.owned & SLOTS
    assert ID in (cluster.nodes["n1"].durable or "")

    make_durable(cluster, "n1")
    assert phases(cluster) == [Phase.RELEASED, Phase.READY]
    assert (source.slot_map.held_slots, source.slot_map.hidden_slots) == (0, SLOTS)
    assert (target.slot_map.hidden_slots, target.serving[0]) == (0, 1)

    make_durable(cluster, "n1")
    assert phases(cluster) == [Phase.RELEASED, None]
    assert not source.queries.slots_to_trim(source.slot_map.migrations[ID])
    make_durable(cluster, "n2")
    assert source.queries.slots_to_trim(source.slot_map.migrations[ID]) == SLOTS


def test_the_hand_over_waits_for_no_timer() -> None:
    script = Script()
    script.run(["cluster latency=1 jitter=0", "load 6 3", "migrate 0-99 n2 holding"])
    elapsed_ms = script.cluster.run_until(lambda: not script.cluster.core("n1").slot_map.held_slots, 1000)
    assert elapsed_ms is not None
    assert elapsed_ms < 25
    assert script.cluster.core("n2").serving[0]


def test_a_ready_target_discards_its_copy_after_the_source_has_timed_out() -> None:
    cluster = started()
    cluster.run_admin("n1", HoldSlots(ID, 100))
    cluster.run(101)
    assert cluster.core("n1").serving[0]
    cluster.run_admin("n2", ImportComplete(ID))
    make_durable(cluster, "n2")
    assert phases(cluster) == [None, Phase.DISCARDING]


def test_a_target_may_give_up_until_it_has_reported_that_it_is_ready() -> None:
    cancelled, stalled = started(), started()
    for cluster in (cancelled, stalled):
        cluster.run_admin("n2", ImportComplete(ID))
    cancelled.run_admin("n2", AbortMigration(ID, "cancelled"))
    stalled.run(2500)
    assert phases(cancelled)[1] is phases(stalled)[1] is Phase.DISCARDING


def test_a_source_takes_the_slots_back_in_a_new_epoch_if_the_target_has_lost_its_data() -> None:
    cluster = started()
    cluster.run_admin("n1", HoldSlots(ID, 5000))
    cluster.run_admin("n2", ImportComplete(ID))
    make_durable(cluster, "n2")
    target = cluster.restart("n2").core
    cluster.run_until(lambda: target.identity.is_held, 1000)
    make_durable(cluster, "n1")
    source = cluster.core("n1")
    assert phases(cluster) == [None, None]
    assert source.serving[0]
    assert source.me.config_epoch > cluster.core("n3").me.config_epoch


def test_hidden_keys_do_not_open_their_slots() -> None:
    cluster = started()
    cluster.run_admin("n2", KeysLoaded((0, 3)))
    assert list(cluster.core("n2").importing) == [3]


def test_reset_ends_a_migration() -> None:
    cluster = started()
    cluster.run_admin("n2", Reset(hard=False, keys=0))
    assert not cluster.core("n2").slot_map.migrations


def test_a_voter_refuses_an_epoch_that_would_win_migrated_slots_back() -> None:
    script = Script()
    script.run(["load 3 3"])
    cluster = script.cluster
    old_claim = cluster.core("n1").me.claim_fact()
    script.run(["migrate 0-99 n2 claimed", "stop n1", "run 500"])
    answers: list[bus.Message] = []
    voter, cluster.on_send = cluster.core("n3"), lambda _, send: answers.append(send.message)
    request = bus.EpochRequest(old_claim.node_id, 50, 50, old_claim)
    voter.receive(voter.now_ms, cluster.nodes["n1"].address, request)
    cluster.run(100)
    assert bus.Update in map(type, answers)
    assert bus.EpochGrant not in map(type, answers)


# The target serves the slots, but the source does not hear of it.
UNHEARD_CLAIM = ["load 5 5", "migrate 0-99 n2 committed", "run 2", "split n1 | n2 n3 n4 n5", "run 300"]
RECOVERY = ["heal", "migrations 10000", "settle"]


def test_a_source_that_resumes_after_a_timeout_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    hand_over = Source._hand_over

    def resume_after_timeout(self: Source, task: Task) -> None:
        if self._env.now_ms - task.report_ms > 200:
            self._table.remove(task)
        else:
            hand_over(self, task)

    assert run_checked([*UNHEARD_CLAIM, *RECOVERY]) is None
    monkeypatch.setattr(Source, "_hand_over", resume_after_timeout)
    found = run_checked([*UNHEARD_CLAIM, *RECOVERY])
    assert found is not None
    assert "without their current keys" in found[0]
