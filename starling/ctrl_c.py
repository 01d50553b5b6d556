"""Makes Ctrl-C end the `starling` program with exit code 130 and without a traceback.

Within interruptible(), it raises KeyboardInterrupt. At start-up and exit there is nothing to clean up, so it
ends the process at once. The package imports this module first, because its other imports take time and
precede the entry point. A program that uses Starling as a library keeps its own handler.
"""

import os
import signal
import sys
from collections.abc import Callable
lazy import threading

EXIT_CODE = 130
_REPEAT_AFTER_S = 0.05


class _Handler:
    raises = False
    has_fired = False

    def __call__(self, _number: int, _frame: object) -> None:
        if not self.raises:
            os._exit(EXIT_CODE)
        self.has_fired = True
        raise KeyboardInterrupt


_handler = _Handler()


def interruptible(run: Callable[[], int]) -> int:
    """Returns the exit code of `run`, or EXIT_CODE if Ctrl-C has made it raise anything."""
    if signal.getsignal(signal.SIGINT) is _handler:
        _install_hooks()
    try:
        try:
            _handler.raises = True
            return run()
        finally:
            _handler.raises = False
    except BaseException as error:
        # Interrupted imports, locks and cleanups raise errors of their own.
        if _handler.has_fired or _follows_interrupt(error):
            return EXIT_CODE
        raise


def _follows_interrupt(error: BaseException | None) -> bool:
    return error is not None and (
        isinstance(error, KeyboardInterrupt) or _follows_interrupt(error.__context__)
    )


def _install_hooks() -> None:
    def in_finalizer(failure: sys.UnraisableHookArgs) -> None:
        if failure.exc_type is KeyboardInterrupt:  # Python discards it, so the program would carry on.
            threading.Timer(
                _REPEAT_AFTER_S, signal.pthread_kill, (threading.get_ident(), signal.SIGINT)
            ).start()
        elif not _handler.has_fired:
            sys.__unraisablehook__(failure)

    def in_thread(failure: threading.ExceptHookArgs) -> None:
        if not _handler.has_fired:  # The cleanup closes the sockets and files of running threads.
            threading.__excepthook__(failure)

    sys.unraisablehook, threading.excepthook = in_finalizer, in_thread


def _is_starling_program() -> bool:
    program = sys.argv[0] if sys.argv else ""
    if program == "-m":
        return "starling.tools.cli" in sys.orig_argv
    return program.rpartition("/")[2] == "starling"


if _is_starling_program() and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
    signal.signal(signal.SIGINT, _handler)
