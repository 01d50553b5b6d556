"""Logs each problem of an archiver once, when it begins and when it ends."""

from __future__ import annotations

from collections.abc import Callable

from starling.tools.lib.archiver.clock import Clock
from starling.tools.lib.archives.catalog import show_time


class WarningLog:
    def __init__(self, say: Callable[[str], None], clock: Clock) -> None:
        self._say, self._clock = say, clock
        self._current: dict[str, str] = {}

    def report(self, topic: str, text: str) -> None:
        """An empty text means that all is well."""
        before, self._current[topic] = self._current.get(topic, ""), text
        if text and text != before:
            self.warn(text)
        elif before and not text:
            self._say(f"{show_time(self._clock.time_ms)} resolved: {before}")

    def warn(self, text: str) -> None:
        self._say(f"{show_time(self._clock.time_ms)} warning: {text}")
