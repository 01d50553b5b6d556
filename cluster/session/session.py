"""Defines Session, the server's state for one client (selected database, transaction, subscriptions and so
on). It does no network I/O.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from typing import Any

from starling.cluster.session.acl.user import User
from starling.cluster.session.waits import Wait
from starling.cluster.spec.client_origin import PLAIN_ORIGIN, StreamState
from starling.protocol.resp.types import NO_REPLY, Reply

SCRIPT_ADDRESS = "?:0"
"""The address of the fake client that executes the commands called by scripts."""

NO_KEYS, SEVERAL_SLOTS = -1, -2
"""Stand in for the hash slot of a request that has no keys, or has keys in different slots."""

SESSION_BYTES = 4096
"""The measured memory use of an idle client, including its connection."""

SUBSCRIPTION_BYTES = 100
"""The memory overhead of one subscription or watched key, not counting its name."""


class Kind(Enum):
    """The type of a client, as used by CLIENT LIST TYPE."""

    NORMAL = "normal"
    PRIMARY = "master"
    REPLICA = "replica"
    PUBSUB = "pubsub"
    MIGRATION = "migration"
    """The other primary of an atomic slot migration."""


def _ignore(_reply: Reply) -> None:
    """Discards a reply. It is the reply callback of a session that has no connection."""


def _do_nothing() -> None:
    """The no-op `close` callback of a session whose connection is already gone."""


class Connection:
    """What a session needs of its connection. This base class stands in where there is none."""

    def finish(self, reply: Reply) -> None:
        """Sends the reply to the request that waited, and goes on with the next ones."""

    def wait_changed(self) -> None:
        """Called when the current request waits, or has been retried and waits again."""

    def input_bytes(self) -> int:
        return 0

    def output_bytes(self) -> int:
        return 0

    def socket_state(self) -> Any:
        """Returns the link's SocketState, or None."""

    def is_closing(self) -> bool:
        """Returns whether either side has ended the connection, even if that has not been read yet."""
        return False

    def has_timed_out(self) -> bool:
        """Returns whether the client has given up while this node was stalled."""
        return False


_NO_CONNECTION = Connection()


@dataclass(slots=True)
class TrackingMode:
    """A client's CLIENT TRACKING options.

    `opts` is "in" for OPTIN, "out" for OPTOUT, or "". `redirect` is a client ID, or 0. `ignores_own` is
    NOLOOP. `caching_override` is set by CLIENT CACHING for the next command. `is_broken` means that the
    redirect target has disconnected.
    """

    redirect: int = 0
    broadcasts: bool = False
    prefixes: tuple[bytes, ...] = ()
    opts: str = ""
    ignores_own: bool = False
    caching_override: bool = False
    is_broken: bool = False

    def wants_reads(self) -> bool:
        """Returns whether the keys that the current command reads must be tracked for invalidation. That is
        never so in BCAST mode, and under OPTIN or OPTOUT it depends on a preceding CLIENT CACHING.
        """
        return not self.broadcasts and (self.caching_override == (self.opts == "in") or not self.opts)


