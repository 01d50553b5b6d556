"""A map from words or tags to the ids of the documents that have them."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Iterator
from itertools import islice
from struct import Struct
from sys import getsizeof
from typing import Any

from pyroaring import BitMap
from sortedcontainers import SortedList

from starling.cluster.search.bitmaps import bitmap_of, united
from starling.cluster.search.query.tree import Pattern
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.patterns import Matcher
from starling.cluster.spec.errors import CommandError

MAX_EXPANSIONS = 100_000

_MAX_ARRAY_IDS = 64
_WORDS_PER_STEP = 500

_WORD_BYTES = 90
_ARRAY_BYTES = 40
_BITMAP_BYTES = 240

_packed = Struct("I").pack


class Terms:
    """Most words occur once or rarely, so their postings are a bare id, then an array, and then a bitmap.

    An array is kept as bytes, which have less than half of its overhead.
    """

    def __init__(self) -> None:
        self._postings: dict[bytes, Any] = {}
        self._sorted = SortedList()
        self._bytes = self._bitmap_bytes = self._additions = self.records = 0
        self._expanded: tuple[object, list[bytes]] | None = None
        """The last pattern with `_additions` at its start, and its words, which scores need again."""

    def __len__(self) -> int:
        return len(self._postings)

    def __contains__(self, word: bytes) -> bool:
        return word in self._postings

    def add(self, word: bytes, id_: int) -> None:
        """A document may repeat a word, until the next document is added."""
        ids = self._postings.get(word)
        if type(ids) is BitMap:
            if id_ not in ids:
                ids.add(id_)
                self._bitmap_bytes += 2
                self.records += 1
        elif ids is None:
            self._postings[word] = id_
            self._sorted.add(word)
            self._additions += 1
            self.records += 1
            self._bytes += _WORD_BYTES + len(word)
        elif type(ids) is int:
            if ids != id_:
                self._replace(word, _packed(ids) + _packed(id_))
        elif not ids.endswith(last := _packed(id_)):
            self._postings[word] = ids + last
            self._bytes += 4
            self.records += 1
            if len(ids) >= 4 * _MAX_ARRAY_IDS:
                self._replace(word, self.postings(word))

    def _replace(self, word: bytes, ids: Any) -> None:
        self._count(self._postings[word], -1)
        self._count(ids, 1)
        self._postings[word] = ids

    def _count(self, ids: Any, sign: int) -> None:
        self.records += sign * (1 if type(ids) is int else len(ids) if type(ids) is BitMap else len(ids) // 4)
        if type(ids) is BitMap:
            self._bitmap_bytes += sign * (_BITMAP_BYTES + 2 * len(ids))
        elif type(ids) is not int:
            self._bytes += sign * (_ARRAY_BYTES + len(ids))

    def postings(self, word: bytes) -> BitMap:
        """The result may have dead ids, and the caller must not change it."""
        ids = self._postings.get(word)
        if type(ids) is BitMap:
            return ids
        return bitmap_of((ids,) if type(ids) is int else array("I", ids or b""))

    def union(self, words: list[bytes]) -> Steps[BitMap]:
        """Like postings(), for the documents with any of the words."""
        if len(words) == 1:
            return self.postings(words[0])
        found = BitMap()
        for start in range(0, len(words), _WORDS_PER_STEP):
            if start:
                yield
            few, many = array("I"), []
            for word in words[start : start + _WORDS_PER_STEP]:
                ids = self._postings.get(word)
                if type(ids) is BitMap:
                    many.append(ids)
                elif type(ids) is int:
                    few.append(ids)
                elif ids is not None:
                    few.frombytes(ids)
            found = united([found, bitmap_of(few), *many])
        return found

    def batches(self, prefix: bytes = b"") -> Iterator[list[bytes]]:
        """Yields the words with a prefix in order, a step's worth at a time. They may change in between."""
        start, stem = prefix, prefix.rstrip(b"\xff")
        stop = stem[:-1] + bytes([stem[-1] + 1]) if stem else None
        while True:
            words = list(islice(self._sorted.irange(start, stop, (True, False)), _WORDS_PER_STEP))
            yield words
            if len(words) < _WORDS_PER_STEP:
                return
            start = words[-1] + b"\0"

    def expand(self, pattern: Pattern) -> Steps[list[bytes]]:
        """Returns the words that match, in order. The caller folds the pattern, and leaves the list alone."""
        if pattern.kind == "exact":
            return [pattern.text] if pattern.text in self._postings else []
        state = pattern.text, pattern.kind, pattern.distance, self._additions
        if self._expanded is not None and self._expanded[0] == state:
            return self._expanded[1]
        matcher, found = Matcher(pattern), []
        for words in self.batches(matcher.prefix):
            found += matcher.among(words)
            if len(found) > MAX_EXPANSIONS:
                raise CommandError(f"ERR A pattern matches more than {MAX_EXPANSIONS} words or tags")
            yield
        self._expanded = state, found
        return found

    def sweep(self, dead: BitMap, on_removed: Callable[[bytes], None] | None = None) -> Steps[None]:
        for words in self.batches():
            for word in words:
                if not self._survives(word, dead):
                    self._bytes -= _WORD_BYTES + len(word)
                    self._count(self._postings.pop(word), -1)
                    self._sorted.remove(word)
                    if on_removed is not None:
                        on_removed(word)
            yield
        self._expanded = None
        self._postings = shrunk(self._postings)

    def _survives(self, word: bytes, dead: BitMap) -> bool:
        """Removes the dead ids of a word, unless it has no others."""
        ids = self._postings[word]
        if type(ids) is int:
            return ids not in dead
        if type(ids) is bytes:
            ids = array("I", ids)
        left = ids - dead if type(ids) is BitMap else [id_ for id_ in ids if id_ not in dead]
        if len(left) == 1:
            self._replace(word, left[0])
        elif 1 < len(left) < len(ids):
            self._replace(word, left if len(left) > _MAX_ARRAY_IDS else array("I", left).tobytes())
        return len(left) > 0

    def memory_bytes(self) -> int:
        return self._bytes + self._bitmap_bytes

    def bitmap_bytes(self) -> int:
        return self._bitmap_bytes


def shrunk(table: dict[bytes, Any]) -> dict[bytes, Any]:
    """Returns a copy of a mostly empty dict, because deletions free none of its memory."""
    return dict(table.items()) if getsizeof(table) > 200 * len(table) else table
