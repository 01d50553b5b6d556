"""Turns a custom Python command's changes to one key into ordinary commands for replicas and the AOF.

A custom command is one that a user has added to the server. It changes values in place, so its changes are
detected in one of two ways:

- A small value is snapshotted when the command looks it up. If the value differs afterwards, it is propagated
  whole.
- Snapshotting a large collection would cost O(N) per lookup, so the command gets a proxy instead. The proxy
  logs each change as a command such as HSET. It takes a snapshot only if the command uses an attribute that
  the proxy does not know.
"""

# ruff: noqa: ARG005 - the lambdas in _WRITES must take the same keywords as the methods

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

from starling.cluster.store.dump import dump
from starling.cluster.store.key_entry import KeyEntry
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.types import Value, type_name
from starling.protocol.doubles import format_double
from starling.protocol.stream_id import format_id
from starling.protocol.value_types import DeclaredValue

SNAPSHOT_ELEMENTS_MAX: Final = 128

_READS: Final = frozenset(
    ("at", "copy", "draw", "encoding", "entry", "flat", "get", "items", "last_live_id", "lex_bounds",
     "lowest_id", "names", "range", "rank", "score", "range_reply", "slice")
)  # fmt: skip
"""Collection methods that neither modify the value nor return anything through which it can be modified."""

_ENTRY_METADATA: Final = frozenset(("expire_ms", "access_ms", "frequency"))

_WRITES: Final[dict[tuple[bytes, str], Callable[..., list[bytes]]]] = {
    (b"hash", "set"): lambda field, value, limits=None: [b"HSET", field, value],
    (b"hash", "delete"): lambda field: [b"HDEL", field],
    (b"set", "add"): lambda member, limits=None: [b"SADD", member],
    (b"set", "remove"): lambda member: [b"SREM", member],
    (b"zset", "set"): lambda member, score, limits=None: [b"ZADD", format_double(float(score)), member],
    (b"zset", "remove"): lambda member: [b"ZREM", member],
    (b"list", "push"): lambda elements, left: [b"LPUSH" if left else b"RPUSH", *elements],
    (b"list", "pop"): lambda left: [b"LPOP" if left else b"RPOP"],
    (b"list", "replace"): lambda place, element: [b"LSET", b"%d" % place, element],
    (b"stream", "append"): lambda id_, items, limits: [b"XADD", format_id(id_), *items],
}
"""Maps (value type, mutating method name) to a function that builds the equivalent command, without its
key.
"""


