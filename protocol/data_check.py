"""The requests and results of `starling check --data`.

Keys are spread over buckets by a hash of their name. A node returns either a *summary*, with the key count
and digest of every bucket, or a *listing*, with the digest of every key in some buckets.

1. The tool prepares the primary and its replicas with a random token.
2. Between two requests, the primary forks and appends `REPLCONF capa data-check:TOKEN:TIME` to the
   replication stream. Redis ignores this marker. It is not written to the AOF, and does not count as a
   write.
3. A replica that was given the token forks when it has applied exactly the commands before the marker.
4. Each child spreads its keys over 16,384 buckets by a hash of database and name, and returns a key count and
   a 64-bit digest per bucket: 192 kB in all. It skips what had expired at `TIME`, so the nodes' clocks need
   not agree.
5. If buckets differ, a second round lists the digests of their keys. The tool asks for about 5,000 keys, and
   a node lists at most 20,000.

The tool's `REPLCONF data-check` requests (`cluster/node/replication/data_check.py`) are internal and may
change. A node runs one job at a time, which ends when its connection closes.

A repair is a full sync. Its snapshot follows the replica's last acknowledgement, so the replica lacks
acknowledged writes only while it loads, when it cannot be elected.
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
