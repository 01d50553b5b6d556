"""A point as an archive stores it. Stored archives fix these names, whatever the live classes become.

Readers ignore unknown members, so a later release can add some.
"""

from __future__ import annotations

from typing import NotRequired, TypedDict

from starling.protocol.archiving import NodeState
from starling.protocol.spread import parse_spread
from starling.tools.lib.archives import names
from starling.tools.lib.archives.points import Drop, Point, ShardPoint, Snapshot


class SnapshotRecord(TypedDict):
    name: str
    size: int
    sha256: str
    offset: int
    first: int
    uptime_ms: int


class ShardRecord(TypedDict):
    stream: str
    stream_id: str
    stream_end: int
    offset: int
    snapshot: SnapshotRecord | None
    earlier: SnapshotRecord | None
    address: str
    node_id: str
    cluster_id: str
    read_ms: int
    reading: int
    is_stale: bool
    config_epoch: int
    slots: list[list[int]]
    migrating: dict[str, str]
    importing: dict[str, str]
    in_doubt: list[str]
    in_doubt_databases: list[int]
    databases: int
    settings: dict[str, str]
    keys: int
    flushes: int
    deletions: int
    database: NotRequired[int]
    hidden_slots: NotRequired[list[list[int]]]
    quiet_since: NotRequired[int | None]
    spread: NotRequired[str]


class DropRecord(TypedDict):
    since_ms: int
    until_ms: int
    keys_before: int
    keys_after: int
    is_flush: bool


class PointRecord(TypedDict):
    serial: int
    segment: int
    time_ms: int
    uptime_ms: int
    interval_ms: int
    current_until_ms: int
    run: int
    problem: str
    is_final: bool
    needs: int
    floor: int
    damaged: dict[str, str]
    members: list[str]
    shared: str
    shards: list[ShardRecord]
    drop: NotRequired[DropRecord | None]


def to_record(point: Point) -> PointRecord:
    return PointRecord(
        serial=point.serial,
        segment=point.number,
        time_ms=point.time_ms,
        uptime_ms=point.uptime_ms,
        interval_ms=point.interval_ms,
        current_until_ms=point.current_until_ms,
        run=point.run,
        problem=point.problem,
        is_final=point.is_final,
        needs=point.needs,
        floor=point.floor,
        damaged=point.damaged,
        members=point.members,
        shared=point.shared,
        shards=[*map(_shard_record, point.shards)],
        drop=_drop_record(point.drop) if point.drop else None,
    )


def from_record(record: PointRecord) -> Point:
    """Raises KeyError, TypeError or ValueError."""
    return Point(
        serial=record["serial"],
        number=record["segment"],
        time_ms=record["time_ms"],
        uptime_ms=record["uptime_ms"],
        interval_ms=record["interval_ms"],
        current_until_ms=record["current_until_ms"],
        run=record["run"],
        problem=record["problem"],
        is_final=record["is_final"],
        needs=record["needs"],
        floor=record["floor"],
        damaged=record["damaged"],
        members=record["members"],
        shared=record["shared"] and _checked(record["shared"], names.SHARED),
        shards=[*map(_shard, record["shards"])],
        drop=_drop(record.get("drop")),
    )


def _drop_record(drop: Drop) -> DropRecord:
    return DropRecord(
        since_ms=drop.since_ms,
        until_ms=drop.until_ms,
        keys_before=drop.keys_before,
        keys_after=drop.keys_after,
        is_flush=drop.is_flush,
    )


def _drop(record: DropRecord | None) -> Drop | None:
    if record is None:
        return None
    return Drop(
        record["since_ms"],
        record["until_ms"],
        record["keys_before"],
        record["keys_after"],
        record["is_flush"],
    )


def _shard_record(shard: ShardPoint) -> ShardRecord:
    state = shard.state
    return ShardRecord(
        stream=shard.stream,
        stream_id=shard.stream_id,
        stream_end=shard.stream_end,
        offset=state.offset,
        snapshot=_snapshot_record(shard.snapshot) if shard.snapshot else None,
        earlier=_snapshot_record(shard.earlier) if shard.earlier else None,
        address=shard.address,
        node_id=state.node_id,
        cluster_id=state.cluster_id,
        read_ms=shard.read_ms,
        reading=shard.reading,
        quiet_since=shard.quiet_since,
        is_stale=shard.is_stale,
        config_epoch=state.config_epoch,
        slots=state.slots,
        migrating=state.migrating,
        importing=state.importing,
        in_doubt=state.in_doubt,
        in_doubt_databases=state.in_doubt_databases or [0] * len(state.in_doubt),
        databases=state.databases,
        settings=state.settings,
        keys=state.keys,
        flushes=shard.flushes,
        deletions=shard.deletions,
        database=state.database,
        hidden_slots=state.hidden_slots,
        spread=state.spread,
    )


def _shard(record: ShardRecord) -> ShardPoint:
    if not record["stream"].isalnum():  # A restore names a folder after it.
        raise ValueError(f"it names the stream {record['stream']!r}")
    state = NodeState(
        is_primary=True,
        replication_id=record["stream_id"],
        offset=record["offset"],
        node_id=record["node_id"],
        cluster_id=record["cluster_id"],
        config_epoch=record["config_epoch"],
        slots=record["slots"],
        migrating=record["migrating"],
        importing=record["importing"],
        in_doubt=record["in_doubt"],
        in_doubt_databases=record["in_doubt_databases"],
        databases=record["databases"],
        settings=record["settings"],
        keys=record["keys"],
        database=record.get("database", -1),
        hidden_slots=record.get("hidden_slots", []),
        spread=str(parse_spread(str(record.get("spread", "all")))),
    )
    return ShardPoint(
        stream=record["stream"],
        stream_id=record["stream_id"],
        stream_end=record["stream_end"],
        snapshot=_snapshot(record["snapshot"]),
        earlier=_snapshot(record["earlier"]),
        address=record["address"],
        state=state,
        read_ms=record["read_ms"],
        reading=record["reading"],
        quiet_since=record.get("quiet_since"),
        is_stale=record["is_stale"],
        flushes=record["flushes"],
        deletions=record["deletions"],
    )


def _snapshot_record(snapshot: Snapshot) -> SnapshotRecord:
    return SnapshotRecord(
        name=snapshot.name,
        size=snapshot.size,
        sha256=snapshot.sha256,
        offset=snapshot.offset,
        first=snapshot.first,
        uptime_ms=snapshot.uptime_ms,
    )


def _snapshot(record: SnapshotRecord | None) -> Snapshot | None:
    if record is None:
        return None
    name = _checked(record["name"], names.SNAPSHOTS)
    return Snapshot(
        name, record["size"], record["sha256"], record["offset"], record["first"], record["uptime_ms"]
    )


def _checked(name: str, folder: str) -> str:
    if not name.startswith(f"{folder}/") or names.numbers_of(name) is None:
        raise ValueError(f"it names the object {name!r}")
    return name
