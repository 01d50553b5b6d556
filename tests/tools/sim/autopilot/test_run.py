"""Tests that `starling sim autopilot` passes, and that it detects rules which are broken on purpose."""

from __future__ import annotations

import pytest

from starling.cluster.core.autopilot.autopilot import Autopilot
from starling.cluster.core.autopilot.steps import OpenStep
from starling.cluster.core.coordination.voters import Witnesses
from starling.cluster.core.data.shared_content import Content
from starling.cluster.core.discovery.seeds import Seeds
from starling.cluster.core.shared.catch_up import CatchUp
from starling.cluster.core.shared.editor import Editor
from starling.cluster.core.state.voters import Voters
from starling.cluster.node.autopilot.host import AutopilotHost
from starling.protocol.gossip.autopilot_state import Shape, StepKind
from starling.tools.sim.autopilot.run import _Run, try_autopilot
from starling.tools.sim.history.kinds import select
from tests.support.seeds import known_first


def is_violated(invariant, *kinds, duration_ms=2000, unsharded=False):
    """Searches seeds until one violates the invariant."""
    outcomes = (
        try_autopilot(seed, select(kinds), duration_ms=duration_ms, unsharded=unsharded)
        for seed in known_first(range(1, 31))
    )
    return any(f": {invariant}:" in each.reason for each in outcomes)


@pytest.mark.parametrize("seed", range(1, 5))
@pytest.mark.slow
@pytest.mark.ci_cases(1)
def test_the_invariants_hold(seed):
    assert try_autopilot(seed).reason == ""


@pytest.mark.parametrize("seed", [3, 11])
@pytest.mark.slow
@pytest.mark.ci_cases(1)
def test_the_invariants_hold_in_an_unsharded_cluster(seed):
    assert try_autopilot(seed, unsharded=True).reason == ""


@pytest.mark.slow
def test_the_release_of_a_voter_is_found(monkeypatch):
    monkeypatch.setattr(Voters, "has_left", lambda *_: True)
    monkeypatch.setattr(Autopilot, "leaving_id", "")
    assert is_violated("voter-lists", "replicas", unsharded=True)


@pytest.mark.slow
def test_a_second_cluster_is_found_when_a_majority_of_the_seeds_may_found(monkeypatch):
    problem = Seeds.problem
    monkeypatch.setattr(
        Seeds, "problem", lambda self: "" if len(self.founding_seeds()) >= 2 else problem(self)
    )
    assert is_violated("one-cluster", "wiped-seeds", duration_ms=6000)


@pytest.mark.slow
def test_overlapping_steps_are_found_when_the_coordinator_does_not_wait_for_a_move(monkeypatch):
    advance = OpenStep.advance

    def close_once_started(self, *, is_cancelled):
        if self.step.kind is StepKind.MOVE and self._result(self.step.node_id) is not None:
            return ""
        return advance(self, is_cancelled=is_cancelled)

    monkeypatch.setattr(OpenStep, "advance", close_once_started)
    assert is_violated("one-step", "scale")


@pytest.mark.slow
def test_a_record_that_only_the_coordinator_has_stored_is_found(monkeypatch):
    monkeypatch.setattr(Witnesses, "is_majority", lambda _self, _answers, **_: True)
    assert is_violated("agreed-first", "scale")


@pytest.mark.slow
def test_a_released_node_that_keeps_its_keys_is_found(monkeypatch):
    monkeypatch.setattr(AutopilotHost, "delete_obsolete_data", lambda _self, **_: None)
    assert is_violated("clean-removal", "drain")


@pytest.mark.slow
@pytest.mark.parametrize("unsharded", [False, True])
def test_shared_changes_survive_faults(unsharded):
    outcome = try_autopilot(1, select(["shared", "crash", "wipe", "partition"]), unsharded=unsharded)
    assert outcome.reason == ""
    assert outcome.hits["shared change"]


@pytest.mark.slow
def test_a_lost_change_is_found_when_conflicts_are_ignored(monkeypatch):
    monkeypatch.setattr(Content, "admits", lambda _self, _edits: True)
    assert is_violated("shared-changes", "shared", unsharded=True)


@pytest.mark.slow
def test_a_deleted_user_is_found_when_a_restarted_node_trusts_its_file(monkeypatch):
    monkeypatch.setattr(CatchUp, "_ask", CatchUp._finish)
    assert is_violated("deleted-users", "shared", "crash", duration_ms=4000, unsharded=True)


@pytest.mark.slow
def test_a_record_whose_shared_state_only_the_coordinator_has_is_found(monkeypatch):
    monkeypatch.setattr(Editor, "_check_staged", lambda _self, _statuses: True)
    assert is_violated("shared-versions", "shared", unsharded=True)


@pytest.mark.slow
def test_a_change_that_outlives_its_client_is_awaited(monkeypatch):
    recover = _Run._recover

    def recover_with_a_forwarded_change(run):
        run._settle()
        state = run._state
        member = next(each for each in state.running() if each is not state.coordinator())
        wanted = run._administrator.wanted = Shape(1, 2 if state.config().shape.replicas == 4 else 4)
        state.cluster.send(member.host, "CLUSTER", "SHAPE", "SET", "REPLICAS", str(wanted.replicas))
        state.cluster.until(lambda: member.core.autopilot.is_forwarding_change, 1000)
        recover(run)

    monkeypatch.setattr(_Run, "_recover", recover_with_a_forwarded_change)
    assert try_autopilot(3, select(["kill-tool"]), duration_ms=100, unsharded=True).reason == ""
