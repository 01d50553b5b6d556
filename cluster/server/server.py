"""The state that all command handlers of a node share, like the global `server` struct in Redis."""

from __future__ import annotations

import random
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Protocol

from starling.cluster.core.core import Core
from starling.cluster.replication.backlog import BLOCK_OVERHEAD_SHARE
from starling.cluster.replication.primary_side import PrimarySide
from starling.cluster.replication.replica_side import ReplicaSide
from starling.cluster.replication.replication import Replication
from starling.cluster.search.catalog import Catalog
from starling.cluster.search.indexing.environment import Environment
from starling.cluster.server.aof_buffer import AofBuffer
from starling.cluster.server.buffers import Buffers, allowance_bytes, with_slack
from starling.cluster.server.cluster_events import ClusterEvents
from starling.cluster.server.host import Host
from starling.cluster.server.import_stage import ImportStage
from starling.cluster.server.latency import slow_threshold_usec
from starling.cluster.server.maintenance import MaintenanceNotifications
from starling.cluster.server.memory_accounting import MemoryAccounting
from starling.cluster.server.migration.slot_state import ReplicatedSlotState
from starling.cluster.server.publications import Publications
from starling.cluster.server.queries import Queries
from starling.cluster.server.remote_subscribers import RemoteSubscribers
from starling.cluster.server.scan_cursors import ScanCursors
from starling.cluster.server.scripting import Scripting
from starling.cluster.server.sentinel.events import SentinelEvents
from starling.cluster.server.shard_log import ShardLog
from starling.cluster.server.shared.interface import Sharing
from starling.cluster.server.slot_stats import SlotStats
from starling.cluster.server.statistics import Statistics
from starling.cluster.server.stored_writes import StoredWrites
from starling.cluster.server.ttl_samples import TtlSamples
from starling.cluster.session.acl.denials import AclLog
from starling.cluster.session.acl.user import User
from starling.cluster.session.acl.users import Users
from starling.cluster.session.keyspace_events import KeyspaceEvents
from starling.cluster.session.monitors import Monitors
from starling.cluster.session.pubsub import PubSub
from starling.cluster.session.session import NO_KEYS, Kind, Session
from starling.cluster.session.tracking import TrackingTable
from starling.cluster.session.waiters import Waiter, Waiters
from starling.cluster.session.watches import Watches
from starling.cluster.spec.command import CommandSpec
from starling.cluster.spec.errors import QUOTED_BYTES_MAX
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.cluster.store.frequency import configure_lfu_counting
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.lazy_free import LazyFreeQueue
from starling.protocol.gossip.health import IndexState, NodeHealth
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.records import PLAIN_BYTES
from starling.protocol.resp.types import ErrorReply, Reply
from starling.protocol.spread import HOME_SLOT, NONE_SPREAD, Spread

if TYPE_CHECKING:
    from starling.cluster.server.context import Context
    from starling.cluster.server.hot_keys import HotKeys

MEMORY_MARGIN_BYTES = 32 << 20
"""Requests skip the `maxmemory` check while memory use is at least this far below the limit. That condition
is evaluated every 100 ms, and writes cannot add this much memory in between.
"""


