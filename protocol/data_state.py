"""The state of a node's copy of its shard's data, with its transitions and its ordering.

Elections, restarts, stale reads, INFO and readiness all ask this state, so they cannot disagree about a copy.
position.py combines it with replication offsets to choose the better of two copies.
"""

from __future__ import annotations

from enum import Enum, IntEnum, auto
from typing import Final


class DataState(IntEnum):
    """From the least to the most trusted. Replicas send these numbers in their handshake."""

    LOADING = 10
    """The data has been dropped for a full sync that is not loaded yet."""
    EMPTY = 20
    """The node has no data of its shard. It may have the keys of another one."""
    TORN = 30
    """The data has half of a stuck script, and is kept only in case no better copy is left."""
    DAMAGED = 40
    """The data differs from what was written, as when the AOF has a wrong checksum."""
    SUSPECT = 50
    """The data is intact, but may be of any age: a snapshot after a crash, or an old copy of the files."""
    RESTORED = 60
    """The data comes from the AOF of the last run, which may lack the last acknowledged writes."""
    DIVERGED = 70
    """The replica could not apply a command, and has acknowledged nothing since."""
    PROVEN = 80
    """The data comes from files that are proven to have every write that this node has acknowledged."""
    BEHIND = 90
    """The replica was current. It has lost its link since, or is catching up."""
    CURRENT = 100
    """The node is a primary that may serve its data, or a replica that has caught up with its primary."""

    @property
    def label(self) -> str:
        return self.name.lower()

    @property
    def is_complete(self) -> bool:
        """Whether the data has every write that this node has acknowledged."""
        return self >= DIVERGED

    @property
    def is_flawed(self) -> bool:
        """Whether the data differs from what its replication offset stands for."""
        return self in (TORN, DAMAGED, DIVERGED)

    @property
    def is_discarded(self) -> bool:
        """Whether the data must be neither served nor saved."""
        return self in DISCARDED


LOADING, EMPTY, TORN, DAMAGED, SUSPECT, RESTORED, DIVERGED, PROVEN, BEHIND, CURRENT = DataState
DISCARDED = (LOADING, TORN)


class DataEvent(Enum):
    SERVE = auto()
    """The node is promoted, or is a restarted primary that has found no better copy."""
    CATCH_UP = auto()
    """The replica reaches the offset that its primary had when it began to catch up."""
    FALL_BEHIND = auto()
    DOUBT = auto()
    """The node may lack any number of writes, even acknowledged ones."""
    CHANGE_SHARD = auto()
    FAIL_TO_APPLY = auto()
    ABANDON_SCRIPT = auto()
    DROP = auto()
    LOAD_FULL_SYNC = auto()


_INTACT = SUSPECT, RESTORED, PROVEN, BEHIND, CURRENT
_from = dict.fromkeys

TRANSITIONS: Final[dict[DataEvent, dict[DataState, DataState]]] = {
    DataEvent.SERVE: _from(DataState, CURRENT),
    DataEvent.CATCH_UP: _from((EMPTY, *_INTACT), CURRENT),
    DataEvent.FALL_BEHIND: {CURRENT: BEHIND},
    DataEvent.DOUBT: _from(_INTACT, SUSPECT) | {DIVERGED: DAMAGED},
    DataEvent.CHANGE_SHARD: _from(_INTACT, EMPTY) | {DIVERGED: DAMAGED},
    DataEvent.FAIL_TO_APPLY: (
        _from((PROVEN, BEHIND, CURRENT), DIVERGED) | _from((EMPTY, SUSPECT, RESTORED), DAMAGED)
    ),
    DataEvent.ABANDON_SCRIPT: _from(DataState, TORN),
    DataEvent.DROP: _from(DataState, LOADING),
    # The snapshot may be that of a primary which has been replaced during the load.
    DataEvent.LOAD_FULL_SYNC: _from(DataState, SUSPECT),
}
"""The next state for each event. An event leaves the states that it does not list as they are."""


class DataStatus:
    """Holds the state of this node's data. Replication and the cluster core share one instance.

    The data `is_stale` unless it keeps up with the primary's writes. Only current data does, and that of a
    replica which could not apply one command but follows the rest.
    """

    __slots__ = ("is_stale", "state")

    def __init__(self) -> None:
        self.loaded(CURRENT)

    def loaded(self, state: DataState) -> None:
        """Starts from the state that the check of the node's files has found."""
        self.state, self.is_stale = state, state is not CURRENT

    def apply(self, event: DataEvent) -> None:
        self.state = TRANSITIONS[event].get(self.state, self.state)
        if event is not DataEvent.FAIL_TO_APPLY:
            self.is_stale = event not in (DataEvent.SERVE, DataEvent.CATCH_UP) or self.state in DISCARDED
