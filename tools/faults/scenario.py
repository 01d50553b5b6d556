"""Parses chaos scenarios: plain text with one step per line, such as `kill primary 1` or `wait-failover`.

The steps are named after the methods of starling.testing.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from starling.protocol.resp.inline import split_args
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.text import read_text
from starling.tools.testing.node import Node
from starling.tools.testing.running import RunningCluster

HEAL = "heal"
WAIT_STABLE = "wait-stable"
SAY = "say"
"""The name of the scenario step that only prints text. It shows the captions of scenarios in Markdown
files.
"""
NODES = ("primary-of", "replica-of", "primary", "node", "migration", "autopilot")
"""The keywords with which a scenario step selects a node, as in `kill primary-of KEY`.

A node is selected by a key, by its 1-based position among the primaries or among all nodes, as the
`source` or `target` of the last reshard, or as the autopilot's `coordinator` or first `spare`.
"""
RESHARDS = ("reshard", "key-reshard", "redis-cli-reshard")
_FORMS = {
    "kill": "kill NODE",
    "pause": "pause NODE",
    "resume": "resume NODE",
    "restart": "restart NODE",
    "partition": "partition NODE ... [| NODE ...]",
    "delay": "delay MILLISECONDS",
    "drop": "drop FRACTION, from 0 to 1",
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
    "key-reshard": "key-reshard COUNT NODE [NODE]",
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
    "scale": "scale COUNT",
    "drain": "drain NODE",
    "undrain": "undrain NODE",
    "pause-autopilot": "pause-autopilot",
    "resume-autopilot": "resume-autopilot",
    WAIT_STABLE: WAIT_STABLE,
    HEAL: HEAL,
}
_NUMBERS = ("MILLISECONDS", "FRACTION", "COUNT", "SECONDS")
_ROLES = {"migration": ("source", "target"), "autopilot": ("coordinator", "spare")}
_BEFORE_KEY = ("primary-of", "replica-of")
_QUOTED = r"""(?:"(?:[^"\\]|\\.)*"|'[^']*'|\u201c[^\u201d]*\u201d)"""
_WORD = re.compile(r"\||[^\s#|]+")
_KEY = re.compile(rf"""{_QUOTED}(?![^\s#|])|[^\s"'\u201c]\S*""")
_SETTING = re.compile(rf"""([^\s=,]+)=({_QUOTED}|(?!["'\u201c])[^\s,]*)""")
_SETTINGS = re.compile(rf"{_SETTING.pattern}(?:,\s*{_SETTING.pattern})*")


class Target(NamedTuple):
    """A reference to a node, such as `primary-of KEY` or `node 2`, that is resolved when its step runs."""

    how: str
    name: str

    def find(self, cluster: RunningCluster) -> Node:
        """Returns the selected node. Raises AdminError if there is none."""
        if self.how == "primary-of":
            return cluster.primary_of(self.name)
        if self.how == "replica-of":
            if found := cluster.replicas_of(self.name):
                return found[0]
            raise AdminError(f"no replica of the key {self.name!r} is running")
        if self.how == "autopilot":
            if self.name == "coordinator":
                return cluster.autopilot.coordinator()
            if found := cluster.autopilot.spares():
                return found[0]
            raise AdminError("no spare is running")
        nodes = cluster.primaries() if self.how == "primary" else cluster.nodes
        if int(self.name) > len(nodes):
            raise AdminError(f"there is no {self.how} {self.name}: the cluster has {len(nodes)}")
        return nodes[int(self.name) - 1]


@dataclass(frozen=True)
class Step:
    """One parsed line of a chaos scenario, such as `move-slots 10 primary 1`.

    `number` is its numeric argument, or 0 if it has none. `sides` has its node arguments: one list per side
    for a partition, and at most one list otherwise.
    """

    text: str
    action: str
    number: float
    sides: Sequence[Sequence[Target]]
    settings: Mapping[str, str] = field(default_factory=dict)


def read_scenario(lines: Iterable[str]) -> list[Step]:
    """Parses a scenario, skipping blank lines and `#` comments. Raises AdminError with the line number."""
    found = []
    for number, line in enumerate(lines, 1):
        try:
            if tokens := _tokens(line):
                found.append(_step(tokens))
        except ValueError as error:
            raise AdminError(f"line {number}: {error}") from error
    if not found:
        raise AdminError("the scenario has no steps")
    return found


def read_scenario_file(path: Path) -> list[Step]:
    """Parses a scenario file. Raises AdminError if it is invalid, and OSError if it cannot be read."""
    return read_scenario(scenario_text(path).split("\n"))


