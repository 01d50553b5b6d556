from __future__ import annotations

import pytest

from starling.tools.chaos.scenario import read_scenario
from starling.tools.play.actions import ACTIONS

WORDS = {"node": "node 1", "nodes": "node 1 node 2", "count": "5", "ms": "20", "percent": "5", "new": "10"}


@pytest.mark.parametrize("name", ACTIONS)
def test_each_action_is_a_scenario(name: str) -> None:
    action = ACTIONS[name]
    assert read_scenario([line.format(**WORDS) for line in action.lines])
    assert bool(action.valid_states) == any(one["kind"] in ("node", "primary") for one in action.arguments)


def test_a_percentage() -> None:
    (step,) = read_scenario([ACTIONS["drop"].lines[0].format(percent=5)])
    assert step.number == 0.05
