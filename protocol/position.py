"""Replication positions, which decide which of two copies of a shard's data is newer.

A position is a replication id and an offset, as in PSYNC, plus the earlier ids of the same history. It is
stored in RDB and AOF files and sent in the replication handshake, as `id:offset,id:offset,...`, newest first.
"""

from __future__ import annotations

import re
from enum import Enum, IntEnum
from typing import TypeAlias

from starling.protocol.data_state import DataState
from starling.protocol.values import value

ANCESTORS_MAX = 8
UNCOUNTED = -1
"""The offset recorded for an earlier replication id under which the node had no replication backlog.

Without a backlog, writes do not advance the offset. The real offset would therefore suggest that the node has
the same data as a replica that missed those writes.
"""
AUX_FIELD = b"repl-position"
"""The RDB auxiliary field that holds the data's replication ids and offsets. Redis ignores unknown fields."""

Ancestors: TypeAlias = tuple[tuple[str, int], ...]
"""Earlier replication ids, newest first, each with the offset at which the next id replaced it."""

_PART = re.compile(rb"([0-9a-f]{40}):(-1|[0-9]{1,18})")
_STATE_BY_FLAGS = {
    (each.is_complete, each.is_flawed): each
    for each in (DataState.TORN, DataState.SUSPECT, DataState.DIVERGED, DataState.BEHIND)
}
"""Stands in for a state that a later release adds, by whether it is complete and whether it is flawed."""


@value
class Position:
    """The data has every write up to `offset` under replication id `id`, which is empty if unknown."""

    id: str = ""
    offset: int = 0
    ancestors: Ancestors = ()

    def at(self, offset: int) -> Position:
        """Returns another offset of the same history. It costs a fraction of dataclasses.replace()."""
        return Position(self.id, offset, self.ancestors)

    @property
    def lineage(self) -> Ancestors:
        """All (replication id, offset) pairs of this history, newest first, or () if it is unknown."""
        return ((self.id, self.offset), *self.ancestors) if self.id else ()

    def encode(self) -> bytes:
        return ",".join(f"{name}:{offset}" for name, offset in self.lineage).encode() or b"?"


def parse_position(text: bytes) -> Position:
    """Parses `id:offset,id:offset,...`. Malformed text gives an empty Position."""
    parts = []
    for part in text.split(b",")[: 1 + ANCESTORS_MAX]:
        match = _PART.fullmatch(part)
        if match is None:
            return Position()
        parts.append((match[1].decode(), int(match[2])))
    name, offset = parts[0]
    return Position(name, offset, tuple(parts[1:])) if offset >= 0 else Position()


class Content(IntEnum):
    """Whether a node's dataset has nothing, only function libraries, or keys.

    When two nodes' replication histories cannot be compared, the dataset with the higher value is kept.
    """

    NOTHING = 0
    FUNCTIONS = 1
    KEYS = 2


@value
class DataReport:
    """Describes one node's copy of a shard's data, so that a restarted primary can find the newest copy.

    `position` has its replication ids and offsets. `is_durable` is True with `appendfsync always`, and is not
    sent to other nodes. If a replica's data comes from another node than its primary, `rival_epoch` is the
    config epoch of that node. `primary_epoch` is that of its primary, as far as the replica knows. It is
    None in a report that no replica has sent. `is_unstored` says that a restart would lose some of the data
    despite `appendfsync always`.
    """

    position: Position
    content: Content
    state: DataState = DataState.SUSPECT
    is_durable: bool = False
    rival_epoch: int = 0
    primary_epoch: int | None = None
    is_unstored: bool = False

    def encode(self) -> bytes:
        state = self.state
        epochs = self.rival_epoch, self.primary_epoch or 0
        numbers = self.content, state.is_complete, state.is_flawed, *epochs, state, self.is_unstored
        return b" ".join((self.position.encode(), *(b"%d" % each for each in numbers)))


