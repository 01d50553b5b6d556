"""The table behind SHARDLOG: the requests that a node without shards has served, and shards would refuse."""

from __future__ import annotations

from typing import Final

from starling.cluster.session.session import Kind, Session
from starling.cluster.store.clock import Clock

ROWS_MAX: Final = 256
TEXT_BYTES_MAX: Final = 100
_PRIMARY = Kind.PRIMARY
"""A C constant in the compiled build."""


class Row:
    """The requests of one kind and command. Only the first is described, so that the others cost little."""

    def __init__(self, client: Session, keys: list[bytes]) -> None:
        self.count = self.last_ms = 0
        self.database = client.database
        self.keys = [_shortened(key) for key in keys[:2]]
        user = client.user.encode(errors="surrogateescape")
        self.client = [_shortened(text) for text in (client.name, user, client.address.encode())]


def _shortened(text: bytes) -> bytes:
    return text if len(text) <= TEXT_BYTES_MAX else text[:TEXT_BYTES_MAX] + b"..."


class ShardLog:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.reset()
        self.cross_slot_requests = 0
        """The INFO field, which only CONFIG RESETSTAT resets."""

    def reset(self) -> None:
        self.rows: dict[str, dict[str, Row]] = {}
        """By kind and command."""
        self.since_ms = self._clock.monotonic_ms()
        self._row_count = self.omitted = 0

    def count(self, kind: str, command: str) -> bool:
        """Counts a request if it has a row. Otherwise returns False, and the caller must add() it."""
        rows = self.rows.get(kind)
        row = None if rows is None else rows.get(command)
        if row is None:
            return False
        row.count += 1
        row.last_ms = self._clock.monotonic_ms()
        return True

    def add(self, kind: str, command: str, client: Session, keys: list[bytes]) -> None:
        """Counts a request. `keys` must hold nothing but names of keys."""
        if client.kind is _PRIMARY or client.origin.is_sentinel or self.count(kind, command):
            return
        if self._row_count == ROWS_MAX:
            self.omitted += 1
            return
        self._row_count += 1
        self.rows.setdefault(kind, {})[command] = Row(client, keys)
        self.count(kind, command)
