"""Finds the best completions of a prefix, with RediSearch's scores.

A heap orders the pages by the rank of their best match, so only those with results are read.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator
from heapq import heapify, heappop, heappush
from itertools import pairwise
from math import exp, sqrt
from operator import truediv

from starling.cluster.store.suggestions.dictionary import Page, Pages, decoded, encoded, folded, unpacked

_WHOLE_WORD_SCORE = 2.0**31
_EDIT_FACTOR = exp(-2)
_ROOTS = [sqrt(1 + difference) for difference in range(256)]
"""What a score is divided by, for each difference between the lengths of the prefix and the string."""

_Edits = dict[str, int | None]
"""The edit distance of the strings with each prefix, or None for no match. The longest prefix counts."""


def completions(pages: Pages, prefix: bytes, limit: int, *, is_fuzzy: bool) -> list[tuple[bytes, float]]:
    """Returns entries with their ranks, best first, and those of equal rank in alphabetical order."""
    word = folded(prefix.partition(b"\0")[0])
    divisors = _ROOTS[len(prefix) : 0 : -1] + _ROOTS
    edits: _Edits = _near_prefixes(pages, word) if is_fuzzy else {word: 0}

    def ranks(scores: Iterable[float], lengths: Iterable[int], distance: int) -> array[float]:
        """RediSearch rounds to single precision after each step, and takes the prefix's length in bytes."""
        if distance:
            scores = array("f", map(_EDIT_FACTOR.__mul__, scores))
        return array("f", map(truediv, scores, map(divisors.__getitem__, lengths)))

    whole = {
        entry: ranks([_WHOLE_WORD_SCORE], [len(word)], distance)[0]
        for entry, distance in _whole_words(pages, word, edits)
    }
    heap: list[tuple[float, bytes, tuple[Page, slice, int] | tuple[()]]]
    heap = [(-rank, entry, ()) for entry, rank in whole.items()]
    for low, high, distance in _ranges(edits):
        for page, span in _spans(pages, low, high):
            if span.stop - span.start == len(page.entries):
                best = max(ranks(page.best_scores, page.best_lengths, distance))
            else:
                best = max(ranks(page.scores[span], page.lengths[span], distance))
            heap.append((-best, page.entries[span.start], (page, span, distance)))
    heapify(heap)
    found: list[tuple[bytes, float]] = []
    while heap and len(found) < limit:
        negated, entry, unread = heappop(heap)
        if not unread:
            found.append((entry, -negated))
            continue
        page, span, distance = unread
        entries, ranked = page.entries[span], ranks(page.scores[span], page.lengths[span], distance)
        for at in sorted(range(len(ranked)), key=ranked.__getitem__, reverse=True)[: limit + len(whole)]:
            if entries[at] not in whole:
                heappush(heap, (-ranked[at], entries[at], ()))
    return found


def _near_prefixes(pages: Pages, word: str) -> _Edits:
    """Returns the prefixes in the dictionary that are at most one edit away from a word."""
    deleted = {word[:at] + word[at + 1 :] for at in range(len(word))}
    edits: _Edits = dict.fromkeys(deleted or [""], 1)
    for at in range(len(word)):
        for head in _extensions(pages, word[:at]):
            replaced, inserted = head + word[at + 1 :], head + word[at:]
            for near in replaced, inserted:
                if pages.following(key := encoded(near)).startswith(key):
                    edits[near] = int(not near.startswith(word))
            # RediSearch forgets a match while a longer one is possible, so "ab" does not find "back".
            if inserted[:-2] in deleted:
                edits.setdefault(inserted[:-1], None)
    for shorter in deleted:
        edits |= {near + "\0": int(near != word) for near in _extensions(pages, shorter)}
    return edits


def _extensions(pages: Pages, prefix: str) -> Iterator[str]:
    """Yields the prefixes in the dictionary that are one character longer."""
    key = encoded(prefix)
    start = key + b"\1"
    while (entry := pages.following(start)).startswith(key) and entry != b"\xff":
        longer = entry[: entry.index(0)].decode("utf-8", "surrogatepass")[: len(prefix) + 1]
        yield longer
        start = _after(encoded(longer))


def _whole_words(pages: Pages, word: str, edits: _Edits) -> Iterator[tuple[bytes, int]]:
    """Yields the matches that RediSearch takes for the word itself, with their distances. They have its
    length, and as written they agree with the first half of its UTF-16 form.
    """
    half = word.encode("utf-16-le", "surrogatepass")[: len(word)]
    for near in {each.rstrip("\0") for each in edits}:
        if len(near) == len(word):
            for page, span in _spans(pages, encoded(near) + b"\0", encoded(near) + b"\1"):
                for entry in page.entries[span]:
                    if decoded(unpacked(entry)[0]).encode("utf-16-le", "surrogatepass").startswith(half):
                        yield entry, int(near != word)


def _ranges(edits: _Edits) -> Iterator[tuple[bytes, bytes, int]]:
    """Yields the disjoint ranges of entries that match, with their distances."""
    keys = {encoded(prefix): distance for prefix, distance in edits.items()}
    for low, high in pairwise(sorted({*keys, *map(_after, keys)})):
        longest = low
        while longest and longest not in keys:
            longest = longest[:-1]
        if (distance := keys.get(longest)) is not None:
            yield low, high, distance


def _after(prefix: bytes) -> bytes:
    """Returns the first name above all that have the prefix."""
    return prefix[:-1] + bytes([prefix[-1] + 1]) if prefix else b"\xff"


def _spans(pages: Pages, low: bytes, high: bytes) -> Iterator[tuple[Page, slice]]:
    (first, start), (last, stop) = pages.seek(low), pages.seek(high)
    for number in range(first, last + 1):
        page = pages.pages[number]
        span = slice(start if number == first else 0, stop if number == last else len(page.entries))
        if span.start < span.stop:
            yield page, span
