"""Serializes databases as commands, for the AOF base file when aof-use-rdb-preamble is off."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain

from starling.cluster.store import dump
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.large_streams import can_split, stream_commands
from starling.cluster.store.large_writes import is_large
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.types import Collection
from starling.cluster.store.values.views import in_small_batches
from starling.protocol.doubles import format_shortest
from starling.protocol.rdb.records import RDB_VERSION
from starling.protocol.resp.primitives import encode_command
from starling.protocol.value_types import DeclaredValue

ITEMS_PER_COMMAND = 64
_CHUNK_BYTES = 64 * 1024
_COMMAND_BYTES = 128 * 1024


def rewrite(
    databases: Iterable[Keyspace],
    libraries: Iterable[bytes] = (),
    count: Callable[[int], None] = lambda _: None,
    version: int = RDB_VERSION,
) -> Iterator[bytes]:
    """Yields RESP commands that recreate the databases, in chunks of 64 kB plus at most one command.

    `libraries` is the source code of the function libraries. `count` is called periodically with the number
    of keys written since its last call. The databases must not change during the iteration. `version` is
    the RDB version of the payloads for RESTORE.
    """
    out = bytearray()
    functions = (encode_command([b"FUNCTION", b"LOAD", code]) for code in libraries)
    for part in chain(functions, _encoded(databases, count, version)):
        out += part
        if len(out) >= _CHUNK_BYTES:
            yield bytes(out)
            out.clear()
    yield bytes(out)


def _encoded(databases: Iterable[Keyspace], count: Callable[[int], None], version: int) -> Iterator[bytes]:
    for database in databases:
        if database.stored_count():
            yield encode_command([b"SELECT", b"%d" % database.index])
        for slot in database.slots:
            for key, entry in slot.read_items():
                value = entry.value
                if not isinstance(value, (bytes, bytearray)):
                    yield from map(encode_command, commands_for(key, value, version))
                elif len(value) <= _CHUNK_BYTES:
                    yield encode_command([b"SET", key, bytes(value)])
                else:
                    yield from _large_set(key, value)
                if entry.expire_ms:
                    yield encode_command([b"PEXPIREAT", key, b"%d" % entry.expire_ms])
            if slot:
                count(len(slot))


def _large_set(key: bytes, value: bytes | bytearray) -> Iterator[bytes]:
    yield b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$%d\r\n" % (len(key), key, len(value))
    for start in range(0, len(value), _CHUNK_BYTES):
        yield bytes(value[start : start + _CHUNK_BYTES])
    yield b"\r\n"


def commands_for(key: bytes, value: Collection, version: int) -> Iterator[list[bytes]]:
    """Yields the commands that recreate a collection, without the key's TTL."""
    if isinstance(value, List):
        yield from _batches([b"RPUSH", key], zip(value))
    elif isinstance(value, Set):
        yield from _batches([b"SADD", key], zip(in_small_batches(value, value.member_range)))
    elif isinstance(value, SortedSet):
        pairs = in_small_batches(value, value.slice)
        yield from _batches([b"ZADD", key], ((format_shortest(score), member) for member, score in pairs))
    elif isinstance(value, Hash):
        flat = in_small_batches(value, value.flat_range)
        yield from _batches([b"HMSET", key], zip(flat, flat, strict=True))
        if isinstance(value, ExpiringHash):
            for field, at_ms in value.expiries.items():
                yield [b"HPEXPIREAT", key, b"%d" % at_ms, b"FIELDS", b"1", field]
    elif isinstance(value, Stream) and is_large(value) and can_split(value):
        yield from stream_commands(key, value, version)
    elif isinstance(value, DeclaredValue) and is_large(value) and (commands := value.value_type().commands):
        yield from commands(value, key)
    else:
        # Only RESTORE can recreate most declared values, or a stream's group counters and deleted ids.
        yield [b"RESTORE", key, b"0", dump.dump(value, version=version)]


def _batches(head: list[bytes], items: Iterable[Sequence[bytes]]) -> Iterator[list[bytes]]:
    argv, count, size = head.copy(), 0, 0
    for item in items:
        argv += item
        count, size = count + 1, size + len(item[0]) + len(item[-1])
        if count == ITEMS_PER_COMMAND or size >= _COMMAND_BYTES:
            yield argv
            argv, count, size = head.copy(), 0, 0
    if count:
        yield argv
