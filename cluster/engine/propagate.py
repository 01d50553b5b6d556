"""Writes on their way to backlog, replicas and files: each once, in the order in which they happened.

What one request causes travels together. When that is more than one command (a transaction, a write that
found an expired key) it is wrapped in MULTI and EXEC: a replica that sees only a part of it, because the
link broke, must not apply that part, or it would hold a state that the primary never had. Until EXEC arrives
it applies none of it, and after the break it asks for the stream from where it was.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.replication.replication import Replication
from starling.cluster.server.aof_buffer import AofBuffer
from starling.protocol.resp.primitives import encode_command

_MULTI = encode_command([b"MULTI"])
_EXEC = encode_command([b"EXEC"])


APPEND_ONLY_FILE = 1
REPLICAS = 2
ALL = APPEND_ONLY_FILE | REPLICAS


class Propagation:
    """What has been written and not yet been fed to replication and to the append only file.

    `targets` says where what is written now goes: a script may leave out one or both (redis.set_repl)."""

    __slots__ = ("_aof_buffer", "_out_of_memory", "_replication", "pending", "targets")

    def __init__(
        self, replication: Replication, aof_buffer: AofBuffer, out_of_memory: Callable[[], None]
    ) -> None:
        """`out_of_memory` is called when a write that has been executed cannot be fed."""
        self._out_of_memory = out_of_memory
        self._replication = replication
        self._aof_buffer = aof_buffer
        self.pending: list[tuple[int, list[bytes], int]] = []
        self.targets = ALL

    def wanted(self, targets: int) -> int:
        """Which of these targets take a write now."""
        has_file, has_replicas = self._aof_buffer.is_open, self._replication.feeds_anyone()
        if not has_file and not has_replicas:
            return 0
        return (has_file * APPEND_ONLY_FILE | has_replicas * REPLICAS) & targets & self.targets

    def add(self, database: int, argv: list[bytes]) -> None:
        """One more command of the request being served."""
        targets = self.wanted(ALL)
        if targets:
            self.pending.append((database, argv, targets))

    def flush(self, *, together: bool, to_replicas: bool = True) -> None:
        """Feeds what is pending; `together` says that it is one request's. Replicas that have it already get
        it not again."""
        pending, self.pending = self.pending, []
        try:
            self._feed_all(pending, together, to_replicas)
        except MemoryError:
            self._out_of_memory()
            raise

    def _feed_all(
        self, pending: list[tuple[int, list[bytes], int]], together: bool, to_replicas: bool
    ) -> None:
        allowed = ALL if to_replicas else APPEND_ONLY_FILE
        wraps = together and len(pending) > 1
        told = 0
        if wraps:
            for _, _, targets in pending:
                told |= targets
            self._feed(_MULTI, pending[0][0], told & allowed)
        for database, argv, targets in pending:
            self._feed(encode_command(argv), database, targets & allowed)
        if wraps:
            self._feed(_EXEC, pending[-1][0], told & allowed)

    def _feed(self, data: bytes, database: int, targets: int) -> None:
        if targets & REPLICAS:
            self._replication.feed(data, database)
        if targets & APPEND_ONLY_FILE:
            self._aof_buffer.feed(data, database)
