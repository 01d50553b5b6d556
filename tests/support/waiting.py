"""The one way for a test to wait for a condition in real time, and to repeat something meanwhile."""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from starling.tools.lib.client.waiting import wait_until


def until[T](
    what: str, holds: Callable[[], T], timeout_s: float = 60.0, *, pause_s: float = 0.0, despite: Any = ()
) -> T:
    """Polls `holds` until it returns a true value, and returns that value.

    Raises WaitTimeoutError, which names `what`, on timeout. `pause_s` adds to the time between polls, for
    conditions that are costly to check. The exceptions in `despite` mean "not yet". If a callback can
    describe what is still missing, pass it to wait_until() directly, which puts the description in the error.
    """
    results: list[T] = []
    polls = itertools.count()

    def missing() -> str:
        if next(polls) and pause_s:
            time.sleep(pause_s)
        try:
            results[:] = [holds()]
        except despite as error:
            return repr(error)
        return "" if results[0] else "not yet"

    wait_until(what, missing, timeout_s)
    return results[0]


@contextmanager
def repeating(call: Callable[[], object], pause_s: float = 0.0) -> Iterator[None]:
    """Calls a function over and over in a thread. If that fails, the end of the block raises its error."""
    stopping = threading.Event()

    def run() -> None:
        while not stopping.wait(pause_s):
            call()

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(run)
        try:
            yield
        finally:
            stopping.set()
            running.result()
