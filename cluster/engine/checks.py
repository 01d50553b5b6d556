"""The pre-execution checks that a request passes before its handler runs, like processCommand() in Redis.

Each check returns PASS, an error reply, or the sentinel LATER, which postpones the request until it is
retried. The first check that does not pass decides. The order and the error messages match what a client
observes with Redis 7.0.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.core.slots.routing import DOWN
from starling.cluster.engine.command_table import UNQUEUED, CommandEntry, common_slot, is_custom
from starling.cluster.engine.open_slots import count_keys, database_keys
from starling.cluster.engine.unknown import unknown_subcommand
from starling.cluster.engine.write_acks import is_unused
from starling.cluster.server.acl_errors import denied
from starling.cluster.server.scripting import busy_error
from starling.cluster.server.selection import NO_DATABASE, index_to_select
from starling.cluster.server.server import Server
from starling.cluster.session.session import NO_KEYS, SCRIPT_ADDRESS, SEVERAL_SLOTS, Kind, Session
from starling.cluster.spec.errors import LOADING, CommandError
from starling.protocol.data_state import DAMAGED, DISCARDED, DataState
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.large_bulks import has_large, is_huge
from starling.protocol.resp.primitives import command_bytes
from starling.protocol.resp.types import LATER, ErrorReply, Reply
from starling.protocol.spread import HOME_SLOT

PASS: Final = None
"""A pre-execution check returns this to let the request proceed."""

OOM: Final = b"OOM command not allowed when used memory > 'maxmemory'."

TOO_LARGE: Final = ErrorReply(b"OOM command not allowed when it would exceed the memory limit of the cgroup.")

READ_ONLY: Final = ErrorReply(b"READONLY You can't write against a read only replica.")

IMPORTING: Final = ErrorReply(b"READONLY You can't write until `starling import` has finished.")

NO_USABLE_DATA: Final = ErrorReply(
    b"MASTERDOWN This replica has no usable data until its full sync is complete."
)

_MOVED_HOME: Final = f"MOVED {HOME_SLOT} "

_LISTS_KEYS: Final = frozenset(("keys", "scan", "randomkey"))

HAND_OVER_STUCK: Final = ErrorReply(b"CLUSTERDOWN A slot migration is waiting for a shard that is down")

QUEUE_BYTES_WHEN_FULL: Final = 4 << 20
"""Above `maxmemory`, a transaction may still queue commands that need no memory, such as the DEL that makes
room, until its queue has this size.
"""
QUEUED_COMMAND_BYTES: Final = 200


class Request:
    """The input of the pre-execution checks: one request, its client and its command table entry.

    For EXEC, `queued` holds the transaction's commands. `flags` are the command's flags, such as "write"; for
    EVAL or FCALL they are adjusted to the flags that the script declares, such as "no-writes".
    """

    __slots__ = ("argv", "entry", "flags", "queued", "queued_flags", "session")

    def __init__(
        self,
        server: Server,
        session: Session,
        argv: list[bytes],
        entry: CommandEntry,
        queued: list[tuple[CommandEntry, list[bytes]]],
    ) -> None:
        self.session = session
        self.argv = argv
        self.entry = entry
        self.queued = queued
        self.flags = _flags(server, entry, argv)
        self.queued_flags = [_flags(server, entry, argv) for entry, argv in queued]

    def commands(self) -> list[tuple[CommandEntry, list[bytes]]]:
        return [(self.entry, self.argv), *self.queued]

    def any(self, flag: str) -> bool:
        """Returns whether the request's command, or any command queued for its EXEC, has a command flag such
        as "write".
        """
        return flag in self.flags or bool([1 for flags in self.queued_flags if flag in flags])

    def every(self, flag: str) -> bool:
        """Returns whether the request's command and all commands queued for its EXEC have a command flag such
        as "stale".
        """
        return flag in self.flags and not [1 for flags in self.queued_flags if flag not in flags]


def keys_of(
    entry: CommandEntry, argv: list[bytes], queued: list[tuple[CommandEntry, list[bytes]]]
) -> list[bytes]:
    """Returns the keys of a request and of the commands queued for EXEC, in order and with duplicates."""
    keys = entry.spec.keys(argv) if entry.is_keyed else []
    for queued_entry, queued_argv in queued:
        if queued_entry.is_keyed:
            keys += queued_entry.spec.keys(queued_argv)
    return keys


def _flags(server: Server, entry: CommandEntry, argv: list[bytes]) -> frozenset[str]:
    """Returns the command flags ("write", "denyoom", ...) that the pre-execution checks apply to a request.

    If the request runs a script or function with flags of its own, such as "no-writes", the command flags are
    adjusted to match.
    """
    declared = server.scripting.declared_flags(entry.name, argv[1]) if entry.runs_scripts else None
    if declared is None:
        return entry.flags
    flags = set(entry.flags - {"stale", "may_replicate"})
    if "no-writes" not in declared:
        flags |= {"write"} if "allow-oom" in declared else {"write", "denyoom"}
    if "allow-stale" in declared:
        flags.add("stale")
    return frozenset(flags)


Check = Callable[[Server, Request], Reply]

ALLOWED_WHEN_SUBSCRIBED = frozenset(
    (
        "ping",
        "subscribe",
        "ssubscribe",
        "sunsubscribe",
        "psubscribe",
        "unsubscribe",
        "punsubscribe",
        "quit",
        "reset",
    )
)


def check_shared_state(server: Server, request: Request) -> Reply:
    """Postpones or rejects a request while this node's shared users and settings may be outdated."""
    if not server.lacks_shared_state or server.sharing is None:
        return PASS
    return server.sharing.check_request(request.session, request.entry.spec, request.argv)


