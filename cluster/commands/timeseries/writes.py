"""TS.ADD, TS.MADD, TS.INCRBY, TS.DECRBY and TS.DEL. Only stored samples are propagated, with timestamps."""

from __future__ import annotations

import re
from math import inf, nan

from starling.cluster.commands.arguments import float64
from starling.cluster.commands.new_values import create_key
from starling.cluster.commands.timeseries.access import (
    argument,
    existing,
    find,
    series_in,
    stored,
    wrong_arity,
)
from starling.cluster.commands.timeseries.compaction import (
    check_rules,
    compact_deletion,
    compact_sample,
    source_of,
    visible_rules,
)
from starling.cluster.commands.timeseries.queries import parse_end, parse_start
from starling.cluster.commands.timeseries.settings import parse_policy, parse_settings
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.timeseries.series import POLICIES, Refusal, Series, TimeSeries
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.doubles import parse_decimal
from starling.protocol.resp.types import Reply

_LAST = POLICIES.index(b"last")
_PRIMARY = Kind.PRIMARY
_INFINITY, _NAN = inf, nan
_NUMBER = re.compile(rb"-?(?:0(?![0-9])|[1-9][0-9]*+)(?:\.[0-9]++)?(?:[eE][-+]?[0-9]++)?")
_NOT_A_SERIES = "ERR TSDB: the key is not a TSDB key"
_BAD_AMOUNT = "ERR TSDB: invalid increase/decrease value"
_REFUSED = "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode"
_MIXED = "ERR TSDB: Error at upsert, the MIN, MAX and SUM policies cannot combine NaN with a number"
_TOO_OLD = (
    "ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond the series"
    " retention period is not possible"
)


def ts_add(ctx: Context, key: bytes, time: bytes, value: bytes, *args: bytes) -> Reply:
    return _add(ctx, key, time, value, args)


def ts_madd(ctx: Context, *args: bytes) -> Reply:
    return _add_all(ctx, args)


def ts_incrby(ctx: Context, key: bytes, amount: bytes, *args: bytes) -> Reply:
    return _increase(ctx, key, amount, args, 1.0, b"ts.incrby")


def ts_decrby(ctx: Context, key: bytes, amount: bytes, *args: bytes) -> Reply:
    return _increase(ctx, key, amount, args, -1.0, b"ts.decrby")


def _parse_value(ctx: Context, text: bytes) -> float:
    """Takes a JSON number or NaN."""
    value = _INFINITY
    if _is_plain(text) or _NUMBER.fullmatch(text):
        value = parse_decimal(text)
    elif is_option(text, b"nan") or is_option(text, b"-nan") or is_option(text, b"+nan"):
        return _NAN
    elif ctx.client.kind is _PRIMARY:
        # A sum may have overflowed. RedisTimeSeries ignores what follows a number, as in 1,5.
        number = _NUMBER.match(text)
        return float64(number[0] if number else text)
    if abs(value) == _INFINITY:
        raise CommandError("ERR TSDB: invalid value")
    return value


def _is_plain(text: bytes) -> bool:
    """Recognizes the numbers without an exponent, faster than _NUMBER."""
    characters, size = text, len(text)
    first = at = 1 if size and characters[0] == 45 else 0  # -
    while at < size and 48 <= characters[at] <= 57:
        at += 1
    if at == first or (characters[first] == 48 and at > first + 1):
        return False
    if at + 1 < size and characters[at] == 46:  # .
        at += 1
        while at < size and 48 <= characters[at] <= 57:
            at += 1
    return at == size


def _parse_time(ctx: Context, text: bytes) -> int:
    time = ctx.clock.now_ms if text == b"*" else int64(text, "ERR TSDB: invalid timestamp")
    if time < 0:
        raise CommandError("ERR TSDB: invalid timestamp, must be a nonnegative integer")
    return time


def _is_ignored(ctx: Context, series: Series, time: int, value: float, policy: int) -> bool:
    return series.ignores(time, value, policy) and source_of(ctx, series) is None


def _store(
    ctx: Context, series: Series, time: int, value: float, policy: int, event: bytes
) -> list[list[bytes]] | None:
    """Returns the writes of compaction rules."""
    if time < series.oldest():
        raise CommandError("ERR TSDB: Timestamp is older than retention")
    is_late = time <= series.last_time and len(series.rules) > 0
    old = series.clipped(series.find(time), time, time) if is_late else None
    try:
        series.add(time, value, policy)
    except Refusal:
        raise CommandError(_MIXED if policy > _LAST else _REFUSED) from None
    commands = compact_sample(ctx, series, time, value, old) if series.rules else None
    ctx.changed(series.name, event)
    return commands


def _propagate(ctx: Context, request: list[bytes], commands: list[list[bytes]] | None) -> None:
    if commands:
        ctx.propagate_instead([request, *commands])
    elif request is not ctx.argv:
        ctx.propagate_as(request)


