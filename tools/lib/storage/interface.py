"""What a storage location offers, whether it is a folder, object storage or a simulation."""

from __future__ import annotations

from collections.abc import Iterator
from typing import BinaryIO, NamedTuple, Protocol


class RefusedError(OSError):
    """The storage would refuse the same request again, as when the bucket does not exist."""


class Entry(NamedTuple):
    """An object in a listing. `stamp` changes if anything overwrites the object."""

    size: int
    stamp: str


class Location(Protocol):
    """Named objects that never change. A name may have one `/`. str() gives the path or URL.

    The methods may be called from several threads. They raise OSError, within a bounded time.
    """

    def create(self, name: str, content: BinaryIO) -> None:
        """Stores the rest of a file durably and whole, or raises FileExistsError if the name is taken."""

    def read(self, name: str, limit: int | None = None) -> Iterator[bytes]:
        """Yields an object, or its first `limit` bytes, in chunks. Raises FileNotFoundError."""

    def entries(self, folder: str, after: str = "", limit: int | None = None) -> dict[str, Entry]:
        """Lists the objects in a folder by their names within it: the first `limit` that follow `after`."""

    def delete(self, name: str) -> None:
        """A missing object is no error."""
