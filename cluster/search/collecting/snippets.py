"""Highlights or summarizes one text. The rules for fragments and their context are those of Redis."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from heapq import heappop, heappush
from typing import TypeAlias

from starling.cluster.search.budget import Budget
from starling.cluster.search.collecting.markup import Summary, Tags
from starling.cluster.search.collecting.pages import check_size
from starling.cluster.search.steps import Steps, sorted_in_steps
from starling.cluster.search.words import SEPARATORS

_GAP_MAX = 8
"""A match that is more words away from the one before starts a new fragment."""
_WORD_BYTES = 6
"""LEN counts words, but the context is measured in bytes."""
_CHUNK_BYTES = 1 << 14
_BYTES_PER_WORK = 32
_FRAGMENT_BYTES = 300

_LETTERS = bytes(range(256)).translate(None, SEPARATORS)
_SPACES = re.compile(rb"\s+")
_FIRST_CHARACTER = re.compile(rb"(?s).[\x80-\xbf]{0,3}|")

Match: TypeAlias = tuple[int, int, int, int, int]
"""Its start and end, the words since the last match without stopwords, and its term's number and weight."""
Scan: TypeAlias = Callable[[bytes, int, int], Iterator[Match | None]]
"""Finds the matches in a range of a text. None ends a step."""
_Fragment: TypeAlias = tuple[int, int, int, int]
"""Its score, negated start, end, and number of words that do not match. The better one is greater."""


class Snippet:
    """Keeps no list of the matches, but scans the chosen fragments again."""

    def __init__(self, text: bytes, scan: Scan, budget: Budget, reply_bytes: int) -> None:
        self._text, self._scan, self._budget = text, scan, budget
        self._out, self._joins_spaces, self._last_space = bytearray(), False, b""
        self._limit_bytes = budget.memory.limit_bytes()
        self.reply_bytes = reply_bytes
        """Includes the dropped spaces, so that the limit of a reply also bounds the time."""

    def build(self, tags: Tags | None, summary: Summary | None) -> Steps[bytes]:
        result = self._text
        if summary is None:
            yield from self._highlight(0, len(result), tags)
            result = bytes(self._out)
        elif best := (yield from self._best_fragments(max(summary.fragments, 1))):
            yield from self._summarize(best if summary.fragments else [], tags, summary)
            self._budget.free(len(best) * _FRAGMENT_BYTES)
            result = bytes(self._out)
        elif tags is None:
            result = yield from self._beginning((summary.fragments * summary.words + 1) * _WORD_BYTES)
        self._budget.hold_result(-len(self._out))
        return result

    def _beginning(self, size_bytes: int) -> Steps[bytes]:
        """As in Redis, it ends at a separator even if the whole text would fit."""
        self._joins_spaces = True
        yield from self._write(self._text, 0, min(size_bytes, len(self._text)))
        out = self._out
        end = max(len(out) - _CHUNK_BYTES, 0) + len(out[-_CHUNK_BYTES:].rstrip(_LETTERS))
        first = _FIRST_CHARACTER.match(out)
        return bytes(out[: end or (first.end() if first else 0)]).rstrip()

    def _best_fragments(self, count: int) -> Steps[list[_Fragment]]:
        best: list[_Fragment] = []
        weights: dict[int, int] = {}
        first = last = others = 0

        def close() -> None:
            heappush(best, (sum(weights.values()), -first, last, others))
            if len(best) > count:
                heappop(best)
            else:
                self._budget.hold(_FRAGMENT_BYTES)
            weights.clear()

        for match in self._scan(self._text, 0, len(self._text)):
            if match is None:
                yield
                continue
            start, end, skipped, term, weight = match
            if weights and skipped >= _GAP_MAX:
                close()
            first, others = (first, others + skipped) if weights else (start, 0)
            last, weights[term] = end, weight
        if weights:
            close()
        return best

    def _summarize(self, fragments: list[_Fragment], tags: Tags | None, summary: Summary) -> Steps[None]:
        text = self._text
        spans = yield from sorted_in_steps([(-each[1], each[2], each[3]) for each in fragments])
        for at, (start, end, others) in enumerate(spans):
            before, after = start, end
            if summary.words > others:
                reach = (summary.words - others) // 2 * _WORD_BYTES
                before = max(start - reach, spans[at - 1][1] if at else 0)
                after = min(end + reach + 1, spans[at + 1][0] + 1 if at + 1 < len(spans) else len(text))
                edge = text[before : min(start, before + _CHUNK_BYTES)]
                before += len(edge) - len(edge.lstrip(_LETTERS).lstrip(SEPARATORS))
                edge = text[max(end + 1, after - _CHUNK_BYTES) : after]
                after -= len(edge) - len(edge.rstrip(_LETTERS).rstrip(SEPARATORS))
            self._joins_spaces = True
            yield from self._write(text, before, start)
            yield from self._highlight(start, end, tags)
            yield from self._write(text, end, after)
            self._joins_spaces, self._last_space = False, b""
            yield from self._write(summary.separator, 0, len(summary.separator))

    def _highlight(self, start: int, end: int, tags: Tags | None) -> Steps[None]:
        text = self._text
        if tags is not None:
            for match in self._scan(text, start, end):
                if match is None:
                    yield
                    continue
                yield from self._write(text, start, match[0])
                for part in (tags[0], text[match[0] : match[1]], tags[1]):
                    yield from self._write(part, 0, len(part))
                start = match[1]
        yield from self._write(text, start, end)

    def _write(self, data: bytes, start: int, end: int) -> Steps[None]:
        self.reply_bytes += end - start
        check_size(self.reply_bytes)
        if self.reply_bytes > self._limit_bytes:  # Long tags must not make a reply that evicts keys.
            raise self._budget.memory.refusal()
        for at in range(start, end, _CHUNK_BYTES):
            chunk = data[at : min(at + _CHUNK_BYTES, end)]
            work = 2 + len(chunk) // _BYTES_PER_WORK
            if self._joins_spaces:
                chunk = _SPACES.sub(b" ", chunk).removeprefix(self._last_space)
                self._last_space = b" " if not chunk or chunk.endswith(b" ") else b""
            self._out += chunk
            self._budget.hold_result(len(chunk))
            if self._budget.should_yield(work):
                yield
