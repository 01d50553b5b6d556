"""Runs a chaos test in rounds. Each injects faults while clients write, heals the cluster, and verifies the
writes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field
from typing import Any

from starling.tools.faults.player import CompletedFailover, Player
from starling.tools.faults.scenario import HEAL, RESHARDS, WAIT_STABLE, Step
from starling.tools.faults.workload import Workload
from starling.tools.lib.errors import AdminError
from starling.tools.testing.running import RunningCluster
from starling.tools.testing.writes import Writes


@dataclass
class Report:
    """The results of a `starling chaos` run so far. The field names are keys in the JSON output."""

    faults: list[tuple[str, str]] = field(default_factory=list)
    """Each executed scenario step as (time of day, text), to match against the nodes' logs."""
    failovers: list[CompletedFailover] = field(default_factory=list)
    acknowledged: int = 0
    unchecked: int = 0
    """The number of acknowledged writes that were not verified because the run was stopped."""
    lost: list[str] = field(default_factory=list)
    longest_gap_s: float = 0.0
    failure: str = ""
    """Why the cluster did not recover or a scenario step failed. Empty if neither happened."""
    duplicated: list[str] = field(default_factory=list)
    resurrected: list[str] = field(default_factory=list)
    unreachable: list[str] = field(default_factory=list)
    """Keys that a client could not read after the faults were undone and before `starling fix` ran."""
    slots_moved: int = 0
    """The number of slots that reshards moved, counting only those that hold the test clients' keys."""
    slots_moved_during_faults: int = 0
    """The number of moved slots whose migration was in progress while a fault was active."""

    @property
    def has_anomalies(self) -> bool:
        return bool(self.lost or self.duplicated or self.resurrected or self.unreachable)

    @property
    def is_good(self) -> bool:
        """Whether no write was lost, duplicated or undone, all keys were reachable, and no step failed."""
        return not self.has_anomalies and not self.failure

    def as_json(self) -> dict[str, Any]:
        """Returns the report in the form that --json prints."""
        faults = [{"at": at, "fault": fault} for at, fault in self.faults]
        return {"ok": self.is_good, **asdict(self), "faults": faults}


class Run:
    """One run of `starling chaos`: executes scenario steps while clients write, and fills in `report`.

    By default, a failing step ends the run, and the clients that check linearizability (workload.py) run only
    while a reshard is being tested. With `is_lenient`, a failing step is logged and skipped, and those
    clients always run.
    """

    def __init__(self, cluster: RunningCluster, output: Callable[[str], None], *, is_lenient: bool) -> None:
        self._player = Player(cluster, output, heal_runs_fix=False)
        self.report = Report(self._player.faults, self._player.failovers)
        self._cluster = cluster
        self._is_lenient = is_lenient
        self._written: list[Writes] = []
        self._workload = Workload(cluster, self._player.resharding.moving_slots)
        self.histories: dict[str, list[str]] = {}
        """For each key found inconsistent or unreachable, all client operations on it as lines of text."""

    def play(self, rounds: Iterable[Sequence[Step]]) -> None:
        """Runs each round (a list of scenario steps that ends with `heal`) and verifies the clients' writes
        after it.

        Stops after the first round that loses data or does not heal, so that the end of the nodes' logs shows
        the cause.
        """
        try:
            for steps in rounds:
                self._round(steps)
                if self.report.has_anomalies:
                    return
            for writes in self._written:
                writes.check()
                self.report.lost += writes.lost
        except AdminError as error:
            self.report.failure = str(error)
            self._player.log(f"failed: {error}")
        finally:
            self._player.close()

    def clear(self) -> None:
        """Deletes the keys that this run's clients wrote."""
        self._workload.clear()
        for writes in self._written:
            writes.clear()

    def _round(self, steps: Sequence[Step]) -> None:
        report = self.report
        writes = self._cluster.writes()
        self._written.append(writes)
        is_mixed = self._is_lenient or any(step.action in RESHARDS for step in steps)
        if any(step.action in RESHARDS for step in steps):
            self._player.prepare()
        before = self._workload.acknowledged
        is_checked = False
        try:
            with writes:
                with self._workload.running() if is_mixed else nullcontext():
                    for step in steps:
                        self._play(step, writes)
                self._check_and_repair()
            is_checked = True
        finally:
            acknowledged = writes.acknowledged + self._workload.acknowledged - before
            report.acknowledged += acknowledged
            report.unchecked += 0 if is_checked else acknowledged
            report.longest_gap_s = max(report.longest_gap_s, writes.longest_gap_s)
            report.lost += writes.lost
        if writes.lost:
            self._player.log(f"{len(writes.lost)} acknowledged writes were lost")

    def _check_and_repair(self) -> None:
        """Checks that every test key is correct and reachable. If faults left slots half migrated, it then
        completes those migrations as `starling fix` does, and checks the keys again.
        """
        was_open = self._cluster.has_open_slots()
        self._check()
        if was_open:
            self._player.log("running fix to close the open slots")
        try:
            self._cluster.heal()
        finally:
            resharding = self._player.resharding
            resharding.round_ends()
            self.report.slots_moved = resharding.moved
            self.report.slots_moved_during_faults = resharding.moved_during_faults
        if was_open and not self.report.has_anomalies:
            self._check()

    def _check(self) -> None:
        found = self._workload.check()
        for kind, key, detail in found:
            getattr(self.report, kind).append(f"{key}: {detail}")
            self.histories[key] = self._workload.history_of(key)
        if found:
            self._player.log(f"{len(self.histories)} keys are wrong or unreachable")

    def _play(self, step: Step, writes: Writes) -> None:
        try:
            self._player.play(step, writes)
        except AdminError as error:
            if step.action in (HEAL, WAIT_STABLE) or not self._is_lenient:
                raise AdminError(f"{step.text}: {error}") from error
            self._player.log(f"{step.text} was skipped: {error}")
