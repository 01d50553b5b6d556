"""Bitmap commands: SETBIT, GETBIT, BITCOUNT, BITPOS and BITOP.

Source: https://redis.io/docs/latest/commands/?group=bitmap
"""

from __future__ import annotations

from typing import Any

from starling.cluster.commands.overwrites import overwrite
from starling.cluster.commands.tokens import int64, int64_between, is_option
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, WRONG_TYPE, CommandError
from starling.cluster.store.key_entry import KeyEntry, put_in, value_in
from starling.cluster.store.string_edits import write_in_place
from starling.cluster.store.values.bits import (
    OPERATIONS,
    combine,
    count_ones,
    find_bit,
    padded,
    read_field,
    write_field,
)
from starling.protocol.resp.types import Reply

BAD_OFFSET = "ERR bit offset is not an integer or out of range"

_OFFSET_MAX = (1 << 63) - 1
_EMBEDDED_BYTES_MAX = 44
"""OBJECT ENCODING reports a longer string as raw, like one that was changed in place."""
_FIRST_AND_OTHERS = frozenset((b"diff", b"diff1", b"andor"))
_NOT_IN_REDIS7 = _FIRST_AND_OTHERS | {b"one"}
_BYTE_OR_BIT = (("7.0.0", "Accepts BYTE and BIT."),)


