"""Serializes the keys of migrating slots as commands. This runs in a forked child.

The target passes the commands on to its replicas and its AOF unchanged, so they are commands of Redis 7.0,
except for hash field TTLs. Strings go in batches, and a large value goes in pieces, so that no single command
keeps the target busy for long.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import islice

from starling.cluster.store import dump
from starling.cluster.store.footprint import estimated_bytes
from starling.cluster.store.key_entry import KeyEntry, expiry_of, value_in
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.large_streams import can_split, stream_commands
from starling.cluster.store.large_writes import is_large
from starling.cluster.store.rewrite import commands_for
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.types import Value
from starling.protocol.migration_frames import Frame, FrameKind, select_command
from starling.protocol.rdb.records import RDB_VERSION
from starling.protocol.resp.primitives import add_command, encode_command

MSET_KEYS_MAX = 500
WHOLE_ELEMENTS_MAX = 1024
WHOLE_BYTES_MAX = 1 << 20
"""A value with more elements or bytes than these is sent in pieces."""
SAMPLED_KEYS = 2000
SAMPLED_ELEMENTS = 16

_Piece = tuple[list[bytes], int]
"""A command, and the number of keys that are complete after it."""


def snapshot_frames(
    databases: Sequence[Keyspace],
    slots: Sequence[int],
    *,
    frame_bytes: int,
    measures_all: bool,
    count: Callable[[int], None],
    index_bytes_per_key: int = 0,
) -> Iterator[bytes]:
    """Yields the encoded frames of a snapshot of `slots`.

    A frame has about `frame_bytes` bytes. The memory use in the first frame is based on every key if
    `measures_all` is set, and otherwise on a sample. `count` is called with the number of keys in each frame.
    """
    parts = [(each, filled) for each in databases if (filled := list(filter(each.slot_count, slots)))]
    total_keys = size_bytes = 0
    for database, filled in parts:
        keys = sum(map(database.slot_count, filled))
        total_keys += keys
        size_bytes += _memory_bytes(database, filled, measures_all)
        size_bytes += 0 if database.index else keys * index_bytes_per_key
    yield Frame(FrameKind.SIZE, b"%d" % size_bytes, total_keys).encode()
    for database, filled in parts:
        first, last = (encode_command(select_command(each)) for each in (database.index, 0))
        for commands, keys in _batches(database, filled, frame_bytes):
            payload = first + commands + last if database.index else commands
            yield Frame(FrameKind.COMMANDS, payload, keys).encode()
            count(keys)
    yield Frame(FrameKind.SNAPSHOT_END).encode()


def _batches(database: Keyspace, slots: Sequence[int], frame_bytes: int) -> Iterator[tuple[bytes, int]]:
    """Yields the encoded commands of each frame, and the number of keys that they complete."""
    out, keys = bytearray(), 0
    for slot in slots:
        for argv, completed in _slot_pieces(database, slot, frame_bytes):
            add_command(out, argv)
            keys += completed
            if len(out) >= frame_bytes:
                yield bytes(out), keys
                out, keys = bytearray(), 0
    if out:
        yield bytes(out), keys


def _memory_bytes(database: Keyspace, slots: Sequence[int], measures_all: bool) -> int:
    total = 0
    for slot in slots:
        keys = database.slot_count(slot)
        sampled = keys if measures_all else min(keys, SAMPLED_KEYS // len(slots) + 1)
        items = islice(database.slots[slot].read_items(), sampled)
        total += sum(estimated_bytes(key, entry, SAMPLED_ELEMENTS) for key, entry in items) * keys // sampled
    return total


def _slot_pieces(database: Keyspace, slot: int, batch_bytes: int) -> Iterator[_Piece]:
    """Yields the commands for one slot. Each stays within the slot, as a Redis replica requires.

    Expired keys that are still stored are included, because the source will send their DEL or the target will
    expire them.
    """
    strings = _Strings(batch_bytes)
    for key, entry in database.slots[slot].read_items():
        if strings.add(key, entry):
            if strings.room <= 0:
                yield strings.argv, len(strings.argv) // 2
                strings = _Strings(batch_bytes)
        elif (whole := _whole_command(key, entry.value, entry.expire_ms)) is not None:
            yield whole, 1
        else:
            yield from _large_pieces(key, entry.value, entry.expire_ms)
    if len(strings.argv) > 1:
        yield strings.argv, len(strings.argv) // 2


class _Strings:
    """An MSET command that has `room` for so many more bytes."""

    def __init__(self, room: int) -> None:
        self.argv, self.room = [b"MSET"], room
        self._key_bytes = room // MSET_KEYS_MAX + 1  # This charge limits the number of keys too.

    def add(self, key: bytes, entry: KeyEntry) -> bool:
        """Returns False for a key that needs another command."""
        if expiry_of(entry) or type(value := value_in(entry)) is not bytes or len(value) > WHOLE_BYTES_MAX:
            return False
        self.argv.append(key)
        self.argv.append(value)
        self.room -= len(key) + len(value) + self._key_bytes
        return True


def _large_pieces(key: bytes, value: Value, expire_ms: int) -> Iterator[_Piece]:
    commands = _partial_commands(key, value)
    last = next(commands)
    for argv in commands:
        yield last, 0
        last = argv
    if expire_ms:
        yield last, 0
        last = [b"PEXPIREAT", key, b"%d" % expire_ms]
    yield last, 1


def _whole_command(key: bytes, value: Value, expire_ms: int) -> list[bytes] | None:
    """Returns one command that creates the key, or None if the value is too large for that."""
    if isinstance(value, (bytes, bytearray)):
        expiry = (b"PXAT", b"%d" % expire_ms) if expire_ms else ()
        return [b"SET", key, bytes(value), *expiry] if len(value) <= WHOLE_BYTES_MAX else None
    if len(value) > WHOLE_ELEMENTS_MAX or is_large(value):
        return None
    payload = dump.dump(value, compress=False)
    if len(payload) > WHOLE_BYTES_MAX:
        return None
    return [b"RESTORE", key, b"%d" % expire_ms, payload, b"ABSTTL"]


def _partial_commands(key: bytes, value: Value) -> Iterator[list[bytes]]:
    if isinstance(value, (bytes, bytearray)):
        step = WHOLE_BYTES_MAX // 8
        starts = range(0, len(value), step)
        return ([b"APPEND", key, bytes(value[start : start + step])] for start in starts)
    if isinstance(value, Stream) and can_split(value):
        return stream_commands(key, value, RDB_VERSION)
    return commands_for(key, value, RDB_VERSION)
