"""The states of a client connection's input side, and all transitions between them."""

from __future__ import annotations

from enum import IntEnum, auto
from typing import Final


class State(IntEnum):
    NEW = 0
    OPEN = auto()
    """Requests run as they arrive."""
    WAITING = auto()
    """A request waits for something that Redis would finish before it read on."""
    BLOCKED = auto()
    """A request blocks as it would in Redis."""
    ENDED = auto()
    """The input has ended, and the requests before its end still run."""
    ENDED_WAITING = auto()
    CLOSING = auto()
    """No more requests run. The replies to those that did are still delivered."""
    CLOSED = auto()


class Event(IntEnum):
    ADMIT = 0
    WAIT = auto()
    BLOCK = auto()
    REPLY = auto()
    """The request that waited has its reply."""
    END = auto()
    """The client has shut down its sending side, closed the connection or reset it."""
    STOP = auto()
    """The last request of an ended input, QUIT, a protocol error, CLIENT KILL or a shutdown."""
    FREE = auto()
    """The link has closed, and no reply is pending."""


TRANSITIONS: Final[dict[State, dict[Event, State]]] = {
    State.NEW: {Event.ADMIT: State.OPEN, Event.FREE: State.CLOSED},
    State.OPEN: {
        Event.WAIT: State.WAITING,
        Event.BLOCK: State.BLOCKED,
        Event.END: State.ENDED,
        Event.STOP: State.CLOSING,
    },
    State.WAITING: {
        Event.BLOCK: State.BLOCKED,
        Event.REPLY: State.OPEN,
        Event.END: State.ENDED_WAITING,
        Event.STOP: State.CLOSING,
    },
    # The end cancels a blocked command, which could otherwise pop an element that nobody receives.
    State.BLOCKED: {
        Event.WAIT: State.WAITING,
        Event.REPLY: State.OPEN,
        Event.END: State.CLOSING,
        Event.STOP: State.CLOSING,
    },
    State.ENDED: {Event.WAIT: State.ENDED_WAITING, Event.BLOCK: State.CLOSING, Event.STOP: State.CLOSING},
    State.ENDED_WAITING: {Event.BLOCK: State.CLOSING, Event.REPLY: State.ENDED, Event.STOP: State.CLOSING},
    State.CLOSING: {Event.FREE: State.CLOSED},
    State.CLOSED: {},
}
"""Any other event leaves the state as it is."""

NEXT_STATES: Final = tuple(
    tuple(int(TRANSITIONS[state].get(event, state)) for event in Event) for state in State
)
"""The same table, indexed by state and event."""