def parse_report(text: bytes) -> DataReport | None:
    """Parses a node's description of its data, as written by DataReport.encode(). Returns None if malformed.

    Extra fields are ignored, for forward compatibility.
    """
    fields = text.split(b" ")
    if len(fields) < 7 or fields[1] not in (b"0", b"1", b"2"):
        return None
    position, content = parse_position(fields[0]), Content(int(fields[1]))
    rival, primary, number = (
        int(each) if each.isdigit() and len(each) <= 20 else None for each in fields[4:7]
    )
    inferred = _STATE_BY_FLAGS[fields[2] == b"1", fields[3] == b"1"]
    state = next((each for each in DataState if each == number), inferred)
    return DataReport(
        position,
        content,
        state,
        rival_epoch=rival or 0,
        primary_epoch=primary,
        is_unstored=fields[7:8] == [b"1"],
    )


class Relation(Enum):
    """The result of comparing two replication positions."""

    INCLUDES = "has every write that the other has"
    SUPERSEDES = "is on a later branch, which dropped the other's last writes"
    BEHIND = "is older"
    UNRELATED = "cannot be compared"


def relation(one: Position, other: Position) -> Relation:
    """Compares the replication positions of two copies of a shard's data.

    - INCLUDES: `one` has every write that `other` has. Equal positions include each other.
    - SUPERSEDES: `one` lacks the last writes of `other`, but is still the newer copy. It switched to a new
      replication id, as in a failover, without having received those writes.
    - BEHIND: `other` is the newer copy. It includes or supersedes `one`.
    - UNRELATED: the replication ids do not show which copy is newer.
    """
    if any(reached >= other_reached for reached, other_reached in _shared(one.lineage, _aliases(other))):
        return Relation.INCLUDES
    if any(_shared(_aliases(one), other.lineage)):
        return Relation.BEHIND
    return Relation.SUPERSEDES if any(_shared(one.lineage, _aliases(other))) else Relation.UNRELATED


def _aliases(position: Position) -> Ancestors:
    """Returns the (replication id, offset) pairs that identify the same data as `position`.

    The current id and offset always do. So does an earlier id, if nothing has been written since that id was
    replaced.
    """
    lineage, count = position.lineage, 0
    while count < len(lineage) and lineage[count][1] == position.offset:
        count += 1
    return lineage[:count]


def _shared(one: Ancestors, other: Ancestors) -> list[tuple[int, int]]:
    """Returns the pair of offsets for each replication id that occurs in both lists."""
    offsets = dict(other)
    return [(offset, offsets[name]) for name, offset in one if name in offsets]


def is_better(one: DataReport, other: DataReport) -> bool:
    """Returns whether `one` describes a better copy of a shard's data than `other`. A tie gives False.

    The newer copy is better, unless it alone is damaged. It then beats only a copy that may be of any age,
    since one wrong value costs less than all writes since then.
    """
    if (one.state is DataState.DAMAGED) == (other.state is DataState.DAMAGED):
        return _is_newer(one, other)
    if one.state is DataState.DAMAGED:
        return other.state <= DataState.SUSPECT and _is_newer(one, other)
    return _is_newer(one, other) if one.state < DataState.DAMAGED else not is_better(other, one)


def _is_newer(one: DataReport, other: DataReport) -> bool:
    """The replication positions decide. If they cannot be compared, these preferences apply in order: a copy
    that has keys, a complete one, and the higher offset.
    """
    if one.content is other.content is Content.NOTHING:
        return False
    forward = relation(one.position, other.position)
    if forward is Relation.UNRELATED:
        return _preference(one) > _preference(other)
    if forward is Relation.INCLUDES:
        return relation(other.position, one.position) is not Relation.INCLUDES
    return forward is Relation.SUPERSEDES


def _preference(report: DataReport) -> tuple[int, bool, int]:
    # Offsets continue across promotions and restarts, so they are a fair guess even between unrelated ids.
    return report.content, report.state.is_complete, report.position.offset
