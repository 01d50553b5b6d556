"""Asks the operator when to switch, while the import goes on."""

from __future__ import annotations

import select
import sys
import time
from collections.abc import Callable

from starling.tools.importing.copying import timed
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError

_FOLLOW_S = 0.1
_ASK_EVERY_S = 30.0
_STALL_S = 1.0


def await_operator(drain: Callable[[], object], lag: Callable[[], str], obstacle: Callable[[], str]) -> None:
    while True:
        say(f"Following the source: {lag()}. Ctrl-C cancels the import.")
        say("Stop the source's writes and switch to the target now? [y/N]")
        if not _follow_until_input(drain):
            continue
        if not (answer := sys.stdin.readline()):
            raise AdminError("the input has ended before the switch was confirmed")
        if answer.strip().lower() in ("y", "yes"):
            if not (reason := obstacle()):
                return
            say(f"Cannot switch yet: {reason}.")


def _follow_until_input(drain: Callable[[], object]) -> bool:
    """Returns False if the question is due again: its lag is old, or a stall has printed messages."""
    ends_s = time.monotonic() + _ASK_EVERY_S
    while not select.select([sys.stdin], [], [], _FOLLOW_S)[0]:
        if timed(drain) > _STALL_S or time.monotonic() > ends_s:
            return False
    return True
