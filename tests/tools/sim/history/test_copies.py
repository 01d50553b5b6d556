"""Tests that a history fails if a replica ends with other data than its primary."""

import pytest

from starling.tools.sim.autopilot.run import try_autopilot
from starling.tools.sim.history.aiming import Aiming
from starling.tools.sim.history.clients import keys_of
from starling.tools.sim.history.run import try_history

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("run", [try_history, try_autopilot])
def test_a_write_that_is_not_replicated_is_found(monkeypatch, run):
    def write(aiming):
        script = "redis.set_repl(redis.REPL_NONE); redis.call('SET', KEYS[1], 1)"
        aiming._state.cluster.ask("EVAL", script, "1", keys_of(aiming._state.slots[0])[0] + ":local")

    monkeypatch.setattr(Aiming, "stop", write)
    monkeypatch.setattr("starling.tools.sim.history.phases.RECOVERY_MS", 3000)
    assert "differs from that of its primary" in run(1, kinds=frozenset(["fix"]), duration_ms=500).reason
