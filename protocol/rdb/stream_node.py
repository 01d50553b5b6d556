"""Entries of a stream that lie together, as Redis keeps them: about a hundred, a deleted one until all go.

A node is a listpack: how many of its entries live, how many are deleted, the number of the first entry's
fields, their names, 0; then each entry: flags, its id's distance from the node's first id (milliseconds,
sequence), the values, or (when the fields are not those of the first entry) the number of fields and names
and values in turn; last the number of items that the entry takes up, for reading from the end.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import islice
from typing import Final

from starling.protocol.rdb.packed import (
    join_listpack,
    listpack_integer,
    listpack_integer_bytes,
    listpack_item,
    listpack_item_bytes,
)
from starling.protocol.resp.types import Reply
from starling.protocol.stream_id import HALF_BITS, HALF_MAX, ID_MAX, format_id

_DELETED: Final = 1
_SAME_FIELDS: Final = 2
_ENTRY_HEAD_ITEMS: Final = 3
_FLAGS_BYTES: Final = 2

_FRAME_BYTES: Final = 7
"""A listpack's header and its end."""
_COUNTS_BYTES_MAX: Final = 10
"""Of two integers of 24 bits: a request has at most a million words."""
_HEAD_BYTES_MAX: Final = _FLAGS_BYTES + 20 + _COUNTS_BYTES_MAX
"""What an entry takes besides its words."""


