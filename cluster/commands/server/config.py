"""The CONFIG subcommands, which read and change the configuration at runtime."""

from __future__ import annotations

from contextlib import suppress

from starling.cluster.commands.helptext import help_of
from starling.cluster.commands.sharing import (
    is_one_server,
    share_afterwards,
    share_or_run,
    shares_access,
    store_here,
)
from starling.cluster.server.context import Context
from starling.cluster.server.redaction import may_read_secrets
from starling.cluster.server.shared.draft import Plan
from starling.cluster.spec.command import ON_ALL_NODES, command, container
from starling.cluster.spec.errors import LOADING, QUOTED_BYTES_MAX, SYNTAX, CommandError
from starling.cluster.spec.options import (
    ACCESS_DIRECTIVES,
    BY_NAME,
    CLIENT_ACCESS,
    SECRETS,
    ChangeRefused,
    why_not_shared,
)
from starling.protocol.glob import is_plain, matcher
from starling.protocol.resp.types import OK, Reply

ADMIN = "ADMIN NOSCRIPT LOADING STALE"
EACH = "O(N) where N is the number of parameters given."
_SHOWN = {
    name.encode(): (option.attribute, option.default, option.show(option.default).encode())
    for name, option in BY_NAME.items()
    if option.shown
}
"""Each parameter's attribute, default and formatted default. Monitoring tools poll all parameters, and few of
them differ from the default.
"""
_LISTED = [name for name in _SHOWN if not BY_NAME[name.decode()].hidden]
"""The parameters that a pattern can match."""
_MAY_FAIL = frozenset(("maxclients", "appendonly"))
"""The system may refuse these, so standalone-port tries them on this node before it shares them."""

container("CONFIG", "Reads and changes the configuration", group="server", since="2.0.0")


@command("CONFIG HELP", group="server", since="5.0.0", flags="LOADING STALE")
def config_help(_ctx: Context) -> Reply:
    """Lists the CONFIG subcommands."""
    return help_of("CONFIG")


@command(
    "CONFIG GET",
    "parameter=(parameter)+",
    group="server",
    since="2.0.0",
    flags=ADMIN,
    complexity=EACH,
    history=(("7.0.0", "Accepts several patterns."),),
)
def config_get(ctx: Context, *patterns: bytes) -> Reply:
    """Returns the configuration parameters that match the patterns."""
    lowered = [pattern.lower() for pattern in patterns]
    names = [name for name in lowered if name in _SHOWN]
    names += _matching([pattern for pattern in lowered if not is_plain(pattern)])
    values = vars(ctx.server.options)
    found: dict[bytes, Reply] = {}
    for name in names:
        attribute, default, text = _SHOWN[name]
        value = values[attribute]
        found[name] = text if value is default else _encoded(BY_NAME[name.decode()].show(value))
    if not may_read_secrets(ctx.client.restricted_user):
        # A client could take a placeholder or an empty string for the value, and copy it to another node.
        return {name: text for name, text in found.items() if not (text and name in SECRETS)}
    return found


def _matching(patterns: list[bytes]) -> list[bytes]:
    if b"*" in patterns:
        return _LISTED
    matched = {name for pattern in patterns for name in filter(matcher(pattern), _LISTED)}
    return [name for name in _LISTED if name in matched] if matched else []


@command(
    "CONFIG SET",
    "parameter_value={parameter value}+",
    group="server",
    since="2.0.0",
    flags=ADMIN,
    complexity=EACH,
    tips=ON_ALL_NODES,
    history=(("7.0.0", "Accepts several parameters."),),
)
def config_set(ctx: Context, *args: bytes) -> Reply:
    """Changes configuration parameters atomically."""
    settings = _settings(args)
    wanted = {name: text for name, text in settings.items() if _is_for_cluster(ctx, name)}
    refused = _not_shared(wanted)
    shared = {name: text for name, text in wanted.items() if name not in refused}
    plans: list[Plan] = [lambda draft: draft.set_directives(shared)] if shared else []
    if shared == settings and _MAY_FAIL.isdisjoint(shared):
        return share_or_run(ctx, plans[0], lambda: _set_here(ctx, settings))
    _set_here(ctx, settings)
    for name, reason in refused.items():
        ctx.server.host.log("warning", f"CONFIG SET {name} applies only to this node: {reason}")
    if any(BY_NAME[name].name in ACCESS_DIRECTIVES for name in settings.keys() - shared.keys()):
        plans.append(store_here)
    return share_afterwards(ctx, plans, OK)


def _is_for_cluster(ctx: Context, name: str) -> bool:
    return is_one_server(ctx) or (BY_NAME[name].name in CLIENT_ACCESS and shares_access(ctx))


def plan_set(_ctx: Context, args: tuple[bytes, ...]) -> Plan:
    settings = _settings(args)
    for name, reason in _not_shared(settings).items():
        raise _failed(name, reason)
    return lambda draft: draft.set_directives(settings)


