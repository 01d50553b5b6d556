"""The buttons that `starling dashboard --play` offers, such as kill, pause and partition.

Each one is defined by one or two lines in the scenario language of `starling chaos`.
"""

from __future__ import annotations

from typing import NamedTuple

from starling.tools.dashboard.play.api import Action, Argument
from starling.tools.lib.nodes.slots import SLOT_COUNT

NODE: Argument = {"name": "node", "kind": "node"}
PRIMARY: Argument = {"name": "node", "kind": "primary"}


class ActionSpec(NamedTuple):
    """The definition of one dashboard button, such as Kill or Partition.

    `lines` are the `starling chaos` scenario lines that it runs, with argument names in braces; `{new}` is
    the number that the next added node will get. `valid_states` lists the node states (running, paused, dead)
    in which the button is offered.
    """

    title: str
    hint: str
    arguments: list[Argument]
    lines: tuple[str, ...]
    valid_states: frozenset[str] = frozenset()
    needs_own_cluster: bool = False
    """Whether the action is available only in a cluster that --play started itself."""
    needs_autopilot: bool = False

    def to_json(self, name: str) -> Action:
        """Returns the name, title, tooltip and arguments from which the browser draws the button."""
        return {"name": name, "title": self.title, "hint": self.hint, "arguments": self.arguments}


def _number(name: str, title: str, default: int, most: int) -> Argument:
    return {"name": name, "kind": "number", "title": title, "default": str(default), "most": most}


RUNNING, PAUSED, DEAD = "running", "paused", "dead"
_ALIVE = frozenset({RUNNING})
ACTIONS = {
    "kill": ActionSpec(
        "Kill", "SIGKILL: the process exits at once, without warning", [NODE], ("kill {node}",), _ALIVE
    ),
    "pause": ActionSpec(
        "Pause", "SIGSTOP: the node freezes, like a machine that hangs", [NODE], ("pause {node}",), _ALIVE
    ),
    "resume": ActionSpec(
        "Wake", "SIGCONT: the node resumes, unaware that it was paused", [NODE], ("resume {node}",),
        frozenset({PAUSED}),
    ),
    "restart": ActionSpec(
        "Restart", "Kill the node if it runs, and start it from its files", [NODE], ("restart {node}",),
        frozenset({RUNNING, PAUSED, DEAD}),
    ),
    "move-slots": ActionSpec(
        "Move", "Move slots to the primary with the fewest",
        [PRIMARY, _number("count", "slots", 500, SLOT_COUNT)], ("move-slots {count} {node}",), _ALIVE,
    ),
    "add-replica": ActionSpec(
        "Add a replica", "Add an empty node as a replica of this one", [PRIMARY], ("add-node {node}",),
        _ALIVE, needs_own_cluster=True,
    ),
    "add-shard": ActionSpec(
        "Add a primary", "Add two empty nodes: a primary without slots, and its replica", [],
        ("add-node", "add-node node {new}"), needs_own_cluster=True,
    ),
    "remove": ActionSpec(
        "Remove", "Move its slots away and remove it", [NODE],
        ("remove-node {node}",), _ALIVE, needs_own_cluster=True,
    ),
    "partition": ActionSpec(
        "Partition the network", "Cut these nodes off from the others; clients still reach all nodes",
        [{"name": "nodes", "kind": "nodes", "title": "on one side"}], ("partition {nodes}",),
        needs_own_cluster=True,
    ),
    "delay": ActionSpec(
        "Add latency", "Delay all traffic between nodes",
        [_number("ms", "ms", 50, 10_000)], ("delay {ms}",), needs_own_cluster=True,
    ),
    "drop": ActionSpec(
        "Drop packets", "Drop this share of the traffic between nodes",
        [_number("percent", "%", 5, 100)], ("drop {percent}e-2",), needs_own_cluster=True,
    ),
    "rebalance": ActionSpec("Rebalance", "Spread the slots evenly over all primaries", [], ("rebalance",)),
    "pause-autopilot": ActionSpec(
        "Pause", "Start no further steps; failovers still happen", [], ("pause-autopilot",),
        needs_autopilot=True,
    ),
    "resume-autopilot": ActionSpec(
        "Resume", "Repair and reshape the cluster again", [], ("resume-autopilot",), needs_autopilot=True
    ),
    "heal": ActionSpec(
        "Heal", "Undo all faults, wait for a healthy cluster, and count lost writes", [], ("heal",)
    ),
}  # fmt: skip
