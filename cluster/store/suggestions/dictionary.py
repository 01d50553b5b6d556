"""A suggestion dictionary: strings with a score and a payload, in pages that are sorted regardless of case.

An entry is one bytes object: the folded string, a NUL, the string as written unless it is the same, a NUL,
and the payload. The part before the payload is its name.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from operator import attrgetter

from starling.protocol.value_types import DeclaredValue

PAGE_ENTRIES = 512

_ENTRY_BYTES = 50
"""The memory of an entry beyond its text."""
_START = attrgetter("start")


def decoded(text: bytes) -> str:
    return text.decode("utf-8", "surrogateescape")


def encoded(text: str) -> bytes:
    """The result is well-formed even if the client's string was not, so it never has the byte 0xFF."""
    return text.encode("utf-8", "surrogatepass")


def folded(text: bytes) -> str:
    """Folds the case, and keeps the number of characters."""
    return (
        text.decode().lower() if text.isascii() else "".join([each.casefold()[0] for each in decoded(text)])
    )


def name_of(text: bytes) -> bytes:
    key = encoded(folded(text))
    return b"%b\0%b\0" % (key, b"" if key == text else text)


def unpacked(entry: bytes) -> tuple[bytes, bytes]:
    """Returns the string as written, and the payload."""
    key, text, payload = entry.split(b"\0", 2)
    return text or key, payload


def is_storable(text: bytes) -> bool:
    """These are RediSearch's limits."""
    return 0 < len(text) <= 512 and len(decoded(text)) < 256


class Page:
    __slots__ = ("best_lengths", "best_scores", "entries", "lengths", "scores", "start")

    def __init__(self, start: bytes, entries: list[bytes], scores: array[float], lengths: bytearray) -> None:
        self.start = start
        """No name in the page is below it."""
        self.entries, self.scores = entries, scores
        self.lengths = lengths
        """The number of characters of each string."""
        self.find_best()

    def find_best(self) -> None:
        """Notes the highest score for each length, from which a query knows its best match in the page."""
        best: dict[int, float] = {}
        for length, score in zip(self.lengths, self.scores, strict=True):
            if length not in best or score > best[length]:
                best[length] = score
        self.best_lengths, self.best_scores = bytes(best), array("f", best.values())

    def rescored(self, length: int, old: float | None, new: float | None) -> None:
        """Updates the highest scores after an entry was added, changed or removed."""
        at = self.best_lengths.find(length)
        if at >= 0 and new is not None and new >= self.best_scores[at]:
            self.best_scores[at] = new
        elif at < 0 or old == self.best_scores[at]:
            self.find_best()

    def part(self, first: int, end: int) -> Page:
        entries = self.entries[first:end]
        start = name_of(unpacked(entries[0])[0]) if first else self.start
        return Page(start, entries, self.scores[first:end], self.lengths[first:end])


class Pages:
    """Only the first page can be empty. Strings must be storable, and have no NUL."""

    __slots__ = ("count", "pages", "size")

    def __init__(self, scores: dict[bytes, float]) -> None:
        """Takes the scores by entry."""
        entries = sorted(scores)
        lengths = bytearray([len(decoded(unpacked(entry)[0])) for entry in entries])
        whole = Page(b"", entries, array("f", map(scores.__getitem__, entries)), lengths)
        step = PAGE_ENTRIES * 3 // 4
        self.pages = [whole.part(at, at + step) for at in range(0, len(entries), step)] or [whole]
        self.count, self.size = len(entries), sum(map(len, entries))

    def __iter__(self) -> Iterator[tuple[bytes, float]]:
        for page in self.pages:
            yield from zip(page.entries, page.scores, strict=True)

    def seek(self, name: bytes) -> tuple[int, int]:
        """Returns the number of the page in which a name is or would be, and its index there."""
        number = bisect_right(self.pages, name, key=_START) - 1
        return number, bisect_left(self.pages[number].entries, name)

    def following(self, name: bytes) -> bytes:
        """Returns the first entry that is not below a name, or b"\\xff"."""
        number, at = self.seek(name)
        entries = self.pages[number].entries
        if at < len(entries):
            return entries[at]
        return self.pages[number + 1].entries[0] if number + 1 < len(self.pages) else b"\xff"

    def add(self, text: bytes, score: float, payload: bytes, *, increments: bool) -> bool:
        """An empty payload keeps the old one. Returns False, without a change, if the score would be NaN."""
        name = name_of(text)
        number, at = self.seek(name)
        page, old = self.pages[number], None
        if at < len(page.entries) and page.entries[at].startswith(name):
            old = page.scores[at]
            if increments and (score := score + old) != score:
                return False
            page.scores[at] = score
            if payload:
                self.size += len(name) + len(payload) - len(page.entries[at])
                page.entries[at] = name + payload
        else:
            page.entries.insert(at, name + payload)
            page.scores.insert(at, score)
            page.lengths.insert(at, len(decoded(text)))
            self.count += 1
            self.size += len(name) + len(payload)
        page.rescored(page.lengths[at], old, page.scores[at])
        if (count := len(page.entries)) > PAGE_ENTRIES:
            self.pages[number : number + 1] = page.part(0, count // 2), page.part(count // 2, count)
        return True

    def remove(self, text: bytes) -> bool:
        name = name_of(text)
        number, at = self.seek(name)
        page = self.pages[number]
        if at == len(page.entries) or not page.entries[at].startswith(name):
            return False
        self.count -= 1
        self.size -= len(page.entries.pop(at))
        old = page.scores[at]
        page.scores = page.scores[:at] + page.scores[at + 1 :]  # An array does not shrink item by item.
        page.rescored(page.lengths.pop(at), old, None)
        if number and not page.entries:
            del self.pages[number]
        return True


class Dictionary(DeclaredValue):
    __slots__ = ()

    root: Pages

    def __init__(self, scores: dict[bytes, float]) -> None:
        self.root = Pages(scores)

    def __len__(self) -> int:
        return self.root.count + 1

    def exceeds(self, size: int) -> bool:
        return self.root.size + self.root.count * _ENTRY_BYTES > size
