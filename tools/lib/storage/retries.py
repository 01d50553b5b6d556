"""The policy for failed requests and unclear uploads, which backups, restores and the archiver share."""

from __future__ import annotations

import errno
import time
from collections.abc import Callable, Iterator
from typing import BinaryIO

from starling.tools.lib.storage.interface import Entry, Location, RefusedError

PAUSES_S = (0.25, 0.5, 1.0, 2.0, 4.0, 8.0)
"""The pause before each retry."""
TIMEOUTS_MAX = 3
"""Requests that hang get fewer attempts, because each takes long."""
_LASTING_ERRORS = (
    RefusedError,
    FileExistsError,
    FileNotFoundError,
    IsADirectoryError,
    NotADirectoryError,
    PermissionError,
)
_LASTING_CODES = (
    errno.EDQUOT,
    errno.EFBIG,
    errno.EINVAL,
    errno.ELOOP,
    errno.ENAMETOOLONG,
    errno.ENOSPC,
    errno.EROFS,
)


class Retrying:
    """A location that repeats the failed calls of another. `sleep` is its only use of time."""

    def __init__(self, location: Location, sleep: Callable[[float], object] = time.sleep) -> None:
        self._location, self._sleep = location, sleep

    def __str__(self) -> str:
        return str(self._location)

    def create(self, name: str, content: BinaryIO) -> None:
        """Returns only if the object has exactly this content, which must be seekable.

        Raises FileExistsError only if it has other content. After another OSError, it may have been stored.
        """
        start = content.tell()

        def attempt() -> None:
            content.seek(start)
            try:
                self._location.create(name, content)
            except FileExistsError:
                # An attempt whose answer was lost may have stored it.
                content.seek(start)
                if not self._holds(name, content):
                    raise

        self._repeat(attempt)

    def _holds(self, name: str, content: BinaryIO) -> bool:
        try:
            chunks = self._location.read(name)
            return all(content.read(len(chunk)) == chunk for chunk in chunks) and not content.read(1)
        except FileNotFoundError:
            # S3 answers 409 while another request for the name is in progress, and that one may fail.
            raise OSError(f"{self}/{name}: the upload conflicted with another request") from None

    def read(self, name: str, limit: int | None = None) -> Iterator[bytes]:
        """After a failure it starts again, and skips what it has yielded. Progress renews the retries."""
        yielded = 0
        failures: list[OSError] = []
        while True:
            position = 0
            try:
                for chunk in self._location.read(name, limit):
                    new, position = chunk[yielded - position :], position + len(chunk)
                    if new:
                        yielded, failures = position, []
                        yield new
                return
            except OSError as error:
                self._pause_or_raise(error, failures)

    def entries(self, folder: str, after: str = "", limit: int | None = None) -> dict[str, Entry]:
        return self._repeat(lambda: self._location.entries(folder, after, limit))

    def delete(self, name: str) -> None:
        self._repeat(lambda: self._location.delete(name))

    def _repeat[T](self, attempt: Callable[[], T]) -> T:
        failures: list[OSError] = []
        while True:
            try:
                return attempt()
            except OSError as error:
                self._pause_or_raise(error, failures)

    def _pause_or_raise(self, error: OSError, failures: list[OSError]) -> None:
        failures.append(error)
        is_lasting = isinstance(error, _LASTING_ERRORS) or error.errno in _LASTING_CODES
        timeouts = sum(isinstance(each, TimeoutError) for each in failures)
        if is_lasting or len(failures) > len(PAUSES_S) or timeouts >= TIMEOUTS_MAX:
            raise error
        self._sleep(PAUSES_S[len(failures) - 1])
