"""Defines Context, the `ctx` argument through which every command handler accesses the database, its client
and the server.
"""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.replication.primary import Replica
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.store.eviction import is_lrm_policy
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.prefetch import prefetch
from starling.protocol.resp.builder import ReplyBuilder, new_builder

_PRIMARY = Kind.PRIMARY
NO_ARGUMENTS: list[bytes] = []
"""Replaces a finished request, whose arguments would otherwise keep a written value in memory."""


class Context:
    """A command handler's view of the server. Each client has one, which is reused for all its requests.

    `argv` is the current request and `db` the selected database. `rewritten` holds the commands to send to
    the replicas and the AOF instead of the request, if any. `session` is the client that issued the command,
    and `client` is normally the same. For redis.call(), `session` is a fake client and `client` is the real
    one that runs the script. `encodes_replies` is true if replies go straight to a connection, so that
    nothing needs them as Python values.
    """

    __slots__ = ("argv", "client", "clock", "db", "encodes_replies", "rewritten", "server", "session")

    def __init__(self, server: Server, session: Session) -> None:
        self.server = server
        self.session = self.client = session
        self.db = server.databases[session.database]
        self.clock = server.clock
        self.encodes_replies = False
        self.argv: list[bytes] = []
        self.rewritten: list[list[bytes]] | None = None

    @property
    def now_ms(self) -> int:
        """The Unix time in milliseconds. It does not change while a command runs."""
        return self.clock.now_ms

    def shows_cluster(self) -> bool:
        """Returns whether the client sees a cluster node. On standalone-port it sees a standalone server."""
        return self.server.core is not None and not self.client.origin.is_standalone

    def replica_port(self, replica: Replica) -> int:
        """Returns the port at which this client should reach a replica.

        A client of standalone-port that discovers replicas from INFO or ROLE must not be sent to MOVED.
        """
        core, origin = self.server.core, self.client.origin
        peer = core.members.get(replica.node_id) if core is not None and origin.is_standalone else None
        if peer is None:
            return replica.port
        return peer.standalone_ports.for_reads(by_tls=origin.by_tls) or replica.port

    def prefetch_keys(self, requests: list[list[bytes]]) -> None:
        """Loads the keys of pipelined requests into the CPU cache before they are executed."""
        prefetch(self.db.slots, requests)

    def changed(self, key: bytes, event: bytes, count: int = 1, database: Keyspace | None = None) -> None:
        """Reports that the command modified a key. This makes the command reach the replicas and the AOF, and
        triggers WATCH, keyspace notifications, client tracking and blocked clients.

        Call it once for each modified key. `event` is the keyspace event's name. `count` is the number of
        changes (fields set, members added) that count toward the `save` points. Pass `database` if the key is
        not in the selected one. A command that never calls this is not propagated.
        """
        self.server.dirty += count
        if not self.db.touches and event != b"restore":  # RESTORE may have set an idle time.
            self.note_modified(self.db if database is None else database, key)
        if (
            self.server.watches.sessions
            or self.server.waiters.all
            or self.server.events.wanted
            or self.server.tracking.is_used
        ):
            self.server.key_changed(
                (self.db if database is None else database).index, key, event, self.session
            )

    def note_modified(self, database: Keyspace, key: bytes) -> None:
        """Under an LRM policy, sets the access time of a modified key, unless the change has deleted it."""
        if (
            is_lrm_policy(self.server.options.maxmemory_policy)
            and (entry := database.stored(key)) is not None
        ):
            entry.access_ms = self.clock.monotonic_ms()

    def remove(self, key: bytes) -> None:
        """Deletes an existing key, publishes a "del" keyspace event, and sends DEL to the replicas and the
        AOF in place of the current command.
        """
        self.db.delete(key)
        self.changed(key, b"del")
        self.count_deletions(1)
        if self.propagates():
            self.propagate_as([b"DEL", key])

    def count_deletions(self, count: int) -> None:
        """Counts keys that the command has deleted. A DEL from a primary or the AOF may stand for an expiry,
        an eviction or a migration, so it does not count.
        """
        if self.session.kind is not _PRIMARY:
            self.server.statistics.deletions += count

    def metadata_changed(self, key: bytes, event: bytes, count: int = 1) -> None:
        """Like changed(), for a change that leaves the key's content intact, such as to a stream's consumer
        groups.

        It publishes the keyspace event, but does not affect WATCH, client tracking or blocked clients.
        """
        self.server.dirty += count
        if self.server.events.wanted and not self.server.is_hidden(self.db.index, key):
            self.server.events.notify(self.db.index, event, key)

    def flushed(self, database: Keyspace, count: int) -> None:
        """Records that a database with `count` keys has been emptied: counts them as changes since the last
        save, and notifies the clients that watch its keys or are blocked on them.
        """
        self.server.dirty += count
        self.count_deletions(count)
        self.database_replaced(database)

    def database_replaced(self, database: Keyspace) -> None:
        """Reports that a database was flushed or swapped, to clients that watch its keys or are blocked on
        them.
        """
        self.server.database_replaced(database.index, database.exists)

    def propagates(self) -> bool:
        """Returns whether anything consumes this node's writes: the AOF, a replication backlog or a slot
        migration. If not, a handler need not build the arguments of propagate_as() or propagate_instead().
        """
        return self.server.propagates()

    def propagate_as(self, command: list[bytes]) -> None:
        """Propagates one command instead of the request. See propagate_instead()."""
        self.rewritten = [command]

    def propagate_instead(self, commands: Iterable[list[bytes]]) -> None:
        """Propagates `commands` instead of the request, to make it deterministic (EXPIRE as PEXPIREAT, SPOP
        as SREM).
        """
        self.rewritten = list(commands)

    def reply(self) -> ReplyBuilder:
        """Returns an empty builder, for a reply with many elements. The handler returns its finish()."""
        return new_builder(self.session.protocol, self.encodes_replies)

    def select(self, index: int) -> None:
        """Selects another database for the client. Raises IndexError if it does not exist."""
        self.db = self.server.databases[index]
        self.session.database = index
