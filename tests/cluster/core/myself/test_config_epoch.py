from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import AddSlots, BumpEpoch, CommandRefused, SetConfigEpoch
from tests.cluster.core.recorded import RecordedCluster
from tests.cluster.core.single_core import add_member, make_core, refusal


def test_bumpepoch_takes_the_greatest_epoch_unless_the_node_has_it() -> None:
    core = make_core()
    assert core.execute(core.now_ms, BumpEpoch()) == "BUMPED 1"
    assert core.execute(core.now_ms, BumpEpoch()) == "STILL 1"
    add_member(core, 1, slots=range(2), epoch=8)
    assert core.execute(core.now_ms, BumpEpoch()) == "BUMPED 9"


def test_set_config_epoch_needs_a_lone_node_with_epoch_zero() -> None:
    core = make_core()
    assert refusal(core, SetConfigEpoch(-1)) == "ERR Invalid config epoch specified: -1"
    core.execute(core.now_ms, SetConfigEpoch(0))
    core.execute(core.now_ms, SetConfigEpoch(3))
    assert (core.me.config_epoch, core.current_epoch) == (3, 3)
    assert refusal(core, SetConfigEpoch(4)) == "ERR Node config epoch is already non-zero"
    add_member(core, 1)
    with pytest.raises(CommandRefused, match="only when the node does not know any other node"):
        core.execute(core.now_ms, SetConfigEpoch(4))


def test_colliding_config_epochs_become_distinct() -> None:
    cluster = RecordedCluster(9)
    for number in range(1, 8):
        cluster.add(f"n{number}")
        cluster.run_admin(f"n{number}", SetConfigEpoch(1))
        cluster.run_admin(f"n{number}", AddSlots((number,)))
    for number in range(2, 8):
        cluster.meet(f"n{number}", "n1")
    cluster.run(3000)
    cluster.until(cluster.agree, 5000)
    epochs = {node.core.me.config_epoch for node in cluster.running()}
    assert len(epochs) == 7


def test_a_node_without_slots_ignores_an_epoch_collision() -> None:
    core = make_core(epoch=5)
    add_member(core, 1, slots=range(3), epoch=5)
    assert core.me.config_epoch == 5