def check_authenticated(server: Server, request: Request) -> Reply:  # noqa: ARG001 - the signature of a Check
    if request.session.authenticated or "no_auth" in request.entry.flags:
        return PASS
    return ErrorReply(b"NOAUTH Authentication required.")


def check_protected(server: Server, request: Request) -> Reply:
    if "protected" not in request.entry.flags:
        return PASS
    kind = request.entry.name.split("|")[0]
    options = server.options
    setting = options.enable_debug_command if kind == "debug" else options.enable_module_command
    session = request.session
    is_local = session.address.startswith(("127.", "[::1]", "/")) and not session.origin.is_relayed
    if setting == "yes" or (setting == "local" and is_local):
        return PASS
    return ErrorReply(
        b'ERR %b command not allowed. If the enable-%b-command option is set to "local", you can run it from '
        b"a local connection, otherwise you need to set this option in the configuration file, and then "
        b"restart the server." % (kind.upper().encode(), kind.encode())
    )


def check_acl(server: Server, request: Request) -> Reply:
    """Rejects a request that the client's ACL user may not run."""
    user = request.session.restricted_user
    if (
        user is not None
        and request.entry.name == "client|maint_notifications"
        and not server.options.cluster_maintenance_notifications
        and not user.allows(request.entry.spec, request.argv)
    ):
        # Libraries send it on every connection. This is the reply of Redis, which logs no denial.
        return unknown_subcommand(request.argv)
    return denied(server, request.session, request.entry.spec, request.argv)


def check_database(server: Server, request: Request) -> Reply:  # noqa: ARG001 - the signature of a Check
    """Keeps a client from using another database than it has asked for. So a SELECT that would fail is not
    queued, because EXEC would go on after it.
    """
    session, entry = request.session, request.entry
    if entry.name == "select" and session.queue is not None:
        try:
            index_to_select(session.context, request.argv[1])
        except CommandError as error:
            return error.reply
        session.queue_selects = True
    if session.origin.has_database or session.queue_selects or "pubsub" in entry.flags:
        return PASS
    uses_data = entry.is_keyed or entry.runs_scripts or not entry.flags.isdisjoint(("readonly", "write"))
    return NO_DATABASE if uses_data or entry.spec.group == "search" or is_custom(entry.spec) else PASS


