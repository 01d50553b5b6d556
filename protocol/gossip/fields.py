"""The field types (integers, node ids, hosts, slot sets, lists) that make up cluster bus messages.

Each type can write and read its values, and codec.py combines them into message layouts. Numbers are
big-endian. Truncated input and out-of-range values raise MalformedFrame.
"""

from __future__ import annotations

import string
import struct
from collections.abc import Callable
from dataclasses import fields, replace
from enum import IntEnum
from itertools import takewhile
from operator import attrgetter
from typing import Any, ClassVar

from starling.protocol.gossip import slotset
from starling.protocol.values import value

VERSION_MAX = 1 << 62
"""The exclusive upper bound on the epochs and version counters in a bus message.

The decoder rejects larger values, so that incrementing a value from a peer cannot overflow 64 bits.
"""

NODE_ID_BYTES = 20
TEXT_BYTES_MAX = 255
_RANGES_MAX = 500
_WITH_LENGTH = 0x80
_BITMAP_BYTES = slotset.SLOTS // 8
_MEMBER_BITMAP_BYTES_MAX = 4 * _BITMAP_BYTES
"""The size limit of a bitmap with one bit per cluster node: enough for 16384 primaries with 3 replicas
each.
"""
_HOST_CHARACTERS = frozenset((string.ascii_letters + string.digits + ".:-_%").encode())


class MalformedFrame(Exception):
    """A peer sent bytes that are not a valid cluster bus message. No part of the message has been applied."""


@value
class UnknownFact:
    """A fact (a gossiped statement about a node) of a kind that only a later release understands.

    This node acknowledges it, but neither stores nor forwards it.
    """

    node_id: ClassVar[str] = ""
    number: int
    body: bytes


class Reader:
    """A bounds-checked cursor over the body of an encoded cluster bus message."""

    __slots__ = ("_at", "_data")

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0

    def take(self, count: int) -> bytes:
        """Returns the next `count` bytes. Raises MalformedFrame if fewer remain."""
        end = self._at + count
        if end > len(self._data):
            raise MalformedFrame("cut short")
        taken = self._data[self._at : end]
        self._at = end
        return taken

    @property
    def is_at_end(self) -> bool:
        return self._at == len(self._data)


@value
class Field:
    """Encodes and decodes one field type. `size` is in bytes: a constant, or a function of the value."""

    write: Callable[[bytearray, Any], None]
    read: Callable[[Reader], Any]
    size: int | Callable[[Any], int]
    form: str = ""
    """The struct format of a plain number, which may be up to `maximum`."""
    maximum: int = 0

    def size_of(self, value: Any) -> int:
        """Returns the encoded size of a value."""
        return self.size if isinstance(self.size, int) else self.size(value)


def number(form: str, maximum: int) -> Field:
    """Returns the field type for an unsigned integer in struct format `form`, limited to `maximum`."""
    packer = struct.Struct(">" + form)

    def write(out: bytearray, value: int) -> None:
        out += packer.pack(value)

    def read(reader: Reader) -> int:
        value: int = packer.unpack(reader.take(packer.size))[0]
        if value > maximum:
            raise MalformedFrame("number out of range")
        return value

    return Field(write, read, packer.size, form, maximum)


U8 = number("B", 0xFF)
U16 = number("H", 0xFFFF)
U32 = number("I", 0xFFFFFFFF)
U64 = number("Q", 0xFFFFFFFFFFFFFFFF)
VERSION = number("Q", VERSION_MAX - 1)
PORT = U16


def _write_flag(out: bytearray, value: bool) -> None:
    out.append(1 if value else 0)


def _read_flag(reader: Reader) -> bool:
    value = reader.take(1)[0]
    if value > 1:
        raise MalformedFrame("invalid boolean")
    return value == 1


FLAG = Field(_write_flag, _read_flag, 1)


def _write_bytes(out: bytearray, value: bytes) -> None:
    U32.write(out, len(value))
    out += value


def _read_bytes(reader: Reader) -> bytes:
    return reader.take(U32.read(reader))


BYTES = Field(_write_bytes, _read_bytes, lambda value: 4 + len(value))


