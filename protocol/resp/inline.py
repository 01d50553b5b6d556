r"""Splits an inline command (a plain text line, as typed into telnet) into arguments, by Redis's quoting
rules.

Double quotes support the escapes \n \r \t \a \b and \xHH, and single quotes only \'. A closing quote must be
followed by a space or the end of the line.
"""

from __future__ import annotations

import re
from typing import Final

_WHITESPACE: Final = b" \t\n\v\f\r"
_ARG_PART: Final = re.compile(
    rb'"((?:[^"\\]|\\.)*)"(?=[ \t\n\v\f\r]|\Z)'
    rb"|'((?:[^'\\]|\\.)*)'(?=[ \t\n\v\f\r]|\Z)"
    rb"|([^ \t\n\v\f\r\"']+)",
    re.DOTALL,
)
_DOUBLE_ESCAPE: Final = re.compile(rb"\\(?:x([0-9a-fA-F]{2})|(.))", re.DOTALL)
_CONTROL: Final = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"a": b"\a", b"b": b"\b"}


def split_args(line: bytes) -> list[bytes] | None:
    """Returns the arguments on a line, or None if its quotes are unbalanced."""
    args: list[bytes] = []
    position, end = 0, len(line)
    while position < end:
        if line[position] in _WHITESPACE:
            position += 1
            continue
        arg = bytearray()
        while position < end and line[position] not in _WHITESPACE:
            part = _ARG_PART.match(line, position)
            if part is None:
                return None
            arg += _unquoted(part)
            position = part.end()
        args.append(bytes(arg))
    return args


def _unquoted(part: re.Match[bytes]) -> bytes:
    double, single, bare = part.groups()
    if double is not None:
        return _DOUBLE_ESCAPE.sub(_unescape, double)
    if single is not None:
        return single.replace(b"\\'", b"'")
    return bare


def _unescape(escape: re.Match[bytes]) -> bytes:
    digits, character = escape.groups()
    return bytes([int(digits, 16)]) if digits else _CONTROL.get(character, character)
