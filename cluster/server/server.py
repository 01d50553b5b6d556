"""The state that all command handlers of a node share, like the global `server` struct in Redis."""

from __future__ import annotations

import random
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Protocol

from starling.cluster.core.core import Core
from starling.cluster.replication.replication import Replication
from starling.cluster.server.aof_buffer import AofBuffer
from starling.cluster.server.cluster_events import ClusterEvents
from starling.cluster.server.host import Host
from starling.cluster.server.latency import slow_threshold_usec
from starling.cluster.server.memory_accounting import MemoryAccounting
from starling.cluster.server.scripting import Scripting
from starling.cluster.server.slot_state import SlotState
from starling.cluster.server.statistics import Statistics
from starling.cluster.session.acl.denials import AclLog
from starling.cluster.session.acl.user import User
from starling.cluster.session.acl.users import Users
from starling.cluster.session.keyspace_events import KeyspaceEvents
from starling.cluster.session.monitors import Monitors
from starling.cluster.session.pubsub import PubSub
from starling.cluster.session.session import Session
from starling.cluster.session.tracking import TrackingTable
from starling.cluster.session.waiters import Waiter, Waiters
from starling.cluster.session.watches import Watches
from starling.cluster.spec.command import CommandSpec
from starling.cluster.spec.errors import QUOTED_BYTES_MAX
from starling.cluster.spec.options import Options
from starling.cluster.store.clock import Clock
from starling.cluster.store.frequency import count_uses
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.lazy_free import LazyFreeQueue
from starling.protocol.rdb.records import PLAIN_BYTES
from starling.protocol.resp.types import ErrorReply, Reply

if TYPE_CHECKING:
    from starling.cluster.server.context import Context

MEMORY_MARGIN_BYTES = 32 << 20
"""More than one tick can add: while memory is further below maxmemory than this, no request needs a look at
it."""


class Runner(Protocol):
    """What the engine offers to the few handlers that run or look up other requests."""

    def run_script(
        self,
        ctx: Context,
        name: bytes,
        flags: frozenset[str] | None,
        start: Callable[[], Reply],
        *,
        is_function: bool,
        reads_only: bool,
    ) -> Reply:
        """Runs a script for a client: `start` has the runtime do it. Raises CommandError when it may not
        run."""

    def run(self, session: Session, argv: list[bytes]) -> Reply:
        """Runs a request that the gates have let through, inside the one being served."""

    def is_nested(self) -> bool:
        """Whether the request being run is inside another one (EXEC's): then it cannot reply LATER."""

    def lookup(self, argv: Sequence[bytes]) -> CommandSpec | None:
        """The command or subcommand that a request names."""

    def specs(self) -> dict[bytes, CommandSpec]:
        """Every command under its name on this node."""

    def close_client(self, session: Session) -> None:
        """Closes a client; the one being served after its reply."""

    def unblock(self, session: Session, error: ErrorReply | None) -> bool:
        """Ends a client's wait with an error, or as if its time were over; whether it was waiting."""

    def end_wait(self, waiter: Waiter) -> None:
        """Ends a wait for something else than a key, with the reply that it has for the end of its time."""

    def retry_soon(self) -> None:
        """Less is held up than before: requests that have waited are served with the event loop's next
        turn."""


@dataclass(slots=True)
class Faults:
    """`dropped_packets` is the number that Redis's cluster bus has for a kind of message, -1 for none."""

    pauses_cron: bool = False
    aof_flush_delay_us: int = 0
    dropped_packets: int = -1
    skips_checksums: bool = False


