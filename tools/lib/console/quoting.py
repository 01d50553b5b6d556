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
_NAMES = {r"\x07": r"\a", r"\x08": r"\b"}


def _joined(commands: Iterable[Iterable[bytes]]) -> bytes:
    return _LINE.encode().join(map(_ARGUMENT.encode().join, commands))


def _escaped(data: bytes) -> str:
    text = data.decode("latin-1").encode("unicode_escape").decode().replace('"', r"\"")
    if any(each in text for each in _NAMES):
        text = _BY_NAME.sub(lambda found: _NAMES.get(found[0], found[0]), text)
    return text


def quoted(value: bytes) -> str:
    return f'"{_escaped(value)}"'


def quoted_lines(start: str, commands: Iterable[Iterable[bytes]]) -> str:
    """Returns a line for each command, which begins with `start`."""
    text = _escaped(_joined(commands)).replace(_ARGUMENT, '" "').replace(_LINE, f'"\n{start}"')
    return f'{start}"{text}"\n'


def json_lines(members: str, commands: Iterable[Iterable[bytes]]) -> str:
    """Returns an object for each command, after these members. An invalid UTF-8 byte XX becomes \\udcXX."""
    start = f'{{{members}, "command": ['
    text = json.dumps(_joined(commands).decode(errors="surrogateescape"))
    return start + text.replace(_ARGUMENT, '", "').replace(_LINE, f'"]}}\n{start}"') + "]}\n"
