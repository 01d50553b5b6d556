"""Replication commands: REPLICAOF, FAILOVER, ROLE, WAIT, WAITAOF, REPLCONF, PSYNC and SYNC.

The routing flags of a cluster client (READONLY, READWRITE and ASKING) are set here too.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from starling.cluster.commands.arguments import integer, integer_between, positive
from starling.cluster.commands.blocking import timeout_ms
from starling.cluster.replication.primary import ONLINE
from starling.cluster.replication.primary_side import NO_FAILOVER, AckWaiter
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.session.waiters import Waiter
from starling.cluster.session.waits import WaitReason
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.protocol import slot_records
from starling.protocol.resp.types import LATER, OK, Reply, Status

REPLICAOF_SYNTAX = "args={host-port={host port:integer} | no-one={NO ONE}}"
PORT_MAX = 65535


@command(
    "REPLICAOF",
    REPLICAOF_SYNTAX,
    group="server",
    since="5.0.0",
    flags="ADMIN NOSCRIPT STALE NO_ASYNC_LOADING",
)
def replicaof(ctx: Context, host: bytes, port_text: bytes) -> Reply:
    """Makes the server a replica of another server, or a primary with NO ONE."""
    server = ctx.server
    _refuse_on_standalone_port(ctx, "REPLICAOF")
    if server.core is not None:
        raise CommandError("ERR REPLICAOF not allowed in cluster mode.")
    if server.primary_side.failover_state != NO_FAILOVER:
        raise CommandError("ERR REPLICAOF not allowed while failing over.")
    if (host.lower(), port_text.lower()) == (b"no", b"one"):
        if server.replication.primary is not None:
            server.host.replicate_from(None)
            server.host.log("notice", f"MASTER MODE enabled (user request from '{_client(ctx)}')")
        return OK
    port = integer_between(port_text, 0, PORT_MAX, "ERR Invalid master port")
    primary = (host.decode("utf-8", "surrogateescape"), port)
    if server.replication.primary == primary and not server.replica_side.is_held:
        return Status(b"OK Already connected to specified master")
    server.replica_side.release_data()
    server.host.replicate_from(primary)
    server.host.log("notice", f"REPLICAOF {primary[0]}:{port} enabled (user request from '{_client(ctx)}')")
    return OK


@command(
    "SLAVEOF",
    REPLICAOF_SYNTAX,
    group="server",
    since="1.0.0",
    flags="ADMIN NOSCRIPT STALE NO_ASYNC_LOADING",
    doc_flags=("deprecated",),
    deprecated_since="5.0.0",
    replaced_by="`REPLICAOF`",
)
def slaveof(ctx: Context, host: bytes, port_text: bytes) -> Reply:
    """Makes the server a replica of another server, or a primary with NO ONE."""
    return replicaof(ctx, host, port_text)


def _refuse_on_standalone_port(ctx: Context, name: str) -> None:
    if ctx.server.core is not None and not ctx.shows_cluster():
        raise CommandError(
            f"ERR {name} not allowed on this port, because the cluster chooses its primary. "
            "To change it, send CLUSTER FAILOVER to a replica's own port."
        )


def _client(ctx: Context) -> str:
    return f"id={ctx.session.id} addr={ctx.session.address}"


@command(
    "FAILOVER",
    "[target=TO {host port:integer [FORCE]}] [ABORT] [TIMEOUT milliseconds:integer]",
    group="server",
    since="6.2.0",
    flags="ADMIN NOSCRIPT STALE",
    complexity="O(1)",
)
def failover(ctx: Context, *args: bytes) -> Reply:
    """Hands the primary role to a replica without losing writes."""
    server, replication = ctx.server, ctx.server.replication
    _refuse_on_standalone_port(ctx, "FAILOVER")
    if server.core is not None:
        raise CommandError("ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.")
    if [arg.lower() for arg in args] == [b"abort"]:
        if ctx.server.primary_side.failover_state == NO_FAILOVER:
            raise CommandError("ERR No failover in progress.")
        server.host.abort_failover()
        return OK
    target, time_ms, forces = _parse_failover_options(args)
    if ctx.server.primary_side.failover_state != NO_FAILOVER:
        raise CommandError("ERR FAILOVER already in progress.")
    if replication.primary is not None:
        raise CommandError("ERR FAILOVER is not valid when server is a replica.")
    if not ctx.server.primary_side.replicas:
        raise CommandError("ERR FAILOVER requires connected replicas.")
    if forces and (not time_ms or target is None):
        raise CommandError("ERR FAILOVER with force option requires both a timeout and target HOST and IP.")
    if target is not None:
        replica = next((each for each in ctx.server.primary_side.replicas if each.name == target), None)
        if replica is None:
            raise CommandError("ERR FAILOVER target HOST and PORT is not a replica.")
        if not replica.is_online:
            raise CommandError("ERR FAILOVER target replica is not online.")
    server.host.begin_failover(target, timeout_ms=time_ms, forces=forces)
    return OK


def _parse_failover_options(args: Sequence[bytes]) -> tuple[tuple[str, int] | None, int, bool]:
    """Parses FAILOVER's options, in any order, into (target, timeout, force). Raises CommandError."""
    target: tuple[str, int] | None = None
    time_ms, forces = 0, False
    rest = list(args)
    while rest:
        arg = rest.pop(0).lower()
        if arg == b"timeout" and rest and not time_ms:
            time_ms = integer(rest.pop(0))
            if time_ms <= 0:
                raise CommandError("ERR FAILOVER timeout must be greater than 0")
        elif arg == b"to" and len(rest) > 1 and target is None:
            host = rest.pop(0).decode("utf-8", "surrogateescape")
            target = host, integer(rest.pop(0))
        elif arg == b"force" and not forces:
            forces = True
        else:
            raise CommandError(SYNTAX)
    return target, time_ms, forces


