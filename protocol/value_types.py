"""The one place to declare a value type beyond Redis 7's. This is not a public interface.

Clients and other servers see such a type as that of a Redis module, unless it has an RDB type of its own. The
declarations are kept in this lowest layer because the RDB code, the store, ACLs and the tools all read them.
See docs/internals/storage.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from importlib import import_module
from typing import Any, NamedTuple, Protocol

from starling.protocol.rdb import codes, versions
from starling.protocol.rdb.module_data import Field, Loading, SavedField, module_id, write_fields
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer


class Mover(Protocol):
    """Moves single objects for active defragmentation. An object with a second reference stays in place."""

    def move_item(self, items: list[Any], index: int) -> None: ...

    def move_attribute(self, owner: object, name: str) -> None: ...

    def is_spent(self) -> bool:
        """Whether this step has done enough work."""


class ValueIndex(Protocol):
    """Finds the keys of one type by their values. Each database that has held such a key has its own."""

    def update(self, key: bytes, value: Any) -> None:
        """Notes the key's present value, or None if it has none of this type. It must not keep the value."""

    def free(self, count: int) -> Iterator[bool]:
        """Empties the index of a flushed database, and yields True after about so many allocations."""


class KnownType(NamedTuple):
    """What a node knows of a type without loading its code."""

    name: bytes
    """The reply to TYPE, and the module type in RDB files. A module type's name has nine characters."""
    source: str
    """The Python module that calls declare() for it."""
    category: str
    """The group of its commands, and their ACL category."""
    command: str
    """A command by which the tools recognize a server that has the type."""
    events: Sequence[bytes]
    event_class: str = "d"
    """The letter of its keyspace events in `notify-keyspace-events`."""
    rdb_type: int = codes.MODULE_2
    """Any other number is one of Redis's, and needs an OwnFormat."""
    rdb_since: int = versions.REDIS_7_0
    """The RDB version that has added its own type. A file or payload with such a value gets this version."""


class OwnFormat(NamedTuple):
    """The RDB format of a type that is no module's: a header, and then elements that can be read in parts.

    A value with the header and some of the elements is a *piece*. The tools carry a large value in pieces.
    """

    begin: Callable[[Source], tuple[DeclaredValue, int]]
    """Reads the header. Returns a value without elements, and their number. Raises CorruptPayload."""
    add: Callable[[Any, Source, int], int]
    """Adds as many of so many elements as have arrived, and returns the number of the others."""
    write: Callable[[Any, Writer], Iterator[None]]
    """Yields after each chunk of output."""
    count: Callable[[Any], int]
    """Returns the number of elements, as `count_command` does."""
    first: Callable[[Any], DeclaredValue]
    """Returns the piece that has only the first element."""
    strings: Callable[[Any], Iterator[bytes]]
    lookups: Callable[[Any, bytes], Iterator[tuple[list[bytes], object]]]
    """Yields the requests that read a piece back from a key, each with the expected reply in RESP2."""
    count_command: str
    piece_commands: str
    """The names of those in `lookups` and in the type's `commands`, which must add a piece to a key."""


def _no_module_data(*_args: Any) -> Any:
    raise TypeError("the type has a format of its own")


class ValueType(NamedTuple):
    """A declaration. Each function but `load` takes a value as its first argument."""

    name: bytes
    """That of its KnownType."""
    copy: Callable[[Any], DeclaredValue]
    digest: Callable[[Any], bytes]
    """Returns what digests cover: all content, in a form that is the same on a primary and its replicas."""
    matches: Callable[[Any, Any], bool]
    """Whether the second value is what another server may return after it was given the first."""
    size: Callable[[Any, int], Iterable[tuple[int, float]]]
    """Estimates the allocations as (bytes, count), from so many samples. With 0, it measures them all."""
    free: Callable[[Any, int], Iterator[bool]]
    """Frees a deleted value, and yields True after about so many allocations."""
    defragment: Callable[[Any, Mover, list[int]], bool]
    """Does one step for a `root` that is not bytes, and returns whether that was the last.

    It keeps its position in the list, which starts empty. The value may be another one by the next step.
    """
    rdb_version: int = 0
    """The encoding version of what `save` returns."""
    readable_versions: tuple[int, ...] = ()
    load: Callable[[int, list[Field]], DeclaredValue] = _no_module_data
    """Builds a value from an encoding version and untrusted module data, or raises CorruptPayload."""
    loader: Callable[[int], Loading[DeclaredValue]] | None = None
    """Like `load`, in steps, for a large value in an RDB file or a full sync."""
    save: Callable[[Any], Iterable[SavedField]] = _no_module_data
    """Returns the fields of its module data."""
    own_format: OwnFormat | None = None
    """Takes the place of the five fields above."""
    commands: Callable[[Any, bytes], Iterator[list[bytes]]] | None = None
    """Yields short commands that create a large value at a missing key. Without it, one RESTORE does."""
    checks_size: bool = False
    """Whether RESTORE refuses a value beyond proto-max-bulk-len or maxmemory, as its own commands do."""
    new_index: Callable[[], ValueIndex] | None = None
    """Creates an empty index. A command that edits the indexed part of a value must call `db.reindex()`."""


