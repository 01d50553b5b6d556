"""Builds the timeline shown for a failed test: the injected faults, merged with the nodes' events."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from pathlib import Path

from starling.tools.lib.monitoring.timeline import (
    ClusterEvent,
    EventFormatter,
    Observation,
    Timeline,
    describe_event,
)

_LINE = re.compile(r"\d+:[A-Z] (\d\d) (\w{3}) (\d{4}) ([\d:.]{12}) . (.*)")
_MONTHS = "JanFebMarAprMayJunJulAugSepOctNovDec"
"""The month abbreviations in log timestamps. They are parsed by hand, because strptime depends on the
locale.
"""
_ABOUT_THE_CLUSTER = re.compile(
    r"cluster|fail|elect|epoch|slot|vote|quorum|reachable|primary|master|replica|ready to accept",
    re.IGNORECASE,
)
_LINES_MAX = 200


class EventLog:
    """Collects the faults that a test injects and the nodes' log lines, to show as a timeline if the test
    fails.

    The timeline starts at the last call of begin().
    """

    def __init__(self) -> None:
        self._faults: list[tuple[datetime, str]] = []
        self._begun_at = datetime.now()
        self._begun: dict[Path, int] = {}

    def begin(self) -> None:
        """Starts a new timeline, discarding everything recorded so far."""
        self._faults.clear()
        self._begun_at = datetime.now()
        self._begun = {log: log.stat().st_size for log in self._begun}

    def add_node_log(self, log: Path) -> None:
        """Adds a node's log file. The name of its directory is used as the node's name."""
        self._begun.setdefault(log, 0)

    def note(self, fault: str) -> None:
        """Records an action of the test, such as killing a node."""
        self._faults.append((datetime.now(), f"test: {fault}"))

    def format_events(self, reports: Iterable[Observation], names: Mapping[str, str]) -> str:
        """Merges the injected faults with `reports`, the nodes' records of failures, elections and slot
        moves, and returns the most recent ones as text in the format of `starling events`.

        `names` maps node ids to ports.
        """
        # Include events from earlier tests for deduplication: a restarted node reports old events as new.
        events = [(event, describe_event(event, names)) for event in Timeline().add(reports)]
        faults = [(ClusterEvent({"time": int(at.timestamp() * 1000)}), fault) for at, fault in self._faults]
        begun_ms = int(self._begun_at.timestamp() * 1000)
        found = sorted(faults + events, key=lambda each: each[0].fields["time"])
        formatter = EventFormatter()
        recent = [each for each in found if each[0].fields["time"] >= begun_ms]
        lines = [line for each in recent for line in formatter.lines(*each)]
        return "\n".join(lines[-_LINES_MAX:])

    def text(self, lines_max: int = _LINES_MAX) -> str:
        """Formats the most recent faults and cluster-related log lines, in time order."""
        faults = [(at.isoformat(" ", "milliseconds"), fault) for at, fault in self._faults]
        found = sorted([*faults, *(line for log in self._begun for line in self._lines(log))])
        return "\n".join(f"{at[11:]} {line}" for at, line in found[-lines_max:])

    def _lines(self, log: Path) -> Iterator[tuple[str, str]]:
        with log.open("rb") as file:
            file.seek(self._begun[log])
            text = file.read().decode(errors="replace")
        for day, month, year, time, line in _LINE.findall(text):
            if _ABOUT_THE_CLUSTER.search(line):
                number = _MONTHS.index(month) // 3 + 1
                yield f"{year}-{number:02}-{day} {time}", f"{log.parent.name}: {line}"
