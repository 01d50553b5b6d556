"""What the entry node and a shard tell each other, besides the client's request."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple


class Question(NamedTuple):
    """Travels as the note of a request."""

    version: bytes
    """That of the index definitions which the entry node knows."""
    task: bytes
    """Each command gives it its own meaning."""
    slots: int
    followed: dict[int, int]
    """The slots whose source has answered during a key-by-key move, with that node's config epoch."""
    skipped: Sequence[bytes]
    """The keys for which those sources have answered."""
    statistics: bytes = b""
    """WANTED, or the encoded Statistics of all shards."""

    def encode(self) -> list[bytes]:
        followed = b" ".join([b"%d %d" % each for each in self.followed.items()])
        if self.statistics:
            followed += b";" + self.statistics
        return [self.version, self.task, encode_slots(self.slots), followed, *self.skipped]

    @classmethod
    def decode(cls, note: Sequence[bytes]) -> Question:
        followed = {}
        moves, _, statistics = note[3].partition(b";")
        if moves:
            numbers = map(int, moves.split())
            followed = dict(zip(numbers, numbers, strict=True))
        return cls(note[0], note[1], decode_slots(note[2]), followed, note[4:], statistics)


class Answer(NamedTuple):
    """Travels as a RESP array, to which later releases may append."""

    definitions: bytes | None
    """The shard's, unless they have the question's version."""
    owns_slots: int
    config_epoch: int
    declined: bytes
    """The encoded slots of the question for which this is no answer."""
    moving: list[tuple[int, bytes, list[bytes]]]
    """Each slot that is leaving key by key, its target's node id, and the keys for which this answers."""
    error: bytes
    chunks: list[bytes]
    """The shard's part of the result, in the command's own format."""
    statistics: bytes
    """If they were WANTED and the query needs them, they come instead of the chunks."""


@lru_cache(128)
def encode_slots(slots: int) -> bytes:
    return slots.to_bytes((slots.bit_length() + 7) // 8, "little")


@lru_cache(4)
def decode_slots(data: bytes) -> int:
    return int.from_bytes(data, "little")
