"""The CLUSTER SLOT-STATS command."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.commands.arguments import integer, integer_between
from starling.cluster.commands.cluster.members import core_of
from starling.cluster.commands.cluster.slots import slot_number
from starling.cluster.server.context import Context
from starling.cluster.server.migration.slot_keys import used_databases
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.footprint import slot_bytes
from starling.protocol.keyslot import SLOTS
from starling.protocol.resp.types import Reply
from starling.protocol.spread import HOME_SLOT

MEASURED_KEYS_MAX = 200_000
"""One command measures the memory of about this many keys. If its slots have more, each gets an equal share,
and the memory of a slot with more keys than that is extrapolated.
"""

_Metric = Callable[[int], int]


@command(
    "CLUSTER SLOT-STATS",
    "filter={SLOTSRANGE {start-slot:integer end-slot:integer [WITHMEMORY]}"
    " | ORDERBY {metric [LIMIT limit:integer] order=[ASC | DESC]}}",
    group="cluster",
    since="8.2.0",
    flags="STALE LOADING",
    complexity="O(N) for N slots, with ORDERBY O(N*log(N))",
    tips=("nondeterministic_output", "request_policy:all_shards"),
)
def cluster_slot_stats(ctx: Context, kind: bytes, *args: bytes) -> Reply:
    """Returns the key count, memory, CPU time and traffic of this node's slots, by range or sorted."""
    core = core_of(ctx)
    ranges = core.queries.slot_ranges(core.me.primary_id or core.me.node_id)
    slots = [slot for first, last in ranges for slot in range(first, last + 1)]
    with_memory = len(args) == 3 and args[2].upper() == b"WITHMEMORY"
    if kind.upper() == b"SLOTSRANGE" and (len(args) == 2 or with_memory):
        start, end = slot_number(args[0]), slot_number(args[1])
        if start > end:
            raise CommandError(f"ERR Start slot number {start} is greater than end slot number {end}")
        slots = [slot for slot in slots if start <= slot <= end]
        metrics = _metrics(ctx, slots, with_memory=with_memory)
    elif kind.upper() == b"ORDERBY":
        metrics = _metrics(ctx, slots)
        metric = metrics.get(args[0].lower())
        if metric is None:
            raise CommandError("ERR Unrecognized sort metric for ORDERBY.")
        limit, is_descending = _parse_order(args[1:])
        slots = sorted(slots, key=metric, reverse=is_descending)[:limit]
    else:
        raise CommandError(SYNTAX)
    if ctx.encodes_replies:
        return _reply(ctx, slots, metrics)
    return [[slot, {name: metric(slot) for name, metric in metrics.items()}] for slot in slots]


def _reply(ctx: Context, slots: list[int], metrics: dict[bytes, _Metric]) -> Reply:
    """Builds the reply without two objects per slot."""
    out = ctx.reply()
    out.array(len(slots))
    for slot in slots:
        out.array(2)
        out.integer(slot)
        out.map(len(metrics))
        for name, metric in metrics.items():
            out.bulk(name)
            out.integer(metric(slot))
    return out.finish()


def _metrics(ctx: Context, slots: list[int], *, with_memory: bool = False) -> dict[bytes, _Metric]:
    """Returns a function from slot to value for each enabled metric, in the order of the reply."""
    server, counters = ctx.server, ctx.server.slot_stats
    databases = used_databases(server.spread_databases() if server.is_sharded else server.databases)
    whole = [each for each in used_databases(server.databases) if each not in databases]

    def total_count(slot: int) -> int:
        at_home = sum(map(len, whole)) if slot == HOME_SLOT else 0
        return at_home + sum([each.slot_count(slot) for each in databases])

    def memory_bytes(slot: int, keys_max: int) -> int:
        total = sum([slot_bytes(each.slots[slot], keys_max) for each in databases])
        for each in whole if slot == HOME_SLOT else ():
            filled = each.filled_slots()
            total += sum(
                [slot_bytes(each.slots[at], max(1, MEASURED_KEYS_MAX // len(filled))) for at in filled]
            )
        return total

    key_count = databases[0].slot_count if len(databases) == 1 and not whole else total_count
    enabled = ctx.server.options.slot_metrics()
    metrics: dict[bytes, _Metric] = {b"key-count": key_count}
    if with_memory or "mem" in enabled:
        keys_max = MEASURED_KEYS_MAX
        if sum(map(key_count, slots)) > MEASURED_KEYS_MAX:
            keys_max = max(1, keys_max // (len(slots) * max(1, len(databases))))
        metrics[b"memory-bytes"] = partial(memory_bytes, keys_max=keys_max)
    if "cpu" in enabled:
        metrics[b"cpu-usec"] = lambda slot: counters.cpu_ns[slot] // 1000
    if "net" in enabled:
        metrics[b"network-bytes-in"] = counters.bytes_in.__getitem__
        metrics[b"network-bytes-out"] = counters.bytes_out.__getitem__
    return metrics


def _parse_order(args: tuple[bytes, ...]) -> tuple[int, bool]:
    """Parses ORDERBY's options into the limit and whether the order is descending. Raises CommandError."""
    limits: list[int] = []
    orders: list[bool] = []
    options = iter(args)
    for arg in options:
        name = arg.upper()
        if name in (b"ASC", b"DESC"):
            orders.append(name == b"DESC")
        elif name == b"LIMIT" and (text := next(options, None)) is not None:
            message = "ERR Limit has to lie in between 1 and 16384 (maximum number of slots)."
            integer(text)
            limits.append(integer_between(text, 1, SLOTS, message))
        else:
            raise CommandError(SYNTAX)
        if len(limits) > 1 or len(orders) > 1:
            raise CommandError("ERR Multiple filters of the same type are disallowed.")
    return (limits or [SLOTS])[0], (orders or [True])[0]