def scenario_text(path: Path) -> str:
    """Returns the text of a file with scenario steps. Raises AdminError if it is not a text file."""
    try:
        return read_text(path)
    except ValueError as error:
        raise AdminError(str(error)) from error


def _tokens(line: str) -> list[str]:
    """Splits a line, without its comment. Raises ValueError if a quote is not closed.

    Inside a key or a setting, `#` and `|` are ordinary characters. Either may be quoted to include spaces.
    """
    tokens: list[str] = []
    pattern, rest = _WORD, line.strip()
    while rest and not rest.startswith("#"):
        match = pattern.match(rest)
        if match is None and pattern is _KEY:
            raise ValueError(f"the key {rest} has unbalanced quotes")
        match = match or _WORD.match(rest)
        assert match is not None
        tokens.append(match[0].lower() if match.re is _WORD else match[0])
        rest = rest[match.end() :].lstrip()
        if pattern is _WORD and tokens[-1] in _BEFORE_KEY:
            pattern = _KEY
        else:
            pattern = _SETTINGS if len(tokens) == 1 and "NAME=VALUE" in _FORMS.get(tokens[0], "") else _WORD
    return tokens


def _unquoted(token: str) -> str:
    """Removes a token's quotes, if any. Double quotes allow the escapes of redis-cli."""
    if not re.fullmatch(_QUOTED, token):
        return token
    args = split_args(token.encode()) if token.startswith('"') else None
    return args[0].decode() if args else token[1:-1]


def _step(tokens: Sequence[str]) -> Step:
    action, *rest = tokens
    if action not in _FORMS:
        raise ValueError(f"'{action}' is not one of {', '.join(_FORMS)}")
    number = 0.0
    try:
        form = _FORMS[action].split()
        if form[1:] and form[1].strip("[],") in _NUMBERS and (rest or "[" not in form[1]):
            number = _number(action, rest.pop(0), is_whole=form[1] == "COUNT")
        settings = _settings(rest.pop(0)) if "NAME=VALUE" in _FORMS[action] else {}
        sides = _sides(rest)
        counts = [len(side) for side in sides]
        if not _fits(action, counts):
            raise ValueError
    except (ValueError, IndexError) as error:
        reason = f"'{' '.join(tokens)}' does not match {_FORMS[action]}"
        if "NODE" in _FORMS[action]:
            reason += ", where NODE is primary-of KEY, replica-of KEY, primary NUMBER or node NUMBER"
            reason += ", or migration source or migration target, or autopilot coordinator or autopilot spare"
        raise ValueError(reason) from error
    return Step(" ".join(tokens), action, number, sides, settings)


def _settings(text: str) -> dict[str, str]:
    if not _SETTINGS.fullmatch(text):
        raise ValueError
    return {name: _unquoted(value) for name, value in _SETTING.findall(text)}


def _number(action: str, token: str, *, is_whole: bool) -> float:
    number = float(int(token) if is_whole else float(token))
    if not 0 <= number < math.inf or (action == "drop" and number > 1):
        raise ValueError
    return number


def _sides(tokens: Sequence[str]) -> list[list[Target]]:
    sides: list[list[Target]] = [[]] if tokens else []
    rest = iter(tokens)
    for token in rest:
        if token == "|":
            sides.append([])
            continue
        name = next(rest, "")
        if token not in NODES or not name or (token in ("primary", "node") and int(name) < 1):
            raise ValueError
        if name not in _ROLES.get(token, (name,)):
            raise ValueError
        sides[-1].append(Target(token, _unquoted(name)))
    return sides


def _fits(action: str, counts: Sequence[int]) -> bool:
    """Returns whether a scenario step has the right number of node arguments for its action.

    `counts` has the size of each group of nodes. Only `partition` takes several groups, separated by `|`.
    """
    if action == "partition":
        return bool(counts) and all(counts)
    if action in ("move-slots", *RESHARDS):
        return counts in ([1], [2])
    if action == "add-node":
        return counts in ([], [1])
    return counts == ([1] if "NODE" in _FORMS[action] else [])


def rounds_of(steps: Iterable[Step]) -> list[list[Step]]:
    """Splits a scenario into rounds that end with `heal`, adding a final `heal` if it is missing."""
    found: list[list[Step]] = [[]]
    for step in steps:
        found[-1].append(step)
        if step.action == HEAL:
            found.append([])
    if last := found.pop():
        found.append([*last, *read_scenario([HEAL])])
    return found