class Server:
    """All that the handlers of one node share.

    `dirty` counts changes since the last snapshot. `in_transfer` has the keys of a running MIGRATE:
    requests that touch one wait. `perform_evictions` brings memory below maxmemory: False when it cannot; who writes
    calls it while `near_limit` is true. `fast_path_allowed` says that none of the other rarer gates has anything to say,
    `read_fast_path_allowed` the same of requests that write nothing; `refresh()` works them out, and is called after each
    change of what they go by. `lacks_in_sync_replicas`: cluster-write-acks asks for more replicas than there are in
    sync; with `awaits_in_sync_replicas` that may change at any moment, and writes wait.
    """

    # Without slots, the interpreter looks up each attribute of an object that has more than 30 in a dict.
    __slots__ = (
        "_loading",
        "_pauses",
        "acl_log",
        "active_expiry",
        "aof_buffer",
        "async_loading",
        "awaits_in_sync_replicas",
        "clock",
        "cluster_events",
        "core",
        "databases",
        "dirty",
        "events",
        "fast_path_allowed",
        "faults",
        "host",
        "in_transfer",
        "lacks_in_sync_replicas",
        "lazy_free",
        "memory",
        "monitors",
        "near_limit",
        "options",
        "perform_evictions",
        "plain_bytes",
        "pubsub",
        "random",
        "read_fast_path_allowed",
        "replication",
        "runner",
        "save_failed",
        "scripting",
        "sessions",
        "slot_state",
        "slow_threshold_usec",
        "started_ms",
        "statistics",
        "tracking",
        "users",
        "waiters",
        "watches",
    )  # fmt: skip

    def __init__(
        self,
        options: Options,
        clock: Clock,
        random: random.Random,
        databases: list[Keyspace],
        replication: Replication,
        core: Core | None,
        host: Host,
        started_ms: int = 0,
    ) -> None:
        self.options = options
        self.clock = clock
        self.random = random
        self.databases = databases
        self.lazy_free = LazyFreeQueue(host.in_background)
        for each in databases:
            each.lazy_free = self.lazy_free
        self.replication = replication
        self.core = core
        self.host = host
        self.runner: Runner
        self.scripting: Scripting
        self.started_ms = started_ms
        self.cluster_events = ClusterEvents(started_ms)
        self.sessions: dict[int, Session] = {}
        self.dirty = 0
        self.aof_buffer = AofBuffer(clock, options)
        self.slot_state = SlotState(core, replication, self.aof_buffer)
        self.in_transfer: set[bytes] = set()
        self.watches = Watches()
        self.waiters = Waiters()
        self.pubsub = PubSub()
        self.events = KeyspaceEvents(self.pubsub)
        self.monitors = Monitors()
        self.users = Users(all_channels=options.acl_pubsub_default == "allchannels")
        self.users.require_password(options.requirepass)
        self.acl_log = AclLog()
        self.tracking = TrackingTable(self.sessions)
        self.statistics = Statistics()
        self.active_expiry = True
        self.faults = Faults()
        self.plain_bytes = PLAIN_BYTES
        self.memory = MemoryAccounting(
            host, clock, databases, self.waiting_bytes, lambda: self.scripting.allocated_bytes
        )
        self.perform_evictions: Callable[[], bool]
        self.near_limit = False
        self.save_failed = False
        self.lacks_in_sync_replicas = self.awaits_in_sync_replicas = False
        self.fast_path_allowed = self.read_fast_path_allowed = True
        self.slow_threshold_usec = 0
        self._loading = False
        self.async_loading = False
        """Whether what is being loaded leaves the data that is served alone until it is whole."""
        self._pauses: dict[str, tuple[bool, int]] = {}

    @property
    def verifies_checksums(self) -> bool:
        """Whether the checksum at the end of an RDB file is looked at."""
        return self.options.rdbchecksum and not self.faults.skips_checksums

    @property
    def loading(self) -> bool:
        """Whether a snapshot is being loaded: most requests are refused until it is here."""
        return self._loading

    @loading.setter
    def loading(self, value: bool) -> None:
        self._loading = value
        self.refresh()

    def authenticate_as_default(self, session: Session) -> None:
        """A client that has said nothing yet is the default user, if that needs no password."""
        self.authenticate(session, self.users.default)
        session.logged_in = session.authenticated = self.users.default.is_open
        session.refresh()

    def authenticate(self, session: Session, user: User) -> None:
        """A client has shown that it is this user."""
        session.user = user.name.decode(errors="surrogateescape")
        session.logged_in = session.authenticated = True
        session.restricted_user = user.restricted_user
        session.refresh()

    def acl_changed(self, *, loaded: bool = False) -> None:
        """Users are others than before: what that means for those who are connected. Whoever is no user any
        more, or listens to what its user may not hear now, is closed; when a file has been `loaded`, whoever
        is not the default user."""
        for session in list(self.sessions.values()):
            user = self.users.get(session.user.encode(errors="surrogateescape"))
            if user is None or not _may_listen(user, session) or (loaded and user is not self.users.default):
                # A transaction that has removed its own user goes on to its end: as the default user.
                session.restricted_user = self.users.default.restricted_user
                self.runner.close_client(session)
                continue
            session.restricted_user = user.restricted_user
            session.authenticated = session.logged_in or self.users.default.is_open
            session.refresh()

    def internal_error(self, where: bytes) -> ErrorReply:
        """The error for an exception that must not be, which is being handled: our mistake costs one request,
        never the node. `where` it was, such as a command's name."""
        self.statistics.unexpected_errors += 1
        name = where[:QUOTED_BYTES_MAX].decode(errors="replace")
        self.host.log("warning", f"Internal error in {name}:\n{traceback.format_exc()}")
        return ErrorReply(b"ERR internal error")

    def restore_libraries(self, codes: list[bytes]) -> None:
        """Libraries of functions have come with the data, in place of ours."""
        for reason in self.scripting.libraries.restore(codes):
            self.host.log(
                "warning",
                f"A library of functions that came with the data can't be loaded, and is only kept: {reason}",
            )

    def restore_slot_state(self, aux: dict[bytes, bytes]) -> None:
        """The data has been replaced by an RDB file with these auxiliary fields."""
        try:
            self.slot_state.load(aux)
        except ValueError as error:
            self.host.log("warning", f"Ignoring the open slots that came with the data: {error}")

    def key_changed(self, database: int, key: bytes, event: bytes, by: Session | None = None) -> None:
        """Tells whoever wants to know that a key has changed; `by` is the client that has changed it, which
        for a script is that of all scripts."""
        if self.tracking.is_used:
            self.tracking.changed(key, by)
        if self.watches.sessions:
            self.watches.touch((database, key))
        if self.waiters.all:
            self.waiters.touch((database, key))
        if self.events.wanted:
            self.events.notify(database, event, key)

    def database_replaced(self, database: int, exists: Callable[[bytes], bool]) -> None:
        """A database has other keys now, or none: tells who waits for some, and who watches one that was
        there or of which `exists` says that it is now."""
        self.watches.touch_database(database, exists)
        self.waiters.touch_database(database)

    def update_keyspace_hooks(self) -> None:
        """Has the databases tell of new keys and of misses, where someone waits for keys or asks for such
        events."""
        wanted = self.events.wanted
        for database in self.databases:
            index = database.index
            database.on_new = partial(self._added, index) if "n" in wanted or self.waiters else None
            database.on_miss = partial(self.events.notify, index, b"keymiss") if "m" in wanted else None

    def _added(self, database: int, key: bytes) -> None:
        self.waiters.add_key((database, key))
        self.events.notify(database, b"new", key)

    def pause(self, reason: str, until_ms: int, *, everything: bool) -> None:
        """Holds requests until a unix time: all of them, or those that write. Each reason has its own
        pause."""
        self._pauses[reason] = (everything, until_ms)
        self.refresh()

    def extend_pause(self, reason: str, until_ms: int, *, everything: bool) -> None:
        """As pause(), but what is held already for this reason is so no less."""
        everything_before, before_ms = self._pauses.get(reason, (False, 0))
        if before_ms > self.clock.now_ms:
            everything, until_ms = everything or everything_before, max(until_ms, before_ms)
        self.pause(reason, until_ms, everything=everything)

    def unpause(self, reason: str) -> None:
        """Ends a pause before its time."""
        self._pauses.pop(reason, None)
        self.refresh()

    def paused(self, *, writes: bool) -> bool:
        """Whether a request has to wait."""
        if not self._pauses:
            return False
        now_ms = self.clock.now_ms
        return any(until_ms > now_ms and (writes or all_) for all_, until_ms in self._pauses.values())

    def waiting_bytes(self) -> int:
        """What is in memory only until replicas, or the append only file, have taken it."""
        return self.replication.surplus_bytes() + len(self.aof_buffer.pending)

    def propagates(self) -> bool:
        """Whether writes may go anywhere: to an append only file, or to replicas."""
        return self.aof_buffer.is_open or self.replication.backlog is not None

    def limits_memory(self) -> bool:
        """Whether there is a maxmemory, and we go by it: a replica has what its primary has, and evicts with
        it."""
        is_replica = self.replication.primary is not None
        return bool(self.options.maxmemory) and not (is_replica and self.options.replica_ignore_maxmemory)

    def refresh(self) -> None:
        """Drops pauses that are over, and works out `fast_path_allowed` and who removes expired keys.

        While writes are paused nothing may move the replication offset: a manual failover waits for the
        replica to reach it. So expired keys stay, unseen, as they do on a replica. So they do while a file is
        loaded: what it says next of a key was written when that was still alive, and may even prolong it.
        """
        now_ms = self.clock.now_ms
        self._pauses = {why: pause for why, pause in self._pauses.items() if pause[1] > now_ms}
        options = self.options
        self.near_limit = (
            self.limits_memory() and self.memory.limited_bytes() + MEMORY_MARGIN_BYTES > options.maxmemory
        )
        self.read_fast_path_allowed = not (
            self._loading
            or self.scripting.is_suspended
            or self._pauses
            or (self.core is not None and self.core.is_comparing_data)
            or self.save_failed  # PING is refused then
            or self.aof_buffer.error
            or self.tracking.exceeds(options.tracking_table_max_keys)
        )
        self.fast_path_allowed = self.read_fast_path_allowed and not (
            options.min_replicas_to_write or self.lacks_in_sync_replicas
        )
        self.slow_threshold_usec = slow_threshold_usec(options)
        self.replication.offset_frozen = not self._pauses.keys().isdisjoint(("failover", "shutdown"))
        follows = self.replication.primary is not None
        deletes = not (follows or self._pauses or self._loading)
        self.events.want(options.notify_keyspace_events)
        self.update_keyspace_hooks()
        for database in self.databases:
            database.deletes_expired = deletes
            database.owns_expiry = follows and not options.replica_read_only
            count_uses(database, options, self.random)


def _may_listen(user: User, session: Session) -> bool:
    """Whether one of the user's sets of rights allows all that a client has subscribed to."""
    channels = session.channels | session.shard_channels
    return any(
        all(selector.permits_channel(name, is_pattern=False) for name in channels)
        and all(selector.permits_channel(name, is_pattern=True) for name in session.patterns)
        for selector in user.selectors
    )
