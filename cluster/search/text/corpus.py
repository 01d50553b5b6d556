"""What the TEXT fields of an index share: the vocabulary, and the sequence and length of each document.

occurrences.py describes sequences.
"""

from __future__ import annotations

from array import array

from pyroaring import BitMap

from starling.cluster.search.bitmaps import bitmap_of, sum_at, united
from starling.cluster.search.steps import Steps, interruptible
from starling.cluster.search.text.occurrences import GAP, Part, Reader, Section
from starling.cluster.search.text.terms import Terms
from starling.cluster.search.text.vocabulary import Vocabulary
from starling.cluster.search.words import piece_end, words_of
from starling.cluster.store.values.signals import handle_signals

_IDS_PER_STEP = 2000
_SEQUENCE_BYTES = 41
_ID_BYTES = 25


class Corpus:
    def __init__(self, language: str, stopwords: frozenset[bytes]) -> None:
        self.vocabulary = Vocabulary(language)
        self._stopwords, self._is_turkish = stopwords, language == "turkish"
        self._sections: dict[int, Section] = {}
        self._terms: dict[int, Terms] = {}
        """Both by the field's number."""
        self._sequences: list[bytes] = []
        self._sequence_bytes = 0
        self.lengths = array("d")
        """By id, a document's words, each counted as often as its field's weight. The last may be absent."""
        self._top_frequencies = array("d")
        """By id too. One is 0 until a query needs it."""
        self._counted = BitMap()
        self._counted_length = 0.0

    def add_field(self, section: Section, terms: Terms) -> int:
        number = self.vocabulary.new_number()
        self._sections[number], self._terms[number] = section, terms
        return number

    def add(self, field: int, id_: int, strings: list[bytes], keeps_empty: bool) -> None:
        while len(self._sequences) <= id_:
            self._sequences.append(b"")
            self.lengths.append(0)
            self._top_frequencies.append(0)
        section, terms, before = self._sections[field], self._terms[field], self._sequences[id_]
        sequence, mark, count = bytearray(before), field, 0
        counts: dict[bytes, int] = {}
        for string in strings:
            _append(sequence, mark)
            mark, start = GAP, 0
            while True:
                handle_signals()
                end = piece_end(string, start)
                words = [b""] if keeps_empty and not string else words_of(string[start:end], self._is_turkish)
                count += self._add_words(words, sequence, counts)
                if end >= len(string):
                    break
                start = end
        for word in interruptible(list(counts)):
            terms.add(word, id_, counts[word])
        added = len(sequence) - len(before)
        self._sequences[id_] = bytes(sequence)
        self._sequence_bytes += added if before else added + _SEQUENCE_BYTES
        length = count * section.weight
        self.lengths[id_] += length
        self._counted.add(id_)
        self._counted_length += length

    def reopen(self, id_: int) -> None:
        """Prepares add() for more fields of a document, after other documents have been added or queried."""
        if id_ >= len(self._sequences):
            return
        self._top_frequencies[id_] = 0
        if id_ not in self._counted:
            self._counted.add(id_)
            self._counted_length += self.lengths[id_]

    def _add_words(self, words: list[bytes], sequence: bytearray, counts: dict[bytes, int]) -> int:
        """Returns how many of them are not stopwords."""
        numbers, count = self.vocabulary.numbers, 0
        for word in words:
            known = numbers.get(word)
            if known is None and word in self._stopwords:
                continue
            _append(sequence, self.vocabulary.add(word) if known is None else known)
            counts[word] = counts.get(word, 0) + 1
            count += 1
        return count

    def sweep(self, dead: BitMap) -> Steps[None]:
        all_ids = dead.to_array()
        for start in range(0, len(all_ids), _IDS_PER_STEP):
            ids = BitMap(all_ids[start : start + _IDS_PER_STEP])
            self._counted_length -= self._length_of(ids & self._counted)
            self._counted -= ids
            for id_ in ids:
                if id_ < len(self._sequences) and self._sequences[id_]:
                    self._sequence_bytes -= len(self._sequences[id_]) + _SEQUENCE_BYTES
                    self._sequences[id_] = b""
                    self.lengths[id_] = self._top_frequencies[id_] = 0
            yield

    def release_word(self, word: bytes) -> None:
        if not any(word in terms.postings.by_word for terms in self._terms.values()):
            self.vocabulary.remove(word)

    def memory_bytes(self) -> int:
        return self.vocabulary.memory_bytes() + self._sequence_bytes + _ID_BYTES * len(self._sequences)

    def postings(self, words: tuple[bytes, ...], fields: tuple[bytes, ...] | None, is_stem: bool) -> BitMap:
        """Like Postings.get(), for any of the words in these fields, or in all."""
        found = []
        for number, section in self._sections.items():
            if (fields is None or section.name in fields) and (section.is_stemmed or not is_stem):
                postings = self._terms[number].postings
                found += [postings.get(word) for word in words if word in postings.by_word]
        return united(found)

    def frequencies(self, words: tuple[bytes, ...], is_stem: bool) -> list[tuple[BitMap, float]]:
        """Like Terms.frequencies(), for all of the words in all fields."""
        found = []
        for number, section in self._sections.items():
            terms = self._terms[number]
            for word in words if section.is_stemmed or not is_stem else ():
                if section.weight and word in terms.postings.by_word:
                    found += terms.frequencies(word, section.stem_weight if is_stem else section.weight)
        return found

    def reader(self, is_for_scores: bool) -> Reader:
        stems, top_frequencies = self.vocabulary.stems, self._top_frequencies
        return Reader(self._sequences, self.lengths, self._sections, stems, top_frequencies, is_for_scores)

    def watch(self, reader: Reader, words: tuple[bytes, ...], part: Part) -> None:
        for word in words:
            if number := self.vocabulary.numbers.get(word):
                reader.watch(number, part)

    def total_length(self, live: BitMap) -> float:
        """Takes time only for the documents that have left since the last call or sweep."""
        counted = self._counted
        if counted != live:
            self._counted_length += self._length_of(live - counted) - self._length_of(counted - live)
            self._counted = bitmap_of(live)
        return self._counted_length

    def _length_of(self, ids: BitMap) -> float:
        return sum_at(self.lengths, ids.to_array())


def _append(sequence: bytearray, number: int) -> None:
    is_long = number > 0x7FFF
    sequence.append(number & 0xFF)
    sequence.append(number >> 8 & 0x7F | is_long << 7)
    if is_long:
        sequence.append(number >> 15 & 0xFF)
        sequence.append(number >> 23)
