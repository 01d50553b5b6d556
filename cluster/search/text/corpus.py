"""What the TEXT fields of an index share: the vocabulary, and the sequence and length of each document.

occurrences.py describes sequences and summaries.
"""

from __future__ import annotations

from pyroaring import BitMap

from starling.cluster.search.bitmaps import bitmap_of, united
from starling.cluster.search.steps import Steps
from starling.cluster.search.text.occurrences import GAP, Part, Reader, Section
from starling.cluster.search.text.terms import Terms
from starling.cluster.search.text.vocabulary import Vocabulary
from starling.cluster.search.words import piece_end, words_of
from starling.cluster.store.values.signals import handle_signals

_IDS_PER_STEP = 2000
_SEQUENCE_BYTES = 41
_ID_BYTES = 21


class Corpus:
    def __init__(self, language: str, stopwords: frozenset[bytes]) -> None:
        self.vocabulary = Vocabulary(language)
        self._stopwords = stopwords
        self._sections: dict[int, Section] = {}
        self._terms: dict[int, Terms] = {}
        """Both by the field's number."""
        self._sequences: list[bytes] = []
        self._sequence_bytes = 0
        self._lengths: list[int] = []
        self._summaries = bytearray()
        self._seen_in = bytearray(4096)
        """By a number's low bits, the low bits of the last id that had it. A clash only weakens a summary."""
        self._top_frequencies: list[int] = []
        """By id. One is 0 or absent until a query needs it."""
        self._counted = BitMap()
        self._counted_length = 0

    def add_field(self, section: Section, terms: Terms) -> int:
        number = self.vocabulary.new_number()
        self._sections[number], self._terms[number] = section, terms
        return number

    def add(self, field: int, id_: int, strings: list[bytes], keeps_empty: bool) -> None:
        while len(self._sequences) <= id_:
            self._sequences.append(b"")
            self._lengths.append(0)
            self._summaries += b"\0\0\0\0"
        section, terms, before = self._sections[field], self._terms[field], self._sequences[id_]
        sequence, mark, count = bytearray(before), field, 0
        for string in strings:
            _append(sequence, mark)
            mark, start = GAP, 0
            while True:
                handle_signals()
                end = piece_end(string, start)
                words = [b""] if keeps_empty and not string else words_of(string[start:end])
                count += self._add_words(terms, id_, words, sequence, section.weight)
                if end >= len(string):
                    break
                start = end
        added = len(sequence) - len(before)
        self._sequences[id_] = bytes(sequence)
        self._sequence_bytes += added if before else added + _SEQUENCE_BYTES
        length = count * section.weight
        self._lengths[id_] += length
        self._summaries[4 * id_] = min(self._lengths[id_], 255)
        self._counted.add(id_)
        self._counted_length += length

    def _add_words(self, terms: Terms, id_: int, words: list[bytes], sequence: bytearray, weight: int) -> int:
        """Returns how many of them are not stopwords."""
        numbers, count = self.vocabulary.numbers, 0
        for word in words:
            known = numbers.get(word)
            if known is None and word in self._stopwords:
                continue
            number = self.vocabulary.add(word) if known is None else known
            terms.add(word, id_)
            _append(sequence, number)
            self._summarize(id_, number, weight)
            count += 1
        return count

    def _summarize(self, id_: int, number: int, weight: int) -> None:
        if weight > 1 or self._seen_in[number & 0xFFF] == id_ & 0xFF:
            self._summaries[4 * id_ + 1 + number % 24 // 8] |= 1 << number % 8
        self._seen_in[number & 0xFFF] = id_ & 0xFF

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
                    self._lengths[id_] = 0
                    self._summaries[4 * id_ : 4 * id_ + 4] = b"\0\0\0\0"
                if id_ < len(self._top_frequencies):
                    self._top_frequencies[id_] = 0
            yield

    def release_word(self, word: bytes) -> None:
        if not any(word in terms for terms in self._terms.values()):
            self.vocabulary.remove(word)

    def memory_bytes(self) -> int:
        by_id = _ID_BYTES * len(self._sequences) + 8 * len(self._top_frequencies)
        return self.vocabulary.memory_bytes() + self._sequence_bytes + by_id

    def postings(self, words: tuple[bytes, ...], fields: tuple[bytes, ...] | None, is_stem: bool) -> BitMap:
        """Like Terms.postings(), for any of the words in these fields, or in all."""
        found = []
        for number, section in self._sections.items():
            if (fields is None or section.name in fields) and (section.is_stemmed or not is_stem):
                terms = self._terms[number]
                found += [terms.postings(word) for word in words if word in terms]
        return united(found)

    def reader(self) -> Reader:
        return Reader(self._sequences, self._lengths, self._summaries, self._sections)

    def watch(self, reader: Reader, words: tuple[bytes, ...], part: Part) -> None:
        for word in words:
            if number := self.vocabulary.numbers.get(word):
                reader.watch(number, part)

    def length(self, id_: int) -> int:
        """Counts a document's words, each as often as its field's weight."""
        return self._lengths[id_] if id_ < len(self._lengths) else 0

    def total_length(self, live: BitMap) -> int:
        """Takes time only for the documents that have left since the last call or sweep."""
        counted = self._counted
        if counted != live:
            self._counted_length += self._length_of(live - counted) - self._length_of(counted - live)
            self._counted = bitmap_of(live)
        return self._counted_length

    def _length_of(self, ids: BitMap) -> int:
        total = 0
        for id_ in ids.to_array():
            total += self.length(id_)
        return total

    def top_frequency(self, id_: int, reader: Reader) -> int:
        """Only TFIDF needs this, so writes do not compute it. The document must have words."""
        if id_ >= len(self._top_frequencies):
            self._top_frequencies += [0] * (id_ + 1 - len(self._top_frequencies))
        if not self._top_frequencies[id_]:
            self._top_frequencies[id_] = reader.top_frequency(id_, self.vocabulary.stems)
        return self._top_frequencies[id_]


def _append(sequence: bytearray, number: int) -> None:
    is_long = number > 0x7FFF
    sequence.append(number & 0xFF)
    sequence.append(number >> 8 & 0x7F | is_long << 7)
    if is_long:
        sequence.append(number >> 15 & 0xFF)
        sequence.append(number >> 23)
