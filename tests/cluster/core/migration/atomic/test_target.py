"""Tests for the target of an atomic slot migration."""

from starling.cluster.core.data.migration_commands import HoldSlots, ImportComplete
from starling.cluster.core.migration.atomic.target import Target
from tests.cluster.core.migration.atomic.moving import ID, make_durable, phases, started


def test_a_target_that_may_lose_its_slots_while_it_has_no_majority(monkeypatch):
    cluster = started()
    cluster.run_admin("n1", HoldSlots(ID, 5000))
    cluster.run_admin("n2", ImportComplete(ID))
    make_durable(cluster, "n2")
    make_durable(cluster, "n1")
    with monkeypatch.context() as contested:
        contested.setattr(Target, "_may_lose", lambda *_: True)
        contested.setattr(type(cluster.core("n2").voters), "can_reach_majority", lambda _: False)
        make_durable(cluster, "n1")
        assert phases(cluster)[1] is not None
    assert cluster.run_until(lambda: phases(cluster)[1] is None, 5000) is not None
