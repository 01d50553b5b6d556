"""HELLO, INFO, ROLE and the other commands that a Sentinel answers differently from a data node."""

from __future__ import annotations

from starling.cluster.commands.clients.connection import greet
from starling.cluster.commands.helptext import help_of
from starling.cluster.commands.sentinel.table import sentinel_command
from starling.cluster.server.context import Context
from starling.cluster.server.info_text import InfoText
from starling.cluster.spec.command import SENTINEL_COMMANDS
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.version import REDIS_VERSIONS, STARLING_VERSION
from starling.protocol.resp.types import Reply


@sentinel_command("HELLO", "[argument+]", flags="NO_AUTH")
def hello(ctx: Context, *args: bytes) -> Reply:
    """Selects the RESP version and returns server and connection details."""
    details = greet(ctx, args, needs_login=ctx.server.options.sentinel_require_auth)
    del details[b"role"]
    details[b"mode"] = b"sentinel"
    return details


@sentinel_command("ROLE")
def role(ctx: Context) -> Reply:
    """Returns "sentinel" and the name of the primary."""
    has_primary = ctx.server.sentinel.view(ctx.session.origin) is not None
    return [b"sentinel", [ctx.server.options.sentinel_master_name.encode()] if has_primary else []]


@sentinel_command("PUBLISH", "channel message")
def publish(_ctx: Context, _channel: bytes, _message: bytes) -> Reply:
    """Is refused, so that no client can forge an event."""
    raise CommandError("ERR Only HELLO messages are accepted by Sentinel instances.")


@sentinel_command("ACL HELP")
@sentinel_command("CLIENT HELP")
def subcommand_help(ctx: Context) -> Reply:
    """Lists the subcommands."""
    return help_of(ctx.argv[0].upper().decode(), SENTINEL_COMMANDS)


@sentinel_command("INFO", "[section+]")
def info(ctx: Context, *sections: bytes) -> Reply:
    """Reports the state of the primary. It says little about this node, because it may need no password."""
    names = {name.decode(errors="replace").lower() for name in sections}
    wants_all = not names or not names.isdisjoint(("all", "everything", "default"))
    builders = {"Server": _server, "Clients": _clients, "Sentinel": _sentinel}
    out = InfoText()
    for title, build in builders.items():
        if wants_all or title.lower() in names:
            out.section(title)
            out.extend(build(ctx))
    return out.encoded()


def _server(ctx: Context) -> dict[str, object]:
    up_s = max(0, ctx.clock.monotonic_ms() - ctx.server.started_ms) // 1000
    return {
        "redis_version": REDIS_VERSIONS[ctx.server.options.reported_redis_version],
        "redis_mode": "sentinel",
        "starling_version": STARLING_VERSION,
        "run_id": ctx.server.host.run_id,
        "tcp_port": int(ctx.session.local_address.rpartition(":")[2]),
        "uptime_in_seconds": up_s,
        "uptime_in_days": up_s // 86400,
    }


def _clients(ctx: Context) -> dict[str, object]:
    count = sum(each.origin.is_sentinel for each in ctx.server.sessions.values())
    return {"connected_clients": count, "maxclients": ctx.server.options.maxclients}


def _sentinel(ctx: Context) -> dict[str, object]:
    view = ctx.server.sentinel.view(ctx.session.origin)
    fields: dict[str, object] = {
        "sentinel_masters": int(view is not None),
        "sentinel_tilt": 0,
        "sentinel_tilt_since_seconds": -1,
        "sentinel_running_scripts": 0,
        "sentinel_scripts_queue_length": 0,
        "sentinel_simulate_failure_flags": 0,
    }
    if view is not None:
        primary = view.primary
        status = "odown" if primary.has_failed else "sdown" if primary.is_flagged else "ok"
        fields["master0"] = (
            f"name={ctx.server.options.sentinel_master_name},status={status},"
            f"address={primary.host}:{primary.port},slaves={len(view.replicas)},"
            f"sentinels={len(view.sentinels) + 1}"
        )
    return fields
