"""Implements `starling archive list`."""

from __future__ import annotations

from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import BadObjectError, Catalog, Span, show_time
from starling.tools.lib.archives.points import choose_shares, stale_slots
from starling.tools.lib.console.output import say
from starling.tools.lib.console.units import counted, show_bytes
from starling.tools.lib.nodes.slots import show_slots


def timeline(catalog: Catalog) -> list[dict[str, str]]:
    """Returns the periods from the oldest on, with the kinds restorable, gap, damaged and drop."""
    periods: list[dict[str, str]] = []
    before: Span | None = None
    for span in reversed([*catalog.spans()]):
        stale = stale_slots(choose_shares(span.last.shards))
        kind, detail = ("damaged", span.obstacle) if span.obstacle else ("restorable", "")
        detail = detail or f"the slots {show_slots(stale)} may lack writes" * bool(stale)
        if before is not None and not before.covers(span.first.time_ms):
            periods.append(_period("gap", before.end_ms, span.first.time_ms, _damage(catalog, before, span)))
        if before is not None and segments.is_sharp_drop(before.last, span.first):
            text = f"the keys fell from {before.last.keys:,} to {span.first.keys:,}"
            periods.append(_period("drop", before.last.time_ms, span.first.time_ms, text))
        if periods and (periods[-1]["kind"], periods[-1]["detail"]) == (kind, detail):
            periods[-1]["to"] = show_time(span.last.time_ms)
        else:
            periods.append(_period(kind, span.first.time_ms, span.last.time_ms, detail))
        before = span
    return periods


def _period(kind: str, start_ms: int, end_ms: int, detail: str) -> dict[str, str]:
    return {"kind": kind, "from": show_time(start_ms), "to": show_time(end_ms), "detail": detail}


def _damage(catalog: Catalog, before: Span, after: Span) -> str:
    for name in map(segments.segment_name, range(before.last.number + 1, after.first.number)):
        if name in catalog.bad or name not in catalog.sizes:
            return catalog.bad.get(name, str(BadObjectError(name)))
    return ""


def show_timeline(catalog: Catalog) -> None:
    periods = timeline(catalog)
    for each in periods:
        say(f"{each['from']} to {each['to']}  {each['kind']}" + f": {each['detail']}" * bool(each["detail"]))
    if not any(each["kind"] == "restorable" for each in periods):
        say("No point can be restored.")
    snapshots = sum(name.startswith(segments.SNAPSHOTS) for name in catalog.sizes)
    objects = f"{counted(len(catalog.numbers), 'segment')} and {counted(snapshots, 'snapshot')}"
    say(f"{catalog.location} has {objects}, {show_bytes(sum(catalog.sizes.values()))}.")
