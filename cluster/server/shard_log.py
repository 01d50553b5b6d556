"""The table behind SHARDLOG: the requests in whole databases that shards would refuse."""

from __future__ import annotations

from typing import Final

from starling.cluster.session.session import Kind, Session
from starling.cluster.store.clock import Clock

ROWS_MAX: Final = 256
DETAILED_ROWS_MAX: Final = 128
"""Later rows have no detail, so that generated scripts cannot fill the table."""
TEXT_BYTES_MAX: Final = 100
_PRIMARY = Kind.PRIMARY
"""A C constant in the compiled build."""


class Row:
    """The requests of one kind, command, database and `detail`. Only the first is described, so that the
    others cost little.

    `detail` names the script, or the two databases that the request combines, or is empty.
    """

    def __init__(self, client: Session, keys: list[bytes], detail: bytes) -> None:
        self.detail = detail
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
        self.rows: dict[str, dict[str, list[Row]]] = {}
        """By kind and command."""
        self.since_ms = self._clock.monotonic_ms()
        self._row_count = self.omitted = 0

    def count(self, kind: str, command: str, database: int, detail: bytes) -> bool:
        """Counts a request if it has a row. Otherwise returns False, and the caller must add() it."""
        by_command = self.rows.get(kind)
        rows = None if by_command is None else by_command.get(command)
        if rows is None:
            return False
        for row in rows:
            if row.database == database and row.detail == detail:
                row.count += 1
                row.last_ms = self._clock.monotonic_ms()
                return True
        return False

    def add(self, kind: str, command: str, client: Session, keys: list[bytes], detail: bytes = b"") -> None:
        """Counts a request. `keys` must hold nothing but names of keys."""
        database = client.database
        if (
            client.kind is _PRIMARY
            or client.origin.is_sentinel
            or self.count(kind, command, database, detail)
        ):
            return
        if detail and self._row_count >= DETAILED_ROWS_MAX:
            self.add(kind, command, client, keys)
        elif self._row_count == ROWS_MAX:
            self.omitted += 1
        else:
            self._row_count += 1
            self.rows.setdefault(kind, {}).setdefault(command, []).append(Row(client, keys, detail))
            self.count(kind, command, database, detail)
