"""The requests and results of `starling check --data`, which docs/internals/data-check.md describes.

Keys are spread over buckets by a hash of their name. A node returns either a *summary*, with the key count
and digest of every bucket, or a *listing*, with the digest of every key in some buckets.
"""

from __future__ import annotations

from collections.abc import Iterator
from struct import Struct
from typing import Final, NamedTuple

OPTION: Final = b"data-check"
"""Requests have the form `REPLCONF data-check SUBCOMMAND ...`."""
BUCKETS: Final = 16384
BUCKET: Final = Struct("<IQ")
"""One bucket of a summary: its number of keys and their digest."""
LISTED_KEYS_MAX: Final = 20_000
NAME_BYTES_MAX: Final = 256
LIBRARIES: Final = -1
"""Function libraries count as the keys of a database with this index."""
WAITING, RUNNING, DONE = b"waiting", b"running", b"done"

_KEY = Struct("<QiQqH")


class KeyDigest(NamedTuple):
    """One key of a listing. `id` is a hash of the database and the whole name; `name` may be cut off."""

    id: int
    database: int
    value_digest: int
    expire_ms: int
    name: bytes

    def encode(self) -> bytes:
        return _KEY.pack(*self[:-1], len(self.name)) + self.name


def parse_listing(data: bytes) -> Iterator[KeyDigest]:
    position = 0
    while position < len(data):
        id_, database, value_digest, expire_ms, size = _KEY.unpack_from(data, position)
        position += _KEY.size + size
        yield KeyDigest(id_, database, value_digest, expire_ms, data[position - size : position])
