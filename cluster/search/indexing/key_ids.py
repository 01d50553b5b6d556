"""Finds the id of a key in 8 bytes per document, where a dict and its integers take about 80."""

from __future__ import annotations

from array import array
from sys import getsizeof


class KeyIds:
    """A hash table whose chains are arrays of ids, and end with -1. It grows and shrinks by one bucket at a
    time (linear hashing), so no write has to rebuild it.
    """

    def __init__(self, keys: list[bytes]) -> None:
        """`keys` has the key of each id, and belongs to the caller."""
        self._keys = keys
        self._first, self._next = array("i", [-1]), array("i")
        self._buckets = self._span = 1
        """`_span` is the largest power of two that does not exceed the number of buckets."""

    def _bucket(self, key: bytes) -> int:
        bucket = hash(key) & (2 * self._span - 1)
        return bucket if bucket < self._buckets else bucket - self._span

    def get(self, key: bytes) -> int | None:
        id_ = self._first[self._bucket(key)]
        while id_ >= 0:
            if self._keys[id_] == key:
                return id_
            id_ = self._next[id_]
        return None

    def add(self, id_: int) -> None:
        """The id's key must not be in the table."""
        while len(self._next) <= id_:
            self._next.append(-1)
        self._link(id_)
        split = self._buckets - self._span
        self._first.append(-1)
        self._buckets += 1
        if self._buckets == 2 * self._span:
            self._span *= 2
        chain, self._first[split] = self._first[split], -1
        self._relink(chain)

    def pop(self, key: bytes) -> int | None:
        links, at = self._first, self._bucket(key)
        id_ = links[at]
        while id_ >= 0 and self._keys[id_] != key:
            links, at = self._next, id_
            id_ = links[at]
        if id_ < 0:
            return None
        links[at] = self._next[id_]
        self._buckets -= 1
        if self._buckets < self._span:
            self._span //= 2
        self._relink(self._first.pop())
        return id_

    def _link(self, id_: int) -> None:
        bucket = self._bucket(self._keys[id_])
        self._next[id_], self._first[bucket] = self._first[bucket], id_

    def _relink(self, id_: int) -> None:
        while id_ >= 0:
            following = self._next[id_]
            self._link(id_)
            id_ = following

    def shrink(self) -> None:
        """Frees the memory of removed ids. An array keeps it if it loses one item at a time."""
        self._first, self._next = self._first[:], self._next[: len(self._keys)]

    def memory_bytes(self) -> int:
        return getsizeof(self._first) + getsizeof(self._next)
