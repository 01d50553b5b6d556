"""Checks the clients' operations at the end of a history."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from starling.tools.lib.console.units import first_few
from starling.tools.lib.histories.linearizability import (
    NEVER_US,
    Appends,
    Kind,
    Operation,
    check_appends,
    first_violation,
    wrong_keys,
)
from starling.tools.sim.history.state import RunState
from starling.tools.sim.history.timeline import timeline


@dataclass
class Outcome:
    """The result of one seed. The field names are keys in the JSON output.

    `wrong` has the operations on each key that is not linearizable, `stuck` describes all other failures, and
    `trouble` logs the faults and admin operations. `struck_steps` lists the steps of atomic migrations that
    a fault or failover was aimed at. `checked_liveness` says that a primary had to be replaced while it was
    still down after the faults. `hits` counts the other aimed faults.
    """

    seed: int
    operations: int = 0
    unknown: int = 0
    appends: Appends = field(default_factory=lambda: Appends(0, (), (), ()))
    wrong: dict[str, list[str]] = field(default_factory=dict)
    stuck: str = ""
    trouble: list[str] = field(default_factory=list)
    struck_steps: list[str] = field(default_factory=list)
    checked_liveness: bool = False
    trace_hash: str = ""
    timeline: list[str] = field(default_factory=list)
    hits: dict[str, int] = field(default_factory=dict)

    @property
    def is_broken(self) -> bool:
        """Whether an acknowledged write was lost, a history is not linearizable, or recovery failed."""
        appends = self.appends
        return bool(appends.lost or appends.doubled or appends.invented or self.wrong or self.stuck)

    @property
    def reason(self) -> str:
        """A one-line summary of the failures."""
        appends = self.appends
        parts = [
            f"{name}: {first_few(found, 3)}"
            for name, found in (
                ("lost", appends.lost),
                ("duplicated", appends.doubled),
                ("never written", appends.invented),
                ("not linearizable", tuple(self.wrong)),
            )
            if found
        ]
        return "; ".join([*parts, self.stuck] if self.stuck else parts)


def evaluate(state: RunState, unreachable: list[str]) -> Outcome:
    """Checks the clients' operations. A timeline shows those on the `unreachable` keys too."""
    simulation, operations = state.cluster.simulation, state.operations
    outcome = Outcome(simulation.seed, len(operations), trouble=state.log, trace_hash=simulation.trace_hash())
    outcome.struck_steps, outcome.checked_liveness = state.struck_steps, state.checked_liveness
    outcome.hits = dict(+state.hits)
    outcome.unknown = sum(each.returned_us == NEVER_US for each in operations)
    outcome.stuck = "; ".join(dict.fromkeys(state.failures))
    outcome.appends = _appends(operations)
    wrong = wrong_keys(operations)
    outcome.wrong = {key: [str(each) for each in found] for key, found in wrong.items()}
    if state.timeline is not None:
        violations = [each for found in wrong.values() if (each := first_violation(found)) is not None]
        first = sorted(violations, key=lambda each: each.returned_us)[:1]
        outcome.timeline = timeline(state, [*(each.key for each in first), *unreachable], first)
    return outcome


def _appends(operations: list[Operation]) -> Appends:
    """Finds lost, duplicated and never-written list elements by comparing all RPUSHes with the last LRANGE of
    each list.

    An RPUSH that completed after that LRANGE began does not count as lost.
    """
    reads = {each.key: each for each in operations if each.kind == Kind.READ_LIST}
    due = [
        each if each.returned_us <= reads[each.key].called_us else replace(each, returned_us=NEVER_US)
        for each in operations
        if each.key in reads
    ]
    return check_appends(due, {key: (each.value or "").split() for key, each in reads.items()})