class KeyEffects:
    """Tracks how a user-defined Python command changes one key, so that the changes can be replicated.

    The `refusal()` callback returns the error to raise if this node must not accept a write to the key now,
    and otherwise None.
    """

    def __init__(self, database: Keyspace, key: bytes, refusal: Callable[[], Exception | None]) -> None:
        self.database = database
        self.key = key
        self._refusal = refusal
        self._is_exposed = False
        self.may_share = False
        """Whether the value came from the command, which may have it from a key that is not tracked."""
        self.reset()

    def reset(self) -> None:
        """Forgets the changes recorded for the key so far. Replicas are assumed to have its current state."""
        entry = self.database.stored(self.key)
        self._expire_ms = 0 if entry is None else entry.expire_ms
        self._log: list[list[bytes]] = []
        self._is_replaced = False
        self._snapshot: object = None
        self._backup: Value | None = None
        if self._is_exposed:
            self._take_snapshot()

    def _take_snapshot(self) -> None:
        self.database.report_change(self.key)
        value = self._value()
        self._snapshot = _content(value)
        if value is not None and self._refusal() is not None:
            self._backup = value if isinstance(value, bytes) else value.copy()

    def _value(self) -> Value | None:
        entry = self.database.stored(self.key)
        return None if entry is None else entry.value

    def _holds(self, value: Value) -> bool:
        stored = self._value()
        return type(stored) is type(value) and stored == value  # collections compare by identity

    def check_writable(self) -> None:
        """Raises the error from the `refusal` callback if the key must not be written now."""
        if (error := self._refusal()) is not None:
            raise error

    def replaced(self) -> None:
        """Records that the key was overwritten or deleted, to replicate it by SET, RESTORE or DEL."""
        self._is_replaced = self._is_exposed = True

    def expose(self) -> None:
        """Snapshots the key's value before a user-defined command gets direct access to it.

        The command's changes are found afterwards by comparing the value with the snapshot.
        """
        if not self._is_exposed:
            self._is_exposed = True
            self._take_snapshot()

    def wrap(self, found: Value | KeyEntry) -> Any:
        """Returns what a user-defined command gets when its lookup finds `found`, a value or a KeyEntry.

        A large collection gets a proxy that logs changes. Anything else is snapshotted for later comparison
        and returned as it is.
        """
        value = found.value if isinstance(found, KeyEntry) else found
        is_large = not isinstance(value, (bytes, bytearray)) and len(value) > SNAPSHOT_ELEMENTS_MAX
        if self._is_exposed or not is_large:
            self.expose()
            return found
        return EntryProxy(found, self) if isinstance(found, KeyEntry) else CollectionProxy(found, self)

    def write(self, value: Any, method: str, *args: Any, **kwargs: Any) -> Any:
        """Calls the mutating `method` of a collection and records the equivalent command, such as HSET, for
        replicas.

        Returns the method's result. Raises an error first if this node must not accept a write to the key.
        """
        name, *arguments = _WRITES[type_name(value), method](*args, **kwargs)
        if not all(isinstance(each, bytes) for each in arguments):
            raise TypeError("the elements of a collection must be bytes")
        self.check_writable()
        self.database.report_change(self.key)
        length = len(value)
        result = getattr(value, method)(*args, **kwargs)
        is_no_op = len(value) == length and name not in (b"HSET", b"ZADD", b"LSET")
        if not is_no_op and self._holds(value):
            self._log.append([name, self.key, *arguments])
            if not len(value):
                self.replaced()  # a replica would drop the key here, and its TTL with it
        return result

    def effects(self) -> list[tuple[bytes, list[bytes]]]:
        """Returns the commands that reproduce the key's changes on replicas and in the AOF.

        Each item is (keyspace event name, command). The key may have been changed at a time when this node
        must not accept writes to it. In that case this method undoes the change and raises the error from the
        `refusal` callback.
        """
        if self._is_exposed:  # An observer may have seen an edit that the command has since taken back.
            self.database.report_change(self.key)
        entry = self.database.stored(self.key)
        value, expire_ms = (None, 0) if entry is None else (entry.value, entry.expire_ms)
        is_whole = self._is_replaced or (
            self._is_exposed and (bool(self._log) or _content(value) != self._snapshot)
        )
        if not is_whole and not self._log and expire_ms == self._expire_ms:
            return []
        if not self._is_replaced and not self._log and (error := self._refusal()) is not None:
            self._undo()
            raise error
        self.database.reindex(self.key)  # The handler may have assigned to the entry.
        if value is None or is_empty(value):
            return [(b"del", [b"DEL", self.key])]
        # The handler may have assigned to the entry or given hash fields a TTL, so update the expiry indexes.
        self.database.set_expire(self.key, expire_ms)
        self.database.track_field_expiry(self.key, value, is_new=is_whole)
        if is_whole:
            return [replacement_command(self.key, value, expire_ms)]
        effects = [(command[0].lower(), command) for command in self._log]
        if expire_ms == self._expire_ms:
            return effects
        if expire_ms:
            return [*effects, (b"expire", [b"PEXPIREAT", self.key, b"%d" % expire_ms])]
        return [*effects, (b"persist", [b"PERSIST", self.key])]

    def _undo(self) -> None:
        entry = self.database.stored(self.key)
        if entry is not None:
            if self._backup is not None:
                entry.value = self._backup
                self.database.track_field_expiry(self.key, self._backup, is_new=True)
            self.database.set_expire(self.key, self._expire_ms)

    def delete_if_empty(self) -> None:
        """Deletes the key if a user-defined command has left its collection empty."""
        if (value := self._value()) is not None and is_empty(value):
            self.database.discard(self.key)

    def unshare(self, seen: dict[int, Value], *, has_ended: bool) -> None:
        """Gives the key its own copy if it `may_share` its value, or that is in `seen`, by id()."""
        entry = self.database.stored(self.key)
        if entry is None or isinstance(value := entry.value, bytes):
            return
        # Until the command has ended, it may still edit a string or stream that it has stored.
        kinds = (bytearray, Stream, DeclaredValue) if has_ended else DeclaredValue
        if id(value) in seen or (self.may_share and isinstance(value, kinds)):
            self.may_share = False
            entry.value = value.copy()
            self.database.track_field_expiry(self.key, entry.value, is_new=True)
        seen[id(value)] = value