def _write_id(out: bytearray, value: str) -> None:
    out += bytes.fromhex(value)


def _read_id(reader: Reader) -> str:
    return reader.take(NODE_ID_BYTES).hex()


NODE_ID = Field(_write_id, _read_id, NODE_ID_BYTES)


def _write_optional_id(out: bytearray, value: str) -> None:
    _write_flag(out, value != "")
    _write_id(out, value)


def _read_optional_id(reader: Reader) -> str:
    return _read_id(reader) if _read_flag(reader) else ""


OPTIONAL_ID = Field(
    _write_optional_id, _read_optional_id, lambda value: 1 + NODE_ID_BYTES if value != "" else 1
)


def _write_host(out: bytearray, value: str) -> None:
    data = value.encode("ascii")
    out.append(len(data))
    out += data


def _read_host(reader: Reader) -> str:
    data = reader.take(reader.take(1)[0])
    # Hosts are written to nodes.conf, replies and redirects, so reject anything that could break a line.
    if not _HOST_CHARACTERS.issuperset(data):
        raise MalformedFrame("invalid host name")
    return data.decode("ascii")


HOST = Field(_write_host, _read_host, lambda value: 1 + len(value))


def _text_bytes(value: str) -> bytes:
    return "".join(each if " " <= each <= "~" else "?" for each in value[:TEXT_BYTES_MAX]).encode("ascii")


def _write_text(out: bytearray, value: str) -> None:
    data = _text_bytes(value)
    out.append(len(data))
    out += data


def _read_text(reader: Reader) -> str:
    text = reader.take(reader.take(1)[0]).decode("latin-1")
    if not (text.isascii() and text.isprintable()):
        raise MalformedFrame("invalid text")
    return text


TEXT = Field(_write_text, _read_text, lambda value: 1 + min(len(value), TEXT_BYTES_MAX))
"""One line for people to read. It is cut to 255 characters, and any but printable ASCII become "?"."""


def _write_slots(out: bytearray, value: int) -> None:
    if slotset.count_ranges(value) > _RANGES_MAX:
        U16.write(out, 0xFFFF)
        out += value.to_bytes(_BITMAP_BYTES, "little")
        return
    ranges = slotset.to_ranges(value)
    U16.write(out, len(ranges))
    for first, last in ranges:
        U16.write(out, first)
        U16.write(out, last)


def _read_slots(reader: Reader) -> int:
    count = U16.read(reader)
    if count == 0xFFFF:
        return int.from_bytes(reader.take(_BITMAP_BYTES), "little")
    if count > _RANGES_MAX:
        raise MalformedFrame("too many ranges")
    ranges: list[tuple[int, int]] = []
    before = -1
    for _ in range(count):
        first, last = U16.read(reader), U16.read(reader)
        if not before < first <= last < slotset.SLOTS:
            raise MalformedFrame("slots out of range")
        ranges.append((first, last))
        before = last
    return slotset.from_ranges(ranges)


def _range_bytes(value: int) -> int:
    ranges = slotset.count_ranges(value)
    return 2 + (_BITMAP_BYTES if ranges > _RANGES_MAX else 4 * ranges)


SLOTS = Field(_write_slots, _read_slots, _range_bytes)
"""A set of slots, encoded as ranges if there are few and otherwise as a 2048-byte bitmap."""


def _write_bitmap(out: bytearray, value: int) -> None:
    size = _bitmap_bytes(value)
    U16.write(out, size)
    out += value.to_bytes(size, "little")


def _read_bitmap(reader: Reader) -> int:
    size = U16.read(reader)
    if size > _MEMBER_BITMAP_BYTES_MAX:
        raise MalformedFrame("bitmap has too many members")
    return int.from_bytes(reader.take(size), "little")


def _bitmap_bytes(value: int) -> int:
    return (value.bit_length() + 7) // 8


BITMAP = Field(_write_bitmap, _read_bitmap, lambda value: 2 + _bitmap_bytes(value))
"""The field type for a set of cluster nodes: a bitmap of their indexes in the sorted list of all node ids."""


