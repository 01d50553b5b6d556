"""The packed form of small hashes, lists, sets and sorted sets: all elements serialized in one buffer.

A hash is packed as alternating fields and values, and a sorted set as alternating members and scores in
ascending order. Lookup is a linear search, which is fast for few elements. A `position` is an opaque
reference to an element, or to the end. It is valid only until the collection changes.

The compiled build uses a format much like Redis's listpack (packed.pyx). Here the format is a count, the
element lengths, and the concatenated elements.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import accumulate, pairwise
from marshal import dumps, loads
from sys import getsizeof
from typing import Any, Final

from starling.cluster.store.table import KIND_MASK, CollectionView, PackedData
from starling.cluster.store.values.large import LargeCollection

ELEMENTS_MAX: Final = 32
BYTES_MAX: Final = 8192
"""Above this many bytes, or ELEMENTS_MAX elements, a collection is no longer kept as one serialized buffer.

It becomes a LargeCollection, since a dict lookup is then faster than a linear search.
"""

_CONVERTED = 0x80
_SIZES_MAX = 255
_MARSHALLED = 255
"""A special value of the element count byte in a small collection's serialized buffer.

It means that the elements are too many or too long for one-byte sizes, and are encoded with `marshal`
instead.
"""


class Packed(CollectionView):
    """The base class of Hash, List, Set and SortedSet.

    A small collection is packed, with all its elements serialized in one buffer, and a larger one is stored
    in a LargeCollection. OBJECT ENCODING is independent of that. It follows the `is_converted` flag, which is
    set permanently once a collection exceeds Redis's listpack or intset limits.
    """

    __slots__ = ()

    def large(self) -> LargeCollection | None:
        """Returns the storage of a large collection, or None while the collection is one small serialized
        buffer.
        """
        held = self._home.held
        return held if type(held) is LargeCollection else None

    def enlarge(self, members: Any, order: Any = None) -> LargeCollection:
        """Switches the collection from its serialized buffer to a new LargeCollection of `members`, and
        returns that.
        """
        created = self._home.held = LargeCollection(type(self), members, order, self.is_converted())
        return created

    def take(self, other: Packed) -> None:
        """Moves the content of `other` into this collection, leaving `other` empty."""
        other.move_to(self._home)

    def held_bytes(self) -> int:
        """Returns the bytes allocated for a small collection's serialized buffer, or 0 for a large
        collection.
        """
        held = self._home.held
        return getsizeof(held) if type(held) is PackedData else 0

    def is_converted(self) -> bool:
        held = self._home.held
        return held.is_converted if type(held) is LargeCollection else held[0] >= _CONVERTED

    def mark_converted(self) -> None:
        held = self._home.held
        if type(held) is LargeCollection:
            held.is_converted = True
        else:
            self._home.held = PackedData(bytes((held[0] | _CONVERTED,)) + held[1:])

    def count(self) -> int:
        """Returns the number of elements in a small collection's buffer. A hash field and its value count as
        two.
        """
        return len(self.packed_elements())

    def packed_elements(self) -> list[Any]:
        """Returns the decoded elements of a small collection, or [] for a large one. Callers must not modify
        the list.
        """
        held = self._home.held
        if type(held) is not PackedData or held[0] & KIND_MASK != self.kind_number:
            return []
        if _latest[0] is not held:
            _latest[:] = held, _decode(held)
        elements: list[Any] = _latest[1]
        return elements

    def end(self) -> int:
        """Returns the position after the last element in a small collection's buffer, at which to append."""
        return self.count()

    def position_of(self, index: int) -> int:
        """Returns the opaque buffer position of element number `index`, or the end if there are fewer
        elements.
        """
        return min(index, self.count())

    def next_position(self, position: int) -> int:
        """Returns the position of the element that follows the one at `position`."""
        return position + 1

    def pairs(self) -> dict[bytes, Any]:
        """Returns a packed hash's fields and values as a dict."""
        elements = self.packed_elements()
        return dict(zip(elements[::2], elements[1::2], strict=True))

    def element_at(self, position: int) -> bytes:
        """Returns the element at a position as bytes."""
        text: bytes = self.packed_elements()[position]
        return text

    def score_at(self, position: int) -> float:
        """Returns the element at a position as a sorted set score."""
        return float(self.packed_elements()[position])

    def find(self, text: bytes, step: int) -> int:
        """Returns the buffer position of the first element equal to `text`, or -1.

        With `step` 2 it compares only every second element: a hash's fields or a sorted set's members.
        """
        try:
            return self.packed_elements()[::step].index(text) * step
        except ValueError:
            return -1

    def replace_elements(self, position: int, removed: int, elements: Sequence[bytes | float]) -> bool:
        """Replaces `removed` elements at `position` in a small collection's buffer with new strings or
        scores.

        Returns False and changes nothing if the result would exceed ELEMENTS_MAX or BYTES_MAX.
        """
        kept = self.packed_elements().copy()
        kept[position : position + removed] = [
            b"%.17g" % each if type(each) is float else each for each in elements
        ]
        if elements and (len(kept) > ELEMENTS_MAX or sum(map(len, kept)) > BYTES_MAX):
            return False
        held = self._home.held = _encode(self._home.held[0], kept)
        _latest[:] = held, kept
        return True

    def remove_group(self, text: bytes, size: int) -> bool:
        """Removes `text` and the `size` - 1 elements after it, such as a field and its value.

        Returns whether `text` was found.
        """
        position = self.find(text, size)
        if position >= 0:
            self.replace_elements(position, size, ())
        return position >= 0

    def packed_rank(self, score: float, member: bytes, inclusive: bool) -> int:
        """Counts the members of a small sorted set that sort before (score, member), or equal it if
        `inclusive`.
        """
        find = bisect_right if inclusive else bisect_left
        return find(self.scored(0, self.count()), (score, member), key=lambda pair: (pair[1], pair[0]))

    def scored(self, start: int, stop: int) -> list[tuple[bytes, float]]:
        """Returns the (member, score) pairs of a packed sorted set with ranks in [start, stop)."""
        elements = self.packed_elements()[2 * start : 2 * max(start, stop)]
        return list(zip(elements[::2], map(float, elements[1::2]), strict=True))

    # Deprecated aliases, kept because custom Python commands may use them

    def words(self) -> list[Any]:
        return self.packed_elements()

    def word(self, place: int) -> bytes:
        return self.element_at(place)

    def place(self, index: int) -> int:
        return self.position_of(index)

    def after(self, place: int) -> int:
        return self.next_position(place)

    def number(self, place: int) -> float:
        return self.score_at(place)

    def splice(self, place: int, gone: int, words: Sequence[bytes | float]) -> bool:
        return self.replace_elements(place, gone, words)

    def drop(self, text: bytes, words: int) -> bool:
        return self.remove_group(text, words)

    def rank_of(self, score: float, member: bytes, behind: bool) -> int:
        return self.packed_rank(score, member, behind)

    def is_marked(self) -> bool:
        return self.is_converted()

    def mark(self) -> None:
        self.mark_converted()


_latest: list[Any] = [None, []]
"""The small-collection buffer that was used last and its decoded elements, cached to avoid decoding it
again.
"""


def _encode(head: int, elements: list[bytes]) -> PackedData:
    sizes = [*map(len, elements)]
    if len(sizes) >= _MARSHALLED or max(sizes, default=0) > _SIZES_MAX:
        return PackedData(bytes((head, _MARSHALLED)) + dumps(elements))
    return PackedData(bytes((head, len(sizes), *sizes)) + b"".join(elements))


def _decode(held: PackedData) -> list[bytes]:
    begin = 2 + held[1]
    if held[1] == _MARSHALLED:
        elements: list[bytes] = loads(held[2:])
        return elements
    ends = [*accumulate(held[2:begin], initial=begin)]
    return [held[at:end] for at, end in pairwise(ends)]