def check_slot(server: Server, request: Request) -> Reply:
    """In cluster mode, rejects or redirects a request unless its keys are in one slot that this node
    serves.
    """
    core = server.core
    if core is None or request.session.kind is Kind.PRIMARY:
        return PASS
    keys = keys_of(request.entry, request.argv, request.queued)
    slot = _slot_of(server, request, keys)
    if slot == NO_KEYS:
        return PASS
    if slot == SEVERAL_SLOTS:
        return ErrorReply(b"CROSSSLOT Keys in request don't hash to the same slot")
    count, missing = len(keys), 0
    # Shard channels are not migrated one by one; they move with their slot. MIGRATE is always allowed.
    on_channels, migrates = request.any("pubsub"), request.entry.name == "migrate"
    is_open = slot in core.migrating or slot in core.importing or slot in core.slot_map.replicated_marks
    if is_open and not (on_channels or migrates):
        count, missing = count_keys(server, request.session, slot, request.commands())
    session = request.session
    error = core.route(
        slot,
        writes=request.any("write"),
        readonly=session.readonly or on_channels,
        asking=session.asking or "asking" in request.entry.flags,
        keys=count,
        missing=missing,
        pubsub=on_channels,
        migrate=migrates,
        origin=session.origin,
    )
    if error is not None:
        if request.entry.spans_slots and not request.entry.is_search:
            keys = request.argv[1:2]  # COMMAND shows this argument as a key.
        return _routing_error(request, for_key(session, error, keys[0]) if keys else error)
    if core.slot_map.own_migrations and slotset.contains(core.slot_map.held_slots, slot):
        # A script cannot wait halfway. It gets here only with a key that it has not declared.
        return HAND_OVER_STUCK if session.address == SCRIPT_ADDRESS else _await_hand_over(server)
    return PASS


def _slot_of(server: Server, request: Request, keys: list[bytes]) -> int:
    """Returns the slot whose owner must run a request, NO_KEYS or SEVERAL_SLOTS."""
    if not keys:
        return HOME_SLOT if _needs_home(server, request) else NO_KEYS
    if server.is_spread(request.session.database) or (server.is_sharded and "pubsub" in request.entry.flags):
        slot, origin = common_slot(keys), request.session.origin  # Shard channels belong to no database.
        # A client from before a growth is not routed, and stays only while one shard has all slots.
        is_early = slot == SEVERAL_SLOTS and origin.is_standalone and origin.stream is None
        return HOME_SLOT if is_early and not request.any("runs_scripts") else slot
    if request.entry.name == "migrate" and (slot := common_slot(keys)) in server.slot_state.marks:
        return slot  # redis-cli moves the keys of all databases from database 0.
    return HOME_SLOT


def _needs_home(server: Server, request: Request) -> bool:
    """Returns whether a request without keys is about whole databases, which other shards lack."""
    if server.is_sharded and request.entry.is_search and not server.is_spread(0):
        return True
    for entry, _ in request.commands():
        if entry.spans_slots and not server.is_spread(entry.queried_database(request.session)):
            return True
    stream = request.session.origin.stream
    if (
        stream is None
        or stream.slots
        or request.entry.is_search
        or server.is_spread(request.session.database)
    ):
        return False
    return request.any("write") or request.any("readonly") or request.any("runs_scripts")


def _spans_slots(request: Request) -> bool:
    return request.entry.spans_slots or bool([1 for entry, _ in request.queued if entry.spans_slots])


def for_key(session: Session, error: str, key: bytes) -> str:
    """Puts the key's own slot into a redirect to the home shard. Cluster clients route by that one."""
    if session.origin.stream is None and error.startswith(_MOVED_HOME):
        return f"MOVED {key_slot(key)} {error.removeprefix(_MOVED_HOME)}"
    return error


def _routing_error(request: Request, error: str) -> Reply:
    """A client of standalone-replica-port cannot follow a redirect, and gets a standalone replica's error."""
    if not (request.session.origin.by_replica_port and error.startswith("MOVED")):
        return ErrorReply(error.encode())
    return READ_ONLY if request.any("write") else ErrorReply(b"MASTERDOWN This node does not hold the data.")


def _await_hand_over(server: Server) -> Reply:
    return HAND_OVER_STUCK if server.host.migrations.is_hand_over_overdue else LATER


def check_hand_over(server: Server, request: Request) -> Reply:
    """Postpones writes and scripts without keys while an atomic slot migration is being handed over.

    The source's slots must not change then, and FLUSHALL must not destroy the target's copy. check_slot()
    holds the requests that name a key of those slots.
    """
    core = server.core
    if (
        core is None
        or not server.slot_state.holds_writes
        or request.session.kind not in (Kind.NORMAL, Kind.PUBSUB)
    ):
        return PASS
    keyless = [entry for entry, argv in request.commands() if not keys_of(entry, argv, [])]
    if not server.is_spread(request.session.database):
        keyless = [each for each in keyless if not (each.runs_scripts or each.name in ("flushdb", "swapdb"))]
    if [1 for entry in keyless if entry.writes]:
        return _await_hand_over(server)
    if core.slot_map.held_slots and [1 for entry in keyless if entry.runs_scripts]:
        return PASS if server.host.migrations.is_hand_over_overdue else LATER
    return PASS