class DeclaredValue:
    """The base class for the values of declared types. Its methods are those that the store calls on the
    built-in collections.

    `root` holds the whole content, so a subclass adds no attributes. While it is bytes, a forked child reads
    it without writing to a shared page.
    """

    __slots__ = ("root",)

    root: Any

    def __len__(self) -> int:
        """Estimates the number of allocations, at least 1, at once. A value with many is freed in steps."""
        return 1

    def value_type(self) -> ValueType:
        return DECLARED[type(self)]

    def copy(self) -> DeclaredValue:
        return self.value_type().copy(self)

    def encoding(self) -> str:
        return "raw"

    def exceeds(self, size: int) -> bool:
        """Whether the value may have more than `size` bytes."""
        return not isinstance(self.root, bytes) or len(self.root) > size

    def set_key(self, key: bytes, *, keeps_links: bool) -> None:
        """Takes the key at which RENAME (`keeps_links`), COPY or RESTORE stores the value."""

    def drop_links(self) -> None:
        """Forgets all linked_keys()."""

    def linked_keys(self) -> list[bytes]:
        """Returns the keys that the value names, and that must stay in its slot and database."""
        return []

    def rename_link(self, _old: bytes, _new: bytes) -> list[bytes] | None:
        """Updates one of linked_keys(). If it has that, returns a write of this key that changes nothing."""
        return None

    def rdb_type(self, _version: int) -> int:
        declared = self.value_type()
        return codes.MODULE_2 if declared.own_format is None else KNOWN[declared.name].rdb_type

    def write_rdb(self, writer: Writer) -> None:
        for _ in self.write_in_steps(writer):
            pass

    def write_in_steps(self, writer: Writer) -> Iterator[None]:
        declared = self.value_type()
        if declared.own_format is not None:
            return declared.own_format.write(self, writer)
        writer.length(module_id(declared.name, declared.rdb_version))
        return write_fields(writer, declared.save(self))


KNOWN: dict[bytes, KnownType] = {}
"""All types by name. Each has a package in cluster/store/, which calls announce() when it is imported."""
DECLARED: dict[type, ValueType] = {}
"""The declarations of the types that have been loaded, by the class of their values."""
BY_RDB_TYPE: dict[int, KnownType] = {}
"""The types that have an RDB type of their own."""
INDEXED: dict[type, Callable[[], ValueIndex]] = {}
"""The `new_index` of those that have one."""
_BY_NAME: dict[str, ValueType] = {}


def announce(known: KnownType) -> None:
    KNOWN[known.name] = known
    if known.rdb_type != codes.MODULE_2:
        BY_RDB_TYPE[known.rdb_type] = known


def declare(kind: type[DeclaredValue], declared: ValueType) -> None:
    DECLARED[kind] = _BY_NAME[declared.name.decode()] = declared
    if declared.new_index is not None:
        INDEXED[kind] = declared.new_index


def declared_type(name: str, version: int | None = None) -> ValueType | None:
    """Loads a type by its name in an RDB file, unless it cannot read the given encoding version."""
    if (known := KNOWN.get(name.encode())) is None:
        return None
    if name not in _BY_NAME:
        import_module(known.source)
    declared = _BY_NAME[name]
    return declared if version is None or version in declared.readable_versions else None


def load_types(category: str) -> None:
    """Declares the types of a command group, which must precede their first value."""
    for each in KNOWN.values():
        if each.category == category:
            declared_type(each.name.decode())


def own_format(kind: int, version: int) -> OwnFormat | None:
    """Loads the type that has this number in an RDB version, if any. Valkey numbers its types differently."""
    if kind not in BY_RDB_TYPE or version >= versions.VALKEY_9:
        return None
    declared = declared_type(BY_RDB_TYPE[kind].name.decode())
    return declared and declared.own_format


def needed_version(value: object) -> int:
    """Returns the RDB version without which a server cannot hold the value's own RDB type, or else 0."""
    declared = DECLARED.get(type(value))
    return 0 if declared is None or declared.own_format is None else KNOWN[declared.name].rdb_since


def type_names(version: int) -> str:
    """Names the own RDB types that a version has added, for a message."""
    names = [each.name.decode() for each in BY_RDB_TYPE.values() if each.rdb_since == version]
    return f"the type {' or '.join(names)}"


def declared_categories() -> list[str]:
    return [each.category for each in KNOWN.values()]
