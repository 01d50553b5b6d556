"""The packed form of small hashes, lists, sets and sorted sets: all elements serialized in one buffer.

A hash is packed as alternating fields and values, and a sorted set as alternating members and scores in
ascending order. Lookup is a linear search, which is fast for few elements. A `position` is an opaque
reference to an element, or to the end. It is valid only until the collection changes.

The compiled build stores the entries of a Redis listpack (packed.pyx). Here the buffer is a flag byte
followed by the marshalled list of elements. Decoding that takes too long for more than a few elements, which
are therefore kept as a list, with a dict for searches.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count
from marshal import dumps, loads
from sys import getsizeof
from typing import Any

from starling.cluster.store.key_entry import KIND_MASK, CollectionView, DecodedData, PackedData
from starling.cluster.store.values.storage import LargeStorage
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.packed import read_listpack, write_listpack
from starling.protocol.resp.builder import ReplyBuilder

_CONVERTED = 0x80
_EMPTY_BYTES = 2
_MARSHAL_VERSION = 2
"""Later versions look for repeated objects, which is slower."""
_MARSHAL_ITEM_BYTES = 5
_MARSHALLED_MAX = 32
_SEARCHES_MAX = 4
"""A decoded collection gets its dict after this many linear searches, which cost as much as building it."""
_SAFE_BYTES_MAX = 1 << 30
_LISTPACK_HEADER_BYTES = 6


class Packed(CollectionView):
    """The base class of Hash, List, Set and SortedSet.

    A small collection is packed, with all its elements serialized in one buffer, and a larger one is stored
    in a LargeStorage. OBJECT ENCODING is independent of that. It follows the `is_converted` flag, which is
    set permanently once a collection exceeds Redis's listpack or intset limits.
    """

    __slots__ = ()

    def storage(self) -> LargeStorage | None:
        """Returns the storage of a large collection, or None while the collection is packed."""
        held = self._home.held
        if type(held) is DecodedData or type(held) is PackedData:
            return None
        return held if isinstance(held, LargeStorage) and held.kind is type(self) else None

    def adopt(self, storage: LargeStorage) -> None:
        """Replaces the buffer, or the previous storage, with `storage`."""
        storage.kind, storage.is_converted = type(self), self.is_converted()
        self._home.held = storage

    def take(self, other: Packed) -> None:
        """Moves the content of `other` into this collection, leaving `other` empty."""
        other.move_to(self._home)

    def held_bytes(self) -> int:
        """Returns the bytes allocated for a small collection's buffer, or 0 for a large collection."""
        held = self._home.held
        return getsizeof(held) if type(held) in (PackedData, DecodedData) else 0

    def is_converted(self) -> bool:
        held = self._home.held
        if type(held) is PackedData:
            return held[0] >= _CONVERTED
        return isinstance(held, (DecodedData, LargeStorage)) and held.is_converted

    def mark_converted(self) -> None:
        held = self._home.held
        if isinstance(held, (DecodedData, LargeStorage)):
            held.is_converted = True
        else:
            self._home.held = PackedData(bytes((held[0] | _CONVERTED,)) + held[1:])

    def count(self) -> int:
        """Returns the number of elements in the buffer. A hash field and its value count as two."""
        held = self._home.held
        if type(held) is DecodedData and held.kind is type(self):
            return len(held.elements)
        return len(self.packed_elements())

    def packed_elements(self) -> list[Any]:
        """Returns a small collection's elements, or [] for a large one. Callers must not modify them."""
        held = self._home.held
        if type(held) is DecodedData and held.kind is type(self):
            return held.elements
        if type(held) is not PackedData or held[0] & KIND_MASK != self.kind_number:
            return []
        if _latest[0] is not held:
            _latest[:] = held, loads(held[1:]) if len(held) > _EMPTY_BYTES else []
        elements: list[Any] = _latest[1]
        return elements

    def packed_bytes(self) -> int:
        """Returns the size of the buffer, which differs between the builds, or 0 for a large collection."""
        held = self._home.held
        return held.size if type(held) is DecodedData else len(held) if type(held) is PackedData else 0

    def has_space(self, more_bytes: int) -> bool:
        """Returns whether the buffer may grow by this much. As in Redis, it is limited to 1 GB."""
        return self.packed_bytes() + more_bytes <= _SAFE_BYTES_MAX

    def first(self) -> int:
        """Returns the position of the first element."""
        return 0

    def end(self) -> int:
        """Returns the position after the last element in a small collection's buffer, at which to append."""
        return len(self.packed_elements())

    def position_of(self, index: int) -> int:
        """Returns the opaque buffer position of element `index`, or the end if there are fewer."""
        return index and min(index, self.count())

    def next_position(self, position: int) -> int:
        """Returns the position of the element that follows the one at `position`."""
        return position + 1

    def previous_position(self, position: int) -> int:
        """Returns the position of the element before `position`, which may be the end."""
        return max(0, position - 1)

    def skip(self, position: int, count: int) -> int:
        """Returns the position `count` elements after `position`, or the end if there are fewer."""
        return min(position + count, self.count())

    def index_of(self, position: int) -> int:
        """Returns the number of elements before a position."""
        return position

    def integer_at(self, position: int) -> int:
        """Returns the element at a position, which must be an integer."""
        return int(self.packed_elements()[position])

    def length_at(self, position: int) -> int:
        return len(self.packed_elements()[position])

    def equals(self, position: int, text: bytes) -> bool:
        return self.element_at(position) == text

    def elements_from(self, position: int, count: int, step: int) -> list[bytes]:
        """Returns up to `count` elements: the one at `position` and every `step`th after it."""
        return self.packed_elements()[position : position + max(0, count) * step : step]

    def write_elements(self, out: ReplyBuilder, position: int, count: int, step: int, width: int = 1) -> None:
        """Adds to a reply the first `width` elements of each of `count` groups of `step` elements."""
        elements = self.packed_elements()[position : position + count * step : step if width == 1 else 1]
        if 1 < width < step:
            elements = [element for index, element in enumerate(elements) if index % step < width]
        out.bulks(elements)

    def element_at(self, position: int) -> bytes:
        """Returns the element at a position as bytes."""
        held = self._home.held
        text: bytes = (held.elements if type(held) is DecodedData else self.packed_elements())[position]
        return text

    def find(self, text: bytes, step: int) -> int:
        """Returns the buffer position of the first element equal to `text`, or -1.

        With `step` 2 it compares only every second element: a hash's fields or a sorted set's members.
        """
        return self.find_from(0, text, step)

    def find_from(self, position: int, text: bytes, step: int) -> int:
        """Like find(), but starts at `position`."""
        held = self._home.held
        if type(held) is DecodedData and held.kind is type(self):
            if held.positions is not None and held.layout == (position, step):
                return held.positions.get(text, -1)
            held.searches += 1
            if held.searches > _SEARCHES_MAX:
                numbered = zip(held.elements[position::step], count(position, step))
                held.positions, held.layout = dict(reversed([*numbered])), (position, step)
                held.searches = 0
        try:
            return position + self.packed_elements()[position::step].index(text) * step
        except ValueError:
            return -1

    # The caller of these methods decides when a collection is too large to stay packed.

    def insert_elements(self, position: int, first: bytes, second: bytes | None = None) -> None:
        """Inserts one or two elements before `position`."""
        self._splice(position, 0, (first,) if second is None else (first, second))

    def set_element(self, position: int, element: bytes) -> None:
        held = self._home.held
        if type(held) is not DecodedData or position >= len(held.elements):
            self._splice(position, 1, (element,))
            return
        start, step = held.layout
        if not (position - start) % step:  # Unlike a hash field's value, this element is searched for.
            held.positions = None
        elements = held.elements.copy()
        elements[position] = element if type(element) is bytes else bytes(element)
        held.size += len(element) - len(held.elements[position])
        held.elements = elements

    def set_integer(self, position: int, value: int) -> None:
        self.set_element(position, b"%d" % value)

    def remove_elements(self, position: int, count: int) -> None:
        """Removes up to `count` elements from `position` on."""
        self._splice(position, max(0, count), ())

    def extend(self, elements: list[bytes]) -> None:
        self._splice(self.end(), 0, elements)

    def clear_packed(self) -> None:
        self._splice(0, self.count(), ())

    def copy_packed(self, other: Packed) -> None:
        """Fills an empty collection with a copy of the buffer of a packed one of the same class."""
        held = other._home.held
        if type(held) is DecodedData:
            held = DecodedData(held.kind, held.elements, held.size, held.is_converted)
        self._home.held = held

    def listpack(self) -> bytes:
        """Returns the elements as a Redis listpack."""
        return write_listpack(self.packed_elements())

    def load_listpack(self, data: bytes) -> bool:
        """Replaces the elements with those of an untrusted listpack.

        Returns False and changes nothing if it is malformed, or not encoded as Redis would encode it.
        """
        try:
            elements = read_listpack(data)
        except CorruptPayload:
            return False
        if write_listpack(elements)[_LISTPACK_HEADER_BYTES:] != data[_LISTPACK_HEADER_BYTES:]:
            return False
        self._splice(0, self.count(), elements)
        return True

    def _splice(self, position: int, removed: int, elements: Sequence[bytes]) -> None:
        held, old = self._home.held, self.packed_elements()
        kept = old.copy()  # Callers and copies of the collection may hold the old list.
        # marshal would reject or change a subclass of bytes.
        kept[position : position + removed] = [
            each if type(each) is bytes else bytes(each) for each in elements
        ]
        if len(kept) <= _MARSHALLED_MAX:
            flags = bytes((self.kind_number | _CONVERTED * self.is_converted(),))
            held = self._home.held = PackedData(flags + dumps(kept, _MARSHAL_VERSION))
            _latest[:] = held, kept
        elif type(held) is DecodedData:
            positions, held.positions = held.positions, None
            if positions is not None and position == len(old):  # Appending moves no other element.
                start, step = held.layout
                for index in range(position + (start - position) % step, len(kept), step):
                    positions.setdefault(kept[index], index)
                held.positions = positions
            growth = len(b"".join(elements)) - len(b"".join(old[position : position + removed]))
            held.size += growth + _MARSHAL_ITEM_BYTES * (len(kept) - len(old))
            held.elements, held.searches = kept, 0
        else:
            size = 1 + sum(map(len, kept)) + _MARSHAL_ITEM_BYTES * (len(kept) + 1)
            self._home.held = DecodedData(type(self), kept, size, self.is_converted())

    def remove_group(self, text: bytes, size: int) -> bool:
        """Removes `text` and the `size` - 1 elements after it. Returns whether `text` was found."""
        position = self.find(text, size)
        if position >= 0:
            self._splice(position, size, ())
        return position >= 0


_latest: list[Any] = [None, []]
"""The small-collection buffer that was used last and its decoded elements, cached to avoid decoding it
again.
"""
