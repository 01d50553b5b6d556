"""Logs each problem of an archiver once, when it begins and when it ends."""

from __future__ import annotations

from starling.tools.lib.archives.catalog import now_ms, show_time
from starling.tools.lib.console.output import say


class WarningLog:
    def __init__(self) -> None:
        self._current: dict[str, str] = {}

    def report(self, topic: str, text: str) -> None:
        """An empty text means that all is well."""
        before, self._current[topic] = self._current.get(topic, ""), text
        if text and text != before:
            self.warn(text)
        elif before and not text:
            say(f"{show_time(now_ms())} resolved: {before}")

    def warn(self, text: str) -> None:
        say(f"{show_time(now_ms())} warning: {text}")