def redirect_error(server: Server, session: Session) -> ErrorReply | None:
    """Returns the error that sends a client with CLIENT CAPA REDIRECT from a standalone replica to its
    primary, or None for any other client or node.
    """
    primary = server.replication.primary
    if primary is None or server.core is not None or not session.follows_redirects:
        return None
    return ErrorReply(f"REDIRECT {primary[0]}:{primary[1]}".encode())


def check_redirect(server: Server, request: Request) -> Reply:
    """Redirects writes, and reads without READONLY, if redirect_error() applies to the client."""
    error = redirect_error(server, request.session)
    if error is None:
        return PASS
    if not request.any("write") and (request.session.readonly or not request.any("readonly")):
        return PASS
    # During FAILOVER, the new primary would send the client back until it has taken over.
    return LATER if server.paused(writes=True) else error


def check_restart_verified(server: Server, request: Request) -> Reply:
    """Returns CLUSTERDOWN for reads, writes and scripts while a restarted primary's data may be outdated.

    A replica may have newer data than the primary loaded from disk, so the primary first compares with its
    replicas. During that time, check_slot() already rejects most requests. This check covers the rest:
    requests without keys, and reads allowed by `cluster-allow-reads-when-down`. DBSIZE stays available to
    show what was loaded.
    """
    if server.core is None or not server.core.local_copy.is_comparing_data or request.entry.name == "dbsize":
        return PASS
    if request.any("write") or request.any("readonly") or request.any("runs_scripts"):
        return ErrorReply(DOWN.encode())
    return PASS


def check_memory(server: Server, request: Request) -> Reply:
    if not server.near_limit or server.scripting.is_suspended:
        return PASS
    adds = request.any("denyoom")
    session = request.session
    fills_queue = (
        session.queue is not None
        and request.entry.name not in UNQUEUED
        and session.queued_bytes + len(session.queue) * QUEUED_COMMAND_BYTES > QUEUE_BYTES_WHEN_FULL
    )
    if not server.perform_evictions() and (adds or fills_queue):
        return ErrorReply(OOM)
    if adds:
        server.memory.wrote(request.argv)
    return PASS


def check_huge_write(server: Server, request: Request) -> Reply:
    """Refuses a write whose propagation would make the kernel kill this node, or replicas with the same
    limit. As in Redis, `maxmemory` does not cover these buffers.
    """
    size_bytes, has_aof = command_bytes(request.argv), server.aof_buffer.is_open
    if not is_huge(size_bytes) or not (request.any("denyoom") or request.any("runs_scripts")):
        return PASS
    if request.session.queue is not None:
        size_bytes += request.session.queued_bytes
    # The extra quarter is for the file's pages that the kernel has yet to write back.
    needed_bytes = size_bytes + size_bytes // 4 if has_aof else 0
    # A replica holds the encoded command beside its arguments, and so do we if those are small.
    if server.replication.feeds_anyone() or (has_aof and not has_large(request.argv)):
        needed_bytes += size_bytes
    return PASS if not needed_bytes or server.host.has_free_memory(needed_bytes) else TOO_LARGE


def limit_tracking_table(server: Server, request: Request) -> Reply:  # noqa: ARG001 - the signature of a Check
    """Trims the client tracking table to `tracking-table-max-keys`. Never rejects a request."""
    server.tracking.shrink(server.options.tracking_table_max_keys)
    return PASS


def check_disk_errors(server: Server, request: Request) -> Reply:
    """Rejects writes after an RDB or AOF write error. PING fails too, so that health checks notice."""
    failed = server.save_failed or server.aof_buffer.error
    if not failed or server.replication.primary is not None:
        return PASS
    if not request.any("write") and request.entry.name != "ping":
        return PASS
    if server.aof_buffer.error:
        return ErrorReply(b"MISCONF Errors writing to the AOF file: " + server.aof_buffer.error.encode())
    return ErrorReply(
        b"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. "
        b"Commands that may modify the data set are disabled, because this instance is configured to report "
        b"errors during writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check "
        b"the Redis logs for details about the RDB error."
    )


