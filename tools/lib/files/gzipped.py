"""Reads a file that may be gzipped, whatever its name."""

from __future__ import annotations

import gzip
import zlib
from collections.abc import Generator
from pathlib import Path

_MAGIC = b"\x1f\x8b"


class DamagedGzipError(Exception):
    """A gzip file cannot be decompressed to its end. The message gives the reason."""


def is_gzipped(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(len(_MAGIC)) == _MAGIC


def read_chunks(path: Path, chunk_bytes: int) -> Generator[bytes]:
    """Yields the file's content, decompressed if necessary. Raises DamagedGzipError or OSError."""
    try:
        with gzip.open(path) if is_gzipped(path) else path.open("rb") as file:
            while chunk := file.read(chunk_bytes):
                yield chunk
    except EOFError:
        raise DamagedGzipError("the gzip file is truncated") from None
    except (gzip.BadGzipFile, zlib.error) as error:
        raise DamagedGzipError(f"the gzip file is damaged ({error})") from None
