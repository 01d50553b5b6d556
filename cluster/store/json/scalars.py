# cython: infer_types=True
"""Converts strings and numbers to and from their compact JSON text."""

from __future__ import annotations

import re
from json import JSONDecoder
from json.encoder import encode_basestring

from starling.cluster.store.json.scanning import (
    digits_end,
    plain_end,
    replaced,
    sliced,
)
from starling.cluster.store.values.integers import integer_text, parse_integer
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.doubles import parse_decimal

_decode = JSONDecoder().raw_decode
_PIECE_BYTES = 1 << 20
"""A longer string is decoded in pieces, between which the node answers pings."""
_CUT = re.compile(rb"(?<!\\)\\(?!u[dD][c-fC-F])|(?<=[^\\]{5})[^\\\x80-\xbf]")
"""The start of an escape other than a low surrogate, or of a character that is in no escape."""


def quoted(string: bytes) -> bytes:
    """Returns the text of a UTF-8 string. It escapes only what it must, so equal strings have equal texts."""
    if plain_end(string, 0) == len(string):
        return replaced(b'""', 1, 1, string)
    return encode_basestring(string.decode()).encode()


def unquoted(text: bytes) -> bytes:
    """Returns the UTF-8 string that a valid text stands for."""
    if plain_end(text, 1) == len(text) - 1:
        return sliced(text, 1, len(text) - 1)
    pieces, start = [], 1
    while len(text) - start > _PIECE_BYTES and (
        cut := _CUT.search(text, start + _PIECE_BYTES, len(text) - 1)
    ):
        pieces.append(_unescaped(b'"%b"' % text[start : cut.start()]))
        start = cut.start()
        handle_signals()
    return b"".join([*pieces, _unescaped(b'"' + text[start:])]) if pieces else _unescaped(text)


def _unescaped(text: bytes) -> bytes:
    string: str = _decode(text.decode())[0]
    return string.encode()


def is_integer(text: bytes) -> bool:
    """Whether the text of a number has neither a fraction nor an exponent."""
    return digits_end(text, 1) == len(text)


def number_of(text: bytes) -> int | float:
    """Returns a number for arithmetic, in which an integer beyond 64 signed bits is a double."""
    if is_integer(text):
        try:
            return parse_integer(text)
        except ValueError:
            pass
    return parse_decimal(text)


def fits_int64(number: int) -> bool:
    """Whether an integer fits 64 signed bits."""
    return -0x8000_0000_0000_0000 <= number <= 0x7FFF_FFFF_FFFF_FFFF


def number_text(number: float) -> bytes:
    """Returns the shortest text of a finite number, with an exponent only below 1e-5 and from 1e16 on."""
    if isinstance(number, int):
        return integer_text(number)
    text = repr(number)
    if "e" in text:
        digits, _, exponent = text.partition("e")
        if exponent == "-05":
            text = ("-0.0000" if number < 0 else "0.0000") + digits.lstrip("-").replace(".", "")
        else:
            text = f"{digits}e{int(exponent)}"
    return text.encode()
