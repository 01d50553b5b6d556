"""`starling sim faults`: searches for invariant violations with random faults, and shrinks the failures.

Each seed generates a script (see script.py) that loads a cluster of 5 to 12 nodes, injects about ten random
faults, and then repairs everything. The script runs with invariant checks. If it fails, faults are removed
for as long as it still fails. The resulting short script can be saved in tests/scenarios and replayed with
`starling sim --scenario FILE`.
"""

from __future__ import annotations

import random
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field

from starling.tools.sim.clock import BusyLoop
from starling.tools.sim.cores.invariants import InvariantBroken, Invariants, check_converged
from starling.tools.sim.cores.script import NotSettled, Script

FAULTS = 10
FILTERED_SHARE = 0.25
MIGRATING_SHARE = 0.5
FAST_FAILOVER_SHARE = 0.5
_RANGES = ("10-19", "15-24", "10-12,30", "6010-6019", "11010-11019", "16000-16383")
"""The slots of atomic migrations. They overlap each other, but not those that move key by key."""
_STEPS = (
    "importing",
    "holding",
    "ready",
    "committed",
    "committed",
    "claimed",
    "claimed",
    "released",
    "trimming",
)
SETTLE_MS = 30_000
"""The time within which all nodes must agree again after the faults end, given a node timeout of one
second.
"""
_LOSES_SLOTS = ("wipe", "power-cut")
"""The faults that can make a node forget slots that it owned."""
_GOOD_NETWORK = "weather latency=1 jitter=1 loss=0.01 duplication=0 reordering=0"


@dataclass(frozen=True, slots=True)
class SeedFailure:
    """A failing seed, with the violated invariant, the script that reproduces it, and the nodes' log."""

    seed: int
    reason: str
    script: tuple[str, ...]
    log: tuple[str, ...] = field(repr=False)


class Plan:
    """The random fault script for one seed, as three lists of commands: `setup` creates the cluster, `faults`
    disrupts it, and `repair` undoes the faults.
    """

    def __init__(self, seed: int) -> None:
        self._rng = random.Random(f"faults {seed}")
        rng = self._rng
        count = rng.randint(5, 12)
        self._names = [f"n{number}" for number in range(1, count + 1)]
        self._down: dict[str, str] = {}
        self._stopped: set[str] = set()
        self._wiped: set[str] = set()
        self._hosts = 0
        loss = rng.choice((0, 0.01, 0.05, 0.2))
        self.setup = [
            f"cluster seed={seed} timeout=1000 latency={rng.choice((0.2, 1, 10))} "
            f"jitter={rng.choice((0, 1, 20))} loss={loss}",
            f"load {count} {rng.randint(3, max(3, count // 2 + 1))}",
        ]
        self.faults = [command for _ in range(FAULTS) for command in (self._fault(), self._wait())]
        self.repair = self._repair()
        if rng.random() < FILTERED_SHARE:
            self.faults.insert(rng.randrange(FAULTS), self._filter())
        if rng.random() < MIGRATING_SHARE:
            self._add_migrations()
        if rng.random() < FAST_FAILOVER_SHARE:
            self.setup[0] += " fast-failover=yes"

    def _add_migrations(self) -> None:
        """Starts an atomic migration just before most faults, which then strike at a random step of it."""
        rng, faults = self._rng, self.faults
        self.faults = []
        for command in faults:
            if not command.startswith(("run", "reshard")) and rng.random() < 0.8:
                named = [name for name in command.split() if name in self._names]
                target = rng.choice(rng.choice((named, self._names)) or self._names)
                self.faults.append(f"migrate {rng.choice(_RANGES)} {target} {rng.choice(_STEPS)}")
                self.faults.append(f"run {rng.choice((0, 0, 1, 3, 5))}")
            self.faults.append(command)
        self.repair += [f"migrations {SETTLE_MS}", f"settle {SETTLE_MS}"]

    def script(self) -> list[str]:
        return [*self.setup, *self.faults, *self.repair]

    def _wait(self) -> str:
        return f"run {self._rng.choice((5, 50, 300, 1000, 1500, 3000))}"

    def _fault(self) -> str:
        kinds: tuple[Callable[[], str], ...] = (
            self._crash, self._crash, self._revive, self._revive, self._stop, self._resume, self._split,
            self._cut, self._flap, self._filter, self._heal, self._weather, self._drift, self._slow,
            self._failover, self._offset, self._reshard, self._reshard, self._reshard,
        )  # fmt: skip
        return self._rng.choice(kinds)()

    def _running_node(self) -> str:
        running = [name for name in self._names if name not in self._down and name not in self._stopped]
        return self._rng.choice(running or self._names)

    def _crash(self) -> str:
        name = self._running_node()
        how = self._rng.choice(("kill", "kill", "power-cut", "wipe"))
        self._down[name] = how
        self._stopped.discard(name)
        return f"{how} {name}"

    def _revive(self) -> str:
        if not self._down:
            return self._crash()
        return self._start(self._rng.choice(sorted(self._down)))

    def _start(self, name: str) -> str:
        how = self._down.pop(name)
        if how == "wipe":
            self._wiped.add(name)
            others = [other for other in self._names if other != name and other not in self._down]
            return f"rejoin {name} {self._rng.choice(others or self._names)}"
        if self._rng.random() < 0.2:
            self._hosts += 1
            return f"move {name} 10.9.0.{self._hosts}"
        return f"restart {name}"

    def _stop(self) -> str:
        name = self._running_node()
        self._stopped.add(name)
        return f"stop {name}"

    def _resume(self) -> str:
        if not self._stopped:
            return self._stop()
        name = self._rng.choice(sorted(self._stopped))
        self._stopped.discard(name)
        return f"resume {name}"

    def _pair(self) -> str:
        return " ".join(self._rng.sample(self._names, 2))

    def _split(self) -> str:
        names = self._rng.sample(self._names, len(self._names))
        at = self._rng.randint(1, len(names) - 1)
        return f"split {' '.join(names[:at])} | {' '.join(names[at:])}"

    def _cut(self) -> str:
        return f"cut {self._pair()}"

    def _flap(self) -> str:
        return f"flap {self._pair()} {self._rng.choice((50, 300, 1200))}"

    def _filter(self) -> str:
        return f"filter {' '.join(self._rng.sample(self._names, self._rng.choice((1, 3, len(self._names)))))}"

    def _heal(self) -> str:
        return "heal"

    def _weather(self) -> str:
        rng = self._rng
        return (
            f"weather latency={rng.choice((0.2, 1, 40))} jitter={rng.choice((0, 5, 100))} "
            f"loss={rng.choice((0, 0.05, 0.3))} duplication={rng.choice((0, 0.1))} "
            f"reordering={rng.choice((0, 0.2))}"
        )

    def _drift(self) -> str:
        return f"drift {self._running_node()} {self._rng.choice((0.8, 0.98, 1.02, 1.25))}"

    def _slow(self) -> str:
        return f"slow {self._running_node()} {self._rng.choice((20, 200, 700))}"

    def _failover(self) -> str:
        return f"order {self._running_node()} failover {self._rng.choice(('', 'force'))}".rstrip()

    def _reshard(self) -> str:
        """Returns a script command that moves a slot, sometimes stopping midway.

        It picks from only three slots, so that the same slot moves repeatedly.
        """
        slot, step_count = self._rng.choice((5, 5, 6000, 11000)), self._rng.choice(("", "", "", 1, 2, 3, 4))
        return f"reshard {slot} {self._running_node()} {step_count}".rstrip()

    def _offset(self) -> str:
        return f"offset {self._running_node()} {self._rng.randint(1, 1000)}"

    def _repair(self) -> list[str]:
        commands = ["heal", _GOOD_NETWORK]
        commands += [f"resume {name}" for name in sorted(self._stopped)]
        commands += [f"slow {name} 0" for name in self._names if f"slow {name}" in " ".join(self.faults)]
        commands += [f"drift {name} 1" for name in self._names if f"drift {name}" in " ".join(self.faults)]
        commands += [self._start(name) for name in sorted(self._down)]
        # A handshake expires after the node timeout, so repeat the MEET of wiped nodes in case a partition
        # blocked it.
        old = [name for name in self._names if name not in self._wiped]
        commands += [f"order {name} meet {(old or self._names)[0]}" for name in sorted(self._wiped)]
        return [*commands, f"settle {SETTLE_MS}"]


