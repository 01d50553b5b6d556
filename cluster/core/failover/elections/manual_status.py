"""The phases of a manual failover (manual.py), on the replica and on its primary."""

from __future__ import annotations

from enum import StrEnum, auto

from starling.cluster.core.data.machine import Machine


class ManualPhase(StrEnum):
    IDLE = auto()
    AWAITING_OFFSET = auto()
    """The replica has asked its primary to pause writes."""
    CATCHING_UP = auto()
    CAUGHT_UP = auto()
    """The replica has all writes, and stands for election."""
    FORCED = auto()
    """The replica stands for election without its primary's offset."""
    PAUSED = auto()
    """The primary has paused writes."""


class ManualEvent(StrEnum):
    START = auto()
    FORCE = auto()
    PAUSE = auto()
    RECEIVE_OFFSET = auto()
    REACH_OFFSET = auto()
    END = auto()


IDLE, AWAITING_OFFSET, CATCHING_UP, CAUGHT_UP, FORCED, PAUSED = ManualPhase
START, FORCE, PAUSE, RECEIVE_OFFSET, REACH_OFFSET, END = ManualEvent

TRANSITIONS = {
    IDLE: {START: AWAITING_OFFSET, FORCE: FORCED, PAUSE: PAUSED, END: IDLE},
    AWAITING_OFFSET: {RECEIVE_OFFSET: CATCHING_UP, END: IDLE},
    CATCHING_UP: {REACH_OFFSET: CAUGHT_UP, END: IDLE},
    CAUGHT_UP: {END: IDLE},
    FORCED: {RECEIVE_OFFSET: FORCED, END: IDLE},
    PAUSED: {RECEIVE_OFFSET: PAUSED, END: IDLE},
}


class ManualFailoverStatus(Machine[ManualPhase, ManualEvent]):
    """The progress of a manual failover. Only ManualFailover changes it."""

    def __init__(self) -> None:
        super().__init__(TRANSITIONS)
        self.ends_ms = 0
        """When a pending failover times out."""
        self.is_chosen = False
        """Whether the primary itself asked for the failover, after restarting with older data than ours."""

    @property
    def is_pending(self) -> bool:
        return self.phase is not IDLE

    @property
    def can_start(self) -> bool:
        """Whether this replica may start its election now, although its primary is not FAIL."""
        return self.phase is CAUGHT_UP or self.phase is FORCED
