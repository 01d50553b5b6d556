from __future__ import annotations

from itertools import islice
from random import Random

from starling.tools.chaos.random_faults import random_rounds
from starling.tools.chaos.scenario import read_scenario


def rounds(seed: int) -> list[list[str]]:
    return list(islice(random_rounds(Random(seed)), 300))


def test_a_seed_gives_the_same_faults_in_the_same_order() -> None:
    assert rounds(7) == rounds(7)
    assert rounds(7) != rounds(8)


def test_every_round_is_a_scenario_that_kills_one_node_at_most() -> None:
    seen = set()
    for lines in rounds(7):
        verbs = [step.verb for step in read_scenario(lines)]
        assert verbs[-1] == "heal"
        assert sum(verb in ("kill", "restart") for verb in verbs) <= 1
        seen.update(verbs)
    assert seen == {"kill", "restart", "pause", "partition", "delay", "drop", "move-slots", "wait", "heal"}
