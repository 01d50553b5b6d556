"""CONFIG: the node's options while it runs."""

from __future__ import annotations

from contextlib import suppress

from starling.cluster.commands.helptext import help_of
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import LOADING, SYNTAX, CommandError
from starling.cluster.spec.options import BY_NAME, ChangeRefused
from starling.protocol.glob import is_plain, matcher
from starling.protocol.resp.types import OK, Reply

ADMIN = "ADMIN NOSCRIPT LOADING STALE"
EACH = "O(N) where N is the number of parameters given."
_NAMES = {name.encode(): name for name in BY_NAME}

container("CONFIG", "A container for commands about the configuration", group="server", since="2.0.0")


@command("CONFIG HELP", group="server", since="5.0.0", flags="LOADING STALE")
def config_help(_ctx: Context) -> Reply:
    """Lists the subcommands."""
    return help_of("CONFIG")


@command(
    "CONFIG GET",
    "parameter=(parameter)+",
    group="server",
    since="2.0.0",
    flags=ADMIN,
    complexity=EACH,
    history=(("7.0.0", "Takes several patterns."),),
)
def config_get(ctx: Context, *patterns: bytes) -> Reply:
    """Tells the values of the parameters that match the patterns."""
    given = [pattern.lower() for pattern in patterns]
    names = [_NAMES[word] for word in given if word in _NAMES]
    if tests := [matcher(pattern) for pattern in given if not is_plain(pattern)]:
        names += [
            name
            for word, name in _NAMES.items()
            if not BY_NAME[name].hidden and any(test(word) for test in tests)
        ]
    found = ctx.server.options.get(names)
    return {name.encode(): value.encode(errors="surrogateescape") for name, value in found.items()}


@command(
    "CONFIG SET",
    "parameter_value={parameter value}+",
    group="server",
    since="2.0.0",
    flags=ADMIN,
    complexity=EACH,
    tips=("request_policy:all_nodes", "response_policy:all_succeeded"),
    history=(("7.0.0", "Takes several parameters."),),
)
def config_set(ctx: Context, *words: bytes) -> Reply:
    """Changes parameters: all that are given, or none."""
    if len(words) % 2:
        raise CommandError(SYNTAX)
    settings = _settings(words)
    if ctx.server.loading and not all(BY_NAME[name].while_loading for name in settings):
        # With half of the data here a base of the append only file would have only that.
        raise CommandError(LOADING)
    options = ctx.server.options
    before = dict(vars(options))
    applied: list[str] = []
    try:
        changed = options.change(settings)
        for name in changed:
            _apply(ctx, name)
            applied.append(name)
    except ChangeRefused as refusal:
        vars(options).update(before)
        for name in applied:
            with suppress(ChangeRefused):
                _apply(ctx, name)
        raise CommandError(
            f"ERR CONFIG SET failed (possibly related to argument '{refusal.name}') - {refusal.reason}"
        ) from None
    ctx.server.refresh()
    if options.slowlog_log_slower_than >= 0:  # else the log stays as it is
        ctx.server.statistics.trim_slow(options.slowlog_max_len)
    return OK


def _settings(words: tuple[bytes, ...]) -> dict[str, str]:
    """The parameters by the names that the client gave them. Raises CommandError."""
    settings: dict[str, str] = {}
    seen: set[str] = set()
    for name_bytes, value in zip(words[::2], words[1::2], strict=True):
        given = name_bytes.decode(errors="replace")
        option = BY_NAME.get(given.lower())
        if option is None or not option.shown:
            raise CommandError(f"ERR Unknown option or number of arguments for CONFIG SET - '{given}'")
        if option.name in seen:
            raise CommandError(
                f"ERR CONFIG SET failed (possibly related to argument '{given}') - duplicate parameter"
            )
        seen.add(option.name)
        settings[given.lower()] = value.decode(errors="surrogateescape")
    return settings


def _apply(ctx: Context, name: str) -> None:
    """Has the process act on it. Raises ChangeRefused when it can't (a port in use)."""
    server = ctx.server
    if name == "requirepass":
        server.users.require_password(server.options.requirepass)
        server.acl_changed()
    elif name == "acl-pubsub-default":
        server.users.all_channels = server.options.acl_pubsub_default == "allchannels"
    try:
        ctx.server.host.option_changed(name)
    except OSError as error:
        server.host.log(
            "warning",
            f"Failed applying new configuration. Possibly related to new {name} setting. Restoring previous "
            "settings.",
        )
        raise ChangeRefused(name, error.strerror or str(error)) from error


@command("CONFIG RESETSTAT", group="server", since="2.0.0", flags=ADMIN)
def config_resetstat(ctx: Context) -> Reply:
    """Sets the statistics of INFO to zero."""
    ctx.server.statistics.reset()
    ctx.server.replication.reset_statistics()
    ctx.server.host.reset_statistics()
    for database in ctx.server.databases:
        database.hits = database.misses = database.expired = 0
    return OK


@command("CONFIG REWRITE", group="server", since="2.8.0", flags=ADMIN)
def config_rewrite(ctx: Context) -> Reply:
    """Writes the present values to the config file."""
    reason = ctx.server.host.rewrite_config()
    if reason:
        raise CommandError(f"ERR {reason}")
    return OK
