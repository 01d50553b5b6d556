"""The database proxy that a user-defined Python command gets as `ctx.db`. It records the keys that are used.

The changes to those keys are then propagated to replicas and the AOF (see key_effects.py). Built-in commands
get the real database, so they pay nothing for this.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final, TypeAlias

from starling.cluster.store.key_effects import KeyEffects, unwrapped
from starling.cluster.store.key_entry import CollectionView, KeyEntry
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.stream import Stream
from starling.cluster.store.values.types import Collection

Handles: TypeAlias = dict[int, tuple[CollectionView, KeyEffects]]
"""The collection handles that a command has got or stored, by id(), each with the key it was last seen at."""


class RecordingKeyspace(Keyspace):
    """A proxy for a database (Keyspace) that records which keys a user-defined command uses.

    It subclasses Keyspace only because Cython-compiled code requires that type, and it stores no keys itself.
    """

    def __init__(self, recorder: Recorder) -> None:
        super().__init__(recorder.database.clock, recorder.database.index)
        self._recorder = recorder

    def __getattribute__(self, name: str) -> Any:
        recorder = object.__getattribute__(self, "_recorder")
        found = getattr(recorder.database, name)
        if name in _INTERCEPTED:
            return partial(_INTERCEPTED[name], recorder, found)
        # Wrap methods in partial(). A compiled caller that got the bare method would assume that it is not
        # overridden, and run it on this proxy's empty tables.
        return partial(found) if callable(found) else found

    def __len__(self) -> int:
        return len(object.__getattribute__(self, "_recorder").database)


class Recorder:
    """Records the keys that one user-defined command uses in one database, so that its changes can be
    replicated.

    The `refusal(key)` callback returns the error to raise for a write to the key, or None if the write is
    allowed. The recorders of one command share `handles`, because a value can be stored in another database.
    """

    def __init__(
        self, database: Keyspace, refusal: Callable[[bytes], Exception | None], handles: Handles | None = None
    ) -> None:
        self.database = database
        self.keys: dict[bytes, KeyEffects] = {}
        self._refusal = refusal
        self._handles = {} if handles is None else handles

    def track(self, key: bytes) -> KeyEffects:
        if key not in self.keys:
            self.keys[key] = KeyEffects(self.database, key, partial(self._refusal, key))
        return self.keys[key]

    def _check_writable(self, key: bytes) -> None:
        if not isinstance(key, bytes):
            raise TypeError(f"a key must be bytes, not {type(key).__name__}")
        if (error := self._refusal(key)) is not None:
            raise error

    def _look_up(self, method: Callable[..., Any], key: bytes, *args: Any, **kwargs: Any) -> Any:
        # Track the key after the lookup, so that a deletion by expiry is not taken for the handler's change.
        found = method(key, *args, **kwargs)
        if isinstance(found, CollectionView):
            self._handles[id(found)] = found, self.track(key)
        return None if found is None else self.track(key).wrap(found)

    def _look_up_or_create(self, method: Callable[..., Any], key: bytes, kind: type[Any]) -> Any:
        found = self._look_up(self.database.typed_for_write, key, kind)
        if found is None:
            self._check_writable(key)
            found = self._look_up(method, key, kind)
            if kind is Stream:  # the only collection that exists while it is empty
                self.track(key).replaced()
        return found

    def _sample(self, method: Callable[..., list[tuple[bytes, KeyEntry]]], *args: Any, **kwargs: Any) -> Any:
        return [(key, self.track(key).wrap(entry)) for key, entry in method(*args, **kwargs)]

    def _put(self, method: Callable[..., Any], key: bytes, value: Any, *args: Any, **kwargs: Any) -> Any:
        value = unwrapped(value)
        if not isinstance(value, bytes | bytearray | Collection):
            raise TypeError(f"a value must be bytes or a collection, not {type(value).__name__}")
        for expire_ms in (*args, *kwargs.values()):
            _check_expiry(expire_ms)
        self._check_writable(key)
        self._detach_old_collection(key, value)
        source = self._other_holder(key, value)
        kept: Any = None if source is None or isinstance(value, bytes) else value.copy()
        result = method(key, value, *args, **kwargs)
        if source is not None:
            source.value = kept  # Storing a handle moves its collection, which would leave that key empty.
        self.track(key).replaced()
        self.track(key).may_share = True
        if isinstance(value, CollectionView):
            self._handles[id(value)] = value, self.track(key)
        return result

    def _detach_old_collection(self, key: bytes, value: object) -> None:
        """Gives a key a new entry before its collection is overwritten with `value`.

        The command's handles refer to the old entry, so they keep the old elements, as after a delete.
        """
        old = self.database.peek(key)
        if old is not None and isinstance(old.value, CollectionView) and old.value != value:
            self.database.delete_stored(key)
            self.database.load(key, b"", old.expire_ms)
            self.database.set_access(key, old.access_ms)
            self.database.set_frequency(key, old.frequency)

    def _other_holder(self, key: bytes, value: object) -> KeyEntry | None:
        """Returns the entry of the key, other than `key`, that holds the collection `value`, or None."""
        if id(value) not in self._handles:
            return None
        _, origin = self._handles[id(value)]
        entry = origin.database.stored(origin.key)
        return (
            entry
            if entry is not None and entry.value == value and entry != self.database.stored(key)
            else None
        )

    def _delete(self, method: Callable[..., Any], key: bytes) -> Any:
        self._check_writable(key)
        result = method(key)
        if result:
            self.track(key).replaced()
        return result

    def _set_expire(self, method: Callable[..., None], key: bytes, at_ms: int) -> None:
        _check_expiry(at_ms)
        self._check_writable(key)
        self.track(key)
        method(key, at_ms)

    def _track_field_expiry(
        self, method: Callable[..., None], key: bytes, value: object, **kwargs: Any
    ) -> None:
        method(key, unwrapped(value), **kwargs)

    def _clear(self, method: Callable[..., Any]) -> Any:
        self._replace_all(self.database.slots)
        return method()

    def _drop_slot(self, method: Callable[..., Any], slot: int) -> Any:
        self._replace_all([self.database.slots[slot]])
        return method(slot)

    def _swap(self, method: Callable[..., None], other: Keyspace) -> None:
        self._replace_all([*self.database.slots, *other.slots])
        method(other)

    def _replace_all(self, slots: Iterable[Iterable[bytes]]) -> None:
        keys = [key for slot in slots for key in slot]
        for key in keys:
            self._check_writable(key)
        for key in keys:
            self.track(key).replaced()


def _check_expiry(at_ms: object) -> None:
    if not isinstance(at_ms, int) or not 0 <= at_ms < 1 << 63:
        raise ValueError(f"an expiry must be unix milliseconds as an int, or 0 for none, not {at_ms!r}")


_INTERCEPTED: Final[dict[str, Callable[..., Any]]] = {
    **dict.fromkeys(
        ("get", "entry", "lookup_for_write", "peek", "stored", "string", "typed", "typed_for_write"),
        Recorder._look_up,
    ),
    **dict.fromkeys(("put", "load", "replace_value"), Recorder._put),
    **dict.fromkeys(("delete", "discard", "delete_stored"), Recorder._delete),
    **dict.fromkeys(("clear", "detach_all"), Recorder._clear),
    "hash_for": Recorder._look_up,
    "typed_or_new": Recorder._look_up_or_create,
    **dict.fromkeys(("sample", "sample_expiring"), Recorder._sample),
    "set_expire": Recorder._set_expire,
    "track_field_expiry": Recorder._track_field_expiry,
    "drop_slot": Recorder._drop_slot,
    "swap": Recorder._swap,
}