def many(item: Field, maximum: int) -> Field:
    """Returns the field type for a tuple of at most `maximum` items."""

    def write(out: bytearray, values: tuple[Any, ...]) -> None:
        U32.write(out, len(values))
        for each in values:
            item.write(out, each)

    def read(reader: Reader) -> tuple[Any, ...]:
        count = U32.read(reader)
        if count > maximum:
            raise MalformedFrame("too many items")
        return tuple([item.read(reader) for _ in range(count)]) if count else ()

    def size(values: tuple[Any, ...]) -> int:
        if isinstance(item.size, int):
            return 4 + item.size * len(values)
        return 4 + sum(map(item.size, values))

    return Field(write, read, size)


def optional(item: Field, absent: Any = None) -> Field:
    """Returns the field type for an item or `absent`, which takes one byte."""

    def write(out: bytearray, value: Any) -> None:
        _write_flag(out, value != absent)
        if value != absent:
            item.write(out, value)

    def read(reader: Reader) -> Any:
        return item.read(reader) if _read_flag(reader) else absent

    return Field(write, read, lambda value: 1 if value == absent else 1 + item.size_of(value))


def enumeration(kind: type[IntEnum]) -> Field:
    """Returns an enumeration's field type. Unknown numbers are malformed, so new ones need a capability."""

    def read(reader: Reader) -> IntEnum:
        try:
            return kind(U8.read(reader))
        except ValueError:
            raise MalformedFrame(f"unknown {kind.__name__}") from None

    return Field(U8.write, read, 1)


def record(kind: type[Any], layout: dict[str, Field]) -> Field:
    """Returns the field type for a dataclass whose fields are encoded in the order of `layout`."""

    def write(out: bytearray, value: Any) -> None:
        for name, field in layout.items():
            field.write(out, getattr(value, name))

    def read(reader: Reader) -> Any:
        return kind(**{name: field.read(reader) for name, field in layout.items()})

    return Field(write, read, layout_size(layout))


def layout_size(layout: dict[str, Field]) -> int | Callable[[Any], int]:
    """Returns the total encoded size of the fields in `layout`, in bytes.

    If any field varies in size, it instead returns a function that computes the total for a given object.
    """
    fixed = sum(field.size for field in layout.values() if isinstance(field.size, int))
    variable = [(name, field.size) for name, field in layout.items() if not isinstance(field.size, int)]
    if not variable:
        return fixed

    def size(value: Any) -> int:
        total = fixed
        for name, of in variable:
            total += of(getattr(value, name))
        return total

    return size


