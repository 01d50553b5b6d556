# cython: infer_types=True
"""Parses JSONPath as RedisJSON 2.8 does, with its error messages. docs/reference/json.md has the grammar."""

from __future__ import annotations

from typing import TypeAlias

from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.parser import check_utf8
from starling.cluster.store.json.scalars import quoted, unquoted
from starling.cluster.store.json.scanning import (
    byte_at,
    digits_end,
    replaced,
    sliced,
)

_BYTES_MAX = 65536
_NESTING_MAX = 32
"""The limit on filters and parentheses inside each other, which the parser and the evaluation recurse into.
"""

_OPERATORS = (b"==", b"!=", b">=", b"<=", b"=~", b">", b"<")
_A_NAME = "<string>, '*'"
_A_SLICE = "['start:end:steps']"
_A_NUMBER = "'<number>'"
_STRINGS = "'<string>[,<string>,...]'"
_AN_OPERATOR = "ge, gt, le, lt, eq, ne, re, and, or"


class InvalidPath(CommandError):
    """A syntax error. Some commands treat such a path as one that matches nothing."""


class Path:
    """A parsed path. `text` starts with `$`, even if the request had a path that `is_legacy`.

    If the path `may_overlap`, it can match a value twice, or together with a value inside it. It
    `is_portable` if a write to it has the same effect in every version of RedisJSON. In 2.8, that is not so
    for filters, escapes, and names with a leading space. Nor is it for a negative index in a path with
    several matches, since it may lie before the start of one array, where RedisJSON finds the first element.
    """

    __slots__ = ("is_legacy", "is_portable", "may_overlap", "steps", "text")

    is_legacy: bool
    is_portable: bool
    may_overlap: bool
    steps: list[Step]
    text: bytes


class Query:
    """A path in a filter. It starts at the filtered value (`@`) or at the root (`$`)."""

    __slots__ = ("is_relative", "steps")

    def __init__(self, steps: list[Step], is_relative: bool) -> None:
        self.steps, self.is_relative = steps, is_relative


class Comparison:
    """Two terms, each a query or JSON text. Without an operator, it tests that the left one exists."""

    __slots__ = ("left", "operator", "right")

    def __init__(self, left: Query | bytes, operator: bytes, right: Query | bytes) -> None:
        self.left, self.operator, self.right = left, operator, right


class Filter:
    """A condition that holds if all the tests of one alternative do."""

    __slots__ = ("alternatives", "comparisons")

    def __init__(self, alternatives: list[list[Comparison | Filter]]) -> None:
        self.alternatives = alternatives
        self.comparisons: int = 0
        for tests in alternatives:
            for test in tests:
                self.comparisons += test.comparisons if isinstance(test, Filter) else 1


Step: TypeAlias = "bytes | int | list[bytes | int] | slice | Filter | str"
"""A name in JSON's quotes, an index, a union of either, a slice, a filter, "*" or ".."."""


def is_legacy(text: bytes) -> bool:
    """Whether a path has the syntax of RedisJSON 1, for which commands return one result instead of all."""
    return byte_at(text, 0) != ord("$") or byte_at(text, 1) not in (-1, ord("."), ord("["))


def is_root(text: bytes) -> bool:
    return len(text) == 1 and byte_at(text, 0) in b"$."


def parse_path(text: bytes, is_limited: bool = True) -> Path:
    """Raises InvalidPath for a syntax error, and another CommandError beyond a limit."""
    if len(text) > _BYTES_MAX and is_limited:
        raise CommandError(f"ERR the JSON path is longer than {_BYTES_MAX} bytes")
    check_utf8(text)
    path = Path.__new__(Path)
    path.is_legacy = is_legacy(text)
    if path.is_legacy:
        text = (
            b"$" if is_root(text) else replaced(text, 0, 0, b"$" if byte_at(text, 0) == ord(".") else b"$.")
        )
    path.text, path.is_portable, path.may_overlap = text, True, False
    parser = _Parser.__new__(_Parser)
    parser.read(path)
    return path


def portable_path(location: tuple[bytes | int, ...]) -> bytes | None:
    """Returns a portable path to one value, or None if there is none."""
    text = b"$"
    for key in location:
        if not isinstance(key, bytes):
            text += b"[%d]" % key
            continue
        name = unquoted(key)
        quote = b"'" if ord('"') in name else b'"'
        if name.startswith(b" ") or ord("\\") in name or quote[0] in name:
            return None
        text += b"[" + quote + name + quote + b"]"
    return text if len(text) <= _BYTES_MAX else None


