"""TS.CREATERULE and TS.DELETERULE, and what rules do when their source changes.

Every node that gets a write of the source applies its rules. Each change of a destination is also propagated
as a command of its own, which changes nothing further. The archive, `undo` and imports go by the keys that
commands name, and would otherwise miss it.
"""

from __future__ import annotations

from starling.cluster.commands.links import is_apart, linked_value
from starling.cluster.commands.timeseries.access import existing, series_in, wrong_arity
from starling.cluster.commands.timeseries.queries import parse_aggregator, parse_duration
from starling.cluster.commands.tokens import int64, int64_between, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.shard_limits import CROSS_SLOT
from starling.cluster.store.timeseries import words
from starling.cluster.store.timeseries.aggregators import LAST, Aggregate
from starling.cluster.store.timeseries.reader import Reader
from starling.cluster.store.timeseries.rules import Rule
from starling.cluster.store.timeseries.series import POLICIES, Series
from starling.protocol.archiving import RULE_ADD, RULE_DEL
from starling.protocol.doubles import format_double
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import OK, Reply

_LAST = POLICIES.index(b"last")
_PRIMARY = Kind.PRIMARY
_APART = (
    b"CROSSSLOT TSDB: '%b' has a compaction rule for '%b', which is in another slot. Delete the rule with"
    b" TS.DELETERULE, and give both keys the same hash tag."
)


def ts_createrule(ctx: Context, key: bytes, other: bytes, *args: bytes) -> Reply:
    return _create_rule(ctx, key, other, args)


def _create_rule(ctx: Context, key: bytes, other: bytes, args: tuple[bytes, ...]) -> Reply:
    if len(args) > 4 or not is_option(args[0], b"aggregation"):
        raise wrong_arity(ctx)
    int64(args[2], "ERR TSDB: Couldn't parse AGGREGATION")
    code, duration, alignment = parse_aggregator(args[1]), parse_duration(args[2]), 0
    if len(args) == 4:
        alignment = int64_between(args[3], 0, words.TIME_MAX, "ERR TSDB: Couldn't parse alignTimestamp")
    if key == other:
        raise CommandError("ERR TSDB: the source key and destination key should be different")
    series = existing(ctx, key, writes=True)
    is_client = _is_client(ctx)
    if is_client and source_of(ctx, series) is not None:
        raise CommandError("ERR TSDB: the source key already has a source rule")
    destination = existing(ctx, other, writes=True)
    if is_client and destination.rules and visible_rules(ctx, destination):
        raise CommandError("ERR TSDB: the destination key already has a dst rule")
    if is_client and source_of(ctx, destination) is not None:
        raise CommandError("ERR TSDB: the destination key already has a src rule")
    series.source, series.rules = None, (*series.rules_except(other), Rule(other, code, duration, alignment))
    destination.source, destination.rules = key, ()
    ctx.changed(key, b"ts.createrule:src")
    ctx.changed(other, b"ts.createrule:dest")
    return OK


def ts_deleterule(ctx: Context, key: bytes, other: bytes) -> Reply:
    """The destination keeps its half of the link, so that restoring the source alone brings the rule back."""
    series = existing(ctx, key, writes=True)
    rule = series.rule_for(other)
    destination = None if rule is None else _destination(ctx, series, rule)
    if rule is None or (destination is None and key_slot(key) == key_slot(other) and _is_client(ctx)):
        raise CommandError("ERR TSDB: compaction rule does not exist")
    series.rules = series.rules_except(other)
    ctx.changed(key, b"ts.deleterule:src")
    if destination is not None:
        ctx.changed(other, b"ts.deleterule:dest", 0)
    return OK


def _is_client(ctx: Context) -> bool:
    return ctx.client.kind is not _PRIMARY


def source_of(ctx: Context, series: Series) -> Series | None:
    """Returns the source of the rule that is in force for a destination."""
    source = None if series.source is None else series_in(linked_value(ctx, series.name, series.source))
    return source if source is not None and series.is_fed_by(source) else None


def _destination(ctx: Context, series: Series, rule: Rule) -> Series | None:
    found = series_in(linked_value(ctx, series.name, rule.destination))
    return found if found is not None and found.source == series.name and not found.rules else None


def visible_rules(ctx: Context, series: Series) -> list[Rule]:
    """Returns the rules that are in force, or that make writes fail."""
    rules = []
    for rule in series.rules:
        if is_apart(ctx, series.name, rule.destination) or _destination(ctx, series, rule) is not None:
            rules.append(rule)  # noqa: PERF401 - a comprehension would not be typed
    return rules


def check_rules(ctx: Context, series: Series) -> None:
    """Refuses a client's write unless all destinations are within reach, so that no bucket is lost."""
    if not _is_client(ctx):
        return
    key, log = series.name, ctx.server.shard_log
    for rule in series.rules:
        if key_slot(key) != key_slot(rule.destination):
            if ctx.server.is_spread(ctx.db.index):
                raise CommandError(_APART % (key[:128], rule.destination[:128]))
            if not log.count(CROSS_SLOT, "ts.createrule", ctx.client.database, b""):
                log.add(CROSS_SLOT, "ts.createrule", ctx.client, [key, rule.destination])
        linked_value(ctx, key, rule.destination)


