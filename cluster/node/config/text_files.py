"""Decodes the text files that people write for a node: config files, ACL files and password files."""

from __future__ import annotations

import codecs
from glob import glob, has_magic
from pathlib import Path

_FILE_BYTES_MAX = 64 << 20
_WIDE_ENCODINGS = (
    # UTF-32 comes first, because its little-endian mark begins with that of UTF-16.
    ((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE), "utf-32"),
    ((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE), "utf-16"),
)


class NotTextError(OSError):
    """A file cannot be read as text. It is an OSError, so that callers report it as an unreadable file."""

    def __init__(self, reason: str, advice: str = "; save it as UTF-8") -> None:
        super().__init__(0, reason + advice)


def matching_paths(pattern: str) -> list[str]:
    """Returns one path, or all that match a glob pattern, which may be none."""
    is_pattern = has_magic(pattern) and not Path(pattern).exists()
    return sorted(glob(pattern)) if is_pattern else [pattern]  # noqa: PTH207 - may be absolute


def read_text_file(path: str | Path) -> str:
    """Returns a file's text as decode_text() does. Raises NotTextError, also for a huge file, or OSError."""
    with Path(path).open("rb") as file:
        data = file.read(_FILE_BYTES_MAX + 1)
    if len(data) > _FILE_BYTES_MAX:
        raise NotTextError(f"the file is larger than {_FILE_BYTES_MAX >> 20} MB", advice="")
    return decode_text(data)


def decode_text(data: bytes) -> str:
    """Returns a file's text, without a byte-order mark. Raises NotTextError.

    As in Redis, values are byte strings, so bytes that are not UTF-8, such as Latin-1, are kept as they are.
    UTF-16, which Windows PowerShell writes by default, is converted to UTF-8.
    """
    for marks, encoding in _WIDE_ENCODINGS:
        if data.startswith(marks):
            try:
                data = data.decode(encoding).encode()
            except UnicodeDecodeError:
                raise NotTextError(f"the file is not valid {encoding.upper()}") from None
    if b"\0" in data:
        raise NotTextError("the file contains null bytes, as binary and UTF-16 files do")
    if b"\n" not in data:
        data = data.replace(b"\r", b"\n")  # Otherwise a leading comment would hide the whole file.
    # Files that were joined with `cat` have a mark at the start of later lines too.
    return data.decode(errors="surrogateescape").removeprefix("\ufeff").replace("\n\ufeff", "\n")
