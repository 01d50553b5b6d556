"""A sorted set of words, in pages that a fuzzy match can search without touching most of their words."""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator

PAGE_WORDS = 1024


class SortedWords:
    def __init__(self) -> None:
        self._pages: list[list[bytes]] = [[]]
        self._starts = [b""]
        """No word of a page is below its start."""

    def add(self, word: bytes) -> None:
        at = bisect_right(self._starts, word)
        insort(page := self._pages[at - 1], word)
        if len(page) > PAGE_WORDS:
            self._pages[at - 1 : at] = page[: PAGE_WORDS // 2], page[PAGE_WORDS // 2 :]
            self._starts.insert(at, page[PAGE_WORDS // 2])

    def remove(self, word: bytes) -> None:
        at = bisect_right(self._starts, word) - 1
        page = self._pages[at]
        del page[bisect_left(page, word)]
        if at and not page:
            del self._pages[at], self._starts[at]

    def batches(self, prefix: bytes = b"") -> Iterator[list[bytes]]:
        """Yields the words with a prefix in order. The set may change in between, and with it a batch."""
        stem, start = prefix.rstrip(b"\xff"), prefix
        stop = stem[:-1] + bytes([stem[-1] + 1]) if stem else None
        while True:
            at = bisect_right(self._starts, start)
            page, following = self._pages[at - 1], self._starts[at : at + 1]
            first, end = bisect_left(page, start), len(page) if stop is None else bisect_left(page, stop)
            yield page if end - first == len(page) else page[first:end]
            if not following or (stop is not None and following[0] >= stop):
                return
            start = following[0]