def compact_sample(
    ctx: Context, series: Series, time: int, value: float, old: bytearray | None
) -> list[list[bytes]]:
    """Takes a stored sample, and returns what to propagate too.

    `old` is None if the sample is newer than all others. Otherwise it has the replaced row, if any.
    """
    commands: list[list[bytes]] = []
    row, is_new = bytearray(), old is None
    words.append_row(row, time, value)
    for rule in () if series.is_filling else series.rules:
        start = rule.start_of(time)
        if value != value and rule.skips_nan and (is_new or 0 <= rule.start < start):
            continue
        if 0 <= rule.start < start:
            _write(ctx, series, rule, rule.start, rule.open_result(series.reader()), commands)
            rule.start = start
            rule.aggregate.open(start)
            rule.aggregate.add(row, 0, 1)
        elif is_new and start == rule.start:
            rule.aggregate.add(row, 0, 1)
        elif is_new and rule.start < 0:
            _open_first(ctx, series, rule, time, row, commands)
        elif old is None or start >= series.oldest() or not _keeps_cut_bucket(ctx, series, rule, time, old):
            _recompute(ctx, series, rule, time, time, commands)
        if ctx.server.tracking.is_used:  # A client may have cached a reply to LATEST.
            ctx.server.tracking.changed(rule.destination, ctx.session)
    return commands


def _keeps_cut_bucket(ctx: Context, series: Series, rule: Rule, time: int, old: bytearray) -> bool:
    """Handles a late sample, if it can, without recomputing a bucket whose first samples may be gone."""
    start = rule.start_of(time)
    if rule.aggregate.code == LAST:
        return False
    if start == rule.start:
        return rule.revise(series.reader(), time, old)
    return _is_written(ctx, series, rule, start)


def _open_first(
    ctx: Context, series: Series, rule: Rule, time: int, row: bytearray, commands: list[list[bytes]]
) -> None:
    """A new rule leaves out earlier samples. After TS.DEL has emptied the open bucket, they still count."""
    rule.start, reader = rule.start_of(time), series.reader()
    continues = rule.weighs and reader.before(time, skips_nan=True)
    if _is_written(ctx, series, rule, rule.start_of(reader.time) if continues else rule.start):
        _recompute(ctx, series, rule, time, time, commands)
    else:
        rule.aggregate.open(rule.start)
        rule.aggregate.add(row, 0, 1)


def _is_written(ctx: Context, series: Series, rule: Rule, start: int) -> bool:
    destination = _destination(ctx, series, rule)
    return destination is not None and bool(destination.reader().read(start, start, 1, reverse=False))


def compact_deletion(ctx: Context, series: Series, first: int, last: int) -> list[list[bytes]]:
    """Takes the timestamps of a deleted range. Returns what to propagate too."""
    commands: list[list[bytes]] = []
    for rule in () if series.is_filling else series.rules:
        _erase(
            ctx,
            series,
            rule,
            min(rule.start_of(first), words.TIME_MAX - 1) + 1,
            rule.start_of(last) - 1,
            commands,
        )
        if first <= rule.start < rule.start_of(last):
            rule.start, rule.aggregate = -1, Aggregate(rule.aggregate.code)
        _recompute(ctx, series, rule, first, last, commands)
        ctx.server.tracking.changed(rule.destination, ctx.session)
    return commands


def _recompute(
    ctx: Context, series: Series, rule: Rule, first: int, last: int, commands: list[list[bytes]]
) -> None:
    """Updates the buckets at both ends of a changed range, and for `twa` also those of its neighbors."""
    reader = series.reader()
    starts = {rule.start_of(first), rule.start_of(last)}
    if rule.weighs:
        reader.before(first, skips_nan=True)
        before = reader.time
        reader.after(last, skips_nan=True)
        for time in (before, reader.time):
            start = rule.start_of(max(time, 0))
            if (
                time >= 0
                and start >= reader.oldest
                and (start == rule.start or _is_written(ctx, series, rule, start))
            ):
                starts.add(start)
    written: list[list[bytes]] = []
    for start in sorted(starts):
        _recompute_bucket(ctx, series, rule, reader, start, written)
    # A later bucket may have put an earlier one beyond the retention, and a replica would fail to add that.
    destination = _destination(ctx, series, rule) if len(written) > 1 else None
    for command in written:
        if destination is None or command[0] != RULE_ADD or int(command[2]) >= destination.oldest():
            commands.append(command)  # noqa: PERF401 - a comprehension would not be typed


def _recompute_bucket(
    ctx: Context, series: Series, rule: Rule, reader: Reader, start: int, commands: list[list[bytes]]
) -> None:
    aggregate = rule.computed(reader, start)
    if start == rule.start and not aggregate.count:
        rule.start, rule.aggregate = -1, Aggregate(aggregate.code)
    if not aggregate.count:
        _erase(ctx, series, rule, start, start, commands)
    elif start == rule.start or (
        rule.start < 0
        and series.last_time <= rule.end_of(start)
        and not _is_written(ctx, series, rule, start)
    ):
        rule.start, rule.aggregate = start, aggregate
    else:
        _write(ctx, series, rule, start, rule.result(reader, start, aggregate), commands)


def _write(
    ctx: Context, series: Series, rule: Rule, time: int, value: float, commands: list[list[bytes]]
) -> None:
    destination = _destination(ctx, series, rule)
    if destination is not None and time >= destination.oldest():
        destination.add(time, value, _LAST)
        ctx.changed(rule.destination, b"ts.add:dest")
        if ctx.propagates():
            commands.append(
                [RULE_ADD, rule.destination, b"%d" % time, format_double(value), b"ON_DUPLICATE", b"LAST"]
            )


def _erase(
    ctx: Context, series: Series, rule: Rule, first: int, last: int, commands: list[list[bytes]]
) -> None:
    destination = _destination(ctx, series, rule) if first <= last else None
    if destination is not None and destination.remove(first, last):
        ctx.changed(rule.destination, b"ts.del")
        commands.append([RULE_DEL, rule.destination, b"%d" % first, b"%d" % last])