class CollectionProxy:
    """Stands in for a large collection in a user-defined command, and records each change as a Redis command.

    It passes isinstance() checks for the real type.
    """

    def __init__(self, value: Any, effects: KeyEffects) -> None:
        vars(self).update(_value=value, _effects=effects)

    def unwrap(self) -> Any:
        self._effects.expose()
        return self._value

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return type(self._value)

    def __getattr__(self, name: str) -> Any:
        if (type_name(self._value), name) in _WRITES:
            return partial(self._effects.write, self._value, name)
        found = getattr(self._value, name)
        if name not in _READS and not isinstance(found, int):
            self._effects.expose()
        return found

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self.unwrap(), name, value)

    def __len__(self) -> int:
        return len(self._value)

    def __contains__(self, member: bytes) -> bool:
        return member in self._value

    def __iter__(self) -> Iterator[Any]:
        elements: Iterator[Any] = iter(self._value)
        return elements


class EntryProxy:
    """Stands in for the KeyEntry (value and TTL) of a large collection in a user-defined command.

    Its `value` is a CollectionProxy, so that changes to the collection are recorded for replication.
    """

    def __init__(self, entry: KeyEntry, effects: KeyEffects) -> None:
        vars(self).update(_entry=entry, _effects=effects)

    def __getattr__(self, name: str) -> Any:
        if name == "value":
            return self._effects.wrap(self._entry.value)
        if name not in _ENTRY_METADATA:
            self._effects.expose()
        return getattr(self._entry, name)

    def __setattr__(self, name: str, value: object) -> None:
        if name not in _ENTRY_METADATA:
            self._effects.expose()
        setattr(self._entry, name, unwrapped(value))


def unwrapped(value: Any) -> Any:
    """Returns the real collection if `value` is a change-recording CollectionProxy, and otherwise `value`."""
    return value.unwrap() if type(value) is CollectionProxy else value


def is_empty(value: Value) -> bool:
    """Returns whether the value is an empty collection, which Redis deletes. Empty streams are kept."""
    return not isinstance(value, (bytes, bytearray, Stream)) and not len(value)


def _content(value: Value | None) -> object:
    """Returns a snapshot of the value that can be compared with == and is unaffected by later changes."""
    if value is None or is_empty(value):
        return None
    if isinstance(value, (bytes, bytearray)):
        return bytes(value)
    if isinstance(value, (Stream, DeclaredValue)):
        return type(value), dump(value, compress=False)
    if isinstance(value, Hash):
        return value.flat(), dict(value.expiries) if isinstance(value, ExpiringHash) else {}
    return type(value), [*value]


def replacement_command(key: bytes, value: Value, expire_ms: int) -> tuple[bytes, list[bytes]]:
    """Returns the command that sets a key to this value and expiry, after its keyspace event."""
    if isinstance(value, (bytes, bytearray)):
        return b"set", [b"SET", key, bytes(value), *((b"PXAT", b"%d" % expire_ms) if expire_ms else ())]
    payload = dump(value, compress=False)
    return b"restore", [b"RESTORE", key, b"%d" % expire_ms, payload, b"REPLACE", b"ABSTTL"]
