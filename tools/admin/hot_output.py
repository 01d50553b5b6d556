"""Prints the findings of `starling hot` as tables or as JSON."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict

from rich.table import Column, Table
from rich.text import Text

from starling.tools.lib.console.output import out, say
from starling.tools.lib.console.units import show_bytes
from starling.tools.lib.monitoring.hot import HotSlot, HotSpots, NotableKey

_KEY_BYTES_SHOWN = 100


def json_text(report: HotSpots) -> str:
    """Returns the report as JSON. Bytes of a key that are not UTF-8 appear as \\xNN."""
    return json.dumps(asdict(report), default=lambda key: key.decode(errors="backslashreplace"))


def print_report(report: HotSpots, *, has_slots: bool) -> None:
    if has_slots:
        _print_slots(report.slots)
    say(f"Hottest keys, in {report.sampled_requests:,} requests sampled over {report.seconds:g} s")
    _print_keys(report.hot_keys, has_slots)
    more = "; raise --scan to search more" if report.scanned_keys < report.total_keys else ""
    say(f"Largest keys, in {report.scanned_keys:,} of {report.total_keys:,} keys{more}")
    _print_keys(report.large_keys, has_slots)
    for warning in report.warnings:
        say(f"[WARNING] {warning}")


def _print_slots(slots: Sequence[HotSlot]) -> None:
    has_cpu = any(each.cpu_percent is not None for each in slots)
    say(f"Hottest slots, by {'CPU time' if has_cpu else 'requests'}")
    numbers = ["keys", "requests/s", *(["CPU", "in/s", "out/s"] if has_cpu else [])]
    table = Table("slot", "node", *(Column(name, justify="right") for name in numbers))
    for each in slots:
        row = [str(each.slot), each.node, f"{each.keys:,}", f"{each.requests_per_s:,.1f}"]
        if has_cpu:
            row.append(f"{each.cpu_percent or 0:.2f}%")
            row += [show_bytes(size or 0) for size in (each.bytes_in_per_s, each.bytes_out_per_s)]
        table.add_row(*map(Text, row))
    out.print(table if slots else "  none")


def _print_keys(keys: Sequence[NotableKey], has_slots: bool) -> None:
    numbers = (Column(name, justify="right") for name in ("size", "requests/s"))
    table = Table(Column("key", overflow="fold"), *("slot", "node") * has_slots, "type", *numbers)
    for each in keys:
        size = show_bytes(each.bytes) if each.bytes else ""
        place = (str(each.slot), each.node) * has_slots
        row = [_key_text(each), *place, each.type, size, f"{each.requests_per_s:,.1f}"]
        table.add_row(*map(Text, row))
    out.print(table if keys else "  none")


def _key_text(key: NotableKey) -> str:
    """Returns a key's name without control characters, which clients could use to control the terminal."""
    name = key.key[:_KEY_BYTES_SHOWN].decode(errors="backslashreplace")
    text = "".join(each if each.isprintable() else repr(each)[1:-1] for each in name)
    text += "..." if len(key.key) > _KEY_BYTES_SHOWN else ""
    return f"{text} (db {key.database})" if key.database else text
