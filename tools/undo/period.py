"""Finds the period in which to look for the bad writes, and checks that the archive has all of it."""

from __future__ import annotations

import time

from starling.tools.lib.archiver.connections import node_state
from starling.tools.lib.archives.catalog import Catalog, open_catalog, show_time
from starling.tools.lib.archives.points import Drop, Point, choose_shares, stale_slots
from starling.tools.lib.archives.selection import period
from starling.tools.lib.archives.writes import writes_after
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.retry import await_target
from starling.tools.lib.nodes.slots import show_slots
from starling.tools.lib.storage.locations import Location
from starling.tools.undo.naming import FLUSHES

_FLUSH_PAUSE_MS = 600_000
_LAG_S = 7
_POLL_S = 0.1


def current_point(location: Location, target: Target) -> Point | None:
    """Waits a little for a restore point with all writes so far. Returns None if the archiver stores none."""
    states = await_target(lambda: [node_state(each, "none") for each in target.primaries()])
    ends = [(it.replication_id, it.data_offset if it.data_offset >= 0 else it.offset) for it in states]
    began_s = time.monotonic()
    while newest := open_catalog(location).newest():
        offsets = {each.stream_id: each.state.offset for each in newest.shards}
        if not newest.problem and all(offsets.get(stream_id, -1) >= end for stream_id, end in ends):
            return newest
        if newest.is_final or time.monotonic() > began_s + _LAG_S + newest.tolerance_ms / 1000:
            break
        time.sleep(_POLL_S)
    return None


def last_flush(catalog: Catalog) -> tuple[int, int]:
    """A flush reaches the shards one by one. So the marks of other shards just before belong to it."""
    drops = (each.last.drop for each in catalog.spans())
    marks = {each.since_ms: each for each in reversed([*drops]) if each is not None and each.is_flush}
    if not marks:
        raise AdminError("the archive has no flush")
    *earlier, last = marks.values()
    first, shards = last, _flushed_shards(catalog, last)
    for mark in reversed(earlier):
        if first.since_ms - mark.until_ms > _FLUSH_PAUSE_MS:
            break
        if shards & (more := _flushed_shards(catalog, mark)):
            if first is last:
                break
            raise AdminError(
                f"the shards were flushed one by one, and some twice, since {show_time(mark.since_ms)}. "
                "Find the wrong flushes with `archive log --command FLUSHALL`, and pass their ids to --id"
            )
        first, shards = mark, shards | more
    return first.since_ms, last.until_ms


def _flushed_shards(catalog: Catalog, mark: Drop) -> set[str]:
    shards: set[str] = set()
    for point, batches in writes_after(catalog, mark.since_ms):
        for batch in batches:
            if batch.time_ms <= mark.until_ms and any(
                name in FLUSHES for it in batch.writes for _, name, _ in it
            ):
                shards.add(batch.shard.stream)
        if point.time_ms >= mark.until_ms:
            break
    return shards


def checked_period(catalog: Catalog, from_ms: int | None, to_ms: int | None) -> tuple[int, int]:
    """Without a start, the period lasts an hour, and a gap in it gets only a warning."""
    if from_ms is None:
        return period(catalog, None, to_ms)
    _require_current(catalog, from_ms)
    end_ms = catalog.spans()[0].end_ms
    if to_ms is not None and to_ms > end_ms:
        raise AdminError(f"the archive ends at {show_time(end_ms)}, before the end of the period")
    for first_ms, last_ms in catalog.gaps(from_ms, to_ms or end_ms):
        # The writes of a gap have no times, so they might lie outside the period.
        raise AdminError(
            f"the archive has a gap from {show_time(first_ms)} to {show_time(last_ms)}. "
            "Choose a period on one side of it"
        )
    if to_ms is not None:
        _require_current(catalog, to_ms)
    return period(catalog, from_ms, to_ms)


def _require_current(catalog: Catalog, time_ms: int) -> None:
    """A silent primary may have taken writes, which would seem to belong to a later time."""
    if stale := stale_slots(choose_shares(catalog.point_at(time_ms).shards)):
        raise AdminError(
            f"at {show_time(time_ms)}, the archiver could not reach the primary of the slots "
            f"{show_slots(stale)}. Choose a time outside the period that `starling archive list` marks so"
        )
