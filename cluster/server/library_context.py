"""The `ctx` argument of custom commands, which are defined in Python files loaded with `load-library`.

It records the handler's writes and propagates them as built-in commands. So the handler need not report its
changes, and neither replicas nor AOF loading need the Python file.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.key_effects import KeyEffects
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.recording_keyspace import Handles, Recorder, RecordingKeyspace
from starling.cluster.store.values.types import Value

_T = TypeVar("_T")


class LibraryContext(Context):
    """The `ctx` argument for one call of a custom Python command. It records the handler's writes and
    propagates them as built-in commands, so commands passed to propagate_instead() are ignored.

    The `propagate(database, argv)` callback queues a command for the replicas and the AOF. The `refusal(key)`
    callback returns an error if this node must not accept a write to that key now.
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
        self._handles: Handles = {}
        self._reported: set[tuple[int, bytes]] = set()
        self.db = RecordingKeyspace(self._recorder(outer.db.index))

    def _recorder(self, index: int) -> Recorder:
        if index not in self._recorders:
            self._recorders[index] = Recorder(self.server.databases[index], self.refusal, self._handles)
        return self._recorders[index]

    def _keys(self) -> list[KeyEffects]:
        return [each for recorder in self._recorders.values() for each in recorder.keys.values()]

    def select(self, index: int) -> None:
        self._outer.select(index)
        self.db = RecordingKeyspace(self._recorder(self._outer.db.index))

    def changed(self, key: bytes, event: bytes, count: int = 1, database: Keyspace | None = None) -> None:
        """Reports a modified key with `event` as its keyspace notification. A custom command need not call
        this: by default, the event is derived from the writes that it made through `ctx.db`.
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
        """Called after a custom command has flushed or swapped a database. Replicates the result as FLUSHDB
        followed by commands that recreate each key now in that database.
        """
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
        """Runs `call`, which executes a command on behalf of a custom Python command, and returns its result.

        The handler's earlier writes are propagated first, to keep the order. The nested command propagates
        its own writes, so they are not recorded a second time.
        """
        try:
            self._flush()
            self._unshare(has_ended=False)
            return call()
        finally:
            for key in self._keys():
                key.reset()

    def finish(self) -> None:
        """Propagates the writes left after a handler ends. Raises CommandError if a write was rejected."""
        try:
            self._flush()
        finally:
            for key in self._keys():
                key.delete_if_empty()
            self._unshare(has_ended=True)
            for recorder in self._recorders.values():
                recorder.keys.clear()
            self._handles.clear()

    def _unshare(self, *, has_ended: bool) -> None:
        """If two keys held one object, a built-in command would change both, but only on this node."""
        seen: dict[int, Value] = {}
        for key in self._keys():
            key.unshare(seen, has_ended=has_ended)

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
                if event == b"del":
                    self._outer.count_deletions(1)
                if (key.database.index, key.key) not in self._reported:
                    self._outer.changed(key.key, event, 1, key.database)
        self._reported.clear()
        if failure is not None:
            raise failure
