"""Finds the words that match a pattern in a sorted list. Wildcards and distances count characters."""

from __future__ import annotations

import re
from bisect import bisect_left
from typing import Any

from starling.cluster.search.query.tree import Pattern
from starling.cluster.spec.errors import CommandError

MAX_FUZZY_CHARACTERS = 60
"""The states of a fuzzy match then fit 64 bits."""

_MAX_READ_BYTES = 8 * MAX_FUZZY_CHARACTERS

MAX_WILDCARD_BYTES = 1024

_WILDCARD_PART = re.compile(rb"(?s)\\.|.")
_CHARACTER = rb".[\x80-\xbf]*+"


class Matcher:
    def __init__(self, pattern: Pattern) -> None:
        self._kind, self._text, self._distance = pattern.kind, pattern.text, pattern.distance
        self.prefix = pattern.text if pattern.kind == "prefix" else b""
        """What every match starts with."""
        self._fits: Any = None
        self._masks: dict[str, int] = {}
        """For each character of a fuzzy word, a bit for each of its positions, counted from 1."""
        self._next_letters: list[bytes] = []
        """By ASCII letter, the next one of a fuzzy word. If one fails at a position, only those can fit."""
        self._goal = 1
        """The bit of the last position."""
        if pattern.kind == "wildcard":
            self._compile_wildcard()
        elif pattern.kind == "fuzzy":
            for character in pattern.text.decode("utf-8", "surrogateescape"):
                self._goal <<= 1
                if self._goal >> MAX_FUZZY_CHARACTERS > 1:
                    raise CommandError(f"ERR A fuzzy term can have at most {MAX_FUZZY_CHARACTERS} characters")
                self._masks[character] = self._masks.get(character, 0) | self._goal
            for letter in sorted({min(each, 0x80) for each in pattern.text} | {0x80}):
                self._next_letters += [bytes([letter])] * (letter - len(self._next_letters))

    def _compile_wildcard(self) -> None:
        if len(self._text) > MAX_WILDCARD_BYTES:
            raise CommandError(f"ERR A wildcard pattern can have at most {MAX_WILDCARD_BYTES} bytes")
        runs, is_literal = [b""], True
        for part in _WILDCARD_PART.findall(self._text):
            is_literal = is_literal and part not in (b"*", b"?")
            if is_literal:
                self.prefix += part[-1:]
            if part == b"*":
                runs.append(b"")
            else:
                runs[-1] += _CHARACTER if part == b"?" else re.escape(part[-1:])
        runs[-1] += rb"\Z"
        # The first fit of each run is as good as any, and atomic groups prevent exponential backtracking.
        rest = b"".join([b"(?>.*?" + run + b")" for run in runs[1:]])
        self._fits = re.compile(runs[0] + rest, re.DOTALL).match
        re.purge()  # Its cache would keep hundreds of patterns, at the expense of keys.

    def among(self, words: list[bytes]) -> list[bytes]:
        """Returns the matches among sorted words that have the prefix."""
        text = self._text
        if self._kind == "prefix":
            return words
        if self._kind == "suffix":
            return [word for word in words if word.endswith(text)]
        if self._kind == "infix":
            return [word for word in words if word.find(text) >= 0]
        if self._kind == "wildcard":
            return list(filter(self._fits, words))
        found, at = [], 0
        while at < len(words):
            word = words[at]
            at += 1
            read = self._read(word[:_MAX_READ_BYTES].decode("utf-8", "surrogateescape"))
            if read < 0 and word:
                found.append(word)
            elif read > 0 and at < len(words):
                hopeless = word[:read]
                if hopeless.isascii():
                    at = bisect_left(words, hopeless[:-1] + self._next_letters[hopeless[-1]], at)
        return found

    def _read(self, word: str) -> int:
        """Returns -1 if the word is near enough. Otherwise returns the length of a prefix that no match has,
        or 0.

        This is Wu and Manber's automaton. Bit i of a row says that the characters so far are within so many
        edits of the pattern's first i. The last row allows the whole distance.
        """
        last = (2 << self._distance) - 1
        first, second, third, count = last >> 3, last >> 2, last >> 1, 0
        for character in word:
            mask = self._masks.get(character, 0)
            new_first = first << 1 & mask
            new_second = second << 1 & mask | first | (first | new_first) << 1
            new_third = third << 1 & mask | second | (second | new_second) << 1
            last = last << 1 & mask | third | (third | new_third) << 1
            first, second, third, count = new_first, new_second, new_third, count + 1
            if not last & (2 * self._goal - 1):
                return count
        return -1 if last & self._goal else 0
