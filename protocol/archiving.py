"""What `starling archive` and a node tell each other. docs/internals/archive.md has the design.

- `REPLCONF archive-stream ID` marks a connection as an archiver's, which is no replica. Its PSYNC never
  starts a full sync: `PSYNC ? -1` streams from the present offset, both forms answer `+CONTINUE id offset`,
  and a position that is not available gets the error NOCONTINUE.
- `REPLCONF archive-point LAG` returns a NodeState. LAG is the age in milliseconds of the newest complete
  restore point, or -1 if there is none. `none` reports no lag, and `off` retires the archiver. Until
  then, a cluster or server that has had a report expects more, even after a restart.
  With both whole and spread databases, it must be spelled as POINT_WITH_SPREAD.
- `REPLCONF archive-hold MS` pauses the writes of the other clients, until this client's next write or for
  MS milliseconds. 0 ends that. With it, `starling undo` can replace a key that is written all the time.
"""

from __future__ import annotations

import json
from dataclasses import asdict, field, fields
from typing import Final

from starling.protocol.values import mutable

STREAM_OPTION: Final = "archive-stream"
POINT_OPTION: Final = "archive-point"
POINT_WITH_SPREAD: Final = "archive-Point"
"""How a client that reads `NodeState.spread` spells it. Nodes of 2.0 ignore the case, and take no further
argument. An archiver of 2.0 would store points that lack most keys of the whole databases.
"""
HOLD_OPTION: Final = "archive-hold"
HOLD_MS_MAX: Final = 2000
NO_CONTINUE: Final = "NOCONTINUE"
MOVED_DEL: Final = b"dEL"
"""How a node spells the DEL of keys that have moved to another shard. Replicas ignore the case of a command,
and readers of the archive can tell that no client has deleted the keys.
"""
FLOAT_SET: Final = b"SeT"
FLOAT_HSET: Final = b"HSeT"
"""How a node spells the results of INCRBYFLOAT and HINCRBYFLOAT."""
UNDO: Final = b"UNDO"
UNDO_SET, UNDO_RESTORE, UNDO_UNLINK, UNDO_RENAME = b"sET", b"rESTORE", b"uNLINK", b"rENAME"
"""How `starling undo` spells its own writes, so that a later run does not take them for a client's."""
RULE: Final = b"RULE"
RULE_ADD, RULE_DEL, RULE_ALTER = b"tS.ADD", b"tS.DEL", b"tS.ALTER"
"""How a node spells what the previous command has already done to a key that a compaction rule links."""
ORIGINS: Final = {
    FLOAT_SET: b"INCRBYFLOAT",
    FLOAT_HSET: b"HINCRBYFLOAT",
    **dict.fromkeys((UNDO_SET, UNDO_RESTORE, UNDO_UNLINK, UNDO_RENAME), UNDO),
    **dict.fromkeys((RULE_ADD, RULE_DEL, RULE_ALTER), RULE),
}
ALIASES_DIRECTIVE: Final = "archive-replay-aliases"
REPLAY_DIRECTIVES: Final = ("hll-sparse-max-bytes", "reported-redis-version", ALIASES_DIRECTIVE)
"""The directives that affect the replay of a stream. An archive can set no others on a temporary node."""


def encode_aliases(aliases: dict[bytes, bytes]) -> str:
    """Takes the built-in name for each name from `rename-command`, which can contain any byte."""
    return ",".join(f"{new.hex()}:{old.hex()}" for new, old in sorted(aliases.items()))


def decode_aliases(text: str) -> dict[bytes, bytes]:
    """Raises ValueError."""
    pairs = (each.split(":") for each in text.split(",") if each)
    return {bytes.fromhex(new): bytes.fromhex(old) for new, old in pairs}


@mutable
class NodeState:
    """A node between two requests. It travels as a JSON object, whose readers skip unknown members."""

    is_primary: bool
    """It is false while the node has no current data to archive, as during a load or a partition."""
    replication_id: str
    offset: int
    earlier_id: str = ""
    earlier_offset: int = -1
    """The stream of `earlier_id` is the same up to this offset."""
    keys: int = 0
    """In all databases, without the hidden keys of a slot migration."""
    databases: int = 16
    node_id: str = ""
    """It is "" outside cluster mode."""
    cluster_id: str = ""
    """Only a self-managing cluster has one."""
    config_epoch: int = 0
    slots: list[list[int]] = field(default_factory=list)
    """The inclusive ranges that the node claims. An unsharded primary or a standalone server has all."""
    migrating: dict[str, str] = field(default_factory=dict)
    importing: dict[str, str] = field(default_factory=dict)
    """By slot, the other node of a key-by-key move."""
    in_doubt: list[str] = field(default_factory=list)
    """The deleted keys of migrating slots of which the target may have a stale copy, as Latin-1."""
    shared_version: int = 0
    """That of the shared users and settings."""
    archives: list[str] = field(default_factory=list)
    """The IDs of the connected archive streams."""
    clock_ms: int = 0
    """The node's Unix time. Archives of 1.4 have neither this nor the fields below."""
    flushes: int = 0
    """The FLUSHALL and FLUSHDB commands of the node's own clients, since the process started."""
    deletions: int = 0
    """The keys that those clients' commands have deleted, flushes included. Expiry, eviction and slot
    migration do not count, and neither does what the node applies from a primary or the AOF.
    """
    in_doubt_databases: list[int] = field(default_factory=list)
    """The database of each key in `in_doubt`. An empty list means database 0 for all."""
    settings: dict[str, str] = field(default_factory=dict)
    """Those of REPLAY_DIRECTIVES that differ from their defaults."""
    database: int = -1
    """The one that the stream has selected at `offset`, or -1 if that is unknown."""
    data_offset: int = -1
    """Where the stream's last write ends, or -1 if that is unknown. Pings follow it."""
    hidden_slots: list[list[int]] = field(default_factory=list)
    """The ranges in which the stream's writes are those of an atomic slot migration, and not of clients."""
    spread: str = "all"
    """The spread databases (protocol/spread.py). For an unsharded node of 2.0, the default does no harm."""

    def encode(self) -> bytes:
        return json.dumps(asdict(self), separators=(",", ":")).encode()

    @classmethod
    def decode(cls, data: bytes) -> NodeState:
        members = json.loads(data)
        return cls(**{each.name: members[each.name] for each in fields(cls) if each.name in members})