class Session:
    """The state of one client, like the `client` struct in Redis.

    - `plain_origin` is the last `origin` that FastPath has found to need no checks, and `stream` its stream.
    - `deliver(value)` sends a push message. `finish()` sends the delayed reply to a blocked or postponed
      request.
    - `context` is the Context passed to this client's command handlers. It is set by Sessions.open().
    - `queue_selects` is true once the transaction has queued a SELECT.
    - `watched` maps (database, key) to whether the key existed at the time of WATCH.
    - `skips`, `skips_next` and `skips_late` implement CLIENT REPLY. They suppress the reply to the current
      request, to the next one, and to one whose reply is delayed.
    - `has_deferred_pushes` is true if invalidations or Pub/Sub messages must be sent before the next request
      is served.
    - `follows_redirects` is set by CLIENT CAPA REDIRECT.
    - `waiting` says why the current request has no reply yet, unless it is a script that still runs.
    - `unshared_changes` are those that the running transaction has made on this node, for EXEC to share.
    - `slot` is the hash slot of the current request in cluster mode, or negative if it has none.
    - `rejection` is the latest error that refused a request instead of executing it, and so reveals no data.
    - `restricted_user` is the client's ACL user, or None if that user may do everything.
    """

    __slots__ = (
        "address",
        "asking",
        "authenticated",
        "channels",
        "close",
        "close_after_reply",
        "connection",
        "context",
        "created_ms",
        "database",
        "deliver",
        "follows_redirects",
        "has_deferred_pushes",
        "id",
        "kind",
        "last_command",
        "last_interaction_ms",
        "lib_name",
        "lib_version",
        "local_address",
        "logged_in",
        "monitors",
        "name",
        "no_evict",
        "no_touch",
        "origin",
        "patterns",
        "plain_origin",
        "protocol",
        "queue",
        "queue_failed",
        "queue_selects",
        "queued_bytes",
        "readonly",
        "rejection",
        "replies_on",
        "restricted_user",
        "shard_channels",
        "skips",
        "skips_late",
        "skips_next",
        "slot",
        "stream",
        "tracking",
        "unshared_changes",
        "user",
        "waiting",
        "watch_broken",
        "watched",
        "write_offset",
    )

    def __init__(
        self,
        id: int,  # noqa: A002
        address: str,
        local_address: str,
        deliver: Callable[[Reply], None],
        close: Callable[[], None],
        created_ms: int,
        *,
        database: int = 0,
        kind: Kind = Kind.NORMAL,
        user: str = "default",
    ) -> None:
        self.id = id
        self.address = address
        self.local_address = local_address
        self.deliver = deliver
        self.close = close
        self.created_ms = created_ms
        self.name = b""
        self.lib_name = b""
        self.lib_version = b""
        self.user = user
        self.restricted_user: User | None = None
        self.logged_in = True
        self.authenticated = True
        self.protocol = 2
        self.database = database
        self.kind = kind
        self.slot = NO_KEYS
        self.asking = False
        self.readonly = False
        self.queue: list[list[bytes]] | None = None
        self.queue_failed = self.queue_selects = False
        self.watched: dict[tuple[int, bytes], bool] = {}
        self.watch_broken = False
        self.replies_on = True
        self.skips_next = False
        self.skips = False
        self.skips_late = False
        self.no_evict = False
        self.no_touch = False
        self.monitors = False
        self.tracking: TrackingMode | None = None
        self.has_deferred_pushes = False
        self.follows_redirects = False
        self.waiting: Wait | None = None
        self.unshared_changes: list[Any] | None = None
        self.close_after_reply = False
        self.last_command = "NULL"
        self.last_interaction_ms = 0
        self.write_offset = self.queued_bytes = 0
        self.rejection: Reply = None
        self.origin = self.plain_origin = PLAIN_ORIGIN
        self.stream: StreamState | None = None
        self.connection = _NO_CONNECTION
        self.channels: set[bytes] = set()
        self.patterns: set[bytes] = set()
        self.shard_channels: set[bytes] = set()
        self.context: Any = None

    def detach(self) -> None:
        """Drops the references to a closed connection. Replies that arrive later are discarded."""
        self.deliver = _ignore
        self.close = _do_nothing
        self.connection = _NO_CONNECTION
        if self.origin.router is not None:
            self.origin = self.origin._replace(router=None)
        self.context = None

    def finish(self, reply: Reply) -> None:
        """Sends the delayed reply to a request that could not be answered at once, such as a blocked BLPOP.
        The client's next request is served afterwards.
        """
        self.waiting = None
        if self.skips_late:
            self.skips_late = False
            reply = NO_REPLY
        self.connection.finish(reply)

    def enqueue(self, argv: list[bytes]) -> None:
        """Queues a command for EXEC, unless the transaction is already certain to fail."""
        assert self.queue is not None
        if self.queue_failed or self.watch_broken:
            return
        self.queue.append(argv)
        for arg in argv:
            self.queued_bytes += len(arg)

    def memory_bytes(self) -> int:
        """Estimates the client's memory use: its buffers, current request, MULTI queue, subscriptions and
        watched keys.
        """
        unread, unsent = self.connection.input_bytes(), self.connection.output_bytes()
        total = SESSION_BYTES  # Within the sum, it would make each term a Python integer.
        total += unread + unsent + self.queued_bytes
        if self.context is not None:
            for arg in self.context.argv:
                total += len(arg)
        if self.channels or self.patterns or self.shard_channels or self.watched or self.tracking is not None:
            prefixes = self.tracking.prefixes if self.tracking is not None else ()
            watched = [key for _, key in self.watched]
            names = (*self.channels, *self.patterns, *self.shard_channels, *prefixes, *watched)
            total += sum(map(len, names)) + SUBSCRIPTION_BYTES * len(names)
        return total

    def forget_transaction(self) -> None:
        """Leaves MULTI and discards the queued commands. Watched keys stay watched."""
        self.queue = None
        self.queued_bytes = 0
        self.queue_failed = self.queue_selects = False