class Runner(Protocol):
    """The interface through which command handlers such as EXEC, EVAL and CLIENT KILL run or look up other
    commands, or act on other clients. The Engine class implements it.
    """

    aliases: dict[bytes, bytes]
    """The built-in name for each name from `rename-command` that the replication stream may contain."""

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
        """Runs a script or function by calling `start`, and returns its reply. Raises CommandError if the
        script's declared `flags`, such as "no-cluster", forbid running it here.
        """

    def run(self, session: Session, argv: list[bytes]) -> Reply:
        """Runs one queued command of a transaction during EXEC, and returns its reply. The command passed the
        pre-execution checks when it was queued.
        """

    def log_transaction(self, session: Session) -> None:
        """Records for SHARDLOG a transaction across slots that is about to run."""

    def is_nested(self) -> bool:
        """Returns whether the current command runs inside EXEC or a script, where it must reply at once and
        cannot block.
        """

    def is_mid_request(self) -> bool:
        """Returns whether the data may hold part of a request, which a snapshot must not capture."""

    def after_request(self, call: Callable[[], object]) -> None:
        """Calls `call` once the running request has propagated its writes, or now if there is none."""

    def when_idle(self, call: Callable[[], object]) -> None:
        """Calls `call` now or, if a long script has yielded to the event loop, once that has finished."""

    def lookup(self, argv: Sequence[bytes]) -> CommandSpec | None:
        """Returns the command or subcommand that a request names, or None if it is unknown."""

    def lookup_propagated(self, argv: Sequence[bytes]) -> CommandSpec | None:
        """Like lookup(), for a command of the replication stream or the AOF."""

    def specs(self) -> dict[bytes, CommandSpec]:
        """Returns every command's CommandSpec (arity, flags and key positions), by its name after
        `rename-command`.
        """

    def close_client(self, session: Session) -> None:
        """Closes a client's connection. If that client's request is running, it gets its reply first."""

    def unblock(self, session: Session, error: ErrorReply | None) -> bool:
        """Unblocks a client with `error`, or as if it had timed out. Returns whether the client was
        blocked.
        """

    def end_wait(self, waiter: Waiter) -> None:
        """Unblocks a client that waits for something other than a key, as in WAIT. Its reply is the current
        result of `waiter.timeout_reply()`.
        """

    def propagate(self, database: int, argv: list[bytes]) -> None:
        """Sends a write that is not part of a request to the replicas and the AOF."""

    def run_due_work(self) -> None:
        """Expires all that is due and ends the waits that have timed out, without leaving any to the cron."""

    def retry_soon(self) -> None:
        """Retries postponed requests in the next event loop iteration, for example after CLIENT UNPAUSE."""


@dataclass(slots=True)
class Faults:
    """Faults injected with DEBUG subcommands, for testing.

    `dropped_packets` is the type of bus message to drop, as Redis numbers them, or -1 for none.
    """

    pauses_cron: bool = False
    aof_flush_delay_us: int = 0
    dropped_packets: int = -1
    skips_checksums: bool = False


