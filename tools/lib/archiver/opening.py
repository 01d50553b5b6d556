"""Creates an archive, or checks that this archiver may continue it.

An archiver does not start if another one is writing to the archive, if the archive belongs to another
cluster, or if the storage ignores If-None-Match.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import replace
from typing import NamedTuple

from starling.protocol.archiving import NodeState
from starling.tools.lib.archiver.uploads import POINTS_MAX
from starling.tools.lib.archives import names, segments
from starling.tools.lib.archives.objects import (
    BadObjectError,
    Extent,
    Map,
    Objects,
    read_description,
    read_identity,
)
from starling.tools.lib.archives.points import Point
from starling.tools.lib.console.units import show_duration
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage import manifest
from starling.tools.lib.storage.locations import ARCHIVE_NAME, Location, exists

DEFAULT_KEEP_MS = 7 * 86_400_000
_ROUNDS_MS = 2 * 3_600_000
"""Retention runs in rounds, so an archive can be this much older than its retention."""


class Cluster(NamedTuple):
    """`members` has the names by which an archive recognizes this cluster or server."""

    states: Collection[NodeState]
    members: list[str]


class Opened(NamedTuple):
    objects: Objects
    keep_ms: int
    number: int = 1
    """That of the next segment."""
    previous: str = ""
    last: Point | None = None


def open_archive(
    location: Location,
    map_: Map,
    cluster: Cluster,
    keep_ms: int | None,
    new_id: str,
    say: Callable[[str], None],
) -> Opened:
    """Raises AdminError, or OSError for the storage. It changes no archive that it refuses."""
    description = read_description(location)
    identity = description[0] if description else read_identity(location)
    if identity is None and (exists(location, manifest.NAME) or location.entries(names.LOG, limit=1)):
        raise AdminError(f"{location} has other files but no {ARCHIVE_NAME}; choose another location")
    objects = Objects(location, identity or new_id, map_)
    if any(objects.identity in each.archives for each in cluster.states):
        raise AdminError(f"another archiver is writing to {location}")
    opened = _continued(objects, newest, cluster, say) if (newest := objects.newest()) else Opened(objects, 0)
    if description != (objects.identity, segments.VERSION):
        if description is not None:  # Earlier releases must refuse the archive from now on.
            location.delete(ARCHIVE_NAME)
        try:
            objects.describe()
        except FileExistsError:
            raise AdminError(f"another archiver is writing to {location}") from None
    _require_conditional_writes(objects)
    return opened._replace(keep_ms=_retention_ms(objects, opened.last, keep_ms, say))


def _continued(
    objects: Objects, newest: list[Extent], cluster: Cluster, say: Callable[[str], None]
) -> Opened:
    errors: list[BadObjectError] = []
    for extent in newest:
        try:
            whole = objects.segments(extent)
            break
        except BadObjectError as error:
            errors.append(error)
    else:
        raise AdminError(f"no segment in {objects.location} can be read; choose another location")
    last, number = whole.summary.edges[-1], newest[0].last + 1
    if not is_archive_of(cluster, last):
        raise AdminError(
            f"{objects.location} is the archive of another cluster or server; choose another location"
        )
    if not errors:
        return Opened(objects, 0, number, whole.checksum, last)
    say(f"warning: {errors[0]}, so all shards need new snapshots")
    unread = (number - 1 - last.number) * POINTS_MAX
    damaged = last.damaged | {each.name: each.stamp for each in newest[: len(errors)]}
    last = replace(last, shards=[], serial=last.serial + unread, run=last.run + unread, damaged=damaged)
    return Opened(objects, 0, number, "", last)


def _require_conditional_writes(objects: Objects) -> None:
    """Only they keep a second archiver from replacing segments."""
    with suppress(FileExistsError):
        objects.create(ARCHIVE_NAME, b"".join(objects.location.read(ARCHIVE_NAME)) + b"\n")
        raise AdminError(
            f"{objects.location} overwrites objects despite If-None-Match, so it cannot hold an archive"
        )


def is_archive_of(cluster: Cluster, last: Point) -> bool:
    is_named = not set(cluster.members).isdisjoint(last.members)
    return is_named or any(_has_history(each, last) for each in cluster.states)


def _has_history(state: NodeState, last: Point) -> bool:
    """All members may have been replaced since the last segment."""
    if state.node_id:
        return any(state.cluster_id and state.cluster_id == each.state.cluster_id for each in last.shards)
    ids = state.replication_id, state.earlier_id
    return any(each.stream_id in ids and not each.state.node_id for each in last.shards)


def _retention_ms(
    objects: Objects, last: Point | None, wanted_ms: int | None, say: Callable[[str], None]
) -> int:
    """A start can lengthen the retention, but never shortens it."""
    remembered_ms = objects.keep_ms()
    held_ms = remembered_ms or (_age_ms(objects, last, wanted_ms or DEFAULT_KEEP_MS) if last else 0)
    keep_ms = max(held_ms, wanted_ms or 0) or DEFAULT_KEEP_MS
    if wanted_ms is not None and wanted_ms < keep_ms:
        wanted = show_duration(wanted_ms)
        say(
            f"warning: the archive keeps {show_duration(keep_ms)}, and not the {wanted} of --keep. "
            f"To shorten that, run `starling archive keep {objects.location} {wanted}`"
        )
    if keep_ms != remembered_ms:
        objects.set_keep_ms(keep_ms)
        say(f"From now on, the archive keeps its restore points for {show_duration(keep_ms)}.")
    return keep_ms


def _age_ms(objects: Objects, last: Point, wanted_ms: int) -> int:
    """Returns the age of an archive that does not remember its retention, if `wanted_ms` would cut it."""
    oldest = objects.extents(min(max(last.floor, 1), last.number), limit=1)
    summaries = objects.read_all(objects.summary, oldest)
    ages = (
        last.uptime_ms - each.edges[0].uptime_ms for each in summaries if not isinstance(each, BadObjectError)
    )
    age_ms = max(ages, default=0)
    return -(-age_ms // 3_600_000) * 3_600_000 if age_ms > wanted_ms + min(wanted_ms, _ROUNDS_MS) else 0
