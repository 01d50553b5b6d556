"""The SENTINEL command."""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.core.failover.handover.manual"]

from starling.cluster.commands.cluster.members import core_of, run_admin_command
from starling.cluster.commands.helptext import help_of
from starling.cluster.commands.sentinel.clients import require_permission
from starling.cluster.commands.sentinel.table import sentinel_command
from starling.cluster.core.admin_commands import PlannedFailover
from starling.cluster.core.failover.handover.manual import TIMEOUT_MS
from starling.cluster.server.context import Context
from starling.cluster.server.sentinel.view import Instance, View
from starling.cluster.spec.command import SENTINEL_COMMANDS, container
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import NULL_ARRAY, Reply, Status

container("SENTINEL", "Finds the primary", group="sentinel", since="2.8.4", table=SENTINEL_COMMANDS)


def _find(ctx: Context, name: bytes) -> View | None:
    is_ours = name == ctx.server.options.sentinel_master_name.encode()
    return ctx.server.sentinel.view(ctx.session.origin) if is_ours else None


def _view(ctx: Context, name: bytes) -> View:
    view = _find(ctx, name)
    if view is None:
        raise CommandError("ERR No such master with that name")
    return view


@sentinel_command("SENTINEL GET-MASTER-ADDR-BY-NAME", "master-name")
def get_master_addr_by_name(ctx: Context, name: bytes) -> Reply:
    """Returns the host and port of the primary, or null if this node knows none that is up."""
    view = _find(ctx, name)
    # This reply has no flags. A client that got an outdated address would never ask another Sentinel.
    if view is None or view.primary.is_down:
        return NULL_ARRAY
    return [view.primary.host.encode(), b"%d" % view.primary.port]


@sentinel_command("SENTINEL MASTER", "master-name")
def master(ctx: Context, name: bytes) -> Reply:
    """Describes the primary."""
    view = _view(ctx, name)
    return _describe(ctx, view, view.primary)


@sentinel_command("SENTINEL MASTERS")
def masters(ctx: Context) -> Reply:
    """Describes the primary, in a list."""
    view = ctx.server.sentinel.view(ctx.session.origin)
    return [] if view is None else [_describe(ctx, view, view.primary)]


@sentinel_command("SENTINEL SLAVES", "master-name")
@sentinel_command("SENTINEL REPLICAS", "master-name")
def replicas(ctx: Context, name: bytes) -> Reply:
    """Describes the replicas."""
    view = _view(ctx, name)
    return [_describe(ctx, view, each) for each in view.replicas]


@sentinel_command("SENTINEL SENTINELS", "master-name")
def sentinels(ctx: Context, name: bytes) -> Reply:
    """Describes the other nodes that have a sentinel-port."""
    view = _view(ctx, name)
    return [_describe(ctx, view, each) for each in view.sentinels]


@sentinel_command("SENTINEL MYID")
def myid(ctx: Context) -> Reply:
    """Returns this node's ID."""
    return core_of(ctx).me.node_id.encode()


@sentinel_command("SENTINEL CKQUORUM", "master-name")
def ckquorum(ctx: Context, name: bytes) -> Reply:
    """Checks that this node reaches enough voters for a failover."""
    _view(ctx, name)
    voters = core_of(ctx).voters
    usable = f"{len(voters.ids) - len(voters.failing_ids)} usable Sentinels."
    if not voters.can_reach_majority():
        raise CommandError(
            f"NOQUORUM {usable} Not enough available Sentinels to reach the specified quorum for this "
            "master. Not enough available Sentinels to reach the majority and authorize a failover"
        )
    return Status(f"OK {usable} Quorum and failover authorization can be reached".encode())


@sentinel_command("SENTINEL FAILOVER", "master-name")
def failover(ctx: Context, name: bytes) -> Reply:
    """Starts a failover that loses no write. The user must be allowed to run CLUSTER FAILOVER."""
    _view(ctx, name)
    require_permission(ctx, b"cluster", b"failover")
    return run_admin_command(ctx, PlannedFailover())