def run_checked(commands: list[str]) -> tuple[str, list[str]] | None:
    """Runs simulator script commands while checking the cluster's safety invariants.

    Returns None if they hold, and otherwise the reason for the failure and the nodes' log up to that point.
    """
    script = Script(prepare=Invariants)
    try:
        script.run(commands)
        check_converged(
            script.cluster, covered=not any(command.startswith(_LOSES_SLOTS) for command in commands)
        )
    except Exception as error:
        return reason_of(error), script.printed
    return None


def reason_of(error: Exception) -> str:
    """Returns the failure message for an exception from a simulation.

    An invariant violation or a hang gets one line. Any other exception would crash a real node, and gets a
    short traceback.
    """
    if isinstance(error, InvariantBroken | NotSettled | BusyLoop):
        return f"{type(error).__name__}: {error}"
    return "".join(traceback.format_exception(error, limit=-3)).rstrip()


def try_seed(seed: int, *, shortest: bool = True) -> SeedFailure | None:
    """Generates and runs the fault script for one seed. Returns the failure, or None if all invariants hold.

    With `shortest`, faults that are not needed to reproduce the failure are removed from the reported script.
    """
    plan = Plan(seed)
    found = run_checked(plan.script())
    if found is None:
        return None
    if shortest:
        plan.faults = _shrink(plan, _kind(found[0]))
        found = run_checked(plan.script()) or found
    reason, log = found
    return SeedFailure(seed, reason, tuple(plan.script()), tuple(log))


def _kind(reason: str) -> list[str]:
    """Returns the words of a failure without its node names and numbers."""
    return [word for word in reason.split() if word.isalpha()]


def _shrink(plan: Plan, kind: list[str]) -> list[str]:
    """Returns fewer faults that still cause this kind of failure, by removing halves, then quarters."""
    faults, size = plan.faults, len(plan.faults) // 2
    while size:
        at = 0
        while at < len(faults):
            fewer = faults[:at] + faults[at + size :]
            found = run_checked([*plan.setup, *fewer, *plan.repair])
            if found is not None and _kind(found[0]) == kind:
                faults = fewer
            else:
                at += size
        size //= 2
    return faults
