"""What a page can do to a cluster: each action is a step or two of a scenario."""

from __future__ import annotations

from typing import NamedTuple

from starling.tools.admin.slots import SLOT_COUNT
from starling.tools.play.api import Action, Argument

NODE: Argument = {"name": "node", "kind": "node"}
PRIMARY: Argument = {"name": "node", "kind": "primary"}


class ActionSpec(NamedTuple):
    """`lines` are those of a scenario, with the arguments' names in braces; `new` is the number that the next
    node will have. `valid_states` says of which nodes it can be asked: those that are running, paused or dead."""

    title: str
    hint: str
    arguments: list[Argument]
    lines: tuple[str, ...]
    valid_states: frozenset[str] = frozenset()
    needs_own_cluster: bool = False
    """Only in a cluster that was started to play with."""

    def to_json(self, name: str) -> Action:
        """As the page wants it."""
        return {"name": name, "title": self.title, "hint": self.hint, "arguments": self.arguments}


def _number(name: str, title: str, default: int, most: int) -> Argument:
    return {"name": name, "kind": "number", "title": title, "default": str(default), "most": most}


RUNNING, PAUSED, DEAD = "running", "paused", "dead"
_ALIVE = frozenset({RUNNING})
ACTIONS = {
    "kill": ActionSpec(
        "Kill", "kill -9: the process ends at once and tells nobody", [NODE], ("kill {node}",), _ALIVE
    ),
    "pause": ActionSpec(
        "Stop", "SIGSTOP: it stands still, as a machine that hangs", [NODE], ("pause {node}",), _ALIVE
    ),
    "resume": ActionSpec(
        "Wake", "SIGCONT: it goes on, and does not know that it slept", [NODE], ("resume {node}",),
        frozenset({PAUSED}),
    ),
    "restart": ActionSpec(
        "Restart", "Kills it if it runs, and starts it with what it has on disk", [NODE], ("restart {node}",),
        frozenset({RUNNING, PAUSED, DEAD}),
    ),
    "move-slots": ActionSpec(
        "Move slots", "To the primary with the fewest; clients go on",
        [PRIMARY, _number("count", "slots", 500, SLOT_COUNT)], ("move-slots {count} {node}",), _ALIVE,
    ),
    "add-replica": ActionSpec(
        "Add a replica", "An empty node joins and copies this one", [PRIMARY], ("add-node {node}",), _ALIVE,
        needs_own_cluster=True,
    ),
    "add-shard": ActionSpec(
        "Add a primary", "Two empty nodes join: a primary without slots, and its replica", [],
        ("add-node", "add-node node {new}"), needs_own_cluster=True,
    ),
    "remove": ActionSpec(
        "Remove", "It leaves the cluster; its slots go to others first", [NODE], ("remove-node {node}",),
        _ALIVE, needs_own_cluster=True,
    ),
    "partition": ActionSpec(
        "Cut the network", "These nodes and all others no longer reach each other; clients reach all",
        [{"name": "nodes", "kind": "nodes", "title": "on one side"}], ("partition {nodes}",), needs_own_cluster=True,
    ),
    "delay": ActionSpec(
        "Slow the network down", "What nodes send to each other arrives so much later",
        [_number("ms", "ms", 50, 10_000)], ("delay {ms}",), needs_own_cluster=True,
    ),
    "drop": ActionSpec(
        "Lose packets", "This part of what nodes send to each other is lost",
        [_number("percent", "%", 5, 100)], ("drop {percent}e-2",), needs_own_cluster=True,
    ),
    "rebalance": ActionSpec("Spread slots evenly", "Over all primaries; clients go on", [], ("rebalance",)),
    "heal": ActionSpec(
        "Heal", "Undoes all faults, waits until the cluster is well, and counts what is lost", [], ("heal",)
    ),
}  # fmt: skip
