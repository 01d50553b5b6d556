"""Waits for what the nodes take their time over."""

from __future__ import annotations

import time
from collections.abc import Callable

from starling.tools.admin.client import AdminError, ServerError

_POLL_S = 0.02
_TELL_AFTER_S = 2.0
_TELL_EVERY_S = 5.0
_PAUSES = 9
"""So many times as long as it computes, it pauses: nodes of this machine need the processor to get ready."""


class WaitTimeoutError(AdminError):
    """It took too long."""


def wait_until(
    what: str, missing: Callable[[], str], timeout_s: float, report: Callable[[str], None] | None = None
) -> None:
    """Polls until `missing` has nothing more to name; a node that still loads its data is asked again. Raises
    WaitTimeoutError with what it last named, and what `missing` raises. `report` is for who watches: it is called
    when that takes long."""
    deadline_s = time.monotonic() + timeout_s
    tell_at_s = time.monotonic() + _TELL_AFTER_S
    begun_s = time.thread_time()
    while reason := _unless_loading(missing):
        if time.monotonic() > deadline_s:
            raise WaitTimeoutError(f"waited {timeout_s:.0f} s in vain for {what}: {reason}")
        if report is not None and time.monotonic() >= tell_at_s:
            report(f"waiting for {what}: {reason}")
            tell_at_s = time.monotonic() + _TELL_EVERY_S
        time.sleep(max(_POLL_S, _PAUSES * (time.thread_time() - begun_s)))
        begun_s = time.thread_time()


def _unless_loading(missing: Callable[[], str]) -> str:
    try:
        return missing()
    except ServerError as error:
        if error.code != "LOADING":
            raise
        return str(error)
