"""What the TS commands share: the lookup of a series, and of keywords."""

from __future__ import annotations

from starling.cluster.commands.tokens import is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import WRONG_TYPE, CommandError
from starling.cluster.store.key_entry import value_in
from starling.cluster.store.timeseries import value_type  # noqa: F401 - it declares the type
from starling.cluster.store.timeseries.series import Series, TimeSeries


def existing(ctx: Context, key: bytes, writes: bool) -> Series:
    value = stored(ctx, key) if writes else ctx.db.get(key)
    series = series_in(value)
    if series is None:
        raise CommandError("ERR TSDB: the key does not exist" if value is None else f"ERR {WRONG_TYPE}")
    return series


def stored(ctx: Context, key: bytes) -> object:
    """Returns any value for writing, or None."""
    entry = ctx.db.lookup_for_write(key)
    return None if entry is None else value_in(entry)


def series_in(value: object) -> Series | None:
    if not isinstance(value, TimeSeries):
        return None
    wrapper = value
    return wrapper.root


def find(args: tuple[bytes, ...], keyword: bytes, start: int = 0) -> int:
    """Returns the index after a keyword, or 0. As in RedisTimeSeries, unknown arguments are ignored."""
    for at in range(start, len(args)):
        if is_option(args[at], keyword):
            return at + 1
    return 0


def argument(args: tuple[bytes, ...], at: int) -> bytes:
    return args[at] if at < len(args) else b""


def wrong_arity(ctx: Context) -> CommandError:
    return CommandError(b"ERR wrong number of arguments for '%b' command" % ctx.argv[0].lower())