def _add(ctx: Context, key: bytes, time_text: bytes, value_text: bytes, args: tuple[bytes, ...]) -> int:
    value, time = _parse_value(ctx, value_text), _parse_time(ctx, time_text)
    found, policy = stored(ctx, key), 0
    if found is None:
        found = TimeSeries(parse_settings(ctx, key, args))
        create_key(ctx, key, found)
    elif args and isinstance(found, TimeSeries):
        policy = parse_policy(args, b"on_duplicate")
    series = series_in(found)
    if series is None:
        raise CommandError(_NOT_A_SERIES)
    if series.rules:
        check_rules(ctx, series)
    if _is_ignored(ctx, series, time, value, policy or series.policy):
        return series.last_time
    commands, request = _store(ctx, series, time, value, policy or series.policy, b"ts.add"), ctx.argv
    if time_text == b"*" and ctx.propagates():
        request = request.copy()
        request[2] = b"%d" % time
    _propagate(ctx, request, commands)
    return time


def _add_all(ctx: Context, args: tuple[bytes, ...]) -> list[Reply]:
    if len(args) % 3:
        raise wrong_arity(ctx)
    targets = _targets(ctx, args)
    replies: list[Reply] = []
    commands: list[list[bytes]] = []
    batch, propagates = ctx.argv[:1], ctx.propagates()
    for at in range(0, len(args), 3):
        series = targets[at // 3]
        try:
            value, time = _parse_value(ctx, args[at + 2]), _parse_time(ctx, args[at + 1])
            if series is None:
                raise CommandError(_NOT_A_SERIES)
            if _is_ignored(ctx, series, time, value, series.policy):
                replies.append(series.last_time)
                continue
            compacted = _store(ctx, series, time, value, series.policy, b"ts.add")
        except CommandError as error:
            replies.append(error.reply)
            continue
        replies.append(time)
        if propagates:
            batch += (args[at], b"%d" % time if args[at + 1] == b"*" else args[at + 1], args[at + 2])
            if compacted:  # A later sample may be for the destination, so the order matters.
                commands += (batch, *compacted)
                batch = ctx.argv[:1]
        if at & 1023 == 1023:
            handle_signals()
    if commands or len(batch) > 1:
        ctx.propagate_instead([*commands, batch] if len(batch) > 1 else commands)
    return replies


def _targets(ctx: Context, args: tuple[bytes, ...]) -> list[Series | None]:
    """Checks the links of all series before the first write, because clients resend after TRYAGAIN."""
    targets, series, key = [], None, None
    for at in range(0, len(args), 3):
        if args[at] != key:
            key = args[at]
            series = series_in(stored(ctx, key))
            if series is not None and series.rules:
                check_rules(ctx, series)
            elif series is not None and series.policy == _LAST:
                source_of(ctx, series)
        targets.append(series)
    return targets


def _increase(
    ctx: Context, key: bytes, text: bytes, args: tuple[bytes, ...], sign: float, event: bytes
) -> int:
    is_missing = stored(ctx, key) is None
    series = parse_settings(ctx, key, args) if is_missing else existing(ctx, key, writes=True)
    value = series.last_value + sign * float64(text, _BAD_AMOUNT)
    at = find(args, b"timestamp")
    time_text = argument(args, at) if at else b"*"
    time = _parse_time(ctx, time_text)
    if time < series.last_time:
        raise CommandError("TSDB: timestamp must be equal to or higher than the maximum existing timestamp")
    if not abs(value) < _INFINITY and ctx.client.kind is not _PRIMARY:
        raise CommandError("ERR TSDB: increment would produce NaN or Infinity")
    if is_missing:
        create_key(ctx, key, TimeSeries(series))
    if series.rules:
        check_rules(ctx, series)
    if _is_ignored(ctx, series, time, value, _LAST):
        return series.last_time
    commands, request = _store(ctx, series, time, value, _LAST, event), ctx.argv
    if time_text == b"*" and ctx.propagates():
        request = request.copy()
        request[3:3] = b"TIMESTAMP", b"%d" % time  # Only the first counts.
    _propagate(ctx, request, commands)
    return time


def ts_del(ctx: Context, key: bytes, start_text: bytes, end_text: bytes) -> Reply:
    start, end = parse_start(start_text), parse_end(end_text)
    series = existing(ctx, key, writes=True)
    if series.rules:
        _check_deletion(ctx, series, start)
    first, last = max(start, series.oldest()), min(end, series.last_time)
    count = series.remove(start, end)
    if count:
        _propagate(ctx, ctx.argv, compact_deletion(ctx, series, first, last))
        ctx.changed(key, b"ts.del", count)
    return count


def _check_deletion(ctx: Context, series: Series, start: int) -> None:
    """A bucket that retention has cut cannot be computed again."""
    check_rules(ctx, series)
    if ctx.client.kind is not _PRIMARY:
        for rule in visible_rules(ctx, series):
            if rule.start_of(start) < series.oldest():
                raise CommandError(_TOO_OLD)
