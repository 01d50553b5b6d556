"""The checks that a request passes before its handler runs, in Redis's order. The first that refuses decides.

Source: the order and the texts are those of Redis 7.0, as a client sees them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from starling.cluster.core.slots.routing import DOWN
from starling.cluster.engine.command_table import NO_KEYS, SEVERAL_SLOTS, CommandEntry, common_slot
from starling.cluster.engine.touched import keys_of
from starling.cluster.engine.write_acks import is_unused
from starling.cluster.server.acl_errors import denied
from starling.cluster.server.scripting import busy_error
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.errors import LOADING
from starling.protocol.resp.types import LATER, ErrorReply, Reply

OPEN: Final = None
"""The gate has nothing to say."""

OOM: Final = b"OOM command not allowed when used memory > 'maxmemory'."


class Request:
    """A request at the gates; `queued` is what an EXEC is going to run. `flags` are the command's, or those
    that the script has that it runs."""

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

    def any(self, flag: str) -> bool:
        """Whether the command, or one of those that EXEC is to run, has a flag."""
        return flag in self.flags or bool([1 for flags in self.queued_flags if flag in flags])

    def every(self, flag: str) -> bool:
        """Whether the command, and all of those that EXEC is to run, have a flag."""
        return flag in self.flags and not [1 for flags in self.queued_flags if flag not in flags]


def _flags(server: Server, entry: CommandEntry, argv: list[bytes]) -> frozenset[str]:
    """A script that says what it does is checked by that, in place of what EVAL might do."""
    declared = server.scripting.declared_flags(entry.name, argv[1]) if entry.runs_scripts else None
    if declared is None:
        return entry.flags
    flags = set(entry.flags - {"stale", "may_replicate"})
    if "no-writes" not in declared:
        flags |= {"write"} if "allow-oom" in declared else {"write", "denyoom"}
    if "allow-stale" in declared:
        flags.add("stale")
    return frozenset(flags)


Gate = Callable[[Server, Request], Reply]

UNQUEUED = frozenset(("exec", "discard", "multi", "watch", "quit", "reset"))
SUBSCRIBED_MAY = frozenset(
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


def authenticated(server: Server, request: Request) -> Reply:  # noqa: ARG001 - a Gate
    if request.session.authenticated or "no_auth" in request.entry.flags:
        return OPEN
    return ErrorReply(b"NOAUTH Authentication required.")


def protected(server: Server, request: Request) -> Reply:
    if "protected" not in request.entry.flags:
        return OPEN
    kind = request.entry.name.split("|")[0]
    options = server.options
    setting = options.enable_debug_command if kind == "debug" else options.enable_module_command
    is_local = request.session.address.startswith(("127.", "[::1]", "/"))
    if setting == "yes" or (setting == "local" and is_local):
        return OPEN
    return ErrorReply(
        b'ERR %b command not allowed. If the enable-%b-command option is set to "local", you can run it from '
        b"a local connection, otherwise you need to set this option in the configuration file, and then "
        b"restart the server." % (kind.upper().encode(), kind.encode())
    )


def permitted(server: Server, request: Request) -> Reply:
    """What the client's user may do."""
    return denied(server, request.session, request.entry.spec, request.argv)


def routed(server: Server, request: Request) -> Reply:
    """Cluster mode: are all keys in one slot, and is that slot ours to serve?"""
    core = server.core
    if core is None or request.session.kind is Kind.PRIMARY:
        return OPEN
    keys = keys_of(request.entry, request.argv, request.queued)
    slot = common_slot(keys)
    if slot == NO_KEYS:
        return OPEN
    if slot == SEVERAL_SLOTS:
        return ErrorReply(b"CROSSSLOT Keys in request don't hash to the same slot")
    missing = 0
    # Channels have no place of their own: they move with their slot, at once. MIGRATE goes on in any case.
    on_channels, migrates = request.any("pubsub"), request.entry.name == "migrate"
    is_open = slot in core.migrating or slot in core.importing or slot in core.replicated_marks
    if is_open and not (on_channels or migrates):
        # Each key once: a key named twice is still one key that may have moved.
        peek = server.databases[0].peek
        keys = list(dict.fromkeys(keys))
        # A key in doubt has not moved, even if it is gone: the target's copy of it is stale.
        in_doubt = server.slot_state.in_doubt.get(slot, ())
        missing = len([1 for key in keys if peek(key) is None and key not in in_doubt])
    session = request.session
    refusal = core.route(
        slot,
        writes=request.any("write"),
        readonly=session.readonly or on_channels,
        asking=session.asking or "asking" in request.entry.flags,
        keys=len(keys),
        missing=missing,
        pubsub=on_channels,
        migrate=migrates,
        by_tls=session.by_tls,
    )
    return OPEN if refusal is None else ErrorReply(refusal.encode())


def verified(server: Server, request: Request) -> Reply:
    """A restarted primary touches no data until it knows that no replica has newer data.

    Routing stops most requests earlier, but not those without keys, nor reads that
    cluster-allow-reads-when-down lets through. DBSIZE stays available to show what was loaded.
    """
    if server.core is None or not server.core.is_comparing_data or request.entry.name == "dbsize":
        return OPEN
    if request.any("write") or request.any("readonly") or request.any("runs_scripts"):
        return ErrorReply(DOWN.encode())
    return OPEN


def memory(server: Server, request: Request) -> Reply:
    if not server.near_limit or server.scripting.is_suspended:
        return OPEN
    adds = request.any("denyoom")
    if not server.perform_evictions() and (
        adds or (request.session.queue is not None and request.entry.name not in UNQUEUED)
    ):
        return ErrorReply(OOM)
    if adds:
        server.memory.wrote(request.argv)
    return OPEN