class _Parser:
    """A recursive-descent parser that never goes back. `_wanted` names what else could follow a filter's
    term.
    """

    def read(self, path: Path) -> None:
        self._path, self._text, self._at, self._nesting, self._wanted = path, path.text, 1, 0, ""
        self._has_negative = False
        path.steps = self._steps()
        if self._peek() >= 0:
            raise self._error("EOI, '..'", self._at)
        if self._has_negative:
            for step in path.steps:
                path.is_portable = path.is_portable and isinstance(step, (bytes, int))

    def _error(self, expected: str, at: int) -> InvalidPath:
        text = self._text.replace(b"\r", b" ").replace(b"\n", b" ")
        marked = text[:at] + b" ---->>>> " + text[at:] if at < len(text) else text + b" <<<<----"
        message = b'Error occurred on position %d, "%b", expected one of the following: %b.'
        return InvalidPath(message % (at, marked, expected.encode()))

    def _peek(self) -> int:
        while (byte := byte_at(self._text, self._at)) == ord(" "):
            self._at += 1
        return byte

    def _takes(self, token: bytes) -> bool:
        if self._peek() != byte_at(token, 0) or not self._text.startswith(token, self._at):
            return False
        self._at += len(token)
        return True

    def _steps(self) -> list[Step]:
        steps: list[Step] = []
        while True:
            has_dot = self._takes(b".")
            if has_dot and byte_at(self._text, self._at) == ord("."):
                self._at += 1
                self._path.may_overlap = True
                steps.append("..")
            if self._takes(b"["):
                steps.append(self._bracket())
            elif (has_dot or not steps) and (step := self._bare_step()) is not None:
                steps.append(step)
            elif has_dot:
                raise self._error(_A_NAME, self._at)
            else:
                return steps

    def _bare_step(self) -> Step | None:
        if self._takes(b"*"):
            return "*"
        start = self._at
        while True:
            byte = byte_at(self._text, self._at)
            if not (ord("a") <= byte | 0x20 <= ord("z") or (byte > 0 and byte in b"0123456789#$%+-/:^_`~")):
                return quoted(sliced(self._text, start, self._at)) if self._at > start else None
            self._at += 1

    def _bracket(self) -> Step:
        if self._takes(b"?"):
            return self._filter(b"]")
        start = self._at
        if self._takes(b"*"):
            if not self._takes(b"]"):
                raise self._error(f"{_STRINGS}, {_A_NUMBER}, {_A_SLICE}", start)
            return "*"
        key: bytes | int | None = self._string()
        has_names = key is not None
        if not has_names:
            key = self._integer()
            if self._takes(b":"):
                return self._slice(key, start)
        if key is None:
            raise self._error(f"{_STRINGS}, {_A_NUMBER}, {_A_SLICE}, '*'", start)
        if self._takes(b"]"):
            return key
        keys = [key]
        while self._takes(b","):
            key = self._string() if has_names else self._integer()
            if key is None:
                break
            keys.append(key)
        if key is None and not has_names:
            raise self._error(_A_NUMBER, self._at)
        if key is None or not self._takes(b"]"):
            raise self._error(f"{_A_NUMBER}, {_A_SLICE}" if has_names else _A_SLICE, start)
        self._path.may_overlap = True
        return keys

    def _slice(self, first: int | None, start: int) -> slice:
        stop, step = self._integer(), None
        wanted = _A_NUMBER if stop is None else ""
        if self._takes(b":"):
            step = self._integer() if self._peek() > ord("0") else None
            wanted = "pos_number" if step is None else ""
        if not self._takes(b"]"):
            raise self._error(wanted or "EOI, '..'", self._at if wanted else self._text.rfind(b"[", 0, start))
        return slice(first, stop, step)

    def _integer_end(self) -> int:
        """Returns the end of the integer that comes next, or the current offset if none does."""
        first = int(self._peek() == ord("-"))
        first += self._at
        end = first + 1 if byte_at(self._text, first) == ord("0") else digits_end(self._text, first)
        return end if end > first else self._at

    def _integer(self) -> int | None:
        end = self._integer_end()
        start, self._at = self._at, end
        self._has_negative = self._has_negative or byte_at(self._text, start) == ord("-")
        # No array is as long as 18 digits say, so more digits make no difference.
        return int(sliced(self._text, start, min(end, start + 18))) if end > start else None

    def _string(self) -> bytes | None:
        """Returns the JSON text of the next string. Only its quote and the backslash have escapes."""
        quote, text = self._peek(), self._text
        if quote != ord('"') and quote != ord("'"):
            return None
        pieces, start = [], self._at + 1
        if byte_at(text, start) == ord(" "):
            self._path.is_portable = False
        at = start
        while (byte := byte_at(text, at)) != quote:
            if byte == ord("\\") and byte_at(text, at + 1) in (quote, byte):
                pieces.append(text[start:at])
                start = at = at + 1
            elif byte < 0 or byte == ord("\\"):
                return None
            at += 1
        pieces.append(text[start:at])
        if len(pieces) > 1:
            self._path.is_portable = False
        self._at = at + 1
        return quoted(b"".join(pieces))

    def _filter(self, closing: bytes) -> Filter:
        self._nesting += 1
        self._path.is_portable = False
        if self._nesting > _NESTING_MAX:
            raise CommandError(f"ERR the JSON path nests more than {_NESTING_MAX} filters and parentheses")
        alternatives = [[self._test()]]
        while not self._takes(closing):
            if self._takes(b"||"):
                alternatives.append([])
            elif not self._takes(b"&&"):
                raise self._error(self._wanted, self._at)
            alternatives[-1].append(self._test())
        self._nesting -= 1
        self._wanted = "and, or"
        return Filter(alternatives)

    def _test(self) -> Comparison | Filter:
        if self._takes(b"("):
            return self._filter(b")")
        left = self._term("single_filter", _AN_OPERATOR)
        for operator in _OPERATORS:
            if self._takes(operator):
                terms = "decimal, from_current, from_root, boolean_true, boolean_false, null"
                return Comparison(left, operator, self._term(terms, "and, or"))
        return Comparison(left, b"", b"")

    def _term(self, expected: str, wanted: str) -> Query | bytes:
        is_relative = self._takes(b"@")
        if is_relative or self._takes(b"$"):
            steps = self._steps()
            self._wanted = wanted + (", '..'" if steps else ", root")
            return Query(steps, is_relative)
        self._wanted = wanted
        text, start, end = self._text, self._at, self._integer_end()
        if end > start:
            has_fraction = byte_at(text, end) == ord(".") and digits_end(text, end + 1) > end + 1
            self._at = digits_end(text, end + 1) if has_fraction else end
            return text[start : self._at]
        for word in (b"true", b"false", b"null"):
            if self._takes(word):
                return word
        string = self._string()
        if string is None:
            raise self._error(expected, start)
        return string
