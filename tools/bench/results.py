"""What was measured: readings of each server in turn, and the rows of the table that they make."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Protocol, TypeAlias, TypeVar

from starling.tools.admin.client import AdminError
from starling.tools.bench.servers import REFERENCE, Program


@dataclass(frozen=True)
class Plan:
    """What to measure, and how long. Sections get it."""

    programs: Sequence[Program]
    rounds: int
    seconds: float
    """How long one run of one kind of requests is to last."""
    keys: int
    """For what takes time or memory in proportion to the data."""
    deadline_s: float = math.inf
    """On the monotonic clock: no further row is begun then, nor a further round."""


PER_SECOND, TIMES = "/s", "x"
"""Units of which more is better."""


@dataclass(frozen=True)
class Reading:
    """One figure of one server. Less is better unless the unit is one of these two."""

    title: str
    value: float
    unit: str = PER_SECOND
    cpu_s: float = 0.0
    """The server's CPU time for it, or for each of it; 0 where nobody asks."""


class Named(Protocol):
    """Whatever runs of a program."""

    @property
    def name(self) -> str: ...


Measured = TypeVar("Measured", bound=Named)


@dataclass(frozen=True)
class Row:
    """A figure of all servers, in so many rounds."""

    title: str
    unit: str
    rounds: Sequence[Mapping[str, Reading]]

    def middle(self, name: str) -> float | None:
        """The median of a server's values; None if it was not measured."""
        return _median(each[name].value for each in self.rounds if name in each)

    def ratio(self, name: str) -> float | None:
        """How many times as good as redis-server: the median of the rounds' ratios."""
        pairs = [(each[name].value, each[REFERENCE].value) for each in self.rounds if name in each]
        if self.unit in (PER_SECOND, TIMES):
            pairs = [(theirs, ours) for ours, theirs in pairs]
        return _median(theirs / ours for ours, theirs in pairs if ours and theirs)

    def cpu_ratio(self, name: str) -> float | None:
        """The same of the CPU time."""
        pairs = [(each[name].cpu_s, each[REFERENCE].cpu_s) for each in self.rounds if name in each]
        return _median(theirs / ours for ours, theirs in pairs if ours and theirs)


Rows: TypeAlias = Generator[Row, None, None]
"""What a section gives, as it comes."""


def _median(values: Iterator[float]) -> float | None:
    found = list(values)
    return median(found) if found else None


def run_rounds(
    plan: Plan, servers: Sequence[Measured], read: Callable[[Measured], Sequence[Reading]]
) -> list[Row]:
    """Reads all servers, one after the other, and again as often as there are rounds. Each gives the same
    readings in the same order. Raises AdminError when there is no time left."""
    found: list[dict[str, Sequence[Reading]]] = []
    while len(found) < plan.rounds and time.monotonic() < plan.deadline_s:
        found.append({server.name: read(server) for server in servers})
    if not found:
        raise AdminError("the rest is left out, for want of time")
    return [
        Row(first.title, first.unit, [{name: each[name][place] for name in each} for each in found])
        for place, first in enumerate(found[0][servers[0].name])
    ]