def _may_write(request: Request) -> bool:
    """A script counts too, because it cannot wait at its first write."""
    return request.any("write") or (request.any("runs_scripts") and request.any("may_replicate"))


def check_disk_backlog(server: Server, request: Request) -> Reply:
    """Postpones writes while too many wait for the disk."""
    return LATER if server.stored.is_full and _may_write(request) else PASS


def check_min_replicas(server: Server, request: Request) -> Reply:
    options = server.options
    if (
        server.lacks_in_sync_replicas
        and not is_unused(server)
        and request.entry.name != "cluster|importapply"
    ):
        # If a script got stuck here, no replica could sync any more.
        if _may_write(request) and server.awaits_in_sync_replicas:
            return LATER
        if request.any("write"):
            return ErrorReply(b"NOREPLICAS Not enough good replicas to write.")
    if (
        not options.min_replicas_to_write
        or not options.min_replicas_max_lag
        or server.replication.primary is not None
        or not request.any("write")
        or server.primary_side.good_replicas(server.clock.monotonic_ms()) >= options.min_replicas_to_write
    ):
        return PASS
    return ErrorReply(b"NOREPLICAS Not enough good replicas to write.")


def check_read_only_replica(server: Server, request: Request) -> Reply:
    """Rejects writes on a read-only replica, and on a primary that is the target of an unfinished import."""
    if server.replication.primary is not None:
        return READ_ONLY if server.options.replica_read_only and request.any("write") else PASS
    if not server.import_stage.name or request.entry.name.startswith("cluster|import"):
        return PASS
    return IMPORTING if request.any("write") else PASS


def check_subscriber_mode(server: Server, request: Request) -> Reply:  # noqa: ARG001 - the signature of a Check
    session = request.session
    if (
        session.kind is not Kind.PUBSUB
        or session.protocol == 3
        or request.entry.name in ALLOWED_WHEN_SUBSCRIBED
    ):
        return PASS
    return ErrorReply(
        b"ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
        b"in this context" % request.entry.name.encode()
    )


def check_stale_replica(server: Server, request: Request) -> Reply:
    if server.options.replica_serve_stale_data or not server.replication.is_stale or request.every("stale"):
        return PASS
    return ErrorReply(b"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.")


def check_loading(server: Server, request: Request) -> Reply:
    if not server.loading:
        return PASS
    if not request.any("no_async_loading") if server.async_loading else request.every("loading"):
        return PASS
    core = server.core
    if core is not None and core.was_drained and b" ".join(request.argv[:2]).lower() == b"cluster setslot":
        # redis-cli keeps sending these during our first full sync, and they change nothing on a replica.
        return PASS
    return ErrorReply(LOADING.encode())


def check_data_usable(server: Server, request: Request) -> Reply:
    """Keeps clients from taking dropped data for an empty data set, and from seeing torn or damaged data."""
    replication = server.replication
    state = replication.data.state  # Its properties would run interpreted code.
    if state in DISCARDED or (state is DAMAGED and replication.primary is not None):
        uses_data = request.any("readonly") or request.any("write") or request.any("runs_scripts")
        return NO_USABLE_DATA if uses_data else PASS
    return check_has_data(server, request) if replication.data.is_stale else PASS


def check_has_data(server: Server, request: Request) -> Reply:
    """Keeps a replica that is new, has restarted empty or has changed shards from denying keys that exist."""
    replication, core = server.replication, server.core
    if not replication.is_stale:
        return PASS
    is_unsynced = replication.data.state is DataState.EMPTY
    if core is None:
        # A writable replica serves its own keys.
        lacks_data = is_unsynced and not (request.any("write") or server.stored_count())
    else:
        lacks_data = core.me.is_loading and (is_unsynced or not server.stored_count())
    if not lacks_data or request.any("pubsub"):
        return PASS
    names = [request.entry.name] + [entry.name for entry, _ in request.queued]
    reads_keys = keys_of(request.entry, request.argv, request.queued) or not _LISTS_KEYS.isdisjoint(names)
    return NO_USABLE_DATA if reads_keys or _spans_slots(request) else PASS


