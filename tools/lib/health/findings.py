"""The types of a verdict. Each rule module declares its kinds, which `make docs` lists."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict, dataclass
from enum import IntEnum
from typing import Any, Protocol

from starling.tools.lib.console.advice import complete_command


class Severity(IntEnum):
    INFO = 0
    WARNING = 1
    ERROR = 2
    """It fails `starling check`, but may pass by itself or leaves the clients served."""
    CRITICAL = 3
    """It lasts until an operator acts, so it fails `starling status --check` too."""

    @property
    def label(self) -> str:
        return self.name.lower()


@dataclass(frozen=True)
class Remedy:
    """What an operator can do, the command that does it if there is one, and the data that it gives up.

    A remedy that `follows` is the next step of the one before it, and any other is an alternative.
    """

    action: str
    command: str = ""
    may_lose: str = ""
    follows: bool = False

    @property
    def full_command(self) -> str:
        """The command with the caller's connection flags."""
        return complete_command(self.command)

    @property
    def line(self) -> str:
        return f"{self.action}: `{self.command}`"


class _Node(Protocol):
    @property
    def id(self) -> str: ...


@dataclass(frozen=True)
class Kind:
    """Scripts rely on `code`, so it never changes. `meaning` and `remedy` are sentences without a full stop.

    `is_rechecked` marks a kind that can appear for a moment in a healthy cluster, because the nodes are not
    read at the same instant, or because a replica reports its last error until its next attempt.
    """

    code: str
    severity: Severity
    meaning: str
    remedy: str
    is_rechecked: bool = False

    def found(self, nodes: Iterable[_Node], text: str, *remedies: Remedy, command: str = "") -> Finding:
        """Without `remedies`, the finding gets the declared one, with `command`."""
        ids = tuple(each.id for each in nodes)
        return Finding(self, ids, text, remedies or (Remedy(self.remedy, command),))


@dataclass(frozen=True)
class Finding:
    """`nodes` are ids, `text` is a sentence without its full stop, and the safest remedy is first."""

    kind: Kind
    nodes: tuple[str, ...]
    text: str
    remedies: tuple[Remedy, ...]

    @property
    def severity(self) -> Severity:
        return self.kind.severity

    @property
    def sentence(self) -> str:
        return self.text if self.text.endswith((".", "!")) else f"{self.text}."

    def as_json(self) -> dict[str, Any]:
        return {
            "code": self.kind.code,
            "severity": self.severity.label,
            "nodes": self.nodes,
            "text": self.text,
            "remedies": [asdict(each) | {"command": each.full_command} for each in self.remedies],
        }


def worst(findings: Iterable[Finding]) -> Severity:
    return max((each.severity for each in findings), default=Severity.INFO)


def of_kinds(findings: Iterable[Finding], *kinds: Kind) -> list[Finding]:
    return [each for each in findings if each.kind in kinds]