class Layout:
    """The wire format of one type of bus message or gossip item: `required` fields, then optional `added`
    ones.

    `added` holds the fields that later releases introduced, each of which needs a default in the dataclass.
    They are written only if one of them differs from its default, and a reader uses the default for those
    that are absent. Bytes after the last known field are skipped.

    A nested record cannot grow on the wire. A field that it has gained is added here as "record.field", with
    its default in `nested_defaults`.
    """

    def __init__(
        self,
        kind: type[Any],
        required: dict[str, Field],
        added: dict[str, Field] | None = None,
        nested_defaults: dict[str, Any] | None = None,
    ) -> None:
        self.kind = kind
        self._required = required
        self._added = added or {}
        defaults = {each.name: each.default for each in fields(kind)} if added else {}
        defaults |= nested_defaults or {}
        self._nested = {
            name: (*name.split("."), default) for name, default in (nested_defaults or {}).items()
        }
        self._get: Callable[[Any, str], Any] = self._get_nested if self._nested else getattr
        self._required_size = layout_size(required)
        # One struct handles the numbers that a layout starts with, which are most of a probe or an ack.
        numbers = dict(takewhile(lambda item: item[1].form, required.items()))
        self._number_names, self._maxima = tuple(numbers), tuple(each.maximum for each in numbers.values())
        self._numbers = struct.Struct(">" + "".join(each.form for each in numbers.values()))
        self._rest = tuple(required.items())[len(numbers) :]
        self._get_numbers, self._get_added = self._getter(*numbers), self._getter(*self._added)
        self._defaults = tuple(defaults[name] for name in self._added)

    def _getter(self, *names: str) -> Callable[[Any], tuple[Any, ...]]:
        if len(names) > 1 and self._nested.keys().isdisjoint(names):
            return attrgetter(*names)
        return lambda value: tuple([self._get(value, name) for name in names])

    def _get_nested(self, value: Any, name: str) -> Any:
        if name not in self._nested:
            return getattr(value, name)
        outer, inner, default = self._nested[name]
        return getattr(getattr(value, outer), inner, default)

    def uses_added(self, value: Any) -> bool:
        """Returns whether an optional trailing field differs from its default, so they must be written."""
        return bool(self._added) and self._get_added(value) != self._defaults

    def write(self, out: bytearray, value: Any) -> None:
        if self._maxima:
            out += self._numbers.pack(*self._get_numbers(value))
        for name, field in self._rest:
            field.write(out, getattr(value, name))
        if self.uses_added(value):
            for name, field in self._added.items():
                field.write(out, self._get(value, name))

    def read_required(self, reader: Reader) -> dict[str, Any]:
        values: dict[str, Any] = {}
        if self._maxima:
            numbers = self._numbers.unpack(reader.take(self._numbers.size))
            for index, name in enumerate(self._number_names):
                if numbers[index] > self._maxima[index]:
                    raise MalformedFrame("number out of range")
                values[name] = numbers[index]
        for name, field in self._rest:
            values[name] = field.read(reader)
        return values

    def read(self, data: bytes) -> dict[str, Any]:
        """Decodes one message body or gossip item, which must be all of `data`, into its field values."""
        reader = Reader(data)
        values = self.read_required(reader)
        for name, field in self._added.items():
            if reader.is_at_end:
                break
            values[name] = field.read(reader)
        for name, (outer, inner, default) in self._nested.items():
            if (found := values.pop(name, default)) != default and values[outer] is not None:
                values[outer] = replace(values[outer], **{inner: found})
        return values

    def size_of(self, value: Any) -> int:
        size = self._required_size if isinstance(self._required_size, int) else self._required_size(value)
        if self.uses_added(value):
            size += sum(field.size_of(self._get(value, name)) for name, field in self._added.items())
        return size


def facts(layouts: dict[int, Layout], *, short_kinds: frozenset[int]) -> Field:
    """Returns the field type that encodes any kind of fact (a gossiped statement about a node).

    The first byte is the kind's number in `layouts`, from 1 to 127. There are two forms:

    - The short form has only the required fields, and exists only for `short_kinds`.
    - The long form is used for other kinds, and when optional fields are needed. It sets the top bit of the
      first byte and adds a length prefix, so that a reader can skip what it does not know.
    """
    numbers = {layout.kind: number for number, layout in layouts.items()}

    def is_short(number: int, fact: Any) -> bool:
        return number in short_kinds and not layouts[number].uses_added(fact)

    def write(out: bytearray, fact: Any) -> None:
        if isinstance(fact, UnknownFact):
            out.append(fact.number | _WITH_LENGTH)
            _write_bytes(out, fact.body)
            return
        number = numbers[type(fact)]
        body = bytearray()
        layouts[number].write(body, fact)
        if is_short(number, fact):
            out.append(number)
        else:
            out.append(number | _WITH_LENGTH)
            U32.write(out, len(body))
        out += body

    def read(reader: Reader) -> Any:
        tag = reader.take(1)[0]
        if tag in short_kinds:
            return layouts[tag].kind(**layouts[tag].read_required(reader))
        if not tag & _WITH_LENGTH:
            raise MalformedFrame("unknown kind of fact without a length")
        number, body = tag & ~_WITH_LENGTH, _read_bytes(reader)
        layout = layouts.get(number)
        return UnknownFact(number, body) if layout is None else layout.kind(**layout.read(body))

    def size(fact: Any) -> int:
        if isinstance(fact, UnknownFact):
            return 5 + len(fact.body)
        number = numbers[type(fact)]
        return (1 if is_short(number, fact) else 5) + layouts[number].size_of(fact)

    return Field(write, read, size)
