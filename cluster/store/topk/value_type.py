"""Declares top-k sketches as RedisBloom's value type, and converts them to and from its format.

That format has the heap as it is in RedisBloom's memory, with a pointer in each entry that no loader uses.
The first pointer holds the state of our random number generator, so that the state survives in every copy.
"""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha1
from sys import getsizeof
from typing import Final

from starling.cluster.store.bloom.allocations import allocations
from starling.cluster.store.topk.ranking import Ranking
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.module_data import Field, SavedField, as_double
from starling.protocol.value_types import DeclaredValue, Mover, ValueType, declare

ENTRY_BYTES: Final = 24
"""A saved heap entry has the fingerprint, the length of the item, the pointer, the count, and padding."""
_STATE = slice(8, 16)


class TopK(DeclaredValue):
    __slots__ = ()

    def __init__(self, ranking: Ranking) -> None:
        self.root: Ranking = ranking

    def __len__(self) -> int:
        return len(self.root.items) or 1

    def exceeds(self, size: int) -> bool:
        size -= len(self.root.buckets) + len(self.root.items) * ENTRY_BYTES
        return size < 0 or sum(map(len, filter(None, self.root.items))) > size


def _load(_version: int, fields: list[Field]) -> TopK:
    match fields:
        case int(k), int(width), int(depth), int(bits), bytes(buckets), bytes(entries), *texts if (
            0 < len(buckets) == 8 * width * depth
            and 0 < len(entries) == k * ENTRY_BYTES == len(texts) * ENTRY_BYTES
            and 0 < as_double(bits) <= 1
        ):
            heap, saved = bytearray(8 * k), memoryview(entries).cast("I")
            with memoryview(heap).cast("I") as cells:
                cells[::2], cells[1::2] = saved[::6], saved[4::6]
            items = [*map(_load_item, texts, saved[::6], saved[4::6])]
            ranking = Ranking(width, as_double(bits), bytearray(buckets), heap, items)
            ranking.random_state = int.from_bytes(entries[_STATE], "little")
            return TopK(ranking)
    raise CorruptPayload("invalid top-k sketch")


def _load_item(text: Field, fingerprint: int, count: int) -> bytes | None:
    """The saved length is of no use, because RedisBloom saves an item only up to its first zero byte."""
    if not isinstance(text, bytes) or not text.endswith(b"\0"):
        raise CorruptPayload("invalid top-k item")
    return text[:-1] if len(text) > 1 or fingerprint or count else None


def _save(sketch: TopK) -> Iterator[SavedField]:
    ranking = sketch.root
    entries, heap = bytearray(len(ranking.items) * ENTRY_BYTES), memoryview(ranking.heap).cast("I")
    cells = memoryview(entries).cast("I")
    cells[::6], cells[4::6] = heap[::2], heap[1::2]
    for at, item in enumerate(ranking.items):
        if item:
            cells[6 * at + 1] = len(item)
    entries[_STATE] = ranking.random_state.to_bytes(8, "little")
    yield from (len(ranking.items), ranking.width, ranking.depth, ranking.decay)
    yield from (memoryview(ranking.buckets), memoryview(entries))
    for item in ranking.items:
        yield (item or b"") + b"\0"


def _copy(sketch: TopK) -> TopK:
    old = sketch.root
    new = Ranking(old.width, old.decay, old.buckets.copy(), old.heap.copy(), old.items.copy())
    new.random_state = old.random_state
    return TopK(new)


def _digest(sketch: TopK) -> bytes:
    hashed = sha1(usedforsecurity=False)
    for field in _save(sketch):
        hashed.update(b"%a " % field if isinstance(field, (int, float)) else field)
    return hashed.digest()


def _portable(sketch: TopK) -> object:
    """Returns what RedisBloom keeps of a sketch."""
    ranking = sketch.root
    items = [(item or b"").partition(b"\0")[0] for item in ranking.items]
    return ranking.width, ranking.decay, ranking.buckets, ranking.heap, items


def _allocations(sketch: TopK, samples: int) -> list[tuple[int, float]]:
    ranking = sketch.root
    sampled = ranking.items[:: max(len(ranking.items) // samples, 1) if samples else 1]
    found = allocations([sketch, ranking, ranking.items], [ranking.buckets, ranking.heap])
    return found + [(getsizeof(item), len(ranking.items) / len(sampled)) for item in sampled if item]


def _free(sketch: TopK, count: int) -> Iterator[bool]:
    while sketch.root.items:
        del sketch.root.items[-count:]
        yield True


def _defragment(sketch: TopK, mover: Mover, position: list[int]) -> bool:
    if not position:
        position.append(0)
        for name in ("buckets", "heap", "items"):
            mover.move_attribute(sketch.root, name)
    while position[0] < len(sketch.root.items):
        mover.move_item(sketch.root.items, position[0])
        position[0] += 1
        if mover.is_spent():
            return False
    return True


declare(
    TopK,
    ValueType(
        name=b"TopK-TYPE",
        rdb_version=0,
        readable_versions=(0,),
        load=_load,
        save=_save,
        copy=_copy,
        digest=_digest,
        matches=lambda sketch, other: _portable(sketch) == _portable(other),
        size=_allocations,
        free=_free,
        defragment=_defragment,
        checks_size=True,
    ),
)
