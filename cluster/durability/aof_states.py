"""The states of the AOF, and the one value that says when it is fsynced."""

from __future__ import annotations

from enum import StrEnum, auto
from typing import Any, Final


class Policy(StrEnum):
    NO = auto()
    """The file is written before the replies are sent, and the operating system decides when to sync it."""
    EVERYSEC = auto()
    """It is also fsynced once a second."""
    PAUSED = auto()
    """`always`, while `no-appendfsync-on-rewrite` applies. Replies wait only for the write."""
    ALWAYS = auto()
    """A thread writes and fsyncs all that has collected, and replies wait for that."""


class State(StrEnum):
    OFF = auto()
    NO_BASE = auto()
    """The first base file is not written yet, so a restart would not load the new writes."""
    DROPPED = auto()
    """The same after a fault. The old files remain a valid copy of older data."""
    ON = auto()
    FAILING = auto()
    """A write has failed. The buffer still has its bytes, and they are written again."""
    SUSPECT = auto()
    """An fsync has failed for bytes that have left the buffer. The kernel may have dropped those pages, and
    would then report success for the next fsync, so only a rewrite restores them.
    """


class Event(StrEnum):
    ENABLE = auto()
    """The AOF must begin with a new base file."""
    OPEN = auto()
    """The files hold the data in memory, as after loading them."""
    WRITE = auto()
    STORE = auto()
    SYNC = auto()
    CUT = auto()
    """Like the three before it, the job of that name has succeeded."""
    WRITE_FAIL = auto()
    SYNC_FAIL = auto()
    GIVE_UP = auto()
    CLOSE = auto()


NO, EVERYSEC, PAUSED, ALWAYS = Policy
_NO, _EVERYSEC, _PAUSED, _ALWAYS = Policy
"""C variables in the compiled build."""
OFF, NO_BASE, DROPPED, ON, FAILING, SUSPECT = State
WITH_BASE: Final = frozenset((ON, FAILING, SUSPECT))
WITH_ERROR: Final = frozenset((DROPPED, FAILING, SUSPECT))
"""In these states, a primary refuses writes."""

# fmt: off
_ROWS: Final = {
    #         ENABLE   OPEN  WRITE    STORE    SYNC     CUT   WRITE_FAIL SYNC_FAIL GIVE_UP  CLOSE
    OFF:     (NO_BASE, ON,   None,    None,    None,    None, None,      None,     None,    OFF),
    NO_BASE: (NO_BASE, ON,   NO_BASE, NO_BASE, None,    ON,   NO_BASE,   None,     DROPPED, OFF),
    DROPPED: (DROPPED, ON,   DROPPED, DROPPED, None,    ON,   DROPPED,   None,     DROPPED, OFF),
    ON:      (NO_BASE, None, ON,      ON,      ON,      ON,   FAILING,   SUSPECT,  DROPPED, OFF),
    FAILING: (NO_BASE, None, ON,      ON,      FAILING, ON,   FAILING,   SUSPECT,  DROPPED, OFF),
    SUSPECT: (NO_BASE, None, SUSPECT, None,    ON,      ON,   SUSPECT,   SUSPECT,  DROPPED, OFF),
}
# fmt: on
TRANSITIONS: Final = {
    state: {event: after for event, after in zip(Event, row, strict=True) if after is not None}
    for state, row in _ROWS.items()
}
"""An event that is missing here is an internal error."""


def policy_of(settings: dict[str, Any], has_child: bool) -> Policy:
    """`settings` is vars(options), which is cheaper to read than attributes, and never outdated."""
    name: str = settings["appendfsync"]
    is_paused = has_child and settings["no_appendfsync_on_rewrite"]
    if name[0] == "a":  # Compiled code compares a character without a call.
        # Write acks count on the disk, so they allow no pause.
        has_acks = is_paused and settings["cluster_enabled"] and settings["cluster_write_acks"] != 0
        return _PAUSED if is_paused and not has_acks else _ALWAYS
    return _EVERYSEC if name[0] == "e" and not is_paused else _NO


def delays_replies(policy: Policy) -> bool:
    return policy is _ALWAYS or policy is _PAUSED
