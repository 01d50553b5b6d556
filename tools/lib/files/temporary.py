"""Explains the failures of temporary files, which have no name that an error could show."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import IO
lazy import sqlite3

from starling.tools.lib.errors import AdminError


class TemporarySpaceError(AdminError):
    """A temporary file cannot be created or written."""

    def __init__(self, what: str, folder: str, reason: object) -> None:
        super().__init__(
            f"cannot keep {what} in the temporary folder {folder}: {reason}. "
            "Free some space there, or set TMPDIR to a folder with more"
        )


@contextmanager
def temporary_space(what: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        # gettempdir() itself fails if all its candidates are full.
        folder = tempfile.tempdir or os.environ.get("TMPDIR", "/tmp")
        raise TemporarySpaceError(what, folder, error.strerror or error) from error


@contextmanager
def sqlite_space(what: str) -> Iterator[None]:
    """SQLite has another order of preference for its folder than the tempfile module."""
    try:
        yield
    except sqlite3.Error as error:
        folders = (os.environ.get("SQLITE_TMPDIR"), os.environ.get("TMPDIR"), "/var/tmp", "/usr/tmp", "/tmp")
        folder = next((each for each in folders if each and os.access(each, os.W_OK | os.X_OK)), ".")
        raise TemporarySpaceError(what, folder, error) from error


def discard(file: IO[bytes]) -> None:
    with suppress(OSError):  # On a full disk, closing fails to write the buffer again.
        file.close()
