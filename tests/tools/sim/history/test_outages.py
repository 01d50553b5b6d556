"""Tests that clusters serve during an outage, and that the simulator notices if they do not."""

from __future__ import annotations

from functools import partial

import pytest

from starling.cluster.core.failover.handover.step_down import StepDown
from starling.cluster.core.failover.write_acks.in_sync import InSyncSets
from starling.protocol.gossip.health import NodeHealth
from starling.tools.sim.autopilot.run import try_autopilot
from starling.tools.sim.history.kinds import OUTAGES
from starling.tools.sim.history.run import try_history
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow

unsharded = partial(try_autopilot, unsharded=True)


def outcomes(run, kind):
    return (run(seed, kinds=frozenset([kind]), duration_ms=500) for seed in known_first(range(1, 21)))


@pytest.mark.parametrize(
    ("run", "kind"),
    [
        *((unsharded, kind) for kind in OUTAGES),
        (try_history, "majority-returns"),
        (try_history, "replica-loss"),
    ],
)
def test_the_cluster_survives_the_outage(run, kind):
    assert next(each for each in outcomes(run, kind) if each.is_broken or kind in each.hits).reason == ""


@pytest.mark.parametrize("kind", ["sick-disk", "stuck-script"])
def test_a_sick_primary_that_stays_is_found(monkeypatch, kind):
    monkeypatch.setattr(StepDown, "_is_unfit", lambda _: False)
    assert any("no service" in each.reason for each in outcomes(unsharded, kind))


def test_errors_are_found_when_a_lost_replica_stays_in_sync(monkeypatch):
    propose = InSyncSets.propose

    def never_shrink(self, members, replication_id):
        if self.agreed is None or members != (self._me.node_id,):
            propose(self, members, replication_id)

    monkeypatch.setattr(InSyncSets, "propose", never_shrink)
    assert any(
        "a lost replica causes errors" in each.reason for each in outcomes(try_history, "replica-loss")
    )


def test_flapping_is_found_when_a_sick_replica_may_take_over(monkeypatch):
    monkeypatch.setattr(NodeHealth, "is_sick", False)
    monkeypatch.setattr(StepDown, "_is_unfit", lambda self: self._members.me.health is NodeHealth.SAVE_FAILED)
    monkeypatch.setattr(StepDown, "_is_better", lambda *_: True)
    assert any("primaries flap" in each.reason for each in outcomes(unsharded, "all-sick"))
