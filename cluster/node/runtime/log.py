"""Log lines in Redis's format: `7:M 21 Nov 2026 02:20:01.123 * Ready to accept connections`."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from datetime import datetime
from itertools import accumulate

from starling.cluster.spec.options import ServerOptions

LEVELS = ("debug", "verbose", "notice", "warning", "nothing")
_MARKS = dict(zip(LEVELS, ".-*#", strict=False))
_ROLES = {"C": "RDB/AOF", "M": "primary", "S": "replica"}
_LINE_CHARACTERS_MAX = 1024
_TAIL_CHARACTERS_MAX = 4096
_QUOTES_DATA = re.compile(r"Traceback|Unhandled error|^  |Failed to apply|\b[Kk]ey [b'\"]")
"""Matches the log entries whose quoted text may be a key or a value."""
_QUOTED = re.compile(r"""(?<![\w.>])(?<!File )b?['"].*""")
"""Matches from a line's first quote to its end, because the data may itself contain quotes."""


def _shortened(text: str) -> list[str]:
    """Returns an entry's first line and as many of its last as fit, since a traceback ends with its cause."""
    first, *rest = (line[:_LINE_CHARACTERS_MAX] for line in text.split("\n"))
    sizes = accumulate(len(line) + 2 for line in reversed(rest))
    omitted = sum(size > _TAIL_CHARACTERS_MAX for size in sizes)
    return [first, *(["..."] if omitted else []), *rest[omitted:]]


class Log:
    """The server log, from `level` up. `role` is C (child, or not started), M (primary) or S (replica)."""

    def __init__(
        self,
        write: Callable[[str], None],
        unix_ms: Callable[[], int],
        pid: int,
        forward: Callable[[str, str], None] | None = None,
    ) -> None:
        self._write = write
        self._unix_ms = unix_ms
        self.pid = pid
        self.role = "C"
        self.level = "notice"
        self._format = self._timestamp_format = "legacy"
        self._hides_data = False
        self._forward = forward
        """A callback that also receives each line's level and text, for syslog."""

    def configure(self, options: ServerOptions) -> None:
        """Applies the directives for the log's level and format."""
        self.level = options.loglevel
        self._format, self._timestamp_format = options.log_format, options.log_timestamp_format
        self._hides_data = options.hide_user_data_from_log

    def __call__(self, level: str, text: str) -> None:
        """Writes a line; `level` is debug, verbose, notice or warning."""
        if LEVELS.index(level) < LEVELS.index(self.level):
            return
        if self._hides_data and _QUOTES_DATA.search(text):
            text = _QUOTED.sub("*redacted*", text)
        # Escape line breaks, so that client-supplied text cannot forge log lines.
        shown = "\\n".join(_shortened(text.replace("\r", "\\r")))
        self._write(self._line(level, shown))
        if self._forward is not None:
            self._forward(level, shown)

    def _line(self, level: str, text: str) -> str:
        timestamp = self._timestamp()
        if self._format == "legacy":
            return f"{self.pid}:{self.role} {timestamp} {_MARKS[level]} {text}"
        role, level = _ROLES[self.role], "info" if level == "verbose" else level
        if self._format == "json":
            fields = {"pid": self.pid, "role": role, "timestamp": timestamp, "level": level, "message": text}
            return json.dumps(fields, separators=(",", ":"))
        message = json.dumps(text, ensure_ascii=False)
        return f'pid={self.pid} role={role} timestamp="{timestamp}" level={level} message={message}'

    def _timestamp(self) -> str:
        now_ms = self._unix_ms()
        if self._timestamp_format == "milliseconds":
            return str(now_ms)
        moment = datetime.fromtimestamp(now_ms // 1000).replace(microsecond=now_ms % 1000 * 1000)
        if self._timestamp_format == "iso8601":
            return moment.astimezone().isoformat(timespec="milliseconds")
        return f"{moment:%d %b %Y %H:%M:%S}.{now_ms % 1000:03d}"


class Throttle:
    """Writes at most one log line per interval, and reports how many were suppressed."""

    def __init__(self, log: Log, now_ms: Callable[[], int], interval_ms: int = 1000) -> None:
        self._log = log
        self._now_ms = now_ms
        self._interval_ms = interval_ms
        self._last_ms = -interval_ms
        self._suppressed = 0

    def __call__(self, level: str, text: str) -> None:
        now_ms = self._now_ms()
        if now_ms - self._last_ms < self._interval_ms:
            self._suppressed += 1
            return
        more = f" ({self._suppressed} more since the last such line)" if self._suppressed else ""
        self._last_ms, self._suppressed = now_ms, 0
        self._log(level, text + more)
