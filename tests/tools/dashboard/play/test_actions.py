from __future__ import annotations

import pytest

from starling.tools.dashboard.play.actions import ACTIONS
from starling.tools.faults.scenario import read_scenario

VALUES = {"node": "node 1", "nodes": "node 1 node 2", "count": "5", "ms": "20", "percent": "5", "new": "10"}


@pytest.mark.parametrize("name", ACTIONS)
def test_each_action_expands_to_a_valid_scenario(name: str) -> None:
    action = ACTIONS[name]
    assert read_scenario([line.format(**VALUES) for line in action.lines])
    assert bool(action.valid_states) == any(one["kind"] in ("node", "primary") for one in action.arguments)


def test_drop_percentage_becomes_a_fraction() -> None:
    (step,) = read_scenario([ACTIONS["drop"].lines[0].format(percent=5)])
    assert step.number == 0.05
