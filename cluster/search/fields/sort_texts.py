"""The values of a SORTABLE field that is not NUMERIC, so that SORTBY need not read each document."""

from __future__ import annotations

from array import array
from collections.abc import Callable

from pyroaring import BitMap

from starling.cluster.search.fields.base import FieldIndex
from starling.cluster.search.schema import Field
from starling.cluster.search.steps import Steps
from starling.cluster.search.words import lowered
from starling.cluster.store.json.branch import Node, text_of
from starling.cluster.store.json.nodes import child, kind_of
from starling.cluster.store.json.scalars import unquoted
from starling.cluster.store.json.scanning import sliced

_PAGE_IDS = 64
_PAGE_OVERHEAD_BYTES = 48 + 3 * _PAGE_IDS
_PAGES_PER_STEP = 32
_LONG = 254
"""The size that is recorded for a value of at least so many bytes, which stays in its document."""
_ABSENT = 255


class SortTexts(FieldIndex):
    """A page is one string with the values of _PAGE_IDS consecutive ids, in any order."""

    def __init__(self, field: Field) -> None:
        self._folds = "SORTABLE" in field.flags and field.flags.isdisjoint(("UNF", "CASESENSITIVE"))
        self._pages: list[bytes] = []
        self._starts, self._sizes = array("H"), bytearray()
        self._bytes = 0

    def from_hash(self, value: bytes) -> bytes:
        return lowered(value) if self._folds else value

    def from_json(self, matches: list[bytes] | None) -> bytes | None:
        """As in Redis, a document is sorted by its first value, whose case always matters."""
        node: Node = matches[0] if matches else b"null"
        if kind_of(node) == "array":
            node = child(node, 0) or b"null"
        text = text_of(node)
        return unquoted(text) if text[:1] == b'"' else None if text == b"null" else text

    def add(self, id_: int, prepared: bytes) -> None:
        page = id_ // _PAGE_IDS
        while len(self._pages) <= page:
            self._pages.append(b"")
            self._starts.extend([0] * _PAGE_IDS)
            self._sizes.extend([_ABSENT] * _PAGE_IDS)
        self._starts[id_], self._sizes[id_] = len(self._pages[page]), min(len(prepared), _LONG)
        if len(prepared) < _LONG:
            self._pages[page] += prepared
            self._bytes += len(prepared)

    def reader(self, load: Callable[[int], bytes | None]) -> Callable[[int], bytes | None]:
        """Returns a function from an id to its value. It calls `load` for a long one."""
        pages, starts, sizes = self._pages, self._starts, self._sizes
        return lambda id_: _value(pages, starts, sizes, id_, load)

    def sweep(self, dead: BitMap) -> Steps[None]:
        for page in range(len(self._pages)):
            if dead.range_cardinality(page * _PAGE_IDS, (page + 1) * _PAGE_IDS):
                self._rewrite(page, dead)
            if not page % _PAGES_PER_STEP:
                yield
        while self._sizes.endswith(bytes([_ABSENT]) * _PAGE_IDS):
            del self._pages[-1], self._starts[-_PAGE_IDS:], self._sizes[-_PAGE_IDS:]

    def _rewrite(self, page: int, dead: BitMap) -> None:
        old, self._pages[page] = self._pages[page], b""
        self._bytes -= len(old)
        for id_ in range(page * _PAGE_IDS, (page + 1) * _PAGE_IDS):
            if id_ in dead:
                self._sizes[id_] = _ABSENT
            elif self._sizes[id_] < _LONG:
                self.add(id_, old[self._starts[id_] : self._starts[id_] + self._sizes[id_]])

    def memory_bytes(self) -> int:
        return self._bytes + len(self._pages) * _PAGE_OVERHEAD_BYTES


def _value(
    pages: list[bytes], starts: array[int], sizes: bytearray, id_: int, load: Callable[[int], bytes | None]
) -> bytes | None:
    size = sizes[id_] if id_ < len(sizes) else _ABSENT
    if size >= _LONG:
        return load(id_) if size == _LONG else None
    start = starts[id_]
    return sliced(pages[id_ // _PAGE_IDS], start, start + size)
