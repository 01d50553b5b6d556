"""Finds the data of the cluster at both ends of a period, to the millisecond."""

from __future__ import annotations

import time
from dataclasses import replace

from starling.tools.lib.archiver.connections import node_state
from starling.tools.lib.archives.arrivals import intervals
from starling.tools.lib.archives.catalog import Catalog, open_catalog, show_time
from starling.tools.lib.archives.points import Point, choose_shares, stale_slots
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.retry import await_target
from starling.tools.lib.nodes.slots import show_slots
from starling.tools.lib.storage.locations import Location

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


def require_no_gap(catalog: Catalog, from_ms: int, to_ms: int) -> None:
    """The writes of a gap have no times, so they might lie outside the period."""
    for first_ms, last_ms in catalog.gaps(from_ms, to_ms):
        raise AdminError(
            f"the archive has a gap from {show_time(first_ms)} to {show_time(last_ms)}. "
            "Choose a period on one side of it"
        )
    if to_ms > (end_ms := max((each.end_ms for each in catalog.spans()), default=to_ms)):
        raise AdminError(f"the archive ends at {show_time(end_ms)}, before the end of the period")


def boundary(catalog: Catalog, time_ms: int, *, is_end: bool) -> Point:
    """Returns a point with the writes before a time, and with `is_end` those at that time too.

    While slots change hands, only a restore point has each key once. Then it takes the nearest one outside
    the period.
    """
    point = _require_current(catalog.point_at(time_ms), time_ms)
    later = (each for each in intervals(catalog, point) if each[0].serial > point.serial)
    following, chunks = next(later, (point, []))
    ends = {
        each.shard.stream: each.offset + len(each.data) for each in chunks if each.time_ms < time_ms + is_end
    }
    if not ends:
        return replace(point, time_ms=time_ms)
    if not following.problem and _layout(following) == _layout(point) and not _is_moving(point, following):
        states = {each.stream: each.state for each in following.shards}
        shards = [
            replace(each, state=replace(states[each.stream], offset=ends.get(each.stream, each.state.offset)))
            for each in (share.shard for share in choose_shares(point.shards))
        ]
        return replace(following, time_ms=time_ms, shards=shards)
    if not is_end:
        return point
    while following.problem and (found := next(later, None)):
        following = found[0]
    return _require_current(catalog.point_at(following.time_ms), time_ms)


def _layout(point: Point) -> dict[str, object]:
    shares = choose_shares(point.shards)
    return {each.shard.stream: (each.shard.stream_id, each.shard.is_stale, each.owned) for each in shares}


def _is_moving(*points: Point) -> bool:
    return any(each.state.migrating or each.state.importing for point in points for each in point.shards)


def _require_current(point: Point, time_ms: int) -> Point:
    """A silent primary may have taken writes, which would seem to belong to a later time."""
    if stale := stale_slots(choose_shares(point.shards)):
        raise AdminError(
            f"at {show_time(time_ms)}, the archiver could not reach the primary of the slots "
            f"{show_slots(stale)}. Choose a time outside the period that `starling archive list` marks so"
        )
    return point