@command("ROLE", group="server", since="2.8.12", flags="NOSCRIPT LOADING STALE FAST", acl="ADMIN DANGEROUS")
def role(ctx: Context) -> Reply:
    """Returns the server's replication role and its primary or replicas."""
    replication = ctx.server.replication
    if replication.primary is not None:
        host, port = replication.primary
        offset = -1 if replication.is_stale else replication.offset
        return [b"slave", _text(host), port, ctx.server.replica_side.link_state.encode(), offset]
    online: list[Reply] = [
        [_text(each.announced_host or each.host), b"%d" % ctx.replica_port(each), b"%d" % each.ack_offset]
        for each in ctx.server.primary_side.replicas
        if each.state == ONLINE
    ]
    return [b"master", replication.offset, online]


def _text(host: str) -> bytes:
    return host.encode("utf-8", "surrogateescape")


@command(
    "WAIT",
    "numreplicas:integer timeout:integer",
    group="generic",
    since="3.0.0",
    flags="BLOCKING",
    # Redis 7.2 put WAIT in @blocking. That would change the permissions of existing users.
    acl="CONNECTION -BLOCKING",
    tips=("request_policy:all_shards", "response_policy:agg_min"),
)
def wait(ctx: Context, count_text: bytes, timeout_text: bytes) -> Reply:
    """Blocks until enough replicas acknowledge this client's writes, and returns how many did."""
    server, session = ctx.server, ctx.session
    replication = server.replication
    if replication.primary is not None:
        raise CommandError(
            "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a "
            "replica is configured to be writable (which is not the default) writes to replicas are just "
            "local and are not propagated."
        )
    count = integer(count_text)
    deadline_ms = timeout_ms(ctx, timeout_text)
    offset = session.write_offset
    acknowledged = ctx.server.primary_side.acknowledged_by(offset)
    if acknowledged >= count or server.runner.is_nested():
        return acknowledged
    return _wait_for_acks(
        ctx,
        lambda: ctx.server.primary_side.acknowledged_by(offset) >= count,
        lambda: ctx.server.primary_side.acknowledged_by(offset),
        deadline_ms,
    )


def _wait_for_acks(
    ctx: Context, is_met: Callable[[], bool], reply: Callable[[], Reply], deadline_ms: int
) -> Reply:
    """Blocks the client until `is_met()` is true or the deadline passes, then replies with `reply()`."""
    server, session = ctx.server, ctx.session
    waiter = Waiter(session, ctx.db.index, (), reply, deadline_ms=deadline_ms, reason=WaitReason.REPLICAS)
    server.waiters.add(waiter)
    server.primary_side.waiters.append(
        AckWaiter(is_met, lambda: server.runner.end_wait(waiter), lambda: session.waiting is waiter)
    )
    server.replication.ask_for_acks()
    return LATER


