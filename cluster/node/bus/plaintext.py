"""Lets an empty node, whose own bus is closed, join the open bus of a cluster of release 1.4.

A node without a disk must do that during an upgrade. A peer with an open bus closes the link instead of
exchanging keys, and the empty node then tries plaintext with that address for a while.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.core.effects import Address

TRIAL_MS: Final = 10_000


class PlaintextTrials:
    """The addresses with which plaintext is being tried. They count only while `is_empty()` holds."""

    def __init__(self, now_ms: Callable[[], int], is_empty: Callable[[], bool]) -> None:
        self._now_ms, self._is_empty = now_ms, is_empty
        self._until_ms: dict[tuple[str, int], int] = {}

    def start(self, peer: Address) -> None:
        if self._is_empty():
            self._until_ms[peer[:2]] = self._now_ms() + TRIAL_MS

    def end(self, peer: Address) -> None:
        self._until_ms.pop(peer[:2], None)

    def clear(self) -> None:
        self._until_ms.clear()

    def has_address(self, peer: Address) -> bool:
        return peer[:2] in self._until_ms and self._is_empty()

    def has_host(self, host: str) -> bool:
        return any(host == each for each, _ in self._until_ms) and self._is_empty()

    def take_expired(self) -> list[tuple[str, int]]:
        expired = [peer for peer, until_ms in self._until_ms.items() if until_ms <= self._now_ms()]
        for peer in expired:
            del self._until_ms[peer]
        return expired
