"""One run: plays faults while clients write, checks all writes after each healing, and reports."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from starling.tools.admin.client import AdminError
from starling.tools.chaos.player import Failover, Player
from starling.tools.chaos.scenario import HEAL, Step
from starling.tools.testing.running import RunningCluster
from starling.tools.testing.writes import Writes


@dataclass
class Report:
    """Of a run until now."""

    faults: list[tuple[str, str]] = field(default_factory=list)
    """Each with its time of day, as the nodes' logs have it."""
    failovers: list[Failover] = field(default_factory=list)
    acknowledged: int = 0
    unchecked: int = 0
    """Of these, how many were not read again, since the run was stopped."""
    lost: list[str] = field(default_factory=list)
    longest_gap_s: float = 0.0
    failure: str = ""
    """Why the cluster did not heal, or a step could not be played."""

    @property
    def is_good(self) -> bool:
        """Whether nothing was lost and the cluster healed."""
        return not self.lost and not self.failure

    def as_json(self) -> dict[str, Any]:
        """For machines."""
        faults = [{"at": at, "fault": fault} for at, fault in self.faults]
        return {"ok": self.is_good, **asdict(self), "faults": faults}


class Run:
    """With `is_lenient`, a step that does not work now is told and passed over; else it ends the run."""

    def __init__(self, cluster: RunningCluster, say: Callable[[str], None], *, is_lenient: bool) -> None:
        self._player = Player(cluster, say)
        self.report = Report(self._player.faults, self._player.failovers)
        self._cluster = cluster
        self._is_lenient = is_lenient
        self._written: list[Writes] = []

    def play(self, rounds: Iterable[Sequence[Step]]) -> None:
        """Ends with the first round after which something is lost or not healed: what the nodes have logged
        last is about it then. Each round ends with `heal`."""
        try:
            for steps in rounds:
                self._round(steps)
                if self.report.lost:
                    return
            for writes in self._written:
                writes.check()
                self.report.lost += writes.lost
        except AdminError as error:
            self.report.failure = str(error)
            self._player.tell(f"failed: {error}")

    def clear(self) -> None:
        """Deletes what its clients have written."""
        for writes in self._written:
            writes.clear()

    def _round(self, steps: Sequence[Step]) -> None:
        report = self.report
        writes = self._cluster.writes()
        self._written.append(writes)
        is_checked = False
        try:
            with writes:
                for step in steps:
                    self._play(step, writes)
            is_checked = True
        finally:
            report.acknowledged += writes.acknowledged
            report.unchecked += 0 if is_checked else writes.acknowledged
            report.longest_gap_s = max(report.longest_gap_s, writes.longest_gap_s)
            report.lost += writes.lost
        if writes.lost:
            self._player.tell(f"{len(writes.lost)} acknowledged writes are lost")

    def _play(self, step: Step, writes: Writes) -> None:
        try:
            self._player.play(step, writes)
        except AdminError as error:
            if step.verb == HEAL or not self._is_lenient:
                raise AdminError(f"{step.text}: {error}") from error
            self._player.tell(f"{step.text} does not work now: {error}")
