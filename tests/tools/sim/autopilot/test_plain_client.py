"""Tests the histories of `starling sim autopilot --one-address`."""

import pytest

from starling.cluster.node.clients import stalls
from starling.tools.lib.histories.linearizability import Kind, PipelinedOperation, is_linearizable
from starling.tools.sim.autopilot.run import try_autopilot
from starling.tools.sim.history.kinds import select
from starling.tools.sim.nodes.world import _GuardedEndpoint


@pytest.mark.parametrize(
    ("clients", "results", "expected"),
    [((1, 1), (1, 2), True), ((1, 1), (2, 1), False), ((1, 2), (2, 1), True), ((1, 1, 2), (1, 3, 2), True)],
)
def test_only_one_client_s_pipeline_must_keep_its_order(clients, results, expected):
    pairs = zip(clients, results, strict=True)
    history = [
        PipelinedOperation(client, Kind.INCREMENT, "k", None, 0, 9, result) for client, result in pairs
    ]
    assert is_linearizable(history) == expected


@pytest.mark.parametrize("faults", [(), ("crash", "failover")])
@pytest.mark.slow
def test_pipelines_are_linearizable_while_slots_move(faults):
    outcome = try_autopilot(
        2, select(("scale", "scripts", "transactions", *faults)), duration_ms=2000, one_address=True
    )
    assert outcome.reason == ""
    assert outcome.steps["MOVE"]
    assert outcome.operations > 500  # The cluster clients send far fewer.


@pytest.mark.slow
def test_a_node_that_drops_a_half_closed_client_is_found(monkeypatch):
    monkeypatch.delattr(_GuardedEndpoint, "peer_closed")
    outcome = try_autopilot(2, select(("scale",)), duration_ms=500, one_address=True)
    assert "error for a plain client" in outcome.reason
    assert "the connection was closed" in outcome.reason


@pytest.mark.parametrize("unsharded", [True, pytest.param(False, marks=pytest.mark.release)])
@pytest.mark.slow
def test_a_node_that_passes_on_old_writes_after_a_pause_is_found(monkeypatch, unsharded):
    def run(seed):
        return try_autopilot(
            seed, select(("pause",)), duration_ms=3000, unsharded=unsharded, one_address=True
        )

    for seed in range(1, 20):
        outcome = run(seed)
        assert outcome.reason == ""
        if outcome.hits.get("timeout on a paused node"):
            with monkeypatch.context() as planted:
                planted.setattr(stalls, "_CATCH_UP_MS", 0)
                if "linearizability" in run(seed).reason:
                    return
    pytest.fail("no history found the fault")
