"""The phases of an import, and all transitions between them.

The two sides never both accept writes. The target refuses them from WRITE until OPEN, and the source from
CLOSE on. A run can be killed in any phase, so the next one learns in RESUME how far it had come.
"""

from __future__ import annotations

from enum import Enum, StrEnum, auto
from typing import Final


class Phase(Enum):
    CHECK = auto()
    """Reads both sides, warns, and asks the operator."""
    RESUME = auto()
    """Begins an attempt, with new connections to the target. It decides whether an earlier copy stands."""
    RECEIVE = auto()
    """Gets a snapshot of each source shard that is not copied yet, and checks that the target can hold it."""
    WRITE = auto()
    """Empties the target, which then refuses writes. It writes those snapshots, and reads them back."""
    FOLLOW = auto()
    """Applies the streams until the target and its replicas have caught up."""
    BUILD = auto()
    """Waits for the target's search indexes."""
    WAIT = auto()
    """Waits for the operator, and for each node that the switch needs."""
    CLOSE = auto()
    """Stops the source's writes, and applies and verifies the rest of the streams."""
    OPEN = auto()
    """Marks all shards complete, and only then lets any accept writes."""
    FINISH = auto()
    """Copies the last settings, and reports the way back."""
    UNDO = auto()
    """Ends a rehearsal: estimates the pause, and empties the target."""
    DONE = auto()


class Event(Enum):
    NEXT = auto()
    KEEP_COPY = auto()
    """An earlier attempt or run has copied everything, and the source has stayed closed since."""
    REHEARSE = auto()
    SOURCE_FAILED = auto()
    """The copy stays. A shard whose stream cannot resume is copied again."""
    TARGET_LAGS = auto()
    """The switch was given up for a slow replica, and the source accepts writes again."""
    TARGET_FAILED = auto()
    """A successor may lack any of the last commands, which cannot be sent twice. So the copy starts again."""


_RETRY: Final = {Event.TARGET_FAILED: Phase.RESUME}
_RECOVER: Final = {**_RETRY, Event.SOURCE_FAILED: Phase.RECEIVE, Event.TARGET_LAGS: Phase.RECEIVE}

TRANSITIONS: Final[dict[Phase, dict[Event, Phase]]] = {
    Phase.CHECK: {Event.NEXT: Phase.RESUME},
    Phase.RESUME: {
        Event.NEXT: Phase.RECEIVE,
        Event.KEEP_COPY: Phase.OPEN,
        Event.SOURCE_FAILED: Phase.RESUME,
        **_RETRY,
    },
    Phase.RECEIVE: {Event.NEXT: Phase.WRITE, **_RECOVER},
    Phase.WRITE: {Event.NEXT: Phase.FOLLOW, **_RECOVER},
    Phase.FOLLOW: {Event.NEXT: Phase.BUILD, **_RECOVER},
    Phase.BUILD: {Event.NEXT: Phase.WAIT, Event.REHEARSE: Phase.UNDO, **_RECOVER},
    Phase.WAIT: {Event.NEXT: Phase.CLOSE, **_RECOVER},
    Phase.CLOSE: {Event.NEXT: Phase.OPEN, **_RECOVER},
    Phase.OPEN: {Event.NEXT: Phase.FINISH, **_RETRY},
    Phase.FINISH: {Event.NEXT: Phase.DONE},
    Phase.UNDO: {Event.NEXT: Phase.DONE, **_RECOVER},
}
"""Any other event ends the import with its error."""


class Effect(StrEnum):
    """What this run has done to the target. Each value says that after a failure."""

    NONE = ""
    COPYING = "The target keeps its partial copy and refuses writes. The import can be run again"
    EMPTIED = "The target is empty again. The import can be run again"
    OPENING = "The source refuses writes, and the target may too. Run the import again to finish"
    OPEN = "The target has all the data and accepts writes"
