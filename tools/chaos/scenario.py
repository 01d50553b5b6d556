"""Scenarios: plain text, a step a line, in the words of starling.testing's methods."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from starling.tools.admin.client import AdminError
from starling.tools.testing.node import Node
from starling.tools.testing.running import RunningCluster

HEAL = "heal"
SAY = "say"
"""The verb of a step whose text is only to be read; pages have them."""
NODES = ("primary-of", "replica-of", "primary", "node", "migration")
"""How a node is named: by a key, by its number, counted from 1, among the primaries or all nodes, or as the
`source` or `target` of the last reshard."""
RESHARDS = ("reshard", "redis-cli-reshard")
_FORMS = {
    "kill": "kill NODE",
    "pause": "pause NODE",
    "resume": "resume NODE",
    "restart": "restart NODE",
    "partition": "partition NODE ... [| NODE ...]",
    "delay": "delay MILLISECONDS",
    "drop": "drop PART, from 0 to 1",
    "move-slots": "move-slots COUNT NODE [NODE]",
    "rebalance": "rebalance",
    "add-node": "add-node [NODE]",
    "remove-node": "remove-node NODE",
    "wait": "wait SECONDS",
    "wait-failover": "wait-failover [SECONDS]",
    "wait-replicas": "wait-replicas COUNT NODE",
    "wait-ok": "wait-ok",
    "no-failover": "no-failover SECONDS",
    "no-gap": "no-gap SECONDS",
    "reshard": "reshard COUNT NODE [NODE]",
    "redis-cli-reshard": "redis-cli-reshard COUNT NODE [NODE]",
    "wait-open": "wait-open",
    "interrupt": "interrupt",
    "fix": "fix",
    "failover": "failover NODE",
    "force-failover": "force-failover NODE",
    "save": "save NODE",
    "config-set": "config-set NAME=VALUE[,...] NODE",
    "restart-with": "restart-with NAME=VALUE[,...] NODE",
    "lose-data": "lose-data NODE",
    "lose-folder": "lose-folder NODE",
    "join": "join NODE",
    "leave": "leave",
    "trim": "trim",
    HEAL: HEAL,
}
_NUMBERS = ("MILLISECONDS", "PART", "COUNT", "SECONDS")


class Target(NamedTuple):
    """A node, which is looked up when its step is played."""

    how: str
    name: str

    def find(self, cluster: RunningCluster) -> Node:
        """Raises AdminError when there is none."""
        if self.how == "primary-of":
            return cluster.primary_of(self.name)
        if self.how == "replica-of":
            if found := cluster.replicas_of(self.name):
                return found[0]
            raise AdminError(f"no replica of the key {self.name!r} is running")
        nodes = cluster.primaries() if self.how == "primary" else cluster.nodes
        if int(self.name) > len(nodes):
            raise AdminError(f"there is no {self.how} {self.name}: the cluster has {len(nodes)}")
        return nodes[int(self.name) - 1]


@dataclass(frozen=True)
class Step:
    """One line. Steps without a number have 0; `sides` are those of a partition, others have one at most."""

    text: str
    action: str
    number: float
    sides: Sequence[Sequence[Target]]
    settings: Mapping[str, str] = field(default_factory=dict)


def read_scenario(lines: Iterable[str]) -> list[Step]:
    """Skips empty lines and comments (`#`). Raises AdminError with the number of a line that is wrong."""
    found = []
    for number, line in enumerate(lines, 1):
        if words := line.partition("#")[0].split():
            try:
                found.append(_step(words))
            except ValueError as error:
                raise AdminError(f"line {number}: {error}") from error
    if not found:
        raise AdminError("there is no step in it")
    return found


def _step(words: Sequence[str]) -> Step:
    verb, *rest = words
    if verb not in _FORMS:
        raise ValueError(f"'{verb}' is none of {', '.join(_FORMS)}")
    number = 0.0
    try:
        form = _FORMS[verb].split()
        if form[1:] and form[1].strip("[],") in _NUMBERS and (rest or "[" not in form[1]):
            number = _number(verb, rest.pop(0), is_whole=form[1] == "COUNT")
        settings = _settings(rest.pop(0)) if "NAME=VALUE" in _FORMS[verb] else {}
        sides = _sides(rest)
        counts = [len(side) for side in sides]
        if not _fits(verb, counts):
            raise ValueError
    except (ValueError, IndexError) as error:
        reason = f"'{' '.join(words)}' is not {_FORMS[verb]}"
        if "NODE" in _FORMS[verb]:
            reason += ", where NODE is primary-of KEY, replica-of KEY, primary NUMBER or node NUMBER"
            reason += ", or migration source or migration target"
        raise ValueError(reason) from error
    return Step(" ".join(words), verb, number, sides, settings)


def _settings(text: str) -> dict[str, str]:
    pairs = [each.partition("=") for each in text.split(",")]
    if not all(name and equals for name, equals, _ in pairs):
        raise ValueError
    return {name: value for name, _, value in pairs}


def _number(verb: str, word: str, *, is_whole: bool) -> float:
    number = float(int(word) if is_whole else float(word))
    if not 0 <= number < math.inf or (verb == "drop" and number > 1):
        raise ValueError
    return number


def _sides(words: Sequence[str]) -> list[list[Target]]:
    sides: list[list[Target]] = [[]] if words else []
    rest = iter(words)
    for word in rest:
        if word == "|":
            sides.append([])
            continue
        name = next(rest, "")
        if word not in NODES or not name or (word in ("primary", "node") and int(name) < 1):
            raise ValueError
        if word == "migration" and name not in ("source", "target"):
            raise ValueError
        sides[-1].append(Target(word, name))
    return sides


def _fits(verb: str, counts: Sequence[int]) -> bool:
    """Whether a step has so many nodes on each side."""
    if verb == "partition":
        return bool(counts) and all(counts)
    if verb in ("move-slots", *RESHARDS):
        return counts in ([1], [2])
    if verb == "add-node":
        return counts in ([], [1])
    return counts == ([1] if "NODE" in _FORMS[verb] else [])


def rounds_of(steps: Iterable[Step]) -> list[list[Step]]:
    """Parts that end with `heal`; the last is given one if it has none."""
    found: list[list[Step]] = [[]]
    for step in steps:
        found[-1].append(step)
        if step.action == HEAL:
            found.append([])
    if last := found.pop():
        found.append([*last, *read_scenario([HEAL])])
    return found
