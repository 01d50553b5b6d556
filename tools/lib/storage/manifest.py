"""The manifest of a backup, a stored format that docs/internals/formats.md describes."""

from __future__ import annotations

import json
import re
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from starling.protocol.spread import ALL_SPREAD, Spread, parse_spread
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import SLOT_COUNT
from starling.tools.lib.nodes.spread import is_mixed

NAME = "manifest.json"
SHARED_NAME = "shared.json"
FORMAT = "starling-backup"
VERSION = 2
"""Raise the version only for a change that older readers would misread. They ignore unknown fields.

A backup without both whole and spread databases has version 1, which release 2.0 restores correctly.
"""
_BYTES_MAX = 16 << 20
_Requests = list[list[bytes]]
_INDEX_POSITIONS = {"FT.ALTER": 1, "FT.SYNUPDATE": 1, "FT.ALIASADD": 2}
"""The commands of `index_changes`, and which argument names the index."""


@dataclass
class ShardEntry:
    """One RDB file of a backup. Only its keys in the `slots` ranges belong to the backup.

    `keys` is None if the file has a format that Starling cannot read.
    """

    file: str
    bytes: int
    sha256: str
    slots: list[tuple[int, int]]
    keys: int | None
    node_id: str = ""
    source: str = ""
    source_role: str = ""
    server: str = ""
    replication_id: str = ""
    replication_offset: int = 0
    indexes: list[list[str]] = field(default_factory=list)
    """The FT.CREATE requests for the search indexes of a Redis server. Starling has its own in the file."""
    index_changes: list[list[str]] = field(default_factory=list)
    """The requests that follow those, such as FT.ALTER."""

    def index_requests(self) -> _Requests:
        requests = (*self.indexes, *self.index_changes)
        return [[arg.encode(errors="surrogateescape") for arg in each] for each in requests]

    def set_index_requests(self, requests: _Requests) -> None:
        for request in requests:
            kind = self.indexes if request[0] == b"FT.CREATE" else self.index_changes
            kind.append([arg.decode(errors="surrogateescape") for arg in request])


@dataclass
class Manifest:
    """A complete backup. `created` is the ISO 8601 time at which its snapshots started."""

    created: str
    cluster: bool
    consistent: bool
    shards: list[ShardEntry]
    shared_sha256: str = ""
    """The checksum of the file with the shared state, or "" if there is none."""
    spread: Spread = ALL_SPREAD

    def text(self) -> str:
        """Returns the content of the manifest file."""
        fields = {"format": FORMAT, "version": VERSION if is_mixed(self.spread) else 1, **asdict(self)}
        return json.dumps(fields | {"spread": str(self.spread)}, indent=2) + "\n"


def read_manifest(path: Path) -> Manifest:
    """Reads the fields that a restore needs. Raises AdminError if the manifest is invalid, or OSError."""
    with path.open("rb") as file:
        data = file.read(_BYTES_MAX)
    try:
        return _parse(json.loads(data), path)
    except KeyError as error:
        raise AdminError(f"{path} is damaged: it lacks the field {error}") from error
    except (ValueError, TypeError, RecursionError) as error:
        raise AdminError(f"{path} is damaged: {error}") from error


def _parse(fields: Any, path: Path) -> Manifest:
    if not isinstance(fields, dict) or fields.get("format") != FORMAT:
        raise AdminError(f"{path} is not the manifest of a Starling backup")
    if fields["version"] not in range(1, VERSION + 1):
        raise AdminError(
            f"{path} has version {fields['version']!r}, and this release reads the versions up to {VERSION}"
        )
    shards = [_shard(each) for each in fields["shards"]]
    if not shards:
        raise ValueError("it lists no files")
    if len({shard.file for shard in shards}) < len(shards):
        raise ValueError("it lists a file twice")
    end = 0
    for first, last in sorted(each for shard in shards for each in shard.slots):
        if not end <= first <= last < SLOT_COUNT:
            raise ValueError(f"the slot range {first}-{last} is invalid or overlaps another")
        end = last + 1
    created, shared = str(fields["created"]), str(fields.get("shared_sha256", ""))
    spread = parse_spread(str(fields.get("spread", "all" if len(shards) > 1 else "none")))
    return Manifest(created, bool(fields["cluster"]), bool(fields["consistent"]), shards, shared, spread)


def _shard(fields: Any) -> ShardEntry:
    name, keys = fields["file"], fields["keys"]
    if not re.fullmatch(r"\w[\w.-]*", name):
        raise ValueError(f"{name!r} is not the name of a file in the backup's directory")
    slots = [(_number(first), _number(last)) for first, last in fields["slots"]]
    size = _number(fields["bytes"])
    entry = ShardEntry(name, size, str(fields["sha256"]), slots, None if keys is None else _number(keys))
    entry.node_id = str(fields.get("node_id", ""))
    entry.indexes = [[*map(str, each)] for each in fields.get("indexes", ())]
    if any(len(each) < 2 or each[0] != "FT.CREATE" for each in entry.indexes):
        raise ValueError("an index is not an FT.CREATE request")
    entry.index_changes = [[*map(str, each)] for each in fields.get("index_changes", ())]
    names = {each[1] for each in entry.indexes}
    for each in entry.index_changes:
        if len(each) < 3 or each[0] not in _INDEX_POSITIONS or each[_INDEX_POSITIONS[each[0]]] not in names:
            raise ValueError("an index change is not a known request for one of the indexes")
    return entry


def _number(value: object) -> int:
    if type(value) is not int:
        raise ValueError(f"{value!r} is not an integer")
    return value