@sentinel_command("SENTINEL PENDING-SCRIPTS")
def pending_scripts(_ctx: Context) -> Reply:
    """Returns an empty list, because there are no notification scripts."""
    return []


def _refuse(ctx: Context, *_args: bytes) -> Reply:
    """Not supported, because the cluster monitors itself."""
    raise CommandError(
        b"ERR SENTINEL %b is not supported: this is a node of a Starling cluster, which monitors itself. "
        b"Use CONFIG and CLUSTER on its main port." % ctx.argv[1].upper()
    )


for _name in (
    *("CONFIG", "DEBUG", "FLUSHCONFIG", "INFO-CACHE", "IS-MASTER-DOWN-BY-ADDR"),
    *("MONITOR", "REMOVE", "RESET", "SET", "SIMULATE-FAILURE"),
):
    # The arguments may contain passwords, which these flags keep out of MONITOR and SLOWLOG.
    sentinel_command(f"SENTINEL {_name}", arity=-2, flags="ADMIN SKIP_SLOWLOG")(_refuse)


@sentinel_command("SENTINEL HELP")
def sentinel_help(_ctx: Context) -> Reply:
    """Lists the SENTINEL subcommands."""
    return help_of("SENTINEL", SENTINEL_COMMANDS)


def _describe(ctx: Context, view: View, instance: Instance) -> Reply:
    """Returns Sentinel's fields for an instance, in its order. Bus probes stand in for its PING and INFO."""
    core, peer, role = core_of(ctx), instance.peer, instance.role

    def age_ms(then_ms: int) -> int:
        return max(0, core.now_ms - then_ms) if then_ms and peer is not core.me else 0

    silent_ms = age_ms(peer.pong_received_ms)
    flags = {"s_down": instance.is_flagged, "o_down": instance.has_failed, role: True}
    flags["disconnected"] = instance.is_down
    fields: dict[str, object] = {
        "name": ctx.server.options.sentinel_master_name if role == "master" else instance.name,
        "ip": instance.host,
        "port": instance.port,
        "runid": peer.node_id,
        "flags": ",".join(flag for flag, is_set in flags.items() if is_set),
        "link-pending-commands": 0,
        "link-refcount": 1,
        "last-ping-sent": age_ms(peer.ping_sent_ms),
        "last-ok-ping-reply": silent_ms,
        "last-ping-reply": silent_ms,
        **({"s-down-time": age_ms(peer.ping_sent_ms)} if instance.is_flagged else {}),
        **({"o-down-time": age_ms(peer.failed_since_ms)} if instance.has_failed else {}),
        "down-after-milliseconds": core.settings.node_timeout_ms,
    }
    if role == "sentinel":
        fields |= {"last-hello-message": silent_ms, "voted-leader": "?", "voted-leader-epoch": 0}
    else:
        fields |= {"info-refresh": silent_ms, "role-reported": role, "role-reported-time": silent_ms}
    if role == "master":
        fields |= {
            "config-epoch": view.epoch,
            "num-slaves": len(view.replicas),
            "num-other-sentinels": len(view.sentinels),
            "quorum": core.voters.quorum,
            "failover-timeout": TIMEOUT_MS,
            "parallel-syncs": max(1, len(view.replicas)),
        }
    elif role == "slave":
        is_link_down = peer.link_down or instance.is_down or view.primary.is_down
        since_ms = ctx.server.sentinel.link_down_since_ms.get(peer.node_id, core.now_ms)
        fields |= {
            "master-link-down-time": core.now_ms - since_ms,
            "master-link-status": "err" if is_link_down else "ok",
            "master-host": view.primary.host,
            "master-port": view.primary.port,
            "slave-priority": 0 if peer.no_failover else peer.priority,
            "slave-repl-offset": peer.replication_offset,
            "replica-announced": 1,
        }
    return {name.encode(): str(value).encode() for name, value in fields.items()}
