"""Data types for benchmark results, and the loop that measures all servers repeatedly, in rounds."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path
from statistics import median
from typing import Protocol, TypeAlias

from starling.tools.bench.harness.servers import BUILDS, STARLING, Program
from starling.tools.lib.errors import AdminError


@dataclass(frozen=True)
class Plan:
    """The parameters of `starling bench`: which servers to measure, how often, how long, and with how many
    keys.
    """

    programs: Sequence[Program]
    rounds: int
    seconds: float
    """How long one measurement of one command should last."""
    keys: int
    """The number of keys for benchmarks whose time or memory is proportional to the data set."""
    deadline_s: float = math.inf
    """The time.monotonic() value after which no further measurement is started."""
    requests: int = 0
    """The number of unpipelined requests in one throughput measurement, or 0 to measure for `seconds`."""
    rows: Sequence[str] = ()
    """Glob patterns for the IDs of the workload rows to measure. Without any, all are measured."""
    profiles: Path | None = None
    """The folder in which to keep callgrind's files."""

    @property
    def peers(self) -> list[Program]:
        return [each for each in self.programs if not each.is_starling]

    def selects(self, row_id: str) -> bool:
        """Whether a workload row is to be measured."""
        return not self.rows or any(matches(row_id, pattern) for pattern in self.rows)


def matches(row_id: str, pattern: str) -> bool:
    """Whether a glob pattern matches a row's ID, or its start up to a colon: `set` matches `set:ex:small`."""
    return fnmatchcase(row_id, pattern) or fnmatchcase(row_id, f"{pattern}:*")


PER_SECOND, TIMES = "/s", "x"
"""The units for which a higher value is better."""
COUNT = " in all"
"""The unit of a number of events, which has no ratio."""


@dataclass(frozen=True)
class Reading:
    """One measurement of one server. Lower is better, unless the unit is PER_SECOND or TIMES."""

    title: str
    value: float
    unit: str = PER_SECOND
    cpu_s: float = 0.0
    """The server's CPU time: per request in a throughput benchmark, and for the whole operation otherwise. It
    is 0 if not measured.
    """
    id: str = ""
    """The name in JSON output, if it differs from the title. Programs rely on it, so it never changes."""


class Named(Protocol):
    """Anything that is benchmarked (a program, server or cluster). Its results are recorded under `name`."""

    @property
    def name(self) -> str: ...


@dataclass(frozen=True)
class Row:
    """One row of the results table: one metric, measured repeatedly on all servers. `rounds` has one entry
    per repetition, which maps each server's name to its measurement.
    """

    title: str
    unit: str
    rounds: Sequence[Mapping[str, Reading]]
    id: str = ""
    """The name in JSON output, which never changes. It defaults to the title."""
    errors: Mapping[str, str] = field(default_factory=dict)
    """The error reply of each server that could not be measured."""

    def value(self, name: str) -> float | None:
        """Returns the named server's result, or None if it was not measured. The result comes from the
        repetition with the median ratio of Starling to its peer.
        """
        reading = self._median_round().get(name)
        return reading.value if reading else None

    def _median_round(self) -> Mapping[str, Reading]:
        """Returns the measurements of the repetition (round) with the median ratio of Starling to
        its peer. With an even number of rounds, it takes the lower median.

        The machine's speed drifts, so only measurements from the same round are comparable. Taking each
        server's own median would pair measurements from different rounds.
        """
        comparable = [readings for readings in self.rounds if self._ratio_in(readings) is not None]
        ranked = sorted(comparable or self.rounds, key=lambda readings: self._ratio_in(readings) or 0.0)
        return ranked[(len(ranked) - 1) // 2]

    def ratio(self) -> float | None:
        """Returns how many times better Starling is than the best other server in the median repetition, or
        None if either was not measured.
        """
        return self._ratio_in(self._median_round())

    def _ratio_in(self, readings: Mapping[str, Reading]) -> float | None:
        if STARLING.name not in readings:
            return None
        peers = [each for name, each in readings.items() if name not in BUILDS]
        ratios = [ratio(readings[STARLING.name].value, each.value, self.unit) for each in peers]
        return min(filter(None, ratios), default=None)

    def cpu_ratio(self, name: str) -> float | None:
        """Returns the better peer's CPU time divided by the named server's, as the median of all repetitions,
        or None if CPU time was not measured.
        """
        pairs = [
            (each[name].cpu_s, min((each[of].cpu_s for of in each if of not in BUILDS), default=0))
            for each in self.rounds
            if name in each
        ]
        ratios = [theirs / ours for ours, theirs in pairs if ours and theirs]
        return median(ratios) if ratios else None


Rows: TypeAlias = Generator[Row]
"""The result rows of a group of benchmarks, yielded as they are measured."""


def ratio(ours: float | None, theirs: float | None, unit: str) -> float | None:
    """Returns how many times better Starling's result (`ours`) is than redis-server's (`theirs`), or None if
    either is missing or 0.
    """
    if not ours or not theirs or unit == COUNT:
        return None
    return ours / theirs if unit in (PER_SECOND, TIMES) else theirs / ours


def row_of(row_id: str, unit: str, *rounds: Mapping[str, float]) -> Row:
    """Returns a row that has each server's value in each round."""
    readings = [{name: Reading(row_id, value, unit) for name, value in each.items()} for each in rounds]
    return Row(row_id, unit, readings, row_id)


@contextmanager
def side_by_side[Measured: Named](
    servers: Iterable[AbstractContextManager[Measured]],
) -> Iterator[list[Measured]]:
    """Runs all the servers or clusters during the block."""
    with ExitStack() as stack:
        yield [stack.enter_context(each) for each in servers]


def alternate[Measured: Named, T](
    plan: Plan, servers: Sequence[Measured], read: Callable[[Measured], T]
) -> list[dict[str, T]]:
    """Measures every server with the `read` callback in each round, so that machine noise affects them alike.
    Only the first round starts after `plan.deadline_s`.
    """
    found: list[dict[str, T]] = []
    while not found or (len(found) < plan.rounds and time.monotonic() < plan.deadline_s):
        found.append({server.name: read(server) for server in servers})
    return found


def run_rounds[Measured: Named](
    plan: Plan, servers: Sequence[Measured], read: Callable[[Measured], Sequence[Reading]]
) -> list[Row]:
    """Like alternate(), but returns one row per metric. `read` must return the same metrics in the same order
    for every server. Raises AdminError if `plan.deadline_s` has passed.
    """
    if time.monotonic() >= plan.deadline_s:
        raise AdminError("remaining rows skipped: the section's time limit was reached")
    found = alternate(plan, servers, read)
    return [
        Row(first.title, first.unit, [{name: each[name][index] for name in each} for each in found], first.id)
        for index, first in enumerate(found[0][servers[0].name])
    ]
