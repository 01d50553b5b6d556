"""Handles signals during a block, so that a subcommand can end cleanly on Ctrl-C."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from threading import current_thread, main_thread

from starling.tools.lib.errors import WaitTimeoutError

_ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


@contextmanager
def if_unfinished(advice: str) -> Iterator[None]:
    """Adds advice about what the block leaves behind to Ctrl-C or a timeout. The command line prints it."""
    try:
        yield
    except (KeyboardInterrupt, WaitTimeoutError) as error:
        if advice:
            error.add_note(advice)
        raise


@contextmanager
def stop_requests() -> Iterator[Callable[[], bool]]:
    """Yields a function that returns whether SIGINT or SIGTERM has arrived during the block.

    The first signal interrupts nothing. A second one raises KeyboardInterrupt, for when stopping hangs.
    """
    received: list[int] = []

    def handle(number: int) -> None:
        received.append(number)
        if len(received) > 1:
            raise KeyboardInterrupt

    with handled((signal.SIGINT, signal.SIGTERM), handle):
        yield lambda: bool(received)


@contextmanager
def handled(numbers: Iterable[int], handler: Callable[[int], None], *, force: bool = False) -> Iterator[None]:
    """Installs a handler during the block. Without `force`, a signal that is ignored, as SIGHUP is under
    nohup, stays ignored. Outside the main thread it does nothing, since only that runs signal handlers.
    """
    before = {
        number: signal.signal(number, lambda number, _: handler(number))
        for number in (numbers if current_thread() is main_thread() else ())
        if force or signal.getsignal(number) not in (signal.SIG_IGN, None)
    }
    try:
        yield
    finally:
        for number, old in before.items():
            signal.signal(number, old)


def sigterm_as_interrupt() -> AbstractContextManager[None]:
    """Makes SIGTERM clean up and report like Ctrl-C."""
    return handled([signal.SIGTERM], lambda number: signal.default_int_handler(number, None), force=True)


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
