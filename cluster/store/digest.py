"""DEBUG DIGEST: checksums that match when two nodes hold the same data, in any encoding.

A digest is 20 bytes and uses Redis's algorithm, so a Starling node can be compared with a Redis server.
Ordered elements are mixed in one after another. Unordered elements are hashed separately and combined with
XOR. Only the digests of declared types are Starling's own, because a module's need not cover the content.
"""

from __future__ import annotations

from collections.abc import Iterable
from hashlib import sha1
from typing import Final

from starling.cluster.store.key_entry import KeyEntry
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.hyperloglog import is_sketch, read_registers
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.sparse_registers import CorruptSketch
from starling.cluster.store.values.types import type_name
from starling.protocol.doubles import format_shortest
from starling.protocol.stream_id import ID_MAX, format_id
from starling.protocol.value_types import DeclaredValue

_DIGEST_BYTES = 20
_TYPE_CODES: Final = {b"string": 0, b"list": 1, b"set": 2, b"zset": 3, b"hash": 4, b"stream": 6}
_MODULE_CODE: Final = 5
_EXPIRY_MARKER = b"!!expire!!"
_FIELD_EXPIRY_MARKER = b"!!hexpire!!"


def dataset_digest(databases: Iterable[Keyspace], *, by_registers: bool = False) -> bytes:
    """Returns the hex digest of all databases. As in Redis, it includes expired keys not yet deleted.

    With `by_registers`, only the registers of a HyperLogLog count. Its other bytes depend on
    hll-sparse-max-bytes, and on whether a client has counted it on this node.
    """
    digest = 0
    for database in databases:
        slots = [slot for slot in database.slots if slot]
        if slots:
            digest = _mixed(digest, database.index.to_bytes(4, "big"))
        for slot in slots:
            for key, entry in slot.items():
                digest ^= _hashed(_as_bytes(_with_value(_mixed(0, key), entry, by_registers)))
    return _as_bytes(digest).hex().encode()


def value_digest(entry: KeyEntry | None) -> bytes:
    """Returns the hex digest of one value, or all zeros for a missing key."""
    return _as_bytes(0 if entry is None else _with_value(0, entry)).hex().encode()


def _with_value(digest: int, entry: KeyEntry, by_registers: bool = False) -> int:
    value = entry.value
    digest = _mixed(digest, _TYPE_CODES.get(type_name(value), _MODULE_CODE).to_bytes(4, "big"))
    if isinstance(value, (bytes, bytearray)):
        digest = _mixed(digest, registers_or_string(value) if by_registers else value)
    elif isinstance(value, List):
        for element in value:
            digest = _mixed(digest, element)
    elif isinstance(value, Set):
        for member in value:
            digest ^= _hashed(member)
    elif isinstance(value, SortedSet):
        for member, score in value:
            digest ^= _hashed(_as_bytes(_mixed(0, member, format_shortest(score))))
    elif isinstance(value, Hash):
        expiring = value.expiries if isinstance(value, ExpiringHash) else {}
        for field, content in value.items():
            marker = _hashed(_FIELD_EXPIRY_MARKER) if field in expiring else 0
            digest ^= _hashed(_as_bytes(_mixed(0, field, content) ^ marker))
    elif isinstance(value, DeclaredValue):
        digest = _mixed(digest, type_name(value), value.value_type().digest(value))
    else:
        for id_, items in value.range(0, ID_MAX):
            digest = _mixed(digest, format_id(id_).replace(b"-", b"."), *items)
    return digest ^ _hashed(_EXPIRY_MARKER) if entry.expire_ms else digest


def registers_or_string(value: bytes | bytearray) -> bytes | bytearray:
    """Returns the registers of a valid HyperLogLog, and any other string as it is."""
    try:
        return read_registers(value) if is_sketch(value) else value
    except CorruptSketch:
        return value


def _mixed(digest: int, *parts: bytes | bytearray) -> int:
    """Mixes byte strings into a digest so that their order affects the result."""
    for part in parts:
        digest = _hashed(_as_bytes(digest ^ _hashed(part)))
    return digest


def _hashed(data: bytes | bytearray) -> int:
    return int.from_bytes(sha1(data).digest(), "big")


def _as_bytes(digest: int) -> bytes:
    return digest.to_bytes(_DIGEST_BYTES, "big")
