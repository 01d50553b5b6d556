"""One client's state, whatever carries its bytes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from typing import Any

from starling.cluster.session.acl.user import User
from starling.protocol.resp.types import NO_REPLY, Reply

SCRIPT_ADDRESS = "?:0"
"""Of the client that scripts have for the commands that they call."""

SESSION_BYTES = 4096
"""What a client takes up that asks for nothing: measured, with its connection."""

SUBSCRIPTION_BYTES = 100
"""What one channel, pattern or watched key takes up beside its name."""


class Kind(Enum):
    """What a connection is, as CLIENT LIST TYPE tells."""

    NORMAL = "normal"
    PRIMARY = "master"
    REPLICA = "replica"
    PUBSUB = "pubsub"


def _ignore(_reply: Reply) -> None:
    """Nobody is there to take it."""


def _do_nothing() -> None:
    """There is nothing to close."""


def _no_buffers() -> tuple[int, int]:
    return 0, 0


@dataclass(slots=True)
class TrackingMode:
    """How CLIENT TRACKING was asked for: `opts` is "in", "out" or "", `redirect` a client's id or 0."""

    redirect: int = 0
    broadcasts: bool = False
    prefixes: tuple[bytes, ...] = ()
    opts: str = ""
    ignores_own: bool = False
    caching_override: bool = False
    is_broken: bool = False

    def wants_reads(self) -> bool:
        """Whether the keys that are read now are to be tracked: CLIENT CACHING makes the exception."""
        return not self.broadcasts and (self.caching_override == (self.opts == "in") or not self.opts)


class Session:
    """A client.

    `fast_path_allowed` is the hot path's one question: true while nothing about this client needs the gates to look at it
    (authenticated, not subscribed, replies on, not ASKING, not a replica, no CLIENT NO-TOUCH).
    Whoever changes one of those calls `refresh()`.

    `deliver(value)` writes a value out of turn: a push, or the reply that LATER promised (use `finish` for
    that). `context` is the handlers' view of the server for this client; the engine makes it. `watched` maps
    database and key to whether the key was there when WATCH came. `skips` says that the client does not want
    the reply to the request being served, `skips_next` to the next one, `skips_late` the one that LATER
    promised (CLIENT REPLY). `has_invalidations`: there is something to tell it behind its last reply, before
    the next request is served. `waiting` is what its request waits for: a key, a transfer, a pause's end.
    `buffers` tells how many bytes the client has sent that are not served, and how many it has been sent that
    it has not taken. `restricted_user` is the user where there is something that this one may not do.
    """

    __slots__ = (
        "address",
        "asking",
        "authenticated",
        "buffers",
        "by_tls",
        "channels",
        "close",
        "close_after_reply",
        "context",
        "created_ms",
        "database",
        "deliver",
        "fast_path_allowed",
        "has_invalidations",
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
        "on_finish",
        "patterns",
        "protocol",
        "queue",
        "queue_failed",
        "queued_bytes",
        "readonly",
        "replies_on",
        "restricted_user",
        "shard_channels",
        "skips",
        "skips_late",
        "skips_next",
        "tracking",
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
        self.fast_path_allowed = True
        self.asking = False
        self.readonly = False
        self.queue: list[list[bytes]] | None = None
        self.queue_failed = False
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
        self.has_invalidations = False
        self.waiting: object | None = None
        self.close_after_reply = False
        self.last_command = "NULL"
        self.last_interaction_ms = 0
        self.write_offset = 0
        self.queued_bytes = 0
        self.by_tls = False
        self.buffers: Callable[[], tuple[int, int]] = _no_buffers
        self.on_finish: Callable[[Reply], None] = _ignore
        self.channels: set[bytes] = set()
        self.patterns: set[bytes] = set()
        self.shard_channels: set[bytes] = set()
        self.context: Any = None

    def refresh(self) -> None:
        """Works `fast_path_allowed` out anew."""
        self.fast_path_allowed = (
            self.authenticated
            and not self.asking
            and self.replies_on
            and not self.skips_next
            and self.kind is Kind.NORMAL
            and not self.monitors
            and not self.no_touch
            and not self.has_invalidations
        )

    def detach(self) -> None:
        """The client has gone, and with it what this leads to: replies that come late go nowhere."""
        self.deliver = self.on_finish = _ignore
        self.close = _do_nothing
        self.buffers = _no_buffers
        self.context = None

    def finish(self, reply: Reply) -> None:
        """Gives the reply that LATER promised; the client's next request is served after it."""
        self.waiting = None
        if self.skips_late:
            self.skips_late = False
            reply = NO_REPLY
        self.on_finish(reply)

    def enqueue(self, argv: list[bytes]) -> None:
        """Keeps a request for EXEC, if that is still going to run any."""
        assert self.queue is not None
        if self.queue_failed or self.watch_broken:
            return
        self.queue.append(argv)
        self.queued_bytes += sum(map(len, argv))

    def memory_bytes(self) -> int:
        """What the client takes up, about: what it has sent and not been served, the request that is being
        served or waits, what it has been sent and not read, and what is kept for it."""
        prefixes = self.tracking.prefixes if self.tracking is not None else ()
        watched = (key for _, key in self.watched)
        names = (*self.channels, *self.patterns, *self.shard_channels, *prefixes, *watched)
        kept = sum(map(len, names)) + SUBSCRIPTION_BYTES * len(names)
        request = sum(map(len, self.context.argv)) if self.context is not None else 0
        return SESSION_BYTES + sum(self.buffers()) + request + self.queued_bytes + kept

    def forget_transaction(self) -> None:
        """Out of MULTI. What is watched stays watched."""
        self.queue = None
        self.queued_bytes = 0
        self.queue_failed = False
