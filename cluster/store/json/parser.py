# cython: infer_types=True
"""Validates JSON, and rewrites it as the compact text that a document stores.

Compact text has no whitespace, needless escapes or repeated names, and its numbers are written as Redis
prints them. No Python value is built, and input that is already compact is not even copied. The errors are
Redis's.
"""

from __future__ import annotations

from math import isinf

from starling.cluster.spec.errors import CommandError
from starling.cluster.store.json.output import Output
from starling.cluster.store.json.scalars import number_text, quoted, unquoted
from starling.cluster.store.json.scanning import (
    byte_at,
    digits_end,
    fingerprint,
    item_end,
    plain_end,
    sliced,
    string_end,
    terminated,
)
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.doubles import parse_decimal

DEPTH_MAX = 127
"""How many arrays and objects a client may nest. With the innermost value, that makes 128 levels."""
STORED_DEPTH_MAX = 255
"""The limit for data that another server has accepted. RedisJSON 2.8 checks values, but not whole documents.
"""


def check_utf8(text: bytes) -> None:
    """Raises CommandError unless the text is valid UTF-8."""
    if not text.isascii():
        try:
            text.decode()
        except UnicodeDecodeError:
            raise CommandError("Couldn't parse as UTF-8 string") from None


def parse(source: bytes, depth_max: int, is_strict: bool) -> Parsed:
    """Parses one value, or raises CommandError.

    Redis ignores whatever follows a value that it stores. For an operand, such as an increment, it
    `is_strict`: it refuses trailing characters, and its errors start with ERR.
    """
    check_utf8(source)
    parsed = Parsed.__new__(Parsed)
    parsed.read(source, depth_max, is_strict)
    return parsed


