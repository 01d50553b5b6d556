"""FT.CONFIG, and how the search directives reach a query."""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.querying.slices import DEFAULT_TIMEOUT_MS
from starling.cluster.commands.server.config import ADMIN, config_set
from starling.cluster.commands.sharing import require_command
from starling.cluster.search.query.options import LIMITS
from starling.cluster.server.context import Context
from starling.cluster.spec.command import ON_ALL_NODES, command, container
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, CommandError
from starling.cluster.spec.options import DIRECTIVES, ChangeRefused, ServerOptions
from starling.cluster.spec.search_directives import UNLIMITED
from starling.protocol.integers import parse_integer
from starling.protocol.resp.types import MapReply, Reply, Status

_SETTINGS: Final = {
    b"MINPREFIX": ("search-min-prefix", b"The shortest prefix, suffix or infix that matches"),
    b"MAXSEARCHRESULTS": ("search-max-search-results", b"The most results of FT.SEARCH"),
    b"MAXAGGREGATERESULTS": ("search-max-aggregate-results", b"The most results of FT.AGGREGATE"),
    b"MAXEXPANSIONS": ("search-max-prefix-expansions", b"The most words that a pattern matches"),
    b"MAXPREFIXEXPANSIONS": ("search-max-prefix-expansions", b"The same as MAXEXPANSIONS"),
    b"TIMEOUT": ("search-timeout", b"The default timeout of a query, in milliseconds"),
    b"ON_TIMEOUT": ("search-on-timeout", b"What a query does when it times out"),
    b"CURSOR_MAX_IDLE": ("search-cursor-max-idle", b"How long an unused cursor is kept, in milliseconds"),
    b"DEFAULT_DIALECT": ("search-default-dialect", b"The dialect of a query without DIALECT"),
}
_DEFAULT_LIMITS: Final = tuple(
    DIRECTIVES[f"search-{name}"].default
    for name in ("max-search-results", "min-prefix", "max-prefix-expansions")
)


def with_settings(ctx: Context, args: tuple[bytes, ...]) -> tuple[bytes, ...]:
    """Puts the settings that differ from their defaults before a query's options, which override them.

    Shards get the result and add nothing, so one query has the same settings everywhere.
    """
    server, options = ctx.server, ctx.server.options
    if server.is_spread(0) and ctx.session.origin.stream is not None:
        return args
    if args and args[0] == LIMITS:
        raise CommandError(b"Unknown argument `%b` at position 1 for <main>" % LIMITS)
    if options.search_default_dialect != 1:
        args = (b"DIALECT", b"%d" % options.search_default_dialect, *args)
    if options.search_timeout != DEFAULT_TIMEOUT_MS:
        args = (b"TIMEOUT", b"%d" % options.search_timeout, *args)
    limits = (
        options.search_max_search_results,
        options.search_min_prefix,
        options.search_max_prefix_expansions,
    )
    if limits == _DEFAULT_LIMITS:
        return args
    return (LIMITS, b"%d %d %d" % limits, *args)


# Like CONFIG, these act on the node that gets them, so they are not in the group of the other FT commands.
container("FT.CONFIG", "Reads and changes the search directives", group="server", since="8.0.0")


@command("FT.CONFIG GET", "option", group="server", since="8.0.0", flags=ADMIN, acl="SEARCH")
def ft_config_get(ctx: Context, option: bytes) -> Reply:
    """Returns a search setting, or all for `*`."""
    return _listed(ctx, {name: [_value(ctx, name)] for name in _matching(option)})


@command("FT.CONFIG HELP", "option", group="server", since="8.0.0", flags=ADMIN, acl="SEARCH")
def ft_config_help(ctx: Context, option: bytes) -> Reply:
    """Describes a search setting, or all for `*`."""
    found: dict[bytes, list[Reply]] = {
        name: [Status(b"Description"), Status(_SETTINGS[name][1]), Status(b"Value"), _value(ctx, name)]
        for name in _matching(option)
    }
    return _listed(ctx, found)


@command(
    "FT.CONFIG SET",
    "option value",
    group="server",
    since="8.0.0",
    flags=ADMIN,
    acl="SEARCH",
    tips=ON_ALL_NODES,
)
def ft_config_set(ctx: Context, option: bytes, value: bytes) -> Reply:
    """Changes a search setting, as CONFIG SET does."""
    require_command(ctx, "config|set", "FT.CONFIG SET")
    name = option.upper()
    if name not in _SETTINGS:
        raise CommandError(b"Invalid option: %b is not supported" % option[:QUOTED_BYTES_MAX])
    directive, number = _SETTINGS[name][0], parse_integer(value)
    if name.endswith(b"RESULTS") and ((number or 0) < 0 or value == b"unlimited"):
        value = b"%d" % UNLIMITED
    try:
        ServerOptions().assign(directive, value.decode("latin-1"))
    except ChangeRefused:
        raise CommandError(_refusal(name, number)) from None
    return config_set(ctx, directive.encode(), value)


def _refusal(name: bytes, number: int | None) -> str:
    if name == b"ON_TIMEOUT":
        return "Invalid ON_TIMEOUT value: only FAIL is supported"
    if name == b"DEFAULT_DIALECT" and (number or 0) > 0:
        return "Default dialect version cannot be higher than 4"
    return (
        "Could not convert argument to expected type"
        if number is None
        else "Value is outside acceptable bounds"
    )


def _matching(option: bytes) -> list[bytes]:
    return [name for name in _SETTINGS if option.upper() in (name, b"*")]


def _value(ctx: Context, name: bytes) -> bytes:
    value = ctx.server.options.value(DIRECTIVES[_SETTINGS[name][0]])
    return b"unlimited" if name.endswith(b"RESULTS") and value == UNLIMITED else str(value).encode()


def _listed(ctx: Context, found: dict[bytes, list[Reply]]) -> Reply:
    if ctx.session.protocol == 2:
        return [[Status(name), *items] for name, items in found.items()]
    return {Status(name): MapReply(items) if items[1:] else items[0] for name, items in found.items()}