def plan_unset(_ctx: Context, args: tuple[bytes, ...]) -> Plan:
    names = [arg.decode(errors="replace").lower() for arg in args]
    for name in names:
        if name not in BY_NAME or not BY_NAME[name].shared:
            raise CommandError(f"ERR '{name[:QUOTED_BYTES_MAX]}' is not a directive that can be shared")
    return lambda draft: draft.unset_directives(names)


def _not_shared(settings: dict[str, str]) -> dict[str, str]:
    """Returns the reason for each setting that cannot be shared, and validates the others."""
    try:
        return {name: reason for name, text in settings.items() if (reason := why_not_shared(name, text))}
    except ChangeRefused as error:
        raise _failed(error.name, error.reason) from None


def _failed(name: str, reason: str) -> CommandError:
    return CommandError(f"ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}")


def _set_here(ctx: Context, settings: dict[str, str]) -> Reply:
    if ctx.server.loading and not all(BY_NAME[name].while_loading for name in settings):
        # For example, an AOF base file written now would contain only the data loaded so far.
        raise CommandError(LOADING)
    options = ctx.server.options
    before = dict(vars(options))
    applied: list[str] = []
    try:
        changed = options.change(settings)
        # These two come last, because they release the replies that wait for the disk, which is final.
        for name in sorted(changed, key=lambda each: (each == "appendfsync", each == "appendonly")):
            _apply(ctx, name)
            applied.append(name)
    except ChangeRefused as error:
        vars(options).update(before)
        for name in applied:
            with suppress(ChangeRefused):
                _apply(ctx, name)
        raise _failed(error.name, error.reason) from None
    ctx.server.options_changed()
    ctx.server.host.local_changes.directives_changed(changed)
    return OK


def _settings(args: tuple[bytes, ...]) -> dict[str, str]:
    """Maps each lowercased parameter name to its new value. Raises CommandError if unknown or repeated."""
    if len(args) % 2:
        raise CommandError(SYNTAX)
    settings: dict[str, str] = {}
    seen: set[str] = set()
    for name_bytes, value in zip(args[::2], args[1::2], strict=True):
        name = name_bytes.decode(errors="replace")
        option = BY_NAME.get(name.lower())
        if option is None or not option.shown:
            raise CommandError(f"ERR Unknown option or number of arguments for CONFIG SET - '{name}'")
        if option.name in seen:
            raise _failed(name, "duplicate parameter")
        seen.add(option.name)
        settings[name.lower()] = value.decode(errors="surrogateescape")
    return settings


def _apply(ctx: Context, name: str) -> None:
    """Makes the running server use a parameter that CONFIG SET has just changed. Raises ChangeRefused on
    failure, for example if a new port is in use.
    """
    server = ctx.server
    if name == "requirepass":
        server.users.require_password(
            server.options.requirepass, is_external=server.options.is_external(name)
        )
        server.acl_changed()
    try:
        ctx.server.host.option_changed(name)
    except OSError as error:
        server.host.log(
            "warning",
            f"Failed applying new configuration. Possibly related to new {name} setting. Restoring previous "
            "settings.",
        )
        raise ChangeRefused(name, error.strerror or str(error)) from error


@command("CONFIG RESETSTAT", group="server", since="2.0.0", flags=ADMIN, tips=ON_ALL_NODES)
def config_resetstat(ctx: Context) -> Reply:
    """Resets the statistics that INFO reports."""
    ctx.server.statistics.reset()
    ctx.server.shard_log.reset()
    ctx.server.shard_log.cross_slot_requests = 0
    ctx.server.lazy_free.freed_objects = 0
    ctx.server.primary_side.reset_statistics()
    ctx.server.host.reset_statistics()
    ctx.server.slot_stats.enable(is_enabled=False)  # Discards the counters; refresh() starts them again.
    ctx.server.refresh()
    for database in ctx.server.databases:
        database.hits = database.misses = database.expired = 0
    return OK


@command("CONFIG STARTUP", group="server", since="0.1.0", flags=ADMIN)
def config_startup(ctx: Context) -> Reply:
    """Returns the command line, directory and password variables that the node was started with.

    The process title hides the command line, which `starling chaos` needs to restart a node.
    """
    if not may_read_secrets(ctx.client.restricted_user):
        raise CommandError("NOPERM CONFIG STARTUP shows secrets, so it needs the permission for 'config|set'")
    arguments, directory, environment = ctx.server.host.startup
    return {
        b"arguments": [*map(_encoded, arguments)],
        b"directory": _encoded(directory),
        b"environment": [_encoded(f"{name}={value}") for name, value in environment.items()],
    }


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogateescape")


@command("CONFIG REWRITE", group="server", since="2.8.0", flags=ADMIN, tips=ON_ALL_NODES)
def config_rewrite(ctx: Context) -> Reply:
    """Writes the current configuration to the config file."""
    if is_one_server(ctx) and not ctx.server.host.config_path:
        return OK
    reason = ctx.server.host.rewrite_config()
    if reason:
        raise CommandError(f"ERR {reason}".encode(errors="replace"))
    return OK