def tracked(server: Server, request: Request) -> Reply:  # noqa: ARG001 - a Gate
    """Not whether the request is let through: keeps what is known of clients' caches in its bounds."""
    server.tracking.shrink(server.options.tracking_table_max_keys)
    return OPEN


def savable(server: Server, request: Request) -> Reply:
    """PING is refused as well, so that whoever watches the node hears of it."""
    failed = server.save_failed or server.aof_buffer.error
    if not failed or server.replication.primary is not None:
        return OPEN
    if not request.any("write") and request.entry.name != "ping":
        return OPEN
    if server.aof_buffer.error:
        return ErrorReply(b"MISCONF Errors writing to the AOF file: " + server.aof_buffer.error.encode())
    return ErrorReply(
        b"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. "
        b"Commands that may modify the data set are disabled, because this instance is configured to report "
        b"errors during writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check "
        b"the Redis logs for details about the RDB error."
    )


def enough_replicas(server: Server, request: Request) -> Reply:
    options = server.options
    if server.lacks_in_sync_replicas and request.any("write") and not is_unused(server):
        if server.awaits_in_sync_replicas:
            return LATER
        return ErrorReply(b"NOREPLICAS Not enough good replicas to write.")
    if (
        not options.min_replicas_to_write
        or not options.min_replicas_max_lag
        or server.replication.primary is not None
        or not request.any("write")
        or server.replication.good_replicas(server.clock.now_ms) >= options.min_replicas_to_write
    ):
        return OPEN
    return ErrorReply(b"NOREPLICAS Not enough good replicas to write.")


def writable(server: Server, request: Request) -> Reply:
    if server.replication.primary is None or not server.options.replica_read_only or not request.any("write"):
        return OPEN
    return ErrorReply(b"READONLY You can't write against a read only replica.")


def subscribed(server: Server, request: Request) -> Reply:  # noqa: ARG001 - a Gate
    session = request.session
    if session.kind is not Kind.PUBSUB or session.protocol == 3 or request.entry.name in SUBSCRIBED_MAY:
        return OPEN
    return ErrorReply(
        b"ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
        b"in this context" % request.entry.name.encode()
    )


def fresh(server: Server, request: Request) -> Reply:
    replication = server.replication
    if (
        replication.primary is None
        or server.options.replica_serve_stale_data
        or replication.link_up
        or request.every("stale")
    ):
        return OPEN
    return ErrorReply(b"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.")


def loaded(server: Server, request: Request) -> Reply:
    if not server.loading:
        return OPEN
    if not request.any("no_async_loading") if server.async_loading else request.every("loading"):
        return OPEN
    return ErrorReply(LOADING.encode())


def idle(server: Server, request: Request) -> Reply:
    """Whether there is no script that has been running for long."""
    running = server.scripting.running
    if running is None or not server.scripting.is_suspended or request.every("allow_busy"):
        return OPEN
    return ErrorReply(busy_error(running))


def data_from_client(server: Server, request: Request) -> Reply:  # noqa: ARG001 - a Gate
    session = request.session
    if not (session.kind is Kind.REPLICA or session.monitors):
        return OPEN
    if request.any("write") or request.any("readonly"):
        return ErrorReply(b"ERR Replica can't interact with the keyspace")
    return OPEN


def unpaused(server: Server, request: Request) -> Reply:
    """A request that a pause or a running MIGRATE holds up is parked.

    A key that is being moved must not be written here: the other node has its copy already, and ours will be
    deleted. Parked requests are routed anew when the transfer ends, and then find the key moved (ASK) or
    still here.
    """
    if request.session.kind is Kind.REPLICA:
        return OPEN
    if server.paused(writes=request.any("write") or request.any("may_replicate")):
        return LATER
    # SETSLOT writes to the replication stream, which stands still during a manual failover.
    if server.replication.offset_frozen and request.entry.name == "cluster|setslot":
        return LATER
    # A script may touch keys that it does not name.
    if server.in_transfer and (request.any("runs_scripts") or _touches_transfer(server, request)):
        return LATER
    return OPEN


def _touches_transfer(server: Server, request: Request) -> bool:
    if not request.entry.is_keyed and request.entry.writes:
        return True
    if any(entry.writes and not entry.is_keyed for entry, _ in request.queued):
        return True
    keys = keys_of(request.entry, request.argv, request.queued)
    return not server.in_transfer.isdisjoint(keys)


def may_run_together(queued: list[tuple[CommandEntry, list[bytes]]], serving: Sequence[int] | None) -> bool:
    """Whether the gates have nothing to say to an EXEC on a calm node: all that is queued is for keys,
    nothing runs scripts, and the keys are in one slot that is `serving` everyone. What has no keys may
    change how this client is served (ASKING)."""
    common = NO_KEYS
    for entry, argv in queued:
        if entry.runs_scripts or not entry.is_keyed:
            return False
        if serving is not None:
            slot = entry.slot(argv)
            if slot < 0 or common not in (slot, NO_KEYS) or not serving[slot]:
                return False
            common = slot
    return True


GATES: tuple[Gate, ...] = (
    protected,
    authenticated,
    permitted,
    routed,
    verified,
    memory,
    tracked,
    savable,
    enough_replicas,
    writable,
    subscribed,
    fresh,
    loaded,
    idle,
    data_from_client,
    unpaused,
)
"""In order. Queueing in MULTI comes behind the last."""
