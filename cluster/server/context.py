"""The `ctx` argument of every command handler."""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.server.host import BusLink as BusLink
from starling.cluster.server.host import Host as Host
from starling.cluster.server.host import Migration as Migration
from starling.cluster.server.host import Usage as Usage
from starling.cluster.server.server import MEMORY_MARGIN_BYTES as MEMORY_MARGIN_BYTES
from starling.cluster.server.server import Runner as Runner
from starling.cluster.server.server import Server as Server
from starling.cluster.session.session import Session
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.prefetch import prefetch


class Context:
    """One client's view of the server, reused for all its requests.

    `rewritten` are the commands to propagate in place of the request. `client` is who asks: for the commands of
    a script, whose client runs the script.
    """

    __slots__ = ("argv", "client", "db", "rewritten", "server", "session")

    def __init__(self, server: Server, session: Session) -> None:
        self.server = server
        self.session = self.client = session
        self.db = server.databases[session.database]
        self.argv: list[bytes] = []
        self.rewritten: list[list[bytes]] | None = None

    @property
    def now_ms(self) -> int:
        """Unix time, the same all through a command."""
        return self.server.clock.now_ms

    def prefetch_keys(self, requests: list[list[bytes]]) -> None:
        """These have been read, and are going to be served one after the other."""
        prefetch(self.db.slots, requests)

    def changed(self, key: bytes, event: bytes, count: int = 1, database: Keyspace | None = None) -> None:
        """Says that this command has changed a key: it is propagated and watchers see it.

        Call it once for each key changed. `event` is the keyspace event's name. `count` is what Redis adds to
        `dirty` (fields set, members added). `database` is the key's where that is not the client's. A command
        that calls it not at all is not propagated.
        """
        server = self.server
        server.dirty += count
        if server.watches.sessions or server.waiters.all or server.events.wanted or server.tracking.is_used:
            server.key_changed((self.db if database is None else database).index, key, event, self.session)

    def remove(self, key: bytes) -> None:
        """Removes a key that is there, whatever the request is called; others are told DEL."""
        self.db.delete(key)
        self.changed(key, b"del")
        self.propagate_instead([[b"DEL", key]])

    def metadata_changed(self, key: bytes, event: bytes, count: int = 1) -> None:
        """As changed(), for what leaves the content as it was (a stream's groups): nobody who watches the
        key, or waits for it, is told."""
        self.server.dirty += count
        self.server.events.notify(self.db.index, event, key)

    def flushed(self, database: Keyspace, count: int) -> None:
        """Says that all keys of a database, so many, are gone."""
        self.server.dirty += count
        self.database_replaced(database)

    def database_replaced(self, database: Keyspace) -> None:
        """Says that a database has other keys now, or none."""
        self.server.database_replaced(database.index, database.exists)

    def propagate_instead(self, commands: Iterable[list[bytes]]) -> None:
        """Propagates these in place of the request: a deterministic rewrite (EXPIRE as PEXPIREAT, SPOP as
        SREM)."""
        self.rewritten = list(commands)

    def select(self, index: int) -> None:
        """Makes another database the client's. Raises IndexError."""
        self.db = self.server.databases[index]
        self.session.database = index
