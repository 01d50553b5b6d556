"""Polls until the nodes of a cluster reach an expected state."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress

from starling.tools.lib.client.connection import Client, LoadingError, ServerError, info, show
from starling.tools.lib.errors import AdminError, WaitTimeoutError

LOAD_STALL_S = 60.0
"""when_loaded() gives up on a node whose load makes no progress for this long."""
_POLL_S = 0.02
_REPORT_AFTER_S = 2.0
_REPORT_EVERY_S = 5.0
_SLEEP_FACTOR = 9
"""Between polls, wait_until() sleeps this many times the CPU time of the last poll, to leave the CPU to nodes
on the same machine.
"""


def wait_until(
    what: str, missing: Callable[[], str], timeout_s: float, report: Callable[[str], None] | None = None
) -> None:
    """Polls the `missing` callback, which describes what is still missing, until it returns "".

    A LOADING error from a node is retried; other exceptions propagate. Time in which a node's load advances
    does not count toward the timeout, since it grows with the data. Raises WaitTimeoutError with the last
    description on timeout. During a long wait, the `report` callback receives progress messages.
    """
    deadline_s = time.monotonic() + timeout_s
    report_at_s = time.monotonic() + _REPORT_AFTER_S
    begun_s = time.thread_time()
    last_position, advanced_s = "", 0.0
    while True:
        reason, position = _poll(missing)
        if not reason:
            return
        now_s = time.monotonic()
        if position != last_position:
            deadline_s += now_s - advanced_s if last_position else 0.0
            last_position, advanced_s = position, now_s
        if now_s > deadline_s:
            raise WaitTimeoutError(f"timed out after {timeout_s:.0f} s waiting for {what}: {reason}")
        if report is not None and now_s >= report_at_s:
            report(f"waiting for {what}: {reason}")
            report_at_s = now_s + _REPORT_EVERY_S
        time.sleep(max(_POLL_S, _SLEEP_FACTOR * (time.thread_time() - begun_s)))
        begun_s = time.thread_time()


def clock_s() -> float:
    """Returns the time on the clock of wait_until(), which the simulator replaces."""
    return time.monotonic()


def sleep_unless(should_stop: Callable[[], bool], duration_s: float) -> None:
    """Sleeps for `duration_s`, or until `should_stop` returns True."""
    end_s = time.monotonic() + duration_s
    while time.monotonic() < end_s and not should_stop():
        time.sleep(_POLL_S)


def await_result[T](
    what: str,
    call: Callable[[], T],
    is_temporary: Callable[[AdminError], bool],
    timeout_s: float,
    report: Callable[[str], None] | None,
) -> T:
    """Like wait_until(), but returns the result of `call`, which is repeated after a temporary error."""
    results: list[T] = []

    def attempt() -> str:
        try:
            results.append(call())
        except AdminError as error:
            if not is_temporary(error):
                raise
            return str(error)
        return ""

    wait_until(what, attempt, timeout_s, report)
    return results[0]


def when_loaded[T](call: Callable[[], T], report: Callable[[str], None] | None = None) -> T:
    """Returns the result of `call`, which is repeated for as long as a node replies LOADING.

    Any node can reply so, after a restart or during a full sync. Raises WaitTimeoutError if the load stalls.
    """
    return await_result("a node", call, lambda _: False, LOAD_STALL_S, report)


def loaded_cluster_text(client: Client, subcommand: str) -> str:
    """Returns the reply to CLUSTER INFO or CLUSTER NODES. Raises LoadingError if the node is loading.

    A loading node answers these commands, but it is not ready, and at startup its view is still that of its
    nodes.conf.
    """
    persistence, reply = client.pipeline([("INFO", "persistence"), ("CLUSTER", subcommand)])
    if isinstance(reply, ServerError):
        raise reply
    if isinstance(persistence, bytes) and b"\nloading:1" in persistence:  # The user may lack INFO.
        raise LoadingError(client, "LOADING Redis is loading the dataset in memory")
    return str(reply.decode(errors="replace"))


def _poll(missing: Callable[[], str]) -> tuple[str, str]:
    """Returns what is still missing and, if a node is loading, a value that changes as its load advances."""
    try:
        return missing(), ""
    except ServerError as error:
        if error.code != "LOADING":
            raise
        return _load_progress(error) if isinstance(error, LoadingError) else (str(error), "")


def _load_progress(error: LoadingError) -> tuple[str, str]:
    address = show(error.client.address)
    fields: dict[str, str] = {}
    with suppress(AdminError):  # The user may lack the permission for INFO.
        fields = info(error.client, "persistence")
    loaded, total = (int(fields.get(f"loading_{name}_bytes", 0)) for name in ("loaded", "total"))
    # The size of a diskless sync is not known in advance.
    done = f"{100 * loaded // total}% of {total:,} bytes" if total else f"{loaded:,} bytes so far"
    return f"{address} is loading its data" + (f" ({done})" if loaded else ""), f"{address} {loaded}"
