"""BITFIELD and BITFIELD_RO: treat a string as an array of integers of up to 64 bits each.

Source: https://redis.io/docs/latest/commands/bitfield/
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from starling.cluster.commands.arguments import integer, integer_between
from starling.cluster.commands.strings.bitmaps import bit_offset, writable
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.bits import read_field, write_field
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import Reply

_BAD_TYPE = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
_OPERATION_SIZES = {b"get": 3, b"set": 4, b"incrby": 4, b"overflow": 2}
"""The number of arguments that each operation occupies, including its name."""


class _Field(NamedTuple):
    """The bit offset, width and signedness of an integer within a string."""

    offset: int
    bits: int
    signed: bool

    def read(self, data: bytes | bytearray) -> int:
        value = read_field(data, self.offset, self.bits)
        return self._signed(value) if self.signed else value

    def wrap_operand(self, operand: int) -> int:
        """Returns the value of a BITFIELD SET operation as Redis's overflow check sees it.

        Redis compares in 64 bits, so a sufficiently negative value wraps around and counts as too large
        rather than too small.
        """
        high = self._bounds()[1]
        far_below = operand < 0 if not self.signed else self.bits < 64 and high - operand > INT64_MAX
        return operand + (1 << 64) if far_below else operand

    def fit(self, value: int, overflow: bytes) -> int | None:
        """Fits a value into this bit field's range: WRAP wraps it and SAT clamps it. Returns None if it is
        out of range and the OVERFLOW mode is FAIL.
        """
        low, high = self._bounds()
        if low <= value <= high:
            return value
        if overflow == b"fail":
            return None
        if overflow == b"sat":
            return high if value > high else low
        wrapped = value & ((1 << self.bits) - 1)
        return self._signed(wrapped) if self.signed else wrapped

    def _bounds(self) -> tuple[int, int]:
        if self.signed:
            return -(1 << (self.bits - 1)), (1 << (self.bits - 1)) - 1
        return 0, (1 << self.bits) - 1

    def _signed(self, value: int) -> int:
        return value - (1 << self.bits) if value >> (self.bits - 1) else value


class _Operation(NamedTuple):
    """One GET, SET or INCRBY operation. GET does not use `operand`."""

    name: bytes
    field: _Field
    operand: int
    overflow: bytes


def _operations(ctx: Context, args: Sequence[bytes]) -> list[_Operation]:
    """Parses BITFIELD's operations. Raises CommandError."""
    found = []
    overflow = b"wrap"
    pos = 0
    while pos < len(args):
        name = args[pos].lower()
        size = _OPERATION_SIZES.get(name, 0)
        if not size or pos + size > len(args):
            raise CommandError(SYNTAX)
        arguments = args[pos + 1 : pos + size]
        pos += size
        if name == b"overflow":
            overflow = arguments[0].lower()
            if overflow not in (b"wrap", b"sat", b"fail"):
                raise CommandError("ERR Invalid OVERFLOW type specified")
            continue
        field = _field(ctx, arguments[0], arguments[1])
        operand = integer(arguments[2]) if size == _OPERATION_SIZES[b"set"] else 0
        found.append(_Operation(name, field, operand, overflow))
    return found


def _field(ctx: Context, kind: bytes, offset: bytes) -> _Field:
    signed = kind[:1] == b"i"
    if not signed and kind[:1] != b"u":
        raise CommandError(_BAD_TYPE)
    bits = integer_between(kind[1:], 1, 64 if signed else 63, _BAD_TYPE)
    return _Field(bit_offset(ctx, offset, bits), bits, signed)


def _only_reads(args: Sequence[bytes]) -> bool:
    """Whether the arguments contain only GET and OVERFLOW. Malformed arguments count as a write."""
    pos = 0
    while pos < len(args):
        name = args[pos].lower()
        if name not in (b"get", b"overflow") or pos + _OPERATION_SIZES[name] > len(args):
            return False
        pos += _OPERATION_SIZES[name]
    return True


@command(
    "BITFIELD",
    "key operation=[encoding_offset=GET {encoding offset:integer} |"
    " write={wrap_sat_fail=[OVERFLOW {WRAP | SAT | FAIL}]"
    " write_operation={encoding_offset_value=SET {encoding offset:integer value:integer} |"
    " encoding_offset_increment=INCRBY {encoding offset:integer increment:integer}}}]+",
    group="bitmap",
    since="3.2.0",
    flags="WRITE DENYOOM",
    keys="RW ACCESS UPDATE VARIABLE_FLAGS # Reads the key and may change it",
    key_flags=lambda argv: "RO ACCESS" if _only_reads(argv[2:]) else "RW ACCESS UPDATE",
    complexity="O(1) for each operation",
)
def bitfield(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Reads, sets and increments integer fields of any width within a string."""
    operations = _operations(ctx, args)
    if all(operation.name == b"get" for operation in operations):
        return _read(ctx, key, operations)
    last_bit = max(
        operation.field.offset + operation.field.bits - 1
        for operation in operations
        if operation.name != b"get"
    )
    buffer, grown = writable(ctx, key, last_bit)
    changes = 0
    replies: list[Reply] = []
    for operation in operations:
        reply, changed = _execute(operation, buffer, grown)
        replies.append(reply)
        changes += changed
    if changes:
        ctx.changed(key, b"setbit", changes)
    elif grown:
        # The string grew although every write failed on overflow. Redis does not count that as a change, but
        # replicas must grow the string too.
        ctx.propagate_instead([ctx.argv])
    return replies


def _execute(operation: _Operation, buffer: bytearray, grown: bool) -> tuple[int | None, bool]:
    """Runs one GET, SET or INCRBY of a BITFIELD command, and returns (its reply, whether it changed the
    string). If the command has extended the string (`grown`), every successful write counts as a change.
    """
    name, field, operand, overflow = operation
    old = field.read(buffer)
    if name == b"get":
        return old, False
    new = field.fit(old + operand if name == b"incrby" else field.wrap_operand(operand), overflow)
    if new is None:
        return None, False
    write_field(buffer, field.offset, field.bits, new & ((1 << field.bits) - 1))
    return (new if name == b"incrby" else old), grown or new != old


@command("BITFIELD_RO", "key encoding_offset=[GET+ {encoding offset:integer}]", group="bitmap", since="6.0.0",
         flags="READONLY FAST", keys="RO ACCESS", complexity="O(1) for each operation")  # fmt: skip
def bitfield_ro(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Reads integer fields of any width within a string."""
    operations = _operations(ctx, args)
    if any(operation.name != b"get" for operation in operations):
        raise CommandError("ERR BITFIELD_RO only supports the GET subcommand")
    return _read(ctx, key, operations)


def _read(ctx: Context, key: bytes, operations: Sequence[_Operation]) -> list[Reply]:
    data = ctx.db.string(key) or b""
    return [operation.field.read(data) for operation in operations]
