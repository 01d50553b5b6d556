from __future__ import annotations

from itertools import islice, product
from random import Random

from starling.tools.chaos.random_faults import (
    conservative_rounds,
    for_lone_primaries,
    managed_rounds,
    random_rounds,
)
from starling.tools.faults.scenario import read_scenario

FATAL = ("kill", "restart", "restart-with", "lose-data", "lose-folder")
OPERATIONS = (
    *("reshard", "redis-cli-reshard", "interrupt", "fix", "add-node", "join", "leave"),
    *("failover", "force-failover", "config-set", "save"),
)


def rounds(seed: int) -> list[list[str]]:
    return list(islice(random_rounds(Random(seed)), 300))


def test_a_seed_gives_the_same_faults_in_the_same_order() -> None:
    assert rounds(7) == rounds(7)
    assert rounds(7) != rounds(8)


def test_every_round_is_valid_and_kills_at_most_one_node() -> None:
    seen = set()
    for lines in rounds(7):
        actions = [step.action for step in read_scenario(lines)]
        assert actions[-1] == "heal"
        assert sum(action in FATAL for action in actions) <= 1
        reshard = next(at for at, action in enumerate(actions) if action.endswith("reshard"))
        assert not any("migration" in line for line in lines[:reshard])
        seen.update(actions)
    assert seen >= {*FATAL, *OPERATIONS, "pause", "partition", "delay", "drop", "trim"}


def test_every_operation_is_combined_with_every_fault() -> None:
    combined = set()
    for lines in islice(random_rounds(Random(7)), 2000):
        actions = {line.split()[0] for line in lines}
        combined.update(product(actions, actions))
    assert combined >= set(product(OPERATIONS, (*FATAL, "pause", "partition")))


def test_a_lone_primary_never_loses_its_files() -> None:
    seen = set()
    for lines in map(for_lone_primaries, rounds(7)):
        actions = {step.action for step in read_scenario(lines)}
        assert "appendonly=no" not in " ".join(lines)
        assert not (actions & {"lose-data", "lose-folder"} and actions & {"pause", "partition", "failover"})
        seen |= actions
    assert seen >= {*FATAL, *OPERATIONS, "pause", "partition"}


def test_managed_rounds_are_valid_and_reshape_the_cluster_under_faults() -> None:
    seen = set()
    for lines in islice(managed_rounds(Random(7), 3), 200):
        actions = [step.action for step in read_scenario(lines)]
        assert sum(action in FATAL for action in actions) <= 1
        assert actions[actions.index("heal") :] == [
            "heal",
            "wait-stable",
            *["undrain"] * ("drain" in actions),
        ]
        seen.update(lines)
    assert seen >= {"scale 3", "scale 4", "drain node 1", "kill autopilot coordinator"}


def test_rounds_for_an_unsharded_cluster_neither_scale_nor_move_slots() -> None:
    for rounds in (managed_rounds(Random(7), 1), conservative_rounds(Random(7), moves_slots=False)):
        actions = {step.action for lines in islice(rounds, 100) for step in read_scenario(lines)}
        assert actions & {"kill", "pause", "scale", "move-slots"} == {"kill", "pause"}
