"""The one way for a test to wait for a condition in real time."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TypeVar

from starling.tools.admin.common.waiting import wait_until

_T = TypeVar("_T")


def until(what: str, holds: Callable[[], _T], timeout_s: float = 60.0, *, pause_s: float = 0.0) -> _T:
    """Polls `holds` until it returns a true value, and returns that value.

    Raises WaitTimeoutError, which names `what`, on timeout. `pause_s` adds to the time between polls, for
    conditions that are costly to check. If a callback can describe what is still missing, pass it to
    wait_until() directly, which puts the description in the error.
    """
    results: list[_T] = []

    def missing() -> str:
        if results and pause_s:
            time.sleep(pause_s)
        results[:] = [holds()]
        return "" if results[0] else "not yet"

    wait_until(what, missing, timeout_s)
    return results[0]
