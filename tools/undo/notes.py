"""The note by which an undo tells later runs, through the archive, which writes it has taken back.

The value alone would not do, since two bad writes can have the same effect. The script that replaces some
keys first sets one of them to the note. A key that only a flush has changed needs neither.
"""

from __future__ import annotations

from collections.abc import Iterable

from starling.protocol.archiving import UNDO
from starling.tools.lib.archives.writes import Command

_PREFIX = b"starling undo of "
_FLUSH = b"flush:"


def entry(write_id: str, *, is_flush: bool = False) -> bytes:
    """Returns what to append to a row's `skipped`."""
    return b"%b%b " % (_FLUSH * is_flush, write_id.encode())


def merged(skipped: Iterable[bytes | bytearray]) -> bytes:
    return b" ".join([*sorted({*b"".join(skipped).split()}), b""])


def has_flush(skipped: bytes | bytearray) -> bool:
    return _FLUSH in skipped


def is_only_flush(skipped: bytes | bytearray) -> bool:
    return skipped.startswith(_FLUSH) and skipped.count(b" ") == 1


def encode(skipped: bytes | bytearray) -> bytes:
    return _PREFIX + skipped.replace(_FLUSH, b"")


def decode(write: list[Command]) -> list[str] | None:
    """Returns the ids in a write's note, if it has one."""
    for _, name, argv in write[:-1]:
        if name == UNDO and argv[0] == b"SET" and argv[2].startswith(_PREFIX):
            return argv[2].removeprefix(_PREFIX).decode("latin-1").split()
    return None
