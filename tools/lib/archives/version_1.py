"""Reads the header of a segment of format version 1, which has one point."""

from __future__ import annotations

from typing import Any, cast

from starling.tools.lib.archives.points import NotRestorableError, Point, choose_shares
from starling.tools.lib.archives.records import PointRecord, from_record

MAGIC = b"STARLOG1"


def point_of(header: dict[str, Any]) -> Point:
    """Raises KeyError, TypeError or ValueError."""
    number, shards = header["number"], [*map(_shard_record, header["shards"])]
    added = {"serial": number, "segment": number, "uptime_ms": header["time_ms"], "damaged": {}}
    point = from_record(cast("PointRecord", header | added | {"shards": shards}))
    if not point.problem and any(each.is_stale for each in point.shards):
        point.problem = _settle_stale(point)
    return point


def _shard_record(shard: dict[str, Any]) -> dict[str, Any]:
    snapshot = shard["snapshot"] and shard["snapshot"] | {"uptime_ms": shard["snapshot"]["time_ms"]}
    absent: dict[str, Any] = {"in_doubt_databases": [], "settings": {}, "flushes": 0, "deletions": 0}
    record: dict[str, Any] = shard["state"] | shard | absent | {"snapshot": snapshot, "earlier": None}
    return record


def _settle_stale(point: Point) -> str:
    """In version 1, a stale shard has its whole stream, so keys may have left it since its last state. They
    are in a target that has answered. Returns the problem if there may be no such target.
    """
    stale = [each for each in point.shards if each.is_stale]
    if len(stale) > 1:
        return "several shards have not answered, and keys may have moved between them"
    importing = {slot: each.state.node_id for each in point.shards for slot in each.state.importing}
    state = stale[0].state
    state.migrating = importing | state.migrating
    stale[0].reading = max(each.reading for each in point.shards) + 1 if state.importing else -1
    try:
        choose_shares(point.shards)
    except NotRestorableError as error:
        return str(error)
    return ""
