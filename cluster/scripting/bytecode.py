"""Rewrites Lua 5.1 bytecode (the output of string.dump) to turn tail calls into ordinary calls.

`return redis.call(...)` is a tail call. A tail call to a Lua function discards the caller's stack frame, so
an error can no longer report the caller's line. Redis is not affected, because its script API is written in
C, but much of Starling's is written in Lua.

The rewrite has a cost: a script with more than roughly ten thousand nested tail calls overflows the stack.

Source: https://www.lua.org/source/5.1/lopcodes.h.html and lundump.c
"""

from __future__ import annotations

import sys
from struct import Struct

_HEADER_BYTES = 12
_CALL, _TAIL_CALL = 28, 29
_OPCODE_BITS = 0x3F
_INT = Struct("<i" if sys.byteorder == "little" else ">i")
_SIZE = Struct("<Q" if sys.byteorder == "little" else ">Q")
_NUMBER_BYTES = 8
_OPCODE_AT = 0 if sys.byteorder == "little" else 3
_CONSTANT_BYTES = {0: 0, 1: 1, 3: _NUMBER_BYTES}
"""The size in bytes of a constant in Lua bytecode, by type code: nil (0), boolean (1) and number (3). Strings
(4) are length-prefixed.
"""


def without_tail_calls(code: bytes) -> bytes:
    """Returns the bytecode with every TAILCALL instruction replaced by CALL."""
    changed = bytearray(code)
    _function(changed, _HEADER_BYTES)
    return bytes(changed)


def _function(code: bytearray, at: int) -> int:
    """Replaces the tail calls in the Lua function that starts at byte offset `at`, and in its nested
    functions. Returns the offset of the function's end.
    """
    at = _text(code, at) + 2 * _INT.size + 4  # skip the source name, line range and four count bytes
    count, at = _count(code, at)
    for index in range(at + _OPCODE_AT, at + 4 * count, 4):
        if code[index] & _OPCODE_BITS == _TAIL_CALL:
            code[index] += _CALL - _TAIL_CALL
    at = _constants(code, at + 4 * count)
    count, at = _count(code, at)
    for _ in range(count):
        at = _function(code, at)
    return _debug_information(code, at)


def _constants(code: bytearray, at: int) -> int:
    count, at = _count(code, at)
    for _ in range(count):
        kind, at = code[at], at + 1
        at = _text(code, at) if kind == 4 else at + _CONSTANT_BYTES[kind]
    return at


def _debug_information(code: bytearray, at: int) -> int:
    lines, at = _count(code, at)
    variables, at = _count(code, at + lines * _INT.size)
    for _ in range(variables):
        at = _text(code, at) + 2 * _INT.size
    outer_names, at = _count(code, at)
    for _ in range(outer_names):
        at = _text(code, at)
    return at


def _count(code: bytearray, at: int) -> tuple[int, int]:
    return _INT.unpack_from(code, at)[0], at + _INT.size


def _text(code: bytearray, at: int) -> int:
    return at + _SIZE.size + int(_SIZE.unpack_from(code, at)[0])
