"""A server in the tool's own process, which runs the commands of a stream as a replica would."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from random import Random
from typing import Any, BinaryIO, cast

from starling.cluster.commands.keys.generic import put_new
from starling.cluster.engine.engine import Engine
from starling.cluster.replication.replication import Links, Replication
from starling.cluster.server.context import Context
from starling.cluster.server.host import Host
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.cluster.store.dump import Loader, dump, restore
from starling.cluster.store.footprint import SAMPLED_MEMBERS, estimated_bytes
from starling.cluster.store.key_entry import expiry_of, value_in
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.protocol.archiving import REPLAY_DIRECTIVES, NodeState
from starling.protocol.value_types import DeclaredValue
from starling.tools.undo.values import Value

_SNAPSHOT_PART_BYTES = 16 << 20


class _Host:
    """The little of `Host` that data commands use."""

    run_id = "0" * 40

    def log(self, level: str, text: str) -> None:
        """A command that fails shows in its reply."""

    def allocated(self, **_: bool) -> Allocated:
        return Allocated(0, 0)

    def has_free_memory(self, _size_bytes: int) -> bool:
        return True

    def all_flushed(self, *, from_stream: bool) -> None:
        """There is no file to replace."""

    def soon(self, call: Callable[[], None]) -> None:
        """No client waits here."""

    def in_background(self, job: Iterator[object]) -> None:
        for _ in job:
            pass


class LocalServer:
    """Nothing expires by itself, because only the stream says when a key has expired.

    It has the databases and settings of the node with this `state`. Set `clock` to the time of each write.
    """

    def __init__(self, state: NodeState) -> None:
        options, self.clock, random = ServerOptions(), Clock(), Random(0)
        options.archive_replay, options.proto_max_bulk_len = True, 1 << 40
        for name in REPLAY_DIRECTIVES:
            if name in state.settings:
                options.set(name, [state.settings[name]])
        self._databases = [Keyspace(self.clock, index) for index in range(state.databases)]
        replication = Replication(options, random, cast(Links, None))
        self.server = Server(
            options, self.clock, random, self._databases, replication, None, cast(Host, _Host()), 0
        )
        self._call = Engine(self.server).executor.call_from_file
        self._session = Session(
            0, "", "", lambda _: None, lambda: None, 0, kind=Kind.PRIMARY, user="(superuser)"
        )
        self._session.context = Context(self.server, self._session)
        for each in self._databases:
            each.hides_expired = each.deletes_expired = False

    def run(self, database: int, argv: list[bytes]) -> Any:
        """Returns the reply, which may be an ErrorReply."""
        if database != self._session.database:
            self._session.context.select(database)
        return self._call(self._session, argv)

    def read_snapshot(
        self, file: BinaryIO, is_needed: Callable[[bytes], bool], aux: dict[bytes, bytes]
    ) -> Iterator[tuple[int, bytes, Value | None]]:
        """Yields the needed keys of an RDB file, and fills in `aux`. It loads a part of the file at a time,
        so the server must be empty.
        """
        loader, self.clock.now_ms = Loader(self._databases, [], checksum=False), 0
        while not loader.is_done:
            if data := file.read(_SNAPSHOT_PART_BYTES):
                loader.feed(data)
            else:
                loader.end()
            for _ in loader.steps():
                pass
            for database in filter(Keyspace.stored_count, self._databases):
                for key in filter(is_needed, database.keys()):
                    yield database.index, key, self.get(database.index, key)
                database.clear()
        aux |= loader.aux

    def get(self, database: int, key: bytes) -> Value | None:
        if (entry := self._databases[database].stored(key)) is None:
            return None
        value = value_in(entry)
        if isinstance(value, bytes | bytearray):
            return Value(bytes(value), expiry_of(entry), len(value), is_string=True)
        weight, has_links = estimated_bytes(key, entry, SAMPLED_MEMBERS), bool(self.links(database, key))
        return Value(dump(value, compress=False), expiry_of(entry), weight, has_links=has_links)

    def links(self, database: int, key: bytes) -> list[bytes]:
        """Returns the keys that a value names, such as the other ends of its compaction rules."""
        entry = self._databases[database].stored(key)
        value = None if entry is None else value_in(entry)
        return value.linked_keys() if isinstance(value, DeclaredValue) else []

    def put(self, database: int, key: bytes, value: Value | None) -> None:
        keys = self._databases[database]
        keys.discard(key)
        if value is not None:
            data = value.data
            stored = (
                data if value.is_string else restore(data, self.server.options, checksum=False, repairs=True)
            )
            put_new(keys, key, stored, value.expire_ms)

    def expire_ms(self, database: int, key: bytes) -> int:
        entry = self._databases[database].stored(key)
        return 0 if entry is None else expiry_of(entry)

    def field_expiries(self, database: int, key: bytes, fields: list[bytes]) -> list[int]:
        entry = self._databases[database].stored(key)
        value = None if entry is None else value_in(entry)
        expiries = value.expiries if type(value) is ExpiringHash else {}
        return [expiries.get(each, 0) for each in fields]

    def due_fields(self, database: int, key: bytes, now_ms: int) -> dict[bytes, int]:
        """Returns the expiry of each hash field that has expired by this time."""
        entry = self._databases[database].stored(key)
        value = None if entry is None else value_in(entry)
        if type(value) is not ExpiringHash or not value.is_due(now_ms):
            return {}
        return {field: at_ms for field, at_ms in value.expiries.items() if at_ms <= now_ms}
