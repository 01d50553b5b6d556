"""The types that a key's value can have, and their names."""

from __future__ import annotations

from importlib import import_module
from pkgutil import iter_modules
from typing import TypeAlias

from starling.cluster import store
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.cluster.store.values.sparse_registers import EditableSketch
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.string import FloatResult, UnsharedInteger
from starling.protocol.value_types import DECLARED, KNOWN, DeclaredValue

for _package in iter_modules(store.__path__, f"{store.__name__}."):
    if _package.ispkg:
        import_module(_package.name)  # That of a declared type announces it.

Collection: TypeAlias = Hash | List | Set | SortedSet | Stream | DeclaredValue
Value: TypeAlias = bytes | bytearray | Collection
"""A stored value. A string is bytes, or a bytearray (encoding "raw") after APPEND or SETRANGE."""

_TYPE_NAMES: dict[type, bytes] = {
    bytes: b"string",
    bytearray: b"string",
    EditableSketch: b"string",
    FloatResult: b"string",
    UnsharedInteger: b"string",
    Hash: b"hash",
    ExpiringHash: b"hash",
    List: b"list",
    Set: b"set",
    SortedSet: b"zset",
    Stream: b"stream",
}
TYPE_NAMES = frozenset(_TYPE_NAMES.values())


def type_name(value: Value) -> bytes:
    """Returns the value's type name as the TYPE command reports it."""
    name = _TYPE_NAMES.get(value.__class__)  # not type(): a custom command may pass a proxy
    return DECLARED[value.__class__].name if name is None else name


def type_named(lowered: bytes) -> bytes | None:
    """Returns a type's name as TYPE spells it, or None if there is no such type."""
    if lowered in TYPE_NAMES:
        return lowered
    return {name.lower(): name for name in KNOWN}.get(lowered)
