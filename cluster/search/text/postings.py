"""A map from words or tags to the ids of the documents that have them."""

from __future__ import annotations

from array import array
from struct import Struct
from sys import getsizeof
from typing import Any, TypeVar

from pyroaring import BitMap

from starling.cluster.search.bitmaps import bitmap_of, united

_T = TypeVar("_T")

_MAX_ARRAY_IDS = 64
_ENTRY_BYTES = 50
_ARRAY_BYTES = 40
_BITMAP_BYTES = 240

_packed, _unpacked = Struct("I").pack, Struct("I").unpack_from
_NOTHING = None, BitMap()


class Postings:
    """Most words occur once or rarely, so their postings are a bare id, then an array, and then a bitmap.

    An array is kept as bytes, which have less than half of its overhead.
    """

    def __init__(self) -> None:
        self.by_word: dict[bytes, Any] = {}
        self._bytes = self.bitmap_bytes = self.records = 0
        self._converted: tuple[Any, BitMap] = _NOTHING
        """The last bare id or array that get() has converted, and the result. Scores need it again."""

    def add(self, word: bytes, id_: int) -> None:
        """The document must not have the word yet."""
        ids = self.by_word.get(word)
        if type(ids) is BitMap:
            ids.add(id_)
            self.bitmap_bytes += 2
        elif ids is None:
            self.by_word[word] = id_
        elif type(ids) is int:
            self.by_word[word] = _packed(ids) + _packed(id_)
            self._bytes += _ARRAY_BYTES + 8
        else:
            self.by_word[word] = ids + _packed(id_)
            self._bytes += 4
            if len(ids) >= 4 * _MAX_ARRAY_IDS:
                self._replace(word, _bitmap(self.by_word[word]))
        self.records += 1

    def _replace(self, word: bytes, ids: Any) -> None:
        self._count(self.by_word[word], -1)
        self._count(ids, 1)
        self.by_word[word] = ids

    def _count(self, ids: Any, sign: int) -> None:
        self.records += sign * (1 if type(ids) is int else len(ids) if type(ids) is BitMap else len(ids) // 4)
        if type(ids) is BitMap:
            self.bitmap_bytes += sign * (_BITMAP_BYTES + 2 * len(ids))
        elif type(ids) is not int:
            self._bytes += sign * (_ARRAY_BYTES + len(ids))

    def get(self, word: bytes) -> BitMap:
        """The result may have dead ids, and the caller must not change it."""
        ids = self.by_word.get(word)
        if type(ids) is BitMap:
            return ids
        if ids is not self._converted[0]:
            self._converted = ids, _bitmap(ids)
        return self._converted[1]

    def has_any(self, word: bytes, among: BitMap) -> bool:
        """Returns whether any of these documents has a word, which must be known. Its first usually does."""
        ids = self.by_word[word]
        first = ids.min() if type(ids) is BitMap else ids if type(ids) is int else _unpacked(ids)[0]
        return first in among or self.get(word).intersect(among)

    def any_of(self, words: list[bytes]) -> BitMap:
        """Like get(), for the documents with any of the words."""
        if len(words) == 1:
            return self.get(words[0])
        few, many = array("I"), []
        for word in words:
            ids = self.by_word.get(word)
            if type(ids) is BitMap:
                many.append(ids)
            elif type(ids) is int:
                few.append(ids)
            elif ids is not None:
                few.frombytes(ids)
        return united([bitmap_of(few), *many])

    def sweep(self, word: bytes, dead: BitMap) -> bool:
        """Removes the dead ids of a word, and returns whether it has others."""
        ids = self.by_word.get(word, b"")
        ids = (ids,) if type(ids) is int else array("I", ids) if type(ids) is bytes else ids
        left = ids - dead if type(ids) is BitMap else [id_ for id_ in ids if id_ not in dead]
        if len(left) < len(ids):
            if not left:
                self._count(self.by_word.pop(word), -1)
            elif len(left) == 1:
                self._replace(word, left[0])
            else:
                self._replace(word, left if len(left) > _MAX_ARRAY_IDS else array("I", left).tobytes())
        return len(left) > 0

    def memory_bytes(self) -> int:
        return self._bytes + self.bitmap_bytes + _ENTRY_BYTES * len(self.by_word)


def _bitmap(ids: int | bytes | None) -> BitMap:
    return bitmap_of((ids,) if isinstance(ids, int) else array("I", ids or b""))


def shrunk(table: dict[bytes, _T]) -> dict[bytes, _T]:
    """Returns a copy of a mostly empty dict, because deletions free none of its memory."""
    return dict(table.items()) if getsizeof(table) > 200 * len(table) else table
