"""Benchmark results: the readings taken from each server in every round, and the table rows made of them."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass
from statistics import median
from typing import Protocol, TypeAlias, TypeVar

from starling.tools.admin.client import AdminError
from starling.tools.bench.servers import REFERENCE, STARLING, Program


@dataclass(frozen=True)
class Plan:
    """The parameters of a benchmark run, which are passed to every section."""

    programs: Sequence[Program]
    rounds: int
    seconds: float
    """The target duration of one measurement of one command."""
    keys: int
    """The number of keys for benchmarks whose time or memory is proportional to the data set."""
    deadline_s: float = math.inf
    """The time.monotonic() value after which no new row or round is started."""


PER_SECOND, TIMES = "/s", "x"
"""The units for which a higher value is better."""


@dataclass(frozen=True)
class Reading:
    """One measurement of one server. Lower is better, unless the unit is PER_SECOND or TIMES."""

    title: str
    value: float
    unit: str = PER_SECOND
    cpu_s: float = 0.0
    """The server's CPU time for the operation, or per request for a throughput. It is 0 if not measured."""


class Named(Protocol):
    """A program, server or cluster under test, identified by its program's name."""

    @property
    def name(self) -> str: ...


Measured = TypeVar("Measured", bound=Named)


@dataclass(frozen=True)
class Row:
    """One metric, measured on all servers. Each round maps a server's name to its reading."""

    title: str
    unit: str
    rounds: Sequence[Mapping[str, Reading]]

    def value(self, name: str) -> float | None:
        """Returns a server's value in the median round, or None if the server was not measured."""
        reading = self._median_round().get(name)
        return reading.value if reading else None

    def _median_round(self) -> Mapping[str, Reading]:
        """Returns the round with the median ratio of Starling to redis-server; of two, the lower one.

        The machine's speed drifts, so only readings from the same round are comparable. Taking each server's
        own median would pair readings from different rounds.
        """

        def ratio_in(readings: Mapping[str, Reading]) -> float | None:
            if STARLING.name not in readings or REFERENCE not in readings:
                return None
            return ratio(readings[STARLING.name].value, readings[REFERENCE].value, self.unit)

        comparable = [readings for readings in self.rounds if ratio_in(readings) is not None]
        ranked = sorted(comparable or self.rounds, key=lambda readings: ratio_in(readings) or 0.0)
        return ranked[(len(ranked) - 1) // 2]

    def cpu_ratio(self, name: str) -> float | None:
        """Returns the median over the rounds of redis-server's CPU time divided by this server's."""
        pairs = [(each[name].cpu_s, each[REFERENCE].cpu_s) for each in self.rounds if name in each]
        ratios = [theirs / ours for ours, theirs in pairs if ours and theirs]
        return median(ratios) if ratios else None


Rows: TypeAlias = Generator[Row, None, None]
"""The rows of a section, yielded as they are measured."""


def ratio(ours: float | None, theirs: float | None, unit: str) -> float | None:
    """Returns how many times better our value is than redis-server's, or None if either is missing or 0."""
    if not ours or not theirs:
        return None
    return ours / theirs if unit in (PER_SECOND, TIMES) else theirs / ours


def run_rounds(
    plan: Plan, servers: Sequence[Measured], read: Callable[[Measured], Sequence[Reading]]
) -> list[Row]:
    """Measures the servers one after the other in each round, so that machine noise affects them alike.

    `read` must return the same readings in the same order for every server. Raises AdminError if the deadline
    has passed before the first round.
    """
    found: list[dict[str, Sequence[Reading]]] = []
    while len(found) < plan.rounds and time.monotonic() < plan.deadline_s:
        found.append({server.name: read(server) for server in servers})
    if not found:
        raise AdminError("remaining rows skipped: the section's time limit was reached")
    return [
        Row(first.title, first.unit, [{name: each[name][index] for name in each} for each in found])
        for index, first in enumerate(found[0][servers[0].name])
    ]