def check_busy_script(server: Server, request: Request) -> Reply:
    """Rejects a request with BUSY while a script has been running for longer than `busy-reply-threshold`."""
    running = server.scripting.running
    if running is None or not server.scripting.is_suspended or request.every("allow_busy"):
        return PASS
    if request.entry.name == "psync" and len(request.argv) == 3 and server.core is not None:
        return PASS  # A stuck primary needs a replica to hand over to. The backlog has none of the script.
    return ErrorReply(busy_error(running))


def check_replica_access(server: Server, request: Request) -> Reply:  # noqa: ARG001 - the signature of a Check
    session = request.session
    if not (session.kind is Kind.REPLICA or session.kind is Kind.MIGRATION or session.monitors):
        return PASS
    if request.any("write") or request.any("readonly"):
        return ErrorReply(b"ERR Replica can't interact with the keyspace")
    return PASS


def check_paused(server: Server, request: Request) -> Reply:
    """Postpones a request during a client pause (as by CLIENT PAUSE), or while a running MIGRATE is moving
    one of its keys.

    A key that is being moved must not be written here: the destination node already has its copy, and ours
    will be deleted. When the transfer ends, postponed requests are checked again, and either get an ASK
    redirect or find the key still here.
    """
    if request.session.kind is Kind.REPLICA or request.session.kind is Kind.MIGRATION:
        return PASS
    writes = request.any("write") or request.any("may_replicate")
    if writes and server.pauses:
        server.hold_writes(request.session, 0)
    if server.paused(writes=writes):
        return LATER
    # SETSLOT writes to the replication stream, whose offset must not advance during a manual failover.
    if server.replication.offset_frozen and request.entry.name == "cluster|setslot":
        return LATER
    # A script may access keys that it does not declare.
    if server.in_transfer and (request.any("runs_scripts") or _touches_transfer(server, request)):
        return LATER
    return PASS


def _touches_transfer(server: Server, request: Request) -> bool:
    if not request.entry.is_keyed and request.entry.writes:
        return True
    if any(entry.writes and not entry.is_keyed for entry, _ in request.queued):
        return True
    keys = keys_of(request.entry, request.argv, request.queued)
    return not server.in_transfer.isdisjoint(keys)


def check_late_asking(server: Server, request: Request) -> Reply:
    """With cluster-write-acks, ignores the ASKING of a write unless the slot's owner still redirects it."""
    session, core = request.session, server.core
    if not session.asking or core is None or not core.settings.write_acks:
        return PASS
    is_queued = session.queue is not None and request.entry.name != "exec"
    if is_queued or not (request.any("write") or request.any("runs_scripts")):
        return PASS
    keys = keys_of(request.entry, request.argv, request.queued)
    if _slot_of(server, request, keys) not in core.importing:
        return PASS
    is_redirected = server.host.migrations.is_redirected(session, database_keys(session, request.commands()))
    if is_redirected is None:
        return LATER
    if is_redirected:
        return PASS
    session.asking = False
    return check_slot(server, request)


def delete_dropped_documents(server: Server, request: Request) -> Reply:
    """Keeps a write from reviving a document that FT.DROPINDEX DD has yet to delete."""
    if (
        server.queries.deletions
        and not request.session.database
        and (request.any("write") or request.any("may_replicate"))
    ):
        for delete in server.queries.deletions:
            delete(keys_of(request.entry, request.argv, request.queued))
    return PASS


CHECKS: tuple[Check, ...] = (
    check_protected,
    check_authenticated,
    check_shared_state,
    check_acl,
    check_database,
    check_slot,
    check_redirect,
    check_restart_verified,
    check_huge_write,
    check_memory,
    limit_tracking_table,
    check_disk_errors,
    check_min_replicas,
    check_read_only_replica,
    check_subscriber_mode,
    check_stale_replica,
    check_loading,
    check_data_usable,
    check_busy_script,
    check_replica_access,
    check_hand_over,
    check_disk_backlog,
    check_paused,
    check_late_asking,
    delete_dropped_documents,
)
"""The pre-execution checks, in the order in which they run. Inside MULTI, a command is queued only after it
has passed all of them.
"""

UNBLOCKING_CHECKS: tuple[Check, ...] = (
    check_acl,
    check_slot,
    check_memory,
    check_disk_errors,
    check_min_replicas,
    check_paused,
)
"""The checks that a blocked command such as BLPOP passes again before it is served."""