class Server:
    """The state shared by all command handlers of one node.

    - `spread` names the databases that are divided by slot, and `is_sharded` says whether there are any. A
      request in such a database is limited to one slot.
    - `dirty` counts changes since the last snapshot.
    - `in_transfer` holds the keys of a running MIGRATE. Requests that access one are postponed.
    - `exports_slots` is true while a slot migration streams writes to another node.
    - `slot_maps` caches the replies of CLUSTER SLOTS and CLUSTER SHARDS, and `command_entries` those of
      COMMAND and COMMAND DOCS.
    - `near_limit` is true while memory use is close to `maxmemory`. A write must then first call
      `perform_evictions`, which returns False if it cannot free enough memory. `is_oom` keeps that outcome
      for scripts, because nothing may be evicted inside a request. A job that adds memory calls `make_room`.
    - `lacks_shared_state` is true while this node may have missed a change of the shared users or settings.
    - `pauses` has, by reason, whether a client pause includes reads, and when it ends.
    - `lacks_in_sync_replicas` is true while fewer replicas are in sync than `cluster-write-acks` requires. If
      `awaits_in_sync_replicas` is true as well, more are expected shortly, so writes wait instead of failing.
    """

    # Without __slots__, CPython uses a slower dict lookup for objects with more than 30 attributes.
    __slots__ = (
        "_pauses_expiry",
        "_spread_flags",
        "acl_log",
        "active_expiry",
        "aof_buffer",
        "async_loading",
        "awaits_in_sync_replicas",
        "buffers",
        "clock",
        "cluster_events",
        "command_entries",
        "core",
        "databases",
        "dirty",
        "events",
        "exports_slots",
        "faults",
        "health",
        "host",
        "hot_keys",
        "in_transfer",
        "is_loading",
        "is_oom",
        "is_sharded",
        "lacks_in_sync_replicas",
        "lacks_shared_state",
        "lazy_free",
        "maintenance",
        "make_room",
        "memory",
        "min_replicas",
        "monitors",
        "near_limit",
        "on_refresh",
        "options",
        "pauses",
        "perform_evictions",
        "plain_bytes",
        "primary_side",
        "publications",
        "pubsub",
        "queries",
        "random",
        "remote_subscribers",
        "replica_side",
        "replication",
        "runner",
        "save_failed",
        "scan_cursors",
        "scripting",
        "search",
        "sentinel",
        "sessions",
        "shard_log",
        "sharing",
        "sickness",
        "slot_maps",
        "slot_state",
        "slot_stats",
        "slow_threshold_usec",
        "spread",
        "started_ms",
        "statistics",
        "stored",
        "tls_reload_error",
        "tracked_keys_max",
        "tracking",
        "ttl_samples",
        "users",
        "waiters",
        "watches",
    )  # fmt: skip

    def __init__(
        self,
        options: ServerOptions,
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
        self.replication = replication
        self.primary_side = PrimarySide(replication, options)
        self.replica_side = ReplicaSide(replication, options)
        self.core = core
        self.set_spread(NONE_SPREAD if core is None else core.management.spread)
        self.host = host
        self._build_data_state()
        self.runner: Runner
        self.scripting: Scripting
        self.started_ms = started_ms
        self.cluster_events = ClusterEvents(started_ms)
        self.maintenance = MaintenanceNotifications(core, clock, options)
        self.sentinel = SentinelEvents(core, options)
        self.sessions: dict[int, Session] = {}
        self.dirty = 0
        self.aof_buffer = AofBuffer(clock, has_timestamps=options.aof_timestamp_enabled)
        self.stored = StoredWrites(options, self.aof_buffer, replication)
        self.slot_state = ReplicatedSlotState(core, replication, self.aof_buffer, self.set_spread)
        self.slot_stats = SlotStats()
        self.command_entries: dict[object, dict[object, Reply]] = {}
        self.slot_maps: dict[object, tuple[object, Reply]] = {}
        self.exports_slots = False
        self.in_transfer: set[bytes] = set()
        self._build_client_state()
        self.publications = Publications(
            core, replication, self.primary_side, self.replica_side, self.pubsub, options
        )
        self.statistics, self.shard_log = Statistics(), ShardLog(clock)
        self.ttl_samples, self.scan_cursors = TtlSamples(), ScanCursors(host.run_id)
        self.active_expiry = True
        self.faults = Faults()
        self.plain_bytes = PLAIN_BYTES
        self.memory = MemoryAccounting(
            host,
            clock,
            databases,
            self.waiting_bytes,
            lambda: self.scripting.allocated_bytes,
            lambda: self.buffer_bytes() + self.search.memory_bytes(),
        )
        self.perform_evictions: Callable[[], bool]
        self.make_room: Callable[[], bool]
        self.on_refresh: Callable[[], None] = lambda: None
        self.slow_threshold_usec = self.min_replicas = self.tracked_keys_max = 0
        self._init_conditions()

    def _build_data_state(self) -> None:
        in_background = self.host.in_background
        self.lazy_free = LazyFreeQueue(in_background)
        for each in self.databases:
            each.lazy_free = self.lazy_free
        self.queries = Queries(lambda: self.options.maxmemory, self.clock.monotonic_ms)
        self.search = Catalog(
            Environment(
                database=self.databases[0],
                lazy_free=self.lazy_free,
                in_background=in_background,
                is_near_limit=lambda: self.near_limit,
                internal_error=self.internal_error,
                query_memory=self.queries.memory,
                index_dropped=self.queries.tick,
                is_receiving_data=lambda: self.is_loading or self.replication.is_stale,
                make_room=lambda: self.make_room(),  # The engine sets it later.
                awaits_evictions=self._awaits_evictions,
            )
        )

    def _awaits_evictions(self) -> bool:
        """A replica builds faster than a primary that also evicts, and would exceed `maxmemory` by far."""
        options, primary = self.options, None if self.core is None else self.core.members.my_primary()
        if primary is None or primary.failing or primary.indexes is IndexState.BUILT:
            return False
        return (
            options.maxmemory_policy != "noeviction" and 0 < options.maxmemory < self.memory.limited_bytes()
        )

    def _init_conditions(self) -> None:
        self.is_loading = False
        # True while a replica serves old data while it loads a full sync (repl-diskless-load swapdb).
        self.async_loading = False
        self.pauses: dict[str, tuple[bool, int]] = {}
        self._pauses_expiry = False
        self.near_limit = self.is_oom = self.save_failed = False
        self.health, self.sickness = NodeHealth.OK, ""
        self.tls_reload_error = ""
        """Why the TLS files on disk are not in use, or ""."""
        self.lacks_in_sync_replicas = self.awaits_in_sync_replicas = self.lacks_shared_state = False

    def _build_client_state(self) -> None:
        """Creates the tables of what clients watch, wait for, subscribe to and may do."""
        self.buffers = Buffers()
        self.watches = Watches()
        self.waiters = Waiters()
        self.pubsub = PubSub()
        self.events = KeyspaceEvents(self.pubsub, len(self.databases))
        self.remote_subscribers = RemoteSubscribers(self)
        self.monitors = Monitors()
        self.hot_keys: HotKeys | None = None
        self.users = Users(all_channels=self.options.acl_pubsub_default == "allchannels")
        self.users.require_password(self.options.requirepass)
        self.sharing: Sharing | None = None
        self.acl_log = AclLog()
        self.tracking = TrackingTable(self.sessions)

    def set_spread(self, spread: Spread) -> None:
        self.spread, self.is_sharded = spread, bool(spread)
        self._spread_flags = bytes([index in spread for index in range(len(self.databases))])

    def is_spread(self, database: int) -> bool:
        """Returns whether the keys of an existing database belong to the owners of their hash slots."""
        return self.is_sharded and self._spread_flags[database] != 0

    def spread_databases(self) -> list[Keyspace]:
        """Returns the databases whose keys move with their slots. Only they may be swept by slot."""
        return [each for each in self.databases if self.is_spread(each.index)]

    def counted_slot(self, session: Session) -> int:
        """Returns the slot whose statistics a client's request counts toward."""
        is_home = self.is_sharded and session.slot != NO_KEYS and not self.is_spread(session.database)
        return HOME_SLOT if is_home else session.slot

    @property
    def accepts_unknown_rdb(self) -> bool:
        """Whether to try loading files and DUMP payloads of unknown RDB versions."""
        return self.options.rdb_version_check == "relaxed"

    @property
    def verifies_checksums(self) -> bool:
        """Whether to verify the checksum at the end of an RDB file."""
        return self.options.rdbchecksum and not self.faults.skips_checksums

    @property
    def loading(self) -> bool:
        """Whether data is being loaded. Most requests get a LOADING error until it is done."""
        return self.is_loading

    @loading.setter
    def loading(self, value: bool) -> None:
        self.is_loading = value
        self.refresh()

    def pubsub_of(self, session: Session) -> PubSub:
        """Returns the channels that a client subscribes to. Those of sentinel-port are separate."""
        return self.sentinel.channels_for(session.origin) if session.origin.is_sentinel else self.pubsub

    def authenticate_as_default(self, session: Session) -> None:
        """Assigns the default user to a new or reset client. It is authenticated only if that user needs no
        password.
        """
        user: User = self.users.default
        self.authenticate(session, user, is_logged_in=user.is_open)

    def authenticate(self, session: Session, user: User, is_logged_in: bool = True) -> None:
        """Makes `user` the ACL user of a client."""
        session.user = user.name.decode("utf-8", "surrogateescape")
        session.logged_in = session.authenticated = is_logged_in
        session.restricted_user = user.restricted_user

    def is_protected(self) -> bool:
        """Whether protected mode restricts clients to this machine: it is enabled and there is no
        password.
        """
        user: User = self.users.default
        return not user.needs_password and self.options.protected_mode

    def options_changed(self) -> None:
        """Applies changed directives to the state that is derived from them."""
        options = self.options
        self.users.all_channels = options.acl_pubsub_default == "allchannels"
        self.scripting.options_changed()
        self.stored.configure(options)
        self.refresh()
        if options.slowlog_log_slower_than >= 0:  # a disabled slow log is not trimmed
            self.statistics.trim_slow(options.slowlog_max_len)

    def acl_changed(self) -> None:
        """Applies changed ACL users to the connected clients.

        A client is disconnected if its user was deleted or may no longer access one of its subscriptions.
        """
        self._adopt_member_links()
        for session in list(self.sessions.values()):
            # The link to our primary has no ACL user, and the members' own user never changes.
            if session.kind is Kind.PRIMARY or session.restricted_user is self.users.member.user:
                continue
            user = self.users.get(session.user.encode(errors="surrogateescape"))
            if user is None or not (session.origin.is_sentinel or _may_keep_subscriptions(user, session)):
                # A transaction that deletes its own user runs to completion as the default user.
                session.restricted_user = self.users.default.restricted_user
                self.runner.close_client(session)
                continue
            session.restricted_user = user.restricted_user
            session.authenticated = session.logged_in or self.users.default.is_open

    def _adopt_member_links(self) -> None:
        """Gives the members' own user to links that were opened with `masterauth` before that user existed.

        Otherwise a change of `masteruser` would close them or deny their acks. A replica only claims its node
        ID, so a claim that two links make counts for neither.
        """
        member, core, replicas = self.users.member, self.core, self.primary_side.replicas
        if core is None or not member.request:
            return
        claims = [replica.node_id for replica in replicas]
        for replica in replicas:
            peer, session = core.members.get(replica.node_id), self.sessions.get(replica.session_id)
            if session and peer and peer.primary_id == core.me.node_id and claims.count(peer.node_id) == 1:
                self.authenticate(session, member.user)

    def internal_error(self, where: bytes) -> ErrorReply:
        """Logs the unexpected exception that is being handled, and returns an error reply.

        A bug thus fails one request instead of crashing the node. `where` is for the log, usually a command
        name.
        """
        self.statistics.unexpected_errors += 1
        name = where[:QUOTED_BYTES_MAX].decode(errors="replace")
        self.host.log("warning", f"Internal error in {name}:\n{traceback.format_exc()}")
        return ErrorReply(b"ERR internal error")

    def record_latency(self, event: str, spent_ns: int) -> None:
        """Adds a sample to the latency monitor if an event took at least `latency-monitor-threshold`."""
        if 0 < self.options.latency_monitor_threshold <= spent_ns // 1_000_000:
            self.statistics.add_latency_sample(event, self.clock.now_ms // 1000, spent_ns // 1_000_000)

    def restore_libraries(self, codes: list[bytes]) -> None:
        """Replaces the function libraries with those from a loaded snapshot."""
        for reason in self.scripting.libraries.restore(codes):
            self.host.log(
                "warning",
                f"Failed to load a function library from the snapshot; keeping only its code: {reason}",
            )

    @property
    def import_stage(self) -> ImportStage:
        return self.slot_state.import_stage

    def restore_slot_state(self, aux: dict[bytes, bytes]) -> None:
        """Restores which slots and keys were being migrated from the auxiliary fields of a loaded RDB file.
        Invalid data is logged and ignored.
        """
        try:
            self.slot_state.load(aux)
        except ValueError as error:
            self.host.log("warning", f"Ignoring invalid slot migration state in the snapshot: {error}")

    def key_changed(self, database: int, key: bytes, event: bytes, by: Session | None = None) -> None:
        """Reports a modified key to client tracking, WATCH, blocked clients and keyspace notifications.

        `by` is the client that modified it. For a script, that is the fake client shared by all scripts.
        """
        if self.is_hidden(database, key):
            return
        if self.tracking.is_used:
            self.tracking.changed(key, by)
        if self.watches.sessions:
            self.watches.touch((database, key))
        if self.waiters.all:
            self.waiters.touch((database, key))
        if self.events.wanted:
            self.events.notify(database, event, key)

    def is_hidden(self, database: int, key: bytes) -> bool:
        """Returns whether a key is in a slot that clients cannot see, such as one that is being imported.
        They must not be notified of its changes either.
        """
        keyspace = self.databases[database]
        return bool(keyspace.hidden_slots) and key_slot(key) in keyspace.hidden_slots

    def database_replaced(self, database: int, exists: Callable[[bytes], bool]) -> None:
        """Wakes the clients blocked on keys of a flushed or swapped database, and fails the transactions that
        WATCH its keys.

        A watched key counts as modified if it existed before, or if the `exists` callback finds it now.
        """
        self.watches.touch_database(database, exists)
        self.waiters.touch_database(database)

    def stored_count(self) -> int:
        """Returns the number of keys in all databases, including those in hidden slots."""
        return sum(map(Keyspace.stored_count, self.databases))

    def filled_slots(self, *, whole: bool = True) -> tuple[int, ...]:
        """Returns the numbers of the slots that have keys in any database, or only in the spread ones."""
        slots: set[int] = set()
        for each in filter(len, self.databases if whole else self.spread_databases()):
            is_home = self.is_sharded and not self.is_spread(each.index)
            slots.update((HOME_SLOT,) if is_home else each.filled_slots())
        return tuple(sorted(slots))

    def drop_all_keys(self) -> None:
        """Empties all databases because this node has left its shard, and notifies the clients that watch,
        cache or wait for their keys. Nothing is propagated.
        """
        self.search.clear()
        for database in self.databases:
            self.dirty += len(database)
            self.lazy_free.add_databases([database.detach_all()])
            self.database_replaced(database.index, database.exists)
        self.tracking.flushed()

    def update_keyspace_hooks(self) -> None:
        """Sets or clears each database's callbacks for added keys and for key misses. They are set only while
        blocked clients or keyspace notifications need them, so that they cost nothing otherwise.
        """
        wanted, first = self.events.wanted, self.databases[0]
        wants_new, wants_miss = "n" in wanted or bool(self.waiters), "m" in wanted
        if (wants_new, wants_miss) == (first.on_new is not None, first.on_miss is not None):
            return
        for database in self.databases:
            index = database.index
            database.on_new = partial(self._added, index) if wants_new else None
            database.on_miss = partial(self.events.notify, index, b"keymiss") if wants_miss else None

    def _added(self, database: int, key: bytes) -> None:
        if not self.is_hidden(database, key):
            self.waiters.add_key((database, key))
            self.events.notify(database, b"new", key)

    def pause(self, reason: str, until_ms: int, *, everything: bool) -> None:
        """Pauses clients until `until_ms` (monotonic): all requests if `everything` is set, otherwise only
        writes. Pauses with different values of `reason` ("client", "failover", "shutdown") are independent.
        """
        self.pauses[reason] = (everything, until_ms)
        # A transaction or script that is running may still write, so it must still delete expired keys.
        self.runner.after_request(self._pause_expiry)

    def _pause_expiry(self) -> None:
        self._pauses_expiry = True
        self.refresh()

    def extend_pause(self, reason: str, until_ms: int, *, everything: bool) -> None:
        """Like pause(), but never shortens or weakens an existing pause that has the same reason."""
        everything_before, before_ms = self.pauses.get(reason, (False, 0))
        if before_ms > self.clock.monotonic_ms():
            everything, until_ms = everything or everything_before, max(until_ms, before_ms)
        self.pause(reason, until_ms, everything=everything)

    def unpause(self, reason: str) -> None:
        """Ends the client pause that was started with this `reason` ("client", "failover" or "shutdown").
        Other pauses stay in effect.
        """
        self.pauses.pop(reason, None)
        self.refresh()

    def hold_writes(self, session: Session, duration_ms: int) -> None:
        """Pauses writes on behalf of a client, or with 0 ends that. Its own next write ends it too, and runs
        before the paused ones. Unlike CLIENT UNPAUSE, that leaves an operator's pause in force.
        """
        reason = f"hold {session.id}"
        if duration_ms:
            self.pause(reason, self.clock.monotonic_ms() + duration_ms, everything=False)
        elif reason in self.pauses:
            self.unpause(reason)
            self.runner.retry_soon()

    def is_paused_for(self, reason: str) -> bool:
        return reason in self.pauses

    def paused(self, *, writes: bool) -> bool:
        """Returns whether a client pause (as by CLIENT PAUSE) currently applies to writes, or to reads if
        `writes` is false.
        """
        if not self.pauses:
            return False
        now_ms = self.clock.monotonic_ms()
        if any(until_ms <= now_ms for _, until_ms in self.pauses.values()):
            # Expiry must resume with the writes. Otherwise they would replace expired keys without a DEL.
            self.refresh()
        return any(writes or everything for everything, _ in self.pauses.values())

    def waiting_bytes(self) -> int:
        """Returns the bytes held for peers, clients and the AOF that do not count toward `maxmemory`.

        Nothing limits the clients' total by default, so beyond an allowance it counts, as in Redis.
        """
        buffers = self.buffers
        requests, output = buffers.client_bytes()
        queued = self.bus_bytes() + buffers.held_reply_bytes() + buffers.tunnel_bytes()
        queued += min(output + self.tracking.size_bytes(), allowance_bytes(self.options.maxmemory))
        queued = with_slack(queued, self.options.maxmemory) + requests
        queued += with_slack(self.queries.memory.size_bytes, self.options.maxmemory)
        stream = self.primary_side.surplus_bytes() + self.replica_side.sync_buffer_bytes
        return stream + stream // BLOCK_OVERHEAD_SHARE + queued + self.aof_buffer.memory_bytes()

    def bus_bytes(self) -> int:
        """Returns the memory of the bus messages that wait to be sent, acknowledged or delivered."""
        if self.core is None:
            return 0
        return self.buffers.bus_link_bytes() + self.core.publication_bytes() + self.publications.held_bytes

    def buffer_bytes(self) -> int:
        """Returns the bytes buffered for clients, peers and the AOF, and those of the cached scripts."""
        total = (
            self.replication.stream_bytes()
            + self.replica_side.sync_buffer_bytes
            + self.aof_buffer.memory_bytes()
            + sum([each() for each in self.primary_side.migration_buffers])
            + self.bus_bytes()
            + self.queries.memory.size_bytes
            + self.buffers.held_reply_bytes()
        )
        for session in self.sessions.values():
            if session.kind is not Kind.REPLICA:
                total += session.connection.input_bytes() + session.queued_bytes
                # A long reply refers to stored values, which are counted already.
                listed = self.buffers.clients.get(session.id) if session.origin.router is None else None
                total += session.connection.output_bytes() if listed is None else listed.unread_output_bytes()
        return total + self.buffers.message_bytes() + self.scripting.scripts.text_bytes

    def propagates(self) -> bool:
        """Returns whether writes must be propagated, because the AOF is enabled, a replication backlog exists
        or slots are being exported.
        """
        return self.aof_buffer.is_open or self.replication.backlog is not None or self.exports_slots

    def has_neared_limit(self) -> bool:
        """What `near_limit` should be now. Buffers can grow while no command runs."""
        if not self.limits_memory():
            return False
        return self.memory.limited_bytes() + MEMORY_MARGIN_BYTES > self.options.maxmemory

    def limits_memory(self) -> bool:
        """Returns whether `maxmemory` is set and enforced. By default a replica ignores it and applies its
        primary's evictions.
        """
        is_replica = self.replication.primary is not None
        return bool(self.options.maxmemory) and not (is_replica and self.options.replica_ignore_maxmemory)

    def refresh(self) -> None:
        """Drops client pauses that have ended, samples the memory use, copies the directives that every
        request needs, and decides whether expired keys may be deleted.

        Expired keys must not be deleted in these cases:

        - While writes are paused. A deletion would advance the replication offset, and a manual failover
          waits for the replica to reach that offset. The keys are only hidden, as on a replica.
        - While a file is loading. A later command in the file ran while the key was still alive, and may
          extend its TTL.
        - During `starling import`, for the same reason.
        - While a restarted primary may yet be replaced. It would have writes that its successor lacks.
        - While `appendfsync always` cannot store the deletion. The AOF buffer would keep growing. A script
          that began earlier may still write, and must find the expired keys deleted.
        """
        now_ms = self.clock.monotonic_ms()
        self.pauses = {why: pause for why, pause in self.pauses.items() if pause[1] > now_ms}
        options = self.options
        self.near_limit = self.has_neared_limit()
        if not self.near_limit:
            self.is_oom = False
            self.statistics.exceeds_memory(exceeds=False, now_ms=now_ms)
        self.min_replicas = options.min_replicas_to_write
        self.tracked_keys_max = options.tracking_table_max_keys
        self.slow_threshold_usec = slow_threshold_usec(options)
        self.slot_stats.enable(
            self.core is not None
            and (options.cluster_balance == "load" or not {"cpu", "net"}.isdisjoint(options.slot_metrics()))
        )
        self.replication.offset_frozen = not self.pauses.keys().isdisjoint(("failover", "shutdown"))
        is_replica = self.replication.primary is not None
        self._pauses_expiry = self._pauses_expiry and bool(self.pauses)
        deletes = not (is_replica or self._pauses_expiry or self.is_loading or self.import_stage.name)
        deletes = deletes and self.replication.pinned is None
        deletes = deletes and not (self.replication.aof_failed and self.scripting.running is None)
        self.aof_buffer.has_timestamps = options.aof_timestamp_enabled
        self.events.configure(options.notify_keyspace_events)
        self.update_keyspace_hooks()
        self.on_refresh()
        for database in self.databases:
            database.deletes_expired = deletes
            database.owns_expiry = is_replica and not options.replica_read_only
            configure_lfu_counting(database, options, self.random)


def _may_keep_subscriptions(user: User, session: Session) -> bool:
    """Returns whether one of the user's ACL selectors allows all of the client's subscriptions."""
    channels = session.channels | session.shard_channels
    return any(
        all(selector.permits_channel(name, is_pattern=False) for name in channels)
        and all(selector.permits_channel(name, is_pattern=True) for name in session.patterns)
        for selector in user.selectors
    )
