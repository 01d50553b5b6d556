"""The quick reader for commands whose every byte is counted: a primary's, and append only files."""

from __future__ import annotations

from starling.protocol.resp.fast_reader import read_plain

_OLD_BYTES_MAX = 1 << 14
"""A longer beginning of a command is not looked at again with each further piece."""
_AHEAD_BYTES_MAX = 1 << 18


def read_ahead(buffer: bytearray, new_bytes: int) -> list[list[bytes]]:
    """Some of the plain commands with which a buffer begins, the first one last; `new_bytes` have just been
    appended. Each stands there exactly as encode_command() writes it."""
    found: list[list[bytes]] = []
    if len(buffer) - new_bytes <= _OLD_BYTES_MAX:
        read_plain(buffer[:_AHEAD_BYTES_MAX], 0, found)
        found.reverse()
    return found
