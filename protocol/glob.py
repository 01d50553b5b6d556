"""Redis's glob patterns: `*`, `?`, `[a-z]`, `[^x]` and backslash escapes.

A pattern is split at its stars into fixed-length segments. The first must match at the start of the text and
the last at its end. Each one in between is matched at its earliest position, because a later position can
never help the rest to match. There is no backtracking, so a pattern such as a*a*a*a*b costs at most O(pattern
length * text length), where a backtracking matcher takes exponential time.

Source: https://redis.io/docs/latest/commands/keys/. Edge cases (`[a`, `[]`, and ranges of bytes above 127,
which compare as signed) behave as in redis-server 7.0.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from starling.protocol.wildcards import has_prefix, matches_pieces

_ANY = b"[\\x00-\\xff]"
_NONE = b"(?!)"
_WILDCARD = re.compile(rb"[*?[\\]")
_SINGLE = re.compile(rb"\[\^?(?:\\.|[^\]\\]-.|[^\]])*\]?|\\.", re.DOTALL)
"""Finds the `[...]` classes and backslash escapes in a glob pattern. Each matches exactly one byte of
text.
"""
_MARKS = re.compile(rb"\?+")
_ESCAPE = re.compile(rb"\\(.)", re.DOTALL)
_SPECIAL = frozenset(b"*?[\\")
_LITERALS = re.compile(rb"(?:[^*?\[\\]|\\.|\\$)+", re.DOTALL)


@dataclass(eq=False, slots=True)
class _Segment:
    """The part of a pattern between two stars, as regular expressions, and the number of bytes it matches."""

    expressions: list[bytes] = field(default_factory=list)
    length: int = 0

    def add(self, expression: bytes, length: int) -> None:
        self.expressions.append(expression)
        self.length += length


class Glob:
    """A glob pattern, compiled lazily when it first meets a text that is long enough to match.

    A client may send a one-megabyte pattern, which takes seconds to compile.
    """

    __slots__ = ("_compiled", "_empty", "_last_length", "_length", "_pattern", "_prefix")

    def __init__(self, pattern: bytes) -> None:
        single = _SINGLE.sub(b"x", pattern)
        self._length = len(single) - single.count(b"*")
        self._pattern = pattern
        self._prefix = _prefix_of(pattern)
        self._empty = not pattern
        self._compiled: list[Any] = []
        """The segments: their text if the pattern has no special character but `*`, else expressions."""
        self._last_length = 0

    @property
    def initial(self) -> int:
        """The first byte of every text that matches, or 0 if that may vary."""
        return self._pattern[0] if self._pattern and is_plain(self._pattern[:1]) else 0

    def matches(self, text: bytes) -> bool:
        """Returns whether the whole text matches. As in Redis, `*` does not match the empty text."""
        prefix = self._prefix
        if prefix is not None:
            return has_prefix(text, prefix)
        if not text:
            return self._empty
        if len(text) < self._length:
            return False
        compiled = self._compiled or self._compile()
        if type(compiled[0]) is bytes:
            return matches_pieces(compiled, text)
        if len(compiled) == 1:
            return compiled[0].fullmatch(text) is not None
        found = compiled[0].match(text)
        for segment in compiled[1:-1]:
            if found is None:
                return False
            found = segment.search(text, found.end())
        start = len(text) - self._last_length
        return found is not None and start >= found.end() and compiled[-1].match(text, start) is not None

    def _compile(self) -> list[Any]:
        if is_plain(self._pattern.replace(b"*", b"")):
            pieces = self._pattern.split(b"*")
            self._compiled = [pieces[0], *filter(None, pieces[1:-1]), pieces[-1]][: len(pieces)]
            return self._compiled
        segments = _segments(self._pattern)
        ends = (segments[0], segments[-1])
        self._last_length = segments[-1].length
        self._compiled = [
            re.compile(b"".join(segment.expressions))
            for segment in segments
            if segment.length or segment in ends
        ]
        return self._compiled


@lru_cache(maxsize=64)
def cached_glob(pattern: bytes) -> Glob:
    return Glob(pattern)


@lru_cache(maxsize=64)
def matcher(pattern: bytes) -> Callable[[bytes], bool]:
    """Returns a cached predicate that tests a text against the pattern."""
    return Glob(pattern).matches


def is_plain(pattern: bytes) -> bool:
    """Returns whether a pattern has no special characters and so matches only itself."""
    return _SPECIAL.isdisjoint(pattern)


def covers_prefix(pattern: bytes, prefix: bytes) -> bool:
    """Returns whether the pattern matches every text that begins with `prefix`."""
    ends_open = _SINGLE.sub(b"?", pattern).endswith(b"*")
    return ends_open and (pattern == b"*" or bool(matcher(pattern)(prefix)))


def can_match_prefix(pattern: bytes, prefix: bytes) -> bool:
    """Returns whether the pattern allows a text to begin with `prefix`."""
    special = _WILDCARD.search(pattern, 0, len(prefix))
    at = len(prefix) if special is None else special.start()
    if pattern[:at] != prefix[:at]:
        return False
    for index in range(at, len(prefix)):
        single = _SINGLE.match(pattern, at)
        token = pattern[at : at + 1] if single is None else single[0]
        if token == b"*":
            return True
        if not Glob(token).matches(prefix[index : index + 1]):
            return False
        at += len(token)
    return True


def _prefix_of(pattern: bytes) -> bytes | None:
    """Returns the prefix of a `prefix*` pattern, or None. This common form needs no regular expression."""
    prefix = pattern[:-1]
    return prefix if prefix and pattern.endswith(b"*") and _SPECIAL.isdisjoint(prefix) else None


def _segments(pattern: bytes) -> list[_Segment]:
    """Splits a glob pattern at each `*`, and returns the pieces translated to regular expressions."""
    segments = [_Segment()]
    at = 0
    while at < len(pattern):
        if pattern[at] == ord("*"):
            segments.append(_Segment())
            at += 1
        elif pattern[at] == ord("?"):
            marks = _MARKS.match(pattern, at)
            assert marks is not None
            at = marks.end()
            segments[-1].add(b"%b{%d}" % (_ANY, len(marks[0])), len(marks[0]))
        elif pattern[at] == ord("["):
            expression, at = _class(pattern, at + 1)
            segments[-1].add(expression, 1)
        else:
            literals = _LITERALS.match(pattern, at)
            assert literals is not None
            at = literals.end()
            text = _ESCAPE.sub(b"\\1", literals[0])
            segments[-1].add(re.escape(text), len(text))
    return segments


def _class(pattern: bytes, at: int) -> tuple[bytes, int]:
    """Parses a character class from just after its `[`. Returns its regex and the offset after it."""
    negated = pattern[at : at + 1] == b"^"
    at += negated
    members: set[int] = set()
    while at < len(pattern) and pattern[at] != ord("]"):
        if pattern[at] == ord("\\") and at + 1 < len(pattern):
            members.add(pattern[at + 1])
            at += 2
        elif pattern[at + 1 : at + 2] == b"-" and at + 2 < len(pattern):
            members |= _range(pattern[at], pattern[at + 2])
            at += 3
        else:
            members.add(pattern[at])
            at += 1
    if negated:
        members = set(range(256)) - members
    if not members:
        return _NONE + _ANY, at + 1
    return b"[%b]" % b"".join(b"\\x%02x" % member for member in sorted(members)), at + 1


def _range(one: int, other: int) -> set[int]:
    low, high = sorted((_signed(one), _signed(other)))
    return {value % 256 for value in range(low, high + 1)}


def _signed(byte: int) -> int:
    return byte - 256 if byte > 127 else byte
