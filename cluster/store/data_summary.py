"""The digests by which `starling check --data` compares a replica with its primary.

Unlike DEBUG DIGEST, they cover expiry times, consumer groups and function libraries. They leave out what
differs between correct copies: encodings, access times, and the keys and fields that have expired.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from hashlib import sha1

from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.hyperloglog import is_sketch, merge
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.sparse_registers import CorruptSketch
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.types import Value
from starling.cluster.store.values.views import in_small_batches
from starling.protocol.data_check import (
    BUCKET,
    BUCKETS,
    LIBRARIES,
    LISTED_KEYS_MAX,
    NAME_BYTES_MAX,
    KeyDigest,
)
from starling.protocol.stream_id import ID_MAX
from starling.protocol.value_types import DeclaredValue


class DataSummary:
    """Digests a node's data as of the Unix time `now_ms`. The data must not change meanwhile.

    The results come in chunks. An empty one follows each key, so that the caller can report progress.
    """

    def __init__(self, databases: Iterable[Keyspace], libraries: Mapping[bytes, bytes], now_ms: int) -> None:
        self._databases = databases
        self._libraries = libraries
        self._now_ms = now_ms

    def summary(self) -> Iterator[bytes]:
        counts, digests = [0] * BUCKETS, [0] * BUCKETS
        for key in self._digests(range(BUCKETS)):
            if key is not None:
                counts[key.id % BUCKETS] += 1
                digests[key.id % BUCKETS] ^= _hashed(key.encode())
            yield b""
        yield b"".join(map(BUCKET.pack, counts, digests))

    def listing(self, buckets: Collection[int]) -> Iterator[bytes]:
        """Raises ValueError if the buckets have too many keys."""
        count = 0
        for key in self._digests(buckets):
            count += key is not None
            if count > LISTED_KEYS_MAX:
                raise ValueError(f"more than {LISTED_KEYS_MAX} keys to list")
            yield b"" if key is None else key.encode()

    def _digests(self, buckets: Collection[int]) -> Iterator[KeyDigest | None]:
        """Yields None for a key that has expired or is in another bucket."""
        for database, name, value, expire_ms in self._stored():
            id_ = _hashed(b"%d %b" % (database, name))
            is_wanted = id_ % BUCKETS in buckets and not 0 < expire_ms <= self._now_ms
            digest = _value_digest(value, self._now_ms) if is_wanted else 0
            yield KeyDigest(id_, database, digest, expire_ms, name[:NAME_BYTES_MAX]) if digest else None

    def _stored(self) -> Iterator[tuple[int, bytes, Value, int]]:
        for name, code in self._libraries.items():
            yield LIBRARIES, name, code, 0
        for database in filter(Keyspace.stored_count, self._databases):
            # Hidden slots count too, because a replica need not reveal one at the same offset as its primary.
            for slot in filter(None, database.slots):
                for key, entry in slot.read_items():
                    yield database.index, key, entry.value, entry.expire_ms


def _value_digest(value: Value, now_ms: int) -> int:
    """Returns 0 for a hash whose fields have all expired."""
    if isinstance(value, (bytes, bytearray)):
        if is_sketch(value):
            # Its bytes depend on hll-sparse-max-bytes, and on whether PFCOUNT has cached its result.
            with suppress(CorruptSketch):
                return _ordered(b"hyperloglog", (merge(None, value),))
        return _ordered(b"string", (value,))
    if isinstance(value, List):
        return _ordered(b"list", value)
    if isinstance(value, Set):
        return _unordered(b"set", in_small_batches(value, value.member_range))
    if isinstance(value, SortedSet):
        pairs = in_small_batches(value, value.slice)
        # Adding zero turns -0 into 0, as the listpack encoding does.
        return _ordered(b"zset", (b"%a %b" % (score + 0.0, member) for member, score in pairs))
    if isinstance(value, Hash):
        return _unordered(b"hash", _live_fields(value, now_ms))
    if isinstance(value, DeclaredValue):
        return _ordered(value.value_type().name, (value.value_type().digest(value),))
    return _ordered(b"stream", _stream_parts(value))


def _live_fields(value: Hash, now_ms: int) -> Iterator[bytes]:
    expiries = value.expiries if isinstance(value, ExpiringHash) else {}
    flat = in_small_batches(value, value.flat_range)
    for field, content in zip(flat, flat, strict=True):
        expire_ms = expiries.get(field, 0)
        if not 0 < expire_ms <= now_ms:
            yield b"%d %d %b%b" % (expire_ms, len(field), field, content)


def _stream_parts(stream: Stream) -> Iterator[bytes]:
    """Leaves out idle times, which depend on each node's clock."""
    yield b"%d %d %d" % (stream.last_id, stream.entries_added, stream.max_deleted_id)
    for id_, items in stream.range(0, ID_MAX):
        yield b"entry %d %d" % (id_, len(items))
        yield from items
    for name, group in sorted(stream.groups.items()):
        read = -1 if group.entries_read is None else max(group.entries_read, -1)
        yield b"group %d %d %b" % (group.last_id, read, name)
        # In a copy, a consumer without a name may stand for the entries that XNACK has released.
        yield from (b"consumer %b" % each for each in sorted(group.consumers) if each)
        for pending in group.listed():
            yield b"pending %d %d %b" % (pending.id_, pending.deliveries, pending.consumer.name)


def _ordered(kind: bytes, parts: Iterable[bytes | bytearray]) -> int:
    state = sha1(kind)
    for part in parts:
        state.update(b" %d " % len(part))
        state.update(part)
    return int.from_bytes(state.digest()[:8])


def _unordered(kind: bytes, parts: Iterable[bytes]) -> int:
    total = sum(map(_hashed, parts))
    return total and _hashed(b"%b %d" % (kind, total))


def _hashed(data: bytes) -> int:
    return int.from_bytes(sha1(data).digest()[:8])
