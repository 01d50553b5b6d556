"""Finds where a query's words occur in a document, for phrases and the scorers that use distances.

Postings have no positions. Each document has a *sequence* instead: the number of each of its words.
A number has its low 15 bits in two bytes, lowest first. If the 16th bit is set, two more bytes have the rest.
A field's own number precedes its words, and GAP separates the strings of a JSON array.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import MutableSequence, Sequence
from math import sqrt
from typing import Any

from pyroaring import BitMap

from starling.cluster.search.query.tree import And, Term
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.signals import handle_signals

GAP = 0
_GAP_POSITIONS = 99
_ANY_SLOP = 1 << 40

_STEP_WORK = 50_000
"""The work of a step, in words read."""

_FETCHED_IDS = 32

MAX_QUERY_WORDS = 200_000
_MAX_POSITIONS = 2_000_000


class Section:
    """A TEXT field, as a sequence's reader needs it."""

    def __init__(self, name: bytes, weight: float, is_stemmed: bool) -> None:
        self.name = name
        self.weight = weight
        self.stem_weight = min(weight, max(weight // 5, 1))
        self.is_stemmed = is_stemmed


_NO_SECTION = Section(b"", 0, is_stemmed=False)


class Part:
    """A node of a query, with its state for the current document. It matches if `needed` children do."""

    def __init__(self, needed: int) -> None:
        self.children: list[Part] = []
        self.needed = needed
        self.ids: BitMap | None = None
        """If set, no other document matches."""
        self.positions: list[int] = []
        self.seen_in = self.found_in = -1
        """The last documents that have the word in any field, and that match."""
        self.fields: tuple[bytes, ...] | None = None
        self.is_stem = False
        self.pattern: Part | None = None
        """The pattern that a word comes from, which takes on the state of its word with the lowest `rank`."""
        self.rank = 0

    def matches(self, id_: int) -> bool:
        """Whether the document that was read last matches. It also sets `found_in`, here and below.

        A word needs one child and has none, so only the reader can make it match.
        """
        if self.found_in == id_:
            return True
        if self.ids is not None and id_ not in self.ids:
            return False
        count = 0
        for child in self.children:
            count += child.matches(id_)
        if count >= self.needed:
            self.found_in = id_
        return count >= self.needed

    def positions_in(self, id_: int) -> list[int]:
        """Returns the positions of the words below a part that matches, in order."""
        found = self.positions
        for child in self.children:
            if child.found_in == id_:
                found = sorted(found + child.positions_in(id_)) if found else child.positions_in(id_)
        return found


class Reader:
    """Reads a sequence once for all words of a query. It must not read a document twice."""

    def __init__(
        self,
        sequences: list[bytes],
        lengths: Sequence[float],
        sections: dict[int, Section],
        stems: list[bytes | None],
        top_frequencies: MutableSequence[float],
        is_for_scores: bool,
    ) -> None:
        """For scores, a word has positions in the fields that the query does not name too, as in Redis."""
        self._sequences, self._lengths, self._stems = sequences, lengths, stems
        self._top_frequencies, self._is_for_scores = top_frequencies, is_for_scores
        self._wanted: dict[int, Any] = {GAP: _NO_SECTION, **sections}
        """By number, a section or the parts that look for a word."""
        self._filter = bytearray()
        """Has 1 at the low bits of each wanted number, which spares most words the lookup."""
        self.watched = self._fetched = self._positions = 0
        self.work = 0

    def watch(self, number: int, part: Part) -> None:
        if not self.watched:
            self._filter = bytearray(4096)
            for mark in self._wanted:
                self._filter[mark & 0xFFF] = 1
        self._wanted.setdefault(number, []).append(part)
        self._filter[number & 0xFFF] = 1
        self.watched += 1
        if self.watched > MAX_QUERY_WORDS:
            raise CommandError(f"ERR The terms of a query match more than {MAX_QUERY_WORDS} words")

    def ends_step(self) -> bool:
        """Call it after each document."""
        self.work += 10
        if self.work < _STEP_WORK:
            return False
        self.work = 0
        return True

    def length(self, id_: int) -> float:
        return self._lengths[id_] if id_ < len(self._lengths) else 0.0

    def id_at(self, ids: Sequence[int], at: int) -> int:
        """Returns `ids[at]`. It touches the next documents in one loop, where cache misses overlap."""
        if not at % _FETCHED_IDS:
            for ahead in range(at, min(at + _FETCHED_IDS, len(ids))):
                sequence = self._sequences[ids[ahead]] if ids[ahead] < len(self._sequences) else b""
                self._fetched += sequence[-1] if sequence else 0
        return ids[at]

    def read(self, id_: int) -> None:
        if not self.watched or id_ >= len(self._sequences):
            return
        sequence = self._sequences[id_]
        data, wanted, size = sequence, self._filter, len(sequence)
        section, position, end, self._positions = _NO_SECTION, -1, 0, 0
        self.work += size >> 1
        while end < size:
            at, end, position = end, _end_of(data, end), position + 1
            if not wanted[(data[at] | data[at + 1] << 8) & 0xFFF]:
                continue
            if self.work > 2 * _STEP_WORK:
                handle_signals()
            number = _number_at(data, at)
            entry = self._wanted.get(number)
            if type(entry) is list:
                parts = entry
                for part in parts:
                    self._note(part, id_, section, position)
            elif entry is _NO_SECTION:
                position += _GAP_POSITIONS - 1
            elif entry is not None:
                section, position = entry, position - 1

    def find_near(self, ids: Sequence[int], start: int, phrase: Part, node: And, found: BitMap) -> int:
        """Does one step of TextIndex.near(), and returns the position in `ids` at which the next starts."""
        slop = _ANY_SLOP if node.slop is None or node.slop < 0 else min(node.slop, _ANY_SLOP)
        terms = [child for child in node.children if type(child) is Term]
        for at in range(start, len(ids)):
            id_ = self.id_at(ids, at)
            if len(terms) < 2 or self._may_have_pair(id_, len(phrase.children) + slop):
                self.read(id_)
                if _are_near(phrase, id_, slop, node.is_in_order):
                    found.add(id_)
            if self.ends_step():
                return at + 1
        return len(ids)

    def _may_have_pair(self, id_: int, reach: int) -> bool:
        """Whether two wanted numbers may be less than `reach` apart. It rejects most documents cheaply."""
        if not self.watched:
            return True
        sequence = self._sequences[id_]
        data, wanted, size = sequence, self._filter, len(sequence)
        at, distance = 0, reach
        self.work += size >> 1
        while at < size:
            if wanted[(data[at] | data[at + 1] << 8) & 0xFFF] and at:
                if distance < reach:
                    return True
                distance = 0
            at, distance = _end_of(data, at), distance + 1
        return False

    def top_frequency(self, id_: int) -> float:
        """Returns that of a document's most frequent word or stem. Only TFIDF needs it, so it is lazy."""
        if not self._top_frequencies[id_]:
            self._top_frequencies[id_] = self._count_words(id_)
        return self._top_frequencies[id_]

    def _count_words(self, id_: int) -> float:
        sequence, section, stems = self._sequences[id_], _NO_SECTION, self._stems
        data, end = sequence, 0
        counts: dict[object, float] = {}
        self.work += 2 * len(sequence)
        while end < len(sequence):
            at, end = end, _end_of(data, end)
            if at & 0x7FFC == 0x7FFC:
                handle_signals()
            number = _number_at(data, at)
            entry = self._wanted.get(number)
            if type(entry) is not Section:
                counts[number] = counts.get(number, 0) + section.weight
                if section.is_stemmed and stems[number] is not None:
                    counts[stems[number]] = counts.get(stems[number], 0) + section.stem_weight
            elif entry is not _NO_SECTION:
                section = entry
        return max(counts.values())

    def _note(self, part: Part, id_: int, section: Section, position: int) -> None:
        self.work += 10
        is_named = part.fields is None or section.name in part.fields
        if (part.is_stem and not section.is_stemmed) or not (is_named or self._is_for_scores):
            return
        if part.seen_in != id_:
            part.seen_in, part.positions = id_, []
        part.positions.append(position)
        self._positions += 1
        if self._positions > _MAX_POSITIONS:
            raise CommandError(f"ERR A document has the query's words more than {_MAX_POSITIONS} times")
        if is_named:
            part.found_in = id_
        pattern = part.pattern
        if pattern is None or part.found_in != id_:
            return
        if pattern.found_in != id_ or part.rank <= pattern.rank:
            pattern.found_in, pattern.rank, pattern.positions = id_, part.rank, part.positions


def _number_at(data: bytes, at: int) -> int:
    low = data[at] | data[at + 1] << 8
    return low if low <= 0x7FFF else low & 0x7FFF | data[at + 2] << 15 | data[at + 3] << 23


def _end_of(data: bytes, at: int) -> int:
    return at + 4 if data[at + 1] & 0x80 else at + 2


def _are_near(phrase: Part, id_: int, slop: int, is_in_order: bool) -> bool:
    """Whether the children that have words occur with at most `slop` other words between them."""
    lists = []
    for child in phrase.children:
        if child.matches(id_):
            positions = child.positions_in(id_)
            if positions:
                lists.append(positions)
    count = len(lists)
    if count < 2:
        return True
    cursors, start, rounds = [0] * count, 0, 0
    while True:
        # Takes each child's first position from `start` on, and then moves `start` as far as is safe.
        low = high = -1
        for index in range(count):
            positions, at = lists[index], cursors[index]
            least = high + 1 if is_in_order and index else start
            while at < len(positions) and positions[at] < least:
                at += 1
            if at == len(positions):
                return False
            cursors[index], position = at, positions[at]
            low, high = position if low < 0 else min(low, position), max(high, position)
        if low == high:  # One word stands for all children, so it needs a second occurrence.
            high = _next_position(lists, cursors, low)
        if low < high < low + count + slop:
            return True
        start, rounds = max(low + 1, high - count - slop + 1), rounds + 1
        if not rounds & 0xFF:
            handle_signals()


def _next_position(lists: list[list[int]], cursors: list[int], position: int) -> int:
    later = []
    for index, positions in enumerate(lists):
        at = bisect_right(positions, position, cursors[index])
        later += positions[at : at + 1]
    return min(later, default=position)


def spread(root: Part, id_: int) -> int:
    """Returns what TFIDF and BM25 divide a score by: the norm of the distances between adjacent children."""
    count, squares = 0, 0.0
    previous: list[int] | None = None
    for child in root.children:
        if child.found_in == id_:
            if not root.needed:  # An optional term has the distances of its child.
                return spread(child, id_)
            count += 1
            positions = child.positions_in(id_)
            if positions:
                if previous is not None:
                    distance = _distance(previous, positions)
                    squares += distance * distance
                previous = positions
    return int(sqrt(squares)) if squares else max(count - 1, 1)


def _distance(first: list[int], second: list[int]) -> int:
    """Returns the least distance between two lists' positions, or the first that is 1 or less."""
    at_first = at_second = 0
    least = -1
    while at_first < len(first) and at_second < len(second) and not 0 <= least <= 1:
        difference = second[at_second] - first[at_first]
        least = abs(difference) if least < 0 else min(least, abs(difference))
        if difference > 0:
            at_first += 1
        else:
            at_second += 1
    return least