class Parsed:
    """A value's compact `text`, and the `depth` of its arrays and objects.

    The private methods take the offset at which something starts, and return the offset after it. The output
    so far is `_out`, followed by the source from `_copied` on. `_data` is the source with a final 0, which
    ends every loop. The compiled build does not check its bounds.
    """

    def read(self, source: bytes, depth_max: int, is_strict: bool) -> None:
        """Sets all attributes, for parse()."""
        self._source, self._depth_max, self._is_strict = source, depth_max, is_strict
        data = terminated(source)
        self._data = data
        self._out = Output(len(source))
        self._copied = self._values = self.depth = 0
        end = self._value(self._space(0), 0)
        if is_strict and end < len(source) and (rest := source[end:].lstrip(b" \t\r\n")):
            raise self._error("trailing characters", len(source) - len(rest), "")
        if self._copied or end < len(source):
            self._replace(end, end, b"")
            self.text = self._out.take(0)
        else:
            self.text = source

    def _error(self, message: str, at: int, within: str) -> CommandError:
        """Returns the error for the byte at `at`, or for the end of the input `within` something."""
        source = self._source
        if at >= len(source):
            message, at = f"EOF while parsing {within}", len(source) - 1
        line, column = source.count(b"\n", 0, at + 1) + 1, at - source.rfind(b"\n", 0, at + 1)
        return CommandError(f"{'ERR ' if self._is_strict else ''}{message} at line {line} column {column}")

    def _replace(self, start: int, end: int, new: bytes) -> None:
        self._out.add_slice(self._source, self._copied, start)
        if new:
            self._out.add(new)
        self._copied = end

    def _space(self, start: int) -> int:
        at = start
        while (byte := self._data[at]) <= ord(" ") and byte in (0x20, 0x09, 0x0A, 0x0D):
            at += 1
        if at > start:
            self._replace(start, at, b"")
        return at

    def _value(self, at: int, depth: int) -> int:
        self._values += 1
        if not self._values & 0xFFF:
            handle_signals()
        byte = self._data[at]
        if byte == ord('"'):
            return self._string(at)
        if ord("0") <= byte <= ord("9") or byte == ord("-"):
            return self._number(at)
        if byte == ord("[") or byte == ord("{"):
            if depth == self._depth_max:
                raise self._error("recursion limit exceeded", at, "")
            self.depth = max(self.depth, depth + 1)
            return self._array(at, depth + 1) if byte == ord("[") else self._object(at, depth + 1)
        word = b"true" if byte == ord("t") else b"false" if byte == ord("f") else b"null"
        for index in range(len(word)):
            if self._data[at + index] != byte_at(word, index):
                raise self._error("expected ident" if index else "expected value", at + index, "a value")
        return at + len(word)

    def _array(self, at: int, depth: int) -> int:
        at = self._space(at + 1)
        if at == len(self._source):
            raise self._error("", at, "a list")
        while self._data[at] != ord("]"):
            at = self._comma(self._value(at, depth), ord("]"), "a list")
        return at + 1

    def _comma(self, at: int, closing: int, within: str) -> int:
        """Returns the offset of the next item, or of the closing bracket."""
        at = self._space(at)
        if self._data[at] == closing:
            return at
        if self._data[at] != ord(","):
            raise self._error(f"expected `,` or `{chr(closing)}`", at, within)
        at = self._space(at + 1)
        if self._data[at] == closing or at == len(self._source):
            raise self._error("trailing comma", at, "a value")
        return at

    def _object(self, at: int, depth: int) -> int:
        source, count, may_repeat = self._source, 0, False
        # Most objects are small, and comparing fingerprints is then much cheaper than a set.
        fingerprints = [0] * 16
        later_names: set[bytes] | None = None
        out_start = self._out.size + at - self._copied
        at = self._space(at + 1)
        while self._data[at] != ord("}"):
            if self._data[at] != ord('"'):
                raise self._error("key must be a string", at, "an object")
            end = self._string(at)
            name = quoted(unquoted(source[at:end])) if self._copied > at else None
            code = fingerprint(source, at, end) if name is None else fingerprint(name, 0, len(name))
            for index in range(min(count, 16)):
                may_repeat = may_repeat or fingerprints[index] == code
            if count < 16:
                fingerprints[count] = code
            else:
                later_names = later_names or set()
                later_names.add(name or sliced(source, at, end))
            count += 1
            at = self._space(end)
            if self._data[at] != ord(":"):
                raise self._error("expected `:`", at, "an object")
            at = self._comma(self._value(self._space(at + 1), depth), ord("}"), "an object")
        if may_repeat or (later_names and 16 + len(later_names) < count):
            self._replace(at + 1, at + 1, b"")
            self._out.add(_without_repeated_names(self._out.take(out_start)))
        return at + 1

    def _string(self, start: int) -> int:
        source = self._source
        at = plain_end(source, start + 1)
        while self._data[at] == ord("\\"):
            byte = self._data[at + 1]
            if byte not in b'"\\bfnrt/u':
                raise self._error("invalid escape", at + 1, "a string")
            if byte == ord("/"):
                self._replace(at, at + 1, b"")
            at = plain_end(source, self._unicode_escape(at) if byte == ord("u") else at + 2)
        if self._data[at] != ord('"'):
            raise self._error(
                "control character (\\u0000-\\u001F) found while parsing a string", at, "a string"
            )
        return at + 1

    def _unicode_escape(self, start: int) -> int:
        code, at = self._hexadecimal(start + 2), start + 6
        is_valid = code & 0xFC00 != 0xDC00
        if code & 0xFC00 == 0xD800:
            for index in range(2):
                if self._data[at + index] != byte_at(b"\\u", index):
                    raise self._error("unexpected end of hex escape", at + index, "a string")
            low = self._hexadecimal(at + 2)
            is_valid, code = low & 0xFC00 == 0xDC00, 0x10000 + (code & 0x3FF) * 0x400 + (low & 0x3FF)
            at += 6
        if not is_valid:
            raise self._error("lone leading surrogate in hex escape", at - 1, "")
        if code < 0x20 or code == ord('"') or code == ord("\\"):
            self._replace(start, at, quoted(bytes((code,)))[1:-1])
        else:
            self._replace(start, at, b"")
            self._out.add_character(code)
        return at

    def _hexadecimal(self, start: int) -> int:
        """Returns the value of four digits."""
        if start + 4 > len(self._source):
            raise self._error("", start + 4, "a string")
        number = 0
        for at in range(start, start + 4):
            byte = self._data[at]
            if byte not in b"0123456789abcdefABCDEF":
                raise self._error("invalid escape", at, "")
            number = number * 16 + (byte & 15) + (9 if byte > ord("9") else 0)
        return number

    def _digits(self, at: int) -> int:
        end = digits_end(self._source, at)
        if end == at:
            raise self._error("invalid number", at, "a value")
        return end

    def _number(self, start: int) -> int:
        source = self._source
        first = start + 1 if self._data[start] == ord("-") else start
        point = self._digits(first)
        if self._data[first] == ord("0") and point > first + 1:
            raise self._error("invalid number", first + 1, "")
        end = self._digits(point + 1) if self._data[point] == ord(".") else point
        if self._data[end] | 0x20 == ord("e"):
            sign = self._data[end + 1]
            end = self._digits(end + 2 if sign == ord("+") or sign == ord("-") else end + 1)
        elif _is_integer(source, start, end) if end == point else _is_plain_double(source, first, point, end):
            return end
        number = parse_decimal(sliced(source, start, end))
        if isinf(number):
            raise self._error("number out of range", end - 1, "")
        self._replace(start, end, number_text(number))
        return end


def _is_integer(source: bytes, start: int, end: int) -> bool:
    """Whether digits with an optional sign fit 64 bits, signed or unsigned. -0 is a double."""
    if end - start == 20:
        return -0x8000_0000_0000_0000 <= int(source[start:end]) <= 0xFFFF_FFFF_FFFF_FFFF
    return end - start < 20 and (byte_at(source, start) != ord("-") or byte_at(source, start + 1) != ord("0"))


def _is_plain_double(source: bytes, first: int, point: int, end: int) -> bool:
    """Whether a decimal fraction can be kept as it is.

    With 16 or 17 digits, it may not be the shortest text of its double. Most clients send the shortest, and
    checking that would make a vector twenty times as slow to parse.
    """
    if point - first > 15 or (byte_at(source, end - 1) == ord("0") and end > point + 2):
        return False
    if byte_at(source, first) != ord("0"):
        return end - first - 1 <= 17
    significant = point + 1
    while byte_at(source, significant) == ord("0"):
        significant += 1
    return significant - point <= 5 and end - significant <= 17


def _without_repeated_names(text: bytes) -> bytes:
    """Returns an object in which each name has its first position and its last value."""
    members, at = {}, 1
    while at < len(text):
        end = item_end(text, at)
        members[text[at : string_end(text, at)]] = text[at:end]
        at = end + 1
    return b"{" + b",".join(members.values()) + b"}"
