"""Runs the scripted cluster scenarios in tests/scenarios/*.txt and compares their output with the expected
output. Set STARLING_REWRITE=1 to update the expected output instead.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from starling.tools.sim.cores.invariants import Invariants
from starling.tools.sim.cores.script import Script, blocks, rewritten

SCENARIOS = sorted((Path(__file__).parents[2] / "scenarios").glob("*.txt"))


@pytest.mark.parametrize("path", SCENARIOS, ids=lambda path: path.stem)
def test_scenario(path: Path) -> None:
    text = path.read_text()
    if os.environ.get("STARLING_REWRITE"):
        path.write_text(rewritten(text))
        return
    script = Script(prepare=Invariants)
    for commands, expected in blocks(text):
        assert script.run(commands) == expected, "\n".join(commands)


def test_there_are_scenarios() -> None:
    assert len(SCENARIOS) > 10