def bit_offset(ctx: Context, text: bytes, width: int) -> int:
    """Parses a bit offset. Unless `width` is 0, `#n` means n times the width. Raises CommandError."""
    if width and text.startswith(b"#"):
        offset = int64_between(text[1:], 0, _OFFSET_MAX // width, BAD_OFFSET) * width
    else:
        offset = int64_between(text, 0, _OFFSET_MAX, BAD_OFFSET)
    # A primary, or the node that wrote the AOF, may have a higher limit.
    if offset >> 3 >= ctx.server.options.proto_max_bulk_len and ctx.session.kind is not Kind.PRIMARY:
        raise CommandError(BAD_OFFSET)
    return offset


def readable(ctx: Context, key: bytes) -> bytes | bytearray:
    """Returns the key's string, which is empty for a missing key. Raises WRONGTYPE for another type."""
    data = ctx.db.string(key)
    return b"" if data is None else data


def writable(ctx: Context, key: bytes, last_bit: int) -> tuple[KeyEntry, bool]:
    """Returns the key's entry for store_field(), and whether its string had to grow. The string is created or
    zero-padded so that it contains bit offset `last_bit`.

    Raises a WRONGTYPE error if the key holds another type.
    """
    entry = ctx.db.lookup_for_write(key)
    value = b"" if entry is None else value_in(entry)
    if not isinstance(value, (bytes, bytearray)):
        raise CommandError(WRONG_TYPE)
    size, old_size = (last_bit >> 3) + 1, len(value)
    if (
        entry is not None
        and size <= old_size
        and (type(value) is bytearray or old_size > _EMBEDDED_BYTES_MAX)
    ):
        return entry, False
    buffer = padded(value, size)
    if entry is None:
        ctx.db.put(key, buffer)
        entry = ctx.db.stored(key)
        assert entry is not None
    elif buffer is not value:
        put_in(entry, buffer)
    return entry, size > old_size


def stored_field(entry: KeyEntry, offset: int, bits: int, is_signed: bool) -> int:
    """Reads a field of an entry from writable()."""
    data: Any = value_in(entry)
    return read_field(data, offset, bits, is_signed)


def store_field(entry: KeyEntry, offset: int, bits: int, value: int) -> None:
    """Writes a field of an entry from writable(). It avoids copying a string that is not a bytearray yet."""
    data: Any = value_in(entry)
    if type(data) is not bytearray:
        changed = padded(data[offset >> 3 : (offset + bits + 7) >> 3], 0)
        write_field(changed, offset & 7, bits, value)
        data = None  # Only a string that nothing else refers to can change in place.
        if write_in_place(entry, offset >> 3, bytes(changed)):
            return
        data = value_in(entry)
        data = padded(data, 0)
        put_in(entry, data)
    write_field(data, offset, bits, value)


@command("SETBIT", "key offset:integer value:integer", group="bitmap", since="2.2.0", flags="WRITE DENYOOM",
         keys="RW ACCESS UPDATE")  # fmt: skip
def setbit(ctx: Context, key: bytes, offset_text: bytes, value: bytes) -> Reply:
    """Sets or clears one bit of a string and returns its previous value."""
    return _set_bit(ctx, key, offset_text, value)


def _set_bit(ctx: Context, key: bytes, offset_text: bytes, value: bytes) -> int:
    offset = bit_offset(ctx, offset_text, 0)
    bit = int64_between(value, 0, 1, "ERR bit is not an integer or out of range")
    entry, grown = writable(ctx, key, offset)
    old = stored_field(entry, offset, 1, is_signed=False)
    if grown or old != bit:
        store_field(entry, offset, 1, bit)
        ctx.changed(key, b"setbit")
    return old


@command("GETBIT", "key offset:integer", group="bitmap", since="2.2.0", flags="READONLY FAST",
         keys="RO ACCESS")  # fmt: skip
def getbit(ctx: Context, key: bytes, offset_text: bytes) -> Reply:
    """Returns one bit of a string, or 0 beyond its end."""
    offset = bit_offset(ctx, offset_text, 0)
    return read_field(readable(ctx, key), offset, 1)


@command("BITCOUNT", "key index=[start:integer end_index=[end:integer index_unit=[BYTE | BIT]]]",
         group="bitmap", since="2.6.0", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for a string of N bytes",
         history=(*_BYTE_OR_BIT, ("8.0.0", "The end is optional.")))  # fmt: skip
def bitcount(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Counts the set bits in a string or in a range of it."""
    return _count(ctx, key, args)


def _count(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> int:
    if len(args) > 3:
        raise CommandError(SYNTAX)
    start = int64(args[0]) if args else 0
    end = int64(args[1]) if len(args) > 1 else -1
    unit_bits = _unit_bits(args[2]) if len(args) > 2 else 8
    data = ctx.db.string(key)
    if data is None or end < start < 0:
        return 0
    first, stop = _bit_range(start, end, unit_bits, len(data))
    return count_ones(data, first, stop)


@command("BITPOS", "key bit:integer index=[start:integer end_index=[end:integer index_unit=[BYTE | BIT]]]",
         group="bitmap", since="2.8.7", flags="READONLY", keys="RO ACCESS",
         complexity="O(N) for a string of N bytes", history=_BYTE_OR_BIT)  # fmt: skip
def bitpos(ctx: Context, key: bytes, bit_text: bytes, *args: bytes) -> Reply:
    """Finds the first 1 or 0 bit in a string or in a range of it."""
    return _position(ctx, key, int64(bit_text), args)


def _position(ctx: Context, key: bytes, bit: int, args: tuple[bytes, ...]) -> int:
    if bit not in (0, 1):
        raise CommandError("ERR The bit argument must be 1 or 0.")
    if len(args) > 3:
        raise CommandError(SYNTAX)
    start = int64(args[0]) if args else 0
    unit_bits = _unit_bits(args[2]) if len(args) > 2 else 8
    end = int64(args[1]) if len(args) > 1 else -1
    data = ctx.db.string(key)
    if data is None:
        return -bit
    first, stop = _bit_range(start, end, unit_bits, len(data))
    if first >= stop:
        return -1
    found = find_bit(data, bit, first, stop)
    # Without an end argument, the string counts as padded with zeros.
    return stop if found < 0 and bit == 0 and len(args) < 2 else found


def _unit_bits(unit: bytes) -> int:
    if is_option(unit, b"byte"):
        return 8
    if is_option(unit, b"bit"):
        return 1
    raise CommandError(SYNTAX)


def _bit_range(start: int, end: int, unit_bits: int, size: int) -> tuple[int, int]:
    """Converts an inclusive byte or bit range in a string of `size` bytes to a bit slice (start, stop)."""
    units = size * 8 // unit_bits
    start = min(units, max(0, start + units if start < 0 else start))
    end = min(units - 1, max(0, end + units if end < 0 else end))
    return start * unit_bits, (end + 1) * unit_bits


@command("BITOP", "operation={AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE} destkey key+",
         group="bitmap", since="2.6.0", flags="WRITE DENYOOM", keys="OW UPDATE; RO ACCESS",
         complexity="O(N) for strings of N bytes",
         history=(("8.2.0", "Accepts DIFF, DIFF1, ANDOR and ONE."),))  # fmt: skip
def bitop(ctx: Context, operation: bytes, destination: bytes, *keys: bytes) -> Reply:
    """Combines strings bitwise, stores the result and returns its length in bytes."""
    return _combine(ctx, operation.lower(), destination, keys)


def _combine(ctx: Context, operation: bytes, destination: bytes, keys: tuple[bytes, ...]) -> int:
    if operation not in OPERATIONS:
        raise CommandError(SYNTAX)
    if operation == b"not" and len(keys) != 1:
        raise CommandError("ERR BITOP NOT must be called with a single source key.")
    if operation in _FIRST_AND_OTHERS and len(keys) < 2:
        raise CommandError(
            f"ERR BITOP {operation.upper().decode()} must be called with at least two source keys."
        )
    result = combine(operation, [readable(ctx, key) for key in keys])
    if result:
        overwrite(ctx, destination, result)
        ctx.changed(destination, b"set")
    elif ctx.db.discard(destination):
        ctx.changed(destination, b"del")
        ctx.count_deletions(1)
    if operation in _NOT_IN_REDIS7 and ctx.propagates():  # A Redis 7.0 replica lacks these operations.
        ctx.propagate_as([b"SET", destination, bytes(result)] if result else [b"DEL", destination])
    return len(result)
