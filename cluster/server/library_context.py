"""The context of a command from a library file (load-library). It records the handler's writes and propagates
their effects, so the handler need not report them, and replicas and the AOF need no library.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.key_effects import KeyEffects
from starling.cluster.store.keyspace import Keyspace, Value
from starling.cluster.store.recording_keyspace import Recorder, RecordingKeyspace

_T = TypeVar("_T")


class LibraryContext(Context):
    """The context for one call of a custom Python command's handler.

    `propagate(database, argv)` queues a command for replicas and the AOF. `refusal(key)` returns an error if
    this node must not accept a write to that key now. Commands passed to propagate_instead() are ignored,
    because the recorded effects cover them.
    """

    def __init__(
        self,
        outer: Context,
        propagate: Callable[[int, list[bytes]], None],
        refusal: Callable[[bytes], CommandError | None],
    ) -> None:
        super().__init__(outer.server, outer.session)
        self.client, self.argv = outer.client, outer.argv
        self.refusal = refusal
        self._outer = outer
        self._propagate = propagate
        self._recorders: dict[int, Recorder] = {}
        self._reported: set[tuple[int, bytes]] = set()
        self.db = RecordingKeyspace(self._recorder(outer.db.index))

    def _recorder(self, index: int) -> Recorder:
        if index not in self._recorders:
            self._recorders[index] = Recorder(self.server.databases[index], self.refusal)
        return self._recorders[index]

    def _keys(self) -> list[KeyEffects]:
        return [each for recorder in self._recorders.values() for each in recorder.keys.values()]

    def select(self, index: int) -> None:
        self._outer.select(index)
        self.db = RecordingKeyspace(self._recorder(self._outer.db.index))

    def changed(self, key: bytes, event: bytes, count: int = 1, database: Keyspace | None = None) -> None:
        """Sets the keyspace event for a key, instead of the one derived from the effects. Calling this is
        optional.
        """
        recorder = self._recorder((self.db if database is None else database).index)
        if key not in recorder.keys:  # the key was not modified through ctx.db
            recorder.track(key).replaced()
        self._reported.add((recorder.database.index, key))
        self._outer.changed(key, event, count, recorder.database)

    def metadata_changed(self, key: bytes, event: bytes, count: int = 1) -> None:
        self._reported.add((self.db.index, key))
        self._outer.metadata_changed(key, event, count)

    def database_replaced(self, database: Keyspace) -> None:
        """Propagates a whole database that the handler has flushed or swapped through `ctx.server`."""
        real = self.server.databases[database.index]
        self._outer.database_replaced(real)
        if database is not real:
            return
        for key in self._recorder(real.index).keys.values():
            key.reset()
        self._propagate(real.index, [b"FLUSHDB"])
        for slot in real.filled_slots():
            for name in real.slot_keys(slot, real.slot_count(slot)):
                self._recorder(real.index).track(name).replaced()
                self._reported.add((real.index, name))

    def around_command(self, call: Callable[[], _T]) -> _T:
        """Runs a redis.call(), which propagates its own writes.

        The handler's earlier writes are propagated first, and the call's writes are not recorded a second
        time.
        """
        try:
            self._flush()
            return call()
        finally:
            for key in self._keys():
                key.reset()

    def finish(self) -> None:
        """Propagates the remaining effects after the handler has returned or raised. Raises CommandError if a
        write was rejected.
        """
        try:
            self._flush()
        finally:
            seen: dict[int, Value] = {}
            for key in self._keys():
                key.finish(seen)
            for recorder in self._recorders.values():
                recorder.keys.clear()

    def _flush(self) -> None:
        failure: Exception | None = None
        for key in self._keys():
            try:
                effects = key.effects()
            except Exception as error:  # the other keys must still be propagated, or undone
                failure = error
                continue
            for event, command in effects:
                self._propagate(key.database.index, command)
                if (key.database.index, key.key) not in self._reported:
                    self._outer.changed(key.key, event, 1, key.database)
        self._reported.clear()
        if failure is not None:
            raise failure
