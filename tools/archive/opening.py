"""Creates an archive, or checks that this archiver may continue it.

An archiver does not start if another one is writing to the archive, if the archive belongs to another
cluster, or if the storage ignores If-None-Match.
"""

from __future__ import annotations

import io
import json
import secrets
from collections.abc import Collection
from contextlib import suppress
from typing import NamedTuple

from starling.protocol.archiving import NodeState
from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import BadObjectError, Catalog, read_identity
from starling.tools.lib.archives.segments import Header
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage import manifest
from starling.tools.lib.storage.locations import ARCHIVE_NAME, Location, exists


class Opened(NamedTuple):
    identity: str
    number: int
    """That of the next segment."""
    previous: str
    last: Header | None


def open_archive(location: Location, states: Collection[NodeState], members: Collection[str]) -> Opened:
    """Raises AdminError, or OSError for the storage."""
    identity = read_identity(location)
    if identity is None and (exists(location, manifest.NAME) or location.entries(segments.LOG)):
        raise AdminError(f"{location} has other files but no {ARCHIVE_NAME}; choose another location")
    description = {
        "format": segments.FORMAT,
        "version": segments.VERSION,
        "id": identity or secrets.token_hex(16),
    }
    with suppress(FileExistsError):
        if not exists(location, ARCHIVE_NAME):
            location.create(ARCHIVE_NAME, io.BytesIO(json.dumps(description).encode() + b"\n"))
    catalog = Catalog(location)
    _require_conditional_writes(location)
    if any(catalog.identity in each.archives for each in states):
        raise AdminError(f"another archiver is writing to {location}")
    if not catalog.numbers:
        return Opened(catalog.identity, 1, "", None)
    last, number = catalog.last_before(float("inf")), catalog.numbers[-1] + 1
    if last is None:
        raise AdminError(f"no segment in {location} can be read; choose another location")
    if set(members).isdisjoint(last.members) and not any(_has_history(each, last) for each in states):
        raise AdminError(f"{location} is the archive of another cluster or server; choose another location")
    try:
        return Opened(catalog.identity, number, catalog.segment(number - 1)[2], last)
    except BadObjectError as error:
        say(f"warning: {error}, so all shards need new snapshots")
        last.shards = []
        return Opened(catalog.identity, number, "", last)


def _require_conditional_writes(location: Location) -> None:
    """Only they keep a second archiver from replacing segments. Equal content would count as stored."""
    with suppress(FileExistsError):
        location.create(ARCHIVE_NAME, io.BytesIO(b"".join(location.read(ARCHIVE_NAME)) + b"\n"))
        raise AdminError(f"{location} overwrites objects despite If-None-Match, so it cannot hold an archive")


def _has_history(state: NodeState, last: Header) -> bool:
    """All members may have been replaced since the last segment."""
    if state.node_id:
        return any(state.cluster_id and state.cluster_id == each.state.cluster_id for each in last.shards)
    ids = state.replication_id, state.earlier_id
    return any(each.stream_id in ids and not each.state.node_id for each in last.shards)
