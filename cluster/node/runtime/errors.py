"""Keeps an exception in a timer, job or callback from stopping other work, and reports it."""

from __future__ import annotations

import errno
import os
import traceback
from collections.abc import Callable
from typing import Final

from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World

RESOURCE_ERRORS: Final = (OSError, MemoryError)
"""The exceptions that an I/O call raises on a disk error, or when file descriptors or memory run out."""

LOG_INTERVAL_MS = 10_000
_FRAMES_MAX = 20
_SHORTAGES = frozenset((errno.EMFILE, errno.ENFILE, errno.ENOMEM))


def error_text(error: BaseException) -> str:
    """The strerror() text of an exception, without a file name; never empty."""
    if isinstance(error, MemoryError):
        return os.strerror(errno.ENOMEM)
    text = error.strerror if isinstance(error, OSError) else ""
    return text or str(error) or type(error).__name__


def is_shortage(error: BaseException) -> bool:
    """Whether descriptors or memory ran out. Unlike a disk error, that ends when the load drops."""
    return isinstance(error, MemoryError) or (isinstance(error, OSError) and error.errno in _SHORTAGES)


def run_guarded(world: World, where: str, step: Callable[[], object]) -> bool:
    """Runs `step` and reports an exception instead of raising it. Returns whether the step completed."""
    try:
        step()
    except Exception as error:
        world.report_error(where, error)
        return False
    return True


class ErrorLog:
    """Counts unexpected exceptions and logs their tracebacks. Each combination of origin (such as one cron
    task) and exception type is logged at most once per LOG_INTERVAL_MS, so that a recurring error does not
    hide a different one.
    """

    def __init__(self, log: Log, now_ms: Callable[[], int]) -> None:
        self._log = log
        self._now_ms = now_ms
        self.count = 0
        self._logged: dict[tuple[str, type[Exception]], tuple[int, int]] = {}
        """Maps (where an exception was caught, its type) to the time when it was last logged and the number
        of repeats suppressed since.
        """

    def report(self, where: str, error: Exception) -> None:
        """Counts an exception from the timer, job or callback `where`, and logs it within the rate limit."""
        self.count += 1
        kind, now_ms = (where, type(error)), self._now_ms()
        logged_ms, skipped = self._logged.get(kind, (now_ms - LOG_INTERVAL_MS, 0))
        if now_ms - logged_ms < LOG_INTERVAL_MS:
            self._logged[kind] = (logged_ms, skipped + 1)
            return
        self._logged[kind] = (now_ms, 0)
        more = f" ({skipped} more since the last report)" if skipped else ""
        self._log("warning", f"Unhandled error in {where}: {error!r}{more}")
        for line in "".join(traceback.format_exception(error, limit=-_FRAMES_MAX)).splitlines():
            self._log("warning", f"  {line}")
