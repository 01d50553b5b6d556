"""Polls until the nodes of a cluster reach an expected state."""

from __future__ import annotations

import time
from collections.abc import Callable

from starling.tools.admin.client import AdminError, ServerError

_POLL_S = 0.02
_REPORT_AFTER_S = 2.0
_REPORT_EVERY_S = 5.0
_SLEEP_FACTOR = 9
"""Between polls, wait_until() sleeps this many times the CPU time of the last poll, to leave the CPU to nodes
on the same machine.
"""


class WaitTimeoutError(AdminError):
    """The condition of wait_until() was not met in time."""


def wait_until(
    what: str, missing: Callable[[], str], timeout_s: float, report: Callable[[str], None] | None = None
) -> None:
    """Polls the `missing` callback, which describes what is still missing, until it returns "".

    A LOADING error from a node is retried; other exceptions propagate. Raises WaitTimeoutError with the last
    description on timeout. During a long wait, the `report` callback receives progress messages.
    """
    deadline_s = time.monotonic() + timeout_s
    report_at_s = time.monotonic() + _REPORT_AFTER_S
    begun_s = time.thread_time()
    while reason := _unless_loading(missing):
        if time.monotonic() > deadline_s:
            raise WaitTimeoutError(f"timed out after {timeout_s:.0f} s waiting for {what}: {reason}")
        if report is not None and time.monotonic() >= report_at_s:
            report(f"waiting for {what}: {reason}")
            report_at_s = time.monotonic() + _REPORT_EVERY_S
        time.sleep(max(_POLL_S, _SLEEP_FACTOR * (time.thread_time() - begun_s)))
        begun_s = time.thread_time()


def _unless_loading(missing: Callable[[], str]) -> str:
    try:
        return missing()
    except ServerError as error:
        if error.code != "LOADING":
            raise
        return str(error)
