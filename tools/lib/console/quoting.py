"""Prints many commands at once, quoted as redis-cli does or as JSON.

It joins all arguments with random separators, and escapes the whole text in one call, which is several times
as fast as a call for each argument.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from secrets import token_hex

_ARGUMENT, _LINE = (f"<{token_hex(8)}>" for _ in range(2))
_BY_NAME = re.compile(r"\\\\|\\x0[78]")
_IS_PLAIN = re.compile(rb"[ !#-\[\]-~]*").fullmatch
_NAMES = {r"\x07": r"\a", r"\x08": r"\b"}


def _joined(commands: Iterable[Iterable[bytes]]) -> bytes:
    return _LINE.encode().join(map(_ARGUMENT.encode().join, commands))


def _escaped(data: bytes) -> str:
    text = data.decode("latin-1").encode("unicode_escape").decode().replace('"', r"\"")
    if any(each in text for each in _NAMES):
        text = _BY_NAME.sub(lambda found: _NAMES.get(found[0], found[0]), text)
    return text


def quoted(value: bytes) -> str:
    return f'"{value.decode() if _IS_PLAIN(value) else _escaped(value)}"'


def quoted_commands(commands: Iterable[Iterable[bytes]]) -> list[str]:
    """Returns each command with its arguments in quotes, but without the outermost two quotes."""
    return _escaped(_joined(commands)).replace(_ARGUMENT, '" "').split(_LINE)


def json_commands(commands: Iterable[Iterable[bytes]]) -> list[str]:
    """Like quoted_commands(), for a JSON array. An invalid UTF-8 byte XX becomes \\udcXX."""
    text = json.dumps(_joined(commands).decode(errors="surrogateescape"))
    return text[1:-1].replace(_ARGUMENT, '", "').split(_LINE)