@command(
    "WAITAOF",
    "numlocal:integer numreplicas:integer timeout:integer",
    group="generic",
    since="7.2.0",
    flags="BLOCKING",
    acl="CONNECTION",
    complexity="O(1)",
    tips=("request_policy:all_shards", "response_policy:agg_min"),
)
def waitaof(ctx: Context, local_text: bytes, replicas_text: bytes, timeout_text: bytes) -> Reply:
    """Blocks until this client's writes are fsynced to the local AOF, the replicas' AOFs, or both."""
    server, offset = ctx.server, ctx.session.write_offset
    aof_buffer, replication = server.aof_buffer, server.replication
    local = integer(local_text)
    if not 0 <= local <= 1:
        raise CommandError("ERR value is out of range, value must between 0 and 1")
    count = positive(replicas_text)
    deadline_ms = timeout_ms(ctx, timeout_text)
    if replication.primary is not None:
        raise CommandError(
            "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are "
            "just local and are not propagated."
        )
    if local and not aof_buffer.is_open:
        raise CommandError("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.")
    # Wait for everything that any client has written so far, which includes this client's writes.
    written_bytes = aof_buffer.appended_bytes

    def synced() -> tuple[int, int]:
        is_on_disk = replication.synced_offset >= 0 and aof_buffer.stored_bytes >= written_bytes
        return int(is_on_disk), ctx.server.primary_side.synced_by(offset)

    def is_met() -> bool:
        local_count, replica_count = synced()
        return local_count >= local and replica_count >= count

    if is_met() or server.runner.is_nested():
        return list(synced())
    return _wait_for_acks(ctx, is_met, lambda: list(synced()), deadline_ms)


@command(
    "REPLCONF",
    arity=-1,
    group="server",
    since="3.0.0",
    flags="ADMIN NOSCRIPT LOADING STALE ALLOW_BUSY",
    doc_flags=("syscmd",),
)
def replconf(ctx: Context, *_args: bytes) -> Reply:
    """Passes a replica's settings and acknowledged offset to its primary."""
    if ctx.session.kind is Kind.PRIMARY and slot_records.is_record(ctx.argv):
        try:
            ctx.server.slot_state.apply(ctx.argv[2], is_loading=ctx.server.loading)
        except ValueError as error:
            raise CommandError(f"ERR {error}") from None
        return OK
    if len(ctx.argv) == 2 and ctx.argv[1].lower() == b"busy-status":
        return _busy_status(ctx)
    return ctx.server.host.handle_sync_command(ctx.session, "REPLCONF", ctx.argv)


def _busy_status(ctx: Context) -> Reply:
    """Returns the command that ends the running script, and CLUSTER NODES. The tools need these while INFO
    and CLUSTER reply BUSY, as they do in Redis.
    """
    running, core, user = ctx.server.scripting.running, ctx.server.core, ctx.session.restricted_user
    if running is None:
        raise CommandError("NOTBUSY No scripts in execution right now.")
    kill = b"FUNCTION KILL" if running.is_function else b"SCRIPT KILL"
    may_list = user is None or any(each.permits("cluster|nodes") for each in user.selectors)
    nodes = (
        core.queries.nodes_text(ctx.session.origin)
        if core is not None and ctx.shows_cluster() and may_list
        else ""
    )
    return [b"SHUTDOWN NOSAVE" if running.has_written else kill, nodes.encode()]


@command(
    "PSYNC",
    "replicationid offset:integer",
    arity=-3,
    group="server",
    since="2.8.0",
    flags="ADMIN NOSCRIPT NO_ASYNC_LOADING NO_MULTI",
    complexity="",
)
def psync(ctx: Context, _replication_id: bytes, _offset: bytes, *_more: bytes) -> Reply:
    """Starts replication on this connection, with a partial resync if possible."""
    return ctx.server.host.handle_sync_command(ctx.session, "PSYNC", ctx.argv)


@command(
    "SYNC",
    group="server",
    since="1.0.0",
    flags="ADMIN NOSCRIPT NO_ASYNC_LOADING NO_MULTI",
    complexity="",
)
def sync(ctx: Context) -> Reply:
    """Starts replication on this connection with a full sync."""
    return ctx.server.host.handle_sync_command(ctx.session, "SYNC", ctx.argv)


def _require_cluster(ctx: Context) -> None:
    if not ctx.shows_cluster():
        raise CommandError("ERR This instance has cluster support disabled")


@command("READONLY", group="cluster", since="3.0.0", flags="LOADING STALE FAST", acl="CONNECTION")
def readonly(ctx: Context) -> Reply:
    """Lets this connection read the primary's keys from a replica."""
    if not ctx.session.follows_redirects:
        _require_cluster(ctx)
    ctx.session.readonly = True
    return OK


@command("READWRITE", group="cluster", since="3.0.0", flags="LOADING STALE FAST", acl="CONNECTION")
def readwrite(ctx: Context) -> Reply:
    """Turns off READONLY for this connection."""
    if not ctx.session.follows_redirects:
        _require_cluster(ctx)
    ctx.session.readonly = False
    return OK


@command("ASKING", group="cluster", since="3.0.0", flags="FAST", acl="CONNECTION")
def asking(ctx: Context) -> Reply:
    """Lets this connection's next command access a slot that is being imported."""
    _require_cluster(ctx)
    ctx.session.asking = True
    return OK
