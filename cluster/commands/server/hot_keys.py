"""The HOTKEYS subcommands."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

from starling.cluster.commands.arguments import integer_between
from starling.cluster.commands.cluster.slots import slot_number
from starling.cluster.commands.helptext import help_of
from starling.cluster.server.context import Context
from starling.cluster.server.hot_keys import HotKeys, Tracking
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import SLOTS
from starling.protocol.resp.types import OK, Reply

_METRICS = (b"CPU", b"NET")
_NUMBERS = {
    b"COUNT": ("top_count", 64, "ERR COUNT must be between 1 and 64"),
    b"DURATION": ("duration_s", 1_000_000, "ERR DURATION must be between 1 and 1000000"),
    b"SAMPLE": ("sample_ratio", 2**31 - 1, "ERR SAMPLE ratio must be positive"),
}
"""The field, the maximum and the error of each numeric option."""
_SPECIAL = ("request_policy:special",)

container("HOTKEYS", "Finds the keys that cost the most CPU time or traffic", group="server", since="8.6.0")
_subcommand = partial(command, group="server", since="8.6.0", flags="ADMIN NOSCRIPT", tips=_SPECIAL)


@command("HOTKEYS HELP", group="server", since="8.6.1", flags="LOADING STALE")
def hotkeys_help(_ctx: Context) -> Reply:
    """Lists the HOTKEYS subcommands."""
    return help_of("HOTKEYS")


@_subcommand(
    "HOTKEYS START",
    "METRICS metrics=(count:integer [CPU] [NET]) [COUNT k:integer] [DURATION seconds:integer]"
    " [SAMPLE ratio:integer] [SLOTS slots=(count:integer slot:integer+)]",
    arity=-2,
)
def hotkeys_start(ctx: Context, *args: bytes) -> Reply:
    """Starts tracking hot keys, and discards earlier results."""
    server = ctx.server
    if _is_active(ctx):
        raise CommandError("ERR hotkey tracking session already in progress")
    server.hot_keys = HotKeys(_parse(ctx, args), server.host, server.clock, server.random)
    server.refresh()
    return OK


@_subcommand("HOTKEYS STOP")
def hotkeys_stop(ctx: Context) -> Reply:
    """Stops tracking hot keys, and keeps the results."""
    if (hot := ctx.server.hot_keys) is None or not hot.is_tracking():
        return None
    hot.stop()
    return OK


@_subcommand("HOTKEYS RESET")
def hotkeys_reset(ctx: Context) -> Reply:
    """Discards the results of hot key tracking."""
    if _is_active(ctx):
        raise CommandError("ERR hotkey tracking session in progress, stop tracking first")
    ctx.server.hot_keys = None
    return OK


@_subcommand("HOTKEYS GET", tips=("nondeterministic_output", *_SPECIAL, "response_policy:special"))
def hotkeys_get(ctx: Context) -> Reply:
    """Returns the hottest keys of the current or latest tracking."""
    if (hot := ctx.server.hot_keys) is None:
        return None
    options, cpu, net = hot.options, hot.cpu_ns, hot.net_bytes
    slots = slotset.from_slots(options.slots) or _served_slots(ctx)
    fields: dict[bytes, Reply] = {
        b"tracking-active": int(hot.is_tracking()),
        b"sample-ratio": options.sample_ratio,
        b"selected-slots": [[*dict.fromkeys(ends)] for ends in slotset.to_ranges(slots)],
    }
    for metric, pattern, unit in ((cpu, b"%b-us", 1000), (net, b"net-bytes-%b", 1)):
        if options.slots and options.sample_ratio > 1:
            fields[pattern % b"sampled-commands-selected-slots"] = round(metric.sampled / unit)
        if options.slots:
            fields[pattern % b"all-commands-selected-slots"] = round(metric.selected / unit)
        fields[pattern % b"all-commands-all-slots"] = round(metric.total / unit)
    duration_ms, user_ms, system_ms = hot.spent_ms()
    fields |= {b"collection-start-time-unix-ms": hot.started_unix_ms, b"collection-duration-ms": duration_ms}
    if cpu.ranking is not None:
        fields |= {b"total-cpu-time-user-ms": user_ms, b"total-cpu-time-sys-ms": system_ms}
    if net.ranking is not None:
        fields[b"total-net-bytes"] = round(net.sampled)
    for metric, name, unit in ((cpu, b"by-cpu-time-us", 1000), (net, b"by-net-bytes", 1)):
        if metric.ranking is not None:
            top = metric.ranking.top(options.top_count)
            fields[name] = [each for key, weight in top for each in (key, round(weight / unit))]
    return [fields]


def _is_active(ctx: Context) -> bool:
    return ctx.server.hot_keys is not None and ctx.server.hot_keys.is_tracking()


def _served_slots(ctx: Context) -> int:
    """Returns the bitmap of the slots of this node's shard, or of all slots if the client sees no cluster."""
    if (core := ctx.server.core) is None or not ctx.shows_cluster():
        return (1 << SLOTS) - 1
    return (core.members.my_primary() or core.me).owned


def _parse(ctx: Context, args: Sequence[bytes]) -> Tracking:
    if len(args) < 2 or args[0].upper() != b"METRICS":
        raise CommandError("ERR METRICS parameter is required")
    at = 2 + integer_between(args[1], 1, len(_METRICS), "ERR METRICS count must be > 0 and <= 2")
    if at > len(args):
        raise CommandError("ERR METRICS count does not match number of metric types provided")
    metrics = [each.upper() for each in args[2:at] if each.upper() in _METRICS]
    if not metrics:
        raise CommandError("ERR METRICS no valid metrics passed. Supported: CPU|NET")
    if len({*metrics}) < len(metrics):
        raise CommandError(b"ERR METRICS %b defined more than once!" % metrics[0])
    options: dict[str, Any] = {}
    while at < len(args):
        name, at = args[at].upper(), at + 2
        if at > len(args) or not (name in _NUMBERS or name == b"SLOTS"):
            raise CommandError(SYNTAX)
        if name in _NUMBERS:
            field, high, error = _NUMBERS[name]
            options[field] = integer_between(args[at - 1], 1, high, error)
        elif "slots" in options:
            raise CommandError("ERR SLOTS parameter already specified")
        else:
            options["slots"] = _parse_slots(ctx, args[at - 1], args[at:])
            at += len(options["slots"])
    return Tracking(frozenset(metrics), **options)


def _parse_slots(ctx: Context, count_text: bytes, rest: Sequence[bytes]) -> frozenset[int]:
    if not ctx.shows_cluster():
        raise CommandError("ERR SLOTS parameter cannot be used in non-cluster mode")
    count = integer_between(count_text, 1, SLOTS, f"ERR SLOTS count must be between 1 and {SLOTS}")
    if count > len(rest):
        raise CommandError("ERR not enough slot numbers provided")
    slots, served = set(), _served_slots(ctx)
    for slot in map(slot_number, rest[:count]):
        if not slotset.contains(served, slot):
            raise CommandError(f"ERR slot {slot} not handled by this node")
        if slot in slots:
            raise CommandError("ERR duplicate slot number")
        slots.add(slot)
    return frozenset(slots)
