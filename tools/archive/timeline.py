"""Implements `starling archive list`."""

from __future__ import annotations

from starling.tools.lib.archives import names
from starling.tools.lib.archives.catalog import Catalog, Span, show_time
from starling.tools.lib.archives.given_up import given_up
from starling.tools.lib.archives.objects import hole_in
from starling.tools.lib.archives.points import choose_shares, stale_slots
from starling.tools.lib.archives.selection import open_gap
from starling.tools.lib.console.output import say
from starling.tools.lib.console.units import counted, show_bytes, show_duration
from starling.tools.lib.nodes.slots import show_slots


def timeline(catalog: Catalog, now_ms: int) -> list[dict[str, str]]:
    """Returns the periods from the oldest on, with the kinds restorable, gap and damaged. Among them are
    the marks flush, drop and lost.
    """
    periods: list[dict[str, str]] = []
    before: Span | None = None
    spans, losses, was_stale = catalog.spans()[::-1], given_up(catalog), frozenset[int]()
    drops = {drop.since_ms: drop for each in spans if (drop := each.last.drop)}
    for span in spans:
        stale = stale_slots(choose_shares(span.last.shards))
        # A repair reassigns the slots in many steps, which share a line.
        stale = was_stale = was_stale if stale and stale <= was_stale else stale
        kind, detail = ("damaged", span.obstacle) if span.obstacle else ("restorable", "")
        detail = detail or f"the slots {show_slots(stale)} may lack writes" * bool(stale)
        if before is not None and not before.covers(span.first.time_ms):
            periods.append(_period("gap", before.end_ms, span.first.time_ms, _cause(catalog, before, span)))
        for loss in (each for each in losses if each.serial == span.first.serial):
            text = loss.describe("HOST:PORT", catalog.objects.location)
            periods.append(_period("lost", loss.before.time_ms, span.first.time_ms, text))
        drop = drops.pop(span.last.drop.since_ms, None) if span.last.drop else None
        if drop is not None and drop.until_ms >= spans[0].first.time_ms:
            periods.append(
                _period("flush" if drop.is_flush else "drop", drop.since_ms, drop.until_ms, str(drop))
            )
        if periods and (periods[-1]["kind"], periods[-1]["detail"]) == (kind, detail):
            periods[-1]["to"] = show_time(span.last.time_ms)
        else:
            periods.append(_period(kind, span.first.time_ms, span.last.time_ms, detail))
        before = span
    if before is not None and (cause := open_gap(catalog, before, now_ms)):
        periods.append(_period("gap", before.end_ms, now_ms, f"it has not ended: {cause}"))
    return periods


def _period(kind: str, start_ms: int, end_ms: int, detail: str) -> dict[str, str]:
    return {"kind": kind, "from": show_time(start_ms), "to": show_time(end_ms), "detail": detail}


def _cause(catalog: Catalog, before: Span, after: Span) -> str:
    if after.first.time_ms < before.last.time_ms:
        return "the clocks were set back"
    hole = hole_in(catalog.extents, before.last.number, after.first.number)
    return "" if hole is None else catalog.hole(hole)


def show_timeline(catalog: Catalog, now_ms: int) -> None:
    periods = timeline(catalog, now_ms)
    for each in periods:
        say(f"{each['from']} to {each['to']}  {each['kind']}" + f": {each['detail']}" * bool(each["detail"]))
    if not any(each["kind"] == "restorable" for each in periods):
        say("No point can be restored.")
    count = sum(each.last - each.first + 1 for each in catalog.extents)
    snapshots = sum(name.startswith(names.SNAPSHOTS) for name in catalog.files)
    size = sum(each.size for each in catalog.listed) + sum(each.size for each in catalog.files.values())
    objects = f"{counted(count, 'segment')} and {counted(snapshots, 'snapshot')}"
    keeps = f", and keeps {show_duration(keep_ms)}" if (keep_ms := catalog.objects.keep_ms()) else ""
    say(f"{catalog.objects.location} has {objects}, {show_bytes(size)}{keeps}.")
