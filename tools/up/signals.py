"""Handles the signals that end `starling up` or `bench`, so that none of them leaves nodes behind."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import contextmanager

from starling.tools.admin.common.interrupts import handled

_ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


@contextmanager
def signals_deferred() -> Iterator[None]:
    """Defers SIGINT, SIGTERM and SIGHUP until the block ends.

    It installs temporary handlers instead of blocking the signals, because a new node would inherit the
    signal mask.
    """
    received: list[int] = []
    try:
        with handled(_ENDING, received.append):
            yield
    finally:
        for number in received:
            signal.raise_signal(number)


@contextmanager
def interrupted_once(*, force: bool = False) -> Iterator[None]:
    """Turns the first SIGINT, SIGTERM or SIGHUP into KeyboardInterrupt. Later ones are ignored, so that they
    cannot interrupt the cleanup. `force` is as for handled().
    """
    received: list[int] = []

    def interrupt(number: int) -> None:
        received.append(number)
        if len(received) == 1:
            raise KeyboardInterrupt

    with handled(_ENDING, interrupt, force=force):
        yield
