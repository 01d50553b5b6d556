"""The words of an index's TEXT fields, with a number for each, and their stems.

Stems have no postings. The vocabulary maps a stem to its words, and stems each word once.
"""

from __future__ import annotations

__lazy_modules__ = ["snowballstemmer"]

from array import array
from collections.abc import Callable
from functools import cache

import snowballstemmer

from starling.cluster.search.text.postings import shrunk

_ALGORITHMS = {"dutch": "dutch_porter"}
"""Snowball 3 has given the name to another algorithm than that of Redis."""

_MIN_STEMMED_BYTES = 4
_MAX_STEMMED_BYTES = 128

_WORD_BYTES = 76
_FORM_BYTES = 110


@cache
def _stemmer(language: str) -> Callable[[str], str]:
    stemmer = snowballstemmer.stemmer(_ALGORITHMS.get(language, language))
    stemmer.maxCacheSize = 0  # An index stems each word once.
    stem_word: Callable[[str], str] = stemmer.stemWord
    return stem_word


def stem_of(word: bytes, language: str) -> bytes:
    if len(word) > _MAX_STEMMED_BYTES:
        return word
    try:
        return _stemmer(language)(word.decode()).encode() or word
    except UnicodeError:
        return word


class Vocabulary:
    """Numbers start at 1. That of a removed word is used again, but only in documents that are newer than any
    query that still knows it.
    """

    def __init__(self, language: str) -> None:
        self._language = language
        self.numbers: dict[bytes, int] = {}
        self.stems: list[bytes | None] = [None]
        """By number, the stem of each word that differs from it."""
        self.forms: dict[bytes, tuple[bytes, ...]] = {}
        """Those words by their stem."""
        self._free = array("I")
        self._bytes = 0

    def new_number(self) -> int:
        if self._free:
            return self._free.pop()
        self.stems.append(None)
        return len(self.stems) - 1

    def add(self, word: bytes) -> int:
        number = self.numbers[word] = self.new_number()
        stem = stem_of(word, self._language) if len(word) >= _MIN_STEMMED_BYTES else word
        if stem != word:
            forms = self.forms.get(stem, ())
            self.stems[number] = self.stems[self.numbers[forms[0]]] if forms else stem
            self.forms[stem] = (*forms, word)
            self._bytes += _FORM_BYTES
        return number

    def remove(self, word: bytes) -> None:
        number = self.numbers.pop(word)
        stem, self.stems[number] = self.stems[number], None
        self._free.append(number)
        if stem is not None:
            self._bytes -= _FORM_BYTES
            if others := tuple(form for form in self.forms.pop(stem) if form != word):
                self.forms[stem] = others

    def shrink(self) -> None:
        self.numbers, self.forms = shrunk(self.numbers), shrunk(self.forms)

    def memory_bytes(self) -> int:
        return self._bytes + _WORD_BYTES * len(self.numbers) + 8 * len(self.stems) + 4 * len(self._free)
