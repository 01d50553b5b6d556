"""The health of a running node, as it reports it on the cluster bus and in CLUSTER INFO."""

from __future__ import annotations

from enum import IntEnum
from typing import Final

DEFAULT_PRIORITY: Final = 100
"""The default of replica-priority, which also stands for a member that reports none."""


class NodeHealth(IntEnum):
    """A *sick* node runs, but could not serve writes, or not save them. The values are sent on the bus."""

    OK = 0
    RECOVERING = 1
    """The node is well, but it was replaced as a sick primary a short while ago."""
    SAVE_FAILED = 2
    AOF_FAILED = 3
    CONFIG_UNSAVED = 4
    DISK_STALLED = 5
    SCRIPT_STUCK = 6
    DISK_SLOW = 7
    """The node is a primary whose writes would be far quicker after a hand-over."""
    UNKNOWN = 255
    """A cause that only a later release knows."""

    @classmethod
    def _missing_(cls, _value: object) -> NodeHealth:
        return cls.UNKNOWN

    @property
    def is_sick(self) -> bool:
        return self > NodeHealth.RECOVERING

    @property
    def label(self) -> str:
        return self.name.lower().replace("_", "-")


class IndexState(IntEnum):
    """How far a node is from answering every search at once. The values are sent on the bus.

    Readiness, hand-overs, the autopilot and the tools all ask this. No election waits for it.
    """

    BUILT = 0
    BUILDING = 1
    """The node builds an index after FT.CREATE or FT.ALTER, as its whole shard does."""
    LOADING = 2
    """The node builds indexes that came with its data, at a restart or a sync."""

    @classmethod
    def _missing_(cls, _value: object) -> IndexState:
        return cls.LOADING

    def is_behind(self, primary: IndexState) -> bool:
        """Whether a planned hand-over to this replica could stop searches that its primary answers."""
        return self > primary or self is IndexState.LOADING