class StreamNode:
    """Ids are 128-bit integers, the milliseconds in the upper half. An entry is fields and values in turn.

    `first_id` and `names` are the id and the fields that the first entry had; `last_id` is the last one's.
    `count` is how many entries there are, deleted ones among them, and `living` how many are not deleted.
    Living ids ascend; all of them do unless XSETID went back below a deleted one.
    """

    __slots__ = (
        "_alive",
        "_ascends",
        "_deleted",
        "_entries",
        "_ids",
        "_loose_bytes",
        "_measured",
        "_measured_bytes",
        "count",
        "first_id",
        "last_id",
        "living",
        "names",
    )

    def __init__(self, first_id: int, names: tuple[bytes, ...]) -> None:
        self.first_id = self.last_id = first_id
        self.names = names
        self.count = self.living = 0
        self._ids: list[int] = []
        self._entries: list[tuple[bytes, ...]] = []
        self._deleted: set[int] = set()
        self._alive = 0  # no entry before this place is alive
        self._ascends = True
        # To measure an entry takes longer than to append it. So it is done when it may matter: the size is
        # at most _loose_bytes, and the first _measured entries, with the names, take _measured_bytes.
        self._measured = 0
        self._measured_bytes = _FRAME_BYTES + listpack_integer_bytes(len(names)) + listpack_integer_bytes(0)
        self._measured_bytes += sum(map(listpack_item_bytes, names))
        self._loose_bytes = self._measured_bytes + _COUNTS_BYTES_MAX

    @staticmethod
    def adopt(_first_id: int, _data: bytes) -> StreamNode | None:
        """The node that a listpack is, if that can serve as it stands: here none can."""
        return None

    def has_room(self, more_bytes: int, bytes_max: int) -> bool:
        """Whether the listpack, with so many bytes more, is smaller than that."""
        if self._loose_bytes + more_bytes < bytes_max:
            return True
        for place in range(self._measured, len(self._ids)):
            self._measured_bytes += self._entry_bytes(place)
        self._measured = len(self._ids)
        self._loose_bytes = self._measured_bytes + _COUNTS_BYTES_MAX
        counts = listpack_integer_bytes(self.living) + listpack_integer_bytes(len(self._deleted))
        return self._measured_bytes + counts + more_bytes < bytes_max

    def _entry_bytes(self, place: int) -> int:
        items = self._entries[place]
        same, fields = items[::2] == self.names, len(items) // 2
        ms, seq = _distance(self.first_id, self._ids[place])
        return (
            _FLAGS_BYTES
            + listpack_integer_bytes(ms)
            + listpack_integer_bytes(seq)
            + (0 if same else listpack_integer_bytes(fields))
            + sum(map(listpack_item_bytes, items[1::2] if same else items))
            + listpack_integer_bytes(_items_of(fields, same=same))
        )

    def __eq__(self, other: object) -> bool:
        return isinstance(other, StreamNode) and (self.first_id, self.pack()) == (
            other.first_id,
            other.pack(),
        )

    # Reading

    def entries(
        self, low: int = 0, high: int = ID_MAX, most: int = -1, reverse: bool = False, deleted: bool = False
    ) -> list[tuple[int, tuple[bytes, ...]]]:
        """The living entries between two ids, both included, with their ids; or the `deleted` ones. If `most`
        is not negative, the first so many."""
        ids, entries, gone = self._ids, self._entries, self._deleted
        places = self._places(low, high, 0 if deleted else self._alive)
        chosen = (place for place in (reversed(places) if reverse else places) if (place in gone) is deleted)
        return [(ids[place], entries[place]) for place in (chosen if most < 0 else islice(chosen, most))]

    def range_reply(self, low: int, high: int, most: int, reverse: bool) -> list[Reply]:
        """As entries(), of those that live, the way clients see them: each its id, and fields and values
        in turn."""
        return [[format_id(id_), [*items]] for id_, items in self.entries(low, high, most, reverse)]

    def outermost_id(self, last: bool) -> int:
        """The id of the first living entry, or of the last; 0 if none lives."""
        found = self.entries(0, ID_MAX, 1, last)
        return found[0][0] if found else 0

    def _places(self, low: int, high: int, start: int) -> Sequence[int]:
        ids = self._ids
        if self._ascends:
            return range(bisect_left(ids, low, start), bisect_right(ids, high, start))
        return [place for place in range(start, len(ids)) if low <= ids[place] <= high]

    # Writing

    def append(self, id_: int, items: tuple[bytes, ...], deleted: bool = False) -> None:
        """Puts an entry at the end."""
        names, words = self.names, items
        # Entries share the names' bytes objects: with short values that halves what a stream takes up.
        if len(items) == 2 and (items[0],) == names:
            items, words = (names[0], items[1]), (items[1],)
        elif items[::2] == names:
            words = items[1::2]
            shared = [*items]
            shared[::2] = names
            items = tuple(shared)
        if deleted:
            self._deleted.add(self.count)
        else:
            self.living += 1
        self.count += 1
        if id_ <= self.last_id and self._ids:
            self._ascends = False
        self.last_id = id_
        self._ids.append(id_)
        self._entries.append(items)
        text_bytes = 0
        for word in words:
            text_bytes += len(word)
        self._loose_bytes += _HEAD_BYTES_MAX + 2 * len(words) + text_bytes + text_bytes // 16

    def delete(self, id_: int) -> bool:
        """Deletes an entry; whether it was there, and alive."""
        for place in self._places(id_, id_, self._alive):
            if place not in self._deleted:
                self._deleted.add(place)
                self.living -= 1
                return True
        return False

    def trim(self, most: int, id_min: int) -> int:
        """Deletes living entries from the first on, at most so many, and only those before the first whose id
        is not below `id_min`; how many."""
        ids, gone, left, place = self._ids, self._deleted, most, self._alive
        while left and place < len(ids) and ids[place] < id_min:
            if place not in gone:
                gone.add(place)
                left -= 1
            place += 1
        self._alive = place
        self.living -= most - left
        return most - left

    # Whole

    def copy(self) -> StreamNode:
        """An independent node of the same content."""
        made = StreamNode(self.first_id, self.names)
        for place, (id_, items) in enumerate(zip(self._ids, self._entries, strict=True)):
            made.append(id_, items, place in self._deleted)
        return made

    def pack(self) -> bytes:
        """The node as a listpack."""
        names = self.names
        packed = [
            listpack_integer(self.living),
            listpack_integer(len(self._deleted)),
            listpack_integer(len(names)),
            *map(listpack_item, names),
            listpack_integer(0),
        ]
        for place, (id_, items) in enumerate(zip(self._ids, self._entries, strict=True)):
            same = items[::2] == names
            fields = len(items) // 2
            flags = (_SAME_FIELDS if same else 0) | (_DELETED if place in self._deleted else 0)
            packed += map(listpack_integer, (flags, *_distance(self.first_id, id_)))
            if not same:
                packed.append(listpack_integer(fields))
            packed += map(listpack_item, items[1::2] if same else items)
            packed.append(listpack_integer(_items_of(fields, same=same)))
        return join_listpack(packed)


def _items_of(fields: int, *, same: bool) -> int:
    """The number of items of an entry, as its last item tells it."""
    return _ENTRY_HEAD_ITEMS + (fields if same else 1 + 2 * fields)


def _distance(first_id: int, id_: int) -> tuple[int, int]:
    """Milliseconds and sequence, each as a signed 64-bit integer that may have wrapped around."""
    ms = ((id_ >> HALF_BITS) - (first_id >> HALF_BITS)) & HALF_MAX
    seq = (id_ - first_id) & HALF_MAX
    return _signed(ms), _signed(seq)


def _signed(value: int) -> int:
    return value - (1 << HALF_BITS) if value >> (HALF_BITS - 1) else value
