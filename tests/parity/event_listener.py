"""Subscribes to all keyspace events on both Starling and redis-server."""

from __future__ import annotations

from starling.protocol.resp.types import Reply
from starling.protocol.resp.writer import encode
from tests.support.local import Local
from tests.support.oracle import Connection, Oracle

CLASSES = b"EAmn"
"""The notify-keyspace-events value that enables keyevent notifications of every class."""
PATTERN = b"__keyevent@*__:*"


class EventListener:
    """Subscribes to the keyspace events of a Starling node and of a redis-server, and collects them for
    comparison.
    """

    def __init__(self, oracle: Oracle, local: Local) -> None:
        self._theirs = Connection(oracle.port, protocol=3)
        self._theirs.raw(b"PSUBSCRIBE", PATTERN)
        self._ours: list[Reply] = []
        session = local.engine.open("127.0.0.1:2", "127.0.0.1:1", self._ours.append, lambda: None)
        session.protocol = 3
        local.call(b"PSUBSCRIBE", PATTERN, session=session)
        self._ours.clear()
        oracle.raw(b"CONFIG", b"SET", b"notify-keyspace-events", CLASSES)
        local.raw(b"CONFIG", b"SET", b"notify-keyspace-events", CLASSES)

    def take_events(self) -> tuple[bytes, bytes]:
        """Returns the encoded events since the last call, from Starling and from redis-server."""
        ours = bytearray()
        for push in self._ours:
            encode(push, 3, ours)
        self._ours.clear()
        return bytes(ours), self._theirs.pipeline([])

    def close(self) -> None:
        self._theirs.close()
