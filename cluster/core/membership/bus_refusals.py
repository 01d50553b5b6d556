"""Remembers the bus's latest refusal, which explains why a node has not joined."""

from __future__ import annotations

from typing import Final

from starling.cluster.core.state import parts
from starling.protocol.values import component

REFUSAL_MS: Final = 3000
"""A refusal stands for this long unless it is repeated."""


@component
class BusRefusals:
    _env: parts.Environment

    def __post_init__(self) -> None:
        self.last_obstacle = ""
        self._failed_until_ms = self._obstacle_until_ms = 0

    @property
    def has_failed(self) -> bool:
        """Whether this node has just refused another, or was refused."""
        return self._env.now_ms < self._failed_until_ms

    @property
    def obstacle(self) -> str:
        """Says which recent refusal keeps this node from joining, or is ""."""
        return self.last_obstacle if self._env.now_ms < self._obstacle_until_ms else ""

    def note(self, now_ms: int, obstacle: str) -> None:
        """`obstacle` is "" if the other node has to change."""
        self._failed_until_ms = now_ms + REFUSAL_MS
        if obstacle:
            self.last_obstacle, self._obstacle_until_ms = obstacle, self._failed_until_ms
