"""The replica's side of a full sync: receives the primary's RDB snapshot and loads it in one of two ways.

Through a file (`repl-diskless-load disabled`): the old data is served until the snapshot is complete, fsynced
and its checksum verified. Only then is the old data discarded and the new RDB file loaded. Only one dataset
is in memory at a time, and a broken link or a corrupt transfer loses nothing. A snapshot from Redis or Valkey
is also scanned on arrival for keys that Starling cannot hold.

From the socket (`swapdb`, or `on-empty-db` on an empty node): the snapshot is loaded into separate databases,
which replace the old ones once it is complete and valid.

Both ways load in time slices (see persistence/loading.py). If loading is slower than the network, reading
from the link is paused.

Once the node has received a whole snapshot and has no other data, it finishes the load even if the link
breaks. A promotion or a change of primary takes effect after the load, and clients get LOADING meanwhile.
Only a node that leaves its shard cancels the load.

If the node is promoted after a failed load, it loads the snapshot again, or else its old AOF, and exits if it
cannot. It continues without data only if the snapshot is corrupt and it has no AOF.

Data that the cluster has given up is saved before it is discarded (persistence/snapshots/set_aside.py).

With save points and no AOF, the sync ends when the received file is durable, and a diskless load is followed
by a background save.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from starling.cluster.node.persistence.delays import slowed
from starling.cluster.node.persistence.loading import LoadError, Work, finish_rdb
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.persistence.snapshots.rdb import DATABASES_FIELD
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import AppendFile, Link, World
from starling.cluster.replication.replication import Replication
from starling.cluster.server.server import Server
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store import dump
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.lazy_free import free_database
from starling.protocol.data_state import DataState
from starling.protocol.integers import parse_integer
from starling.protocol.position import AUX_FIELD, Position, parse_position
from starling.protocol.rdb.errors import CorruptFile, UnsupportedFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField
from starling.protocol.rdb.footer import FooterCheck

UNLOADED_BYTES_PAUSE = 1 << 20
"""During a diskless load, reading from the primary pauses when this many received bytes of the snapshot have
not been loaded yet.
"""


class StoreError(LoadError):
    """The snapshot could not be stored on disk."""


class ReceiverHost(Protocol):
    """The components of the server node (ServerNode) that a replica needs to receive a full sync."""

    world: World
    log: Log
    options: ServerOptions
    clock: Clock
    server: Server
    replication: Replication
    persistence: Persistence

    def when_config_saved(self, action: Callable[[], None]) -> None:
        """Calls `action` once nodes.conf is on disk, or at once if there is none."""


SyncCallback = Callable[[dict[bytes, bytes], LoadError | CorruptFile | None], None]
"""The callback for the end of a full sync. It receives the RDB's auxiliary fields, and None on success or
else the error.
"""


class SyncReceiver(Protocol):
    """Receives and loads one RDB snapshot from the primary. The caller passes its bytes to take() and then
    calls end(). The completion callback then runs once, unless abandon() is called first.
    """

    def take(self, data: bytes) -> None:
        """Accepts the next bytes of the snapshot. Raises OSError or UnsupportedFile."""

    def end(self) -> None: ...

    def abandon(self) -> None: ...


def begin(
    host: ReceiverHost,
    link: Link,
    done: SyncCallback,
    *,
    length: int | None,
    is_our_history: bool,
    disk_failed: bool,
) -> SyncReceiver:
    """Returns a snapshot receiver that uses a file or not, as repl-diskless-load says. Raises OSError."""
    mode = host.options.repl_diskless_load
    is_empty = not any(len(database) for database in host.server.databases)
    # A node that has spoiled its copy by abandoning a script must get a new one even without a disk, or its
    # shard may refuse writes for good. Others do not risk the memory for two datasets.
    must_avoid_disk = disk_failed and host.replication.data.state is DataState.TORN
    must_avoid_disk |= not host.persistence.claims.may_write_snapshot()
    if must_avoid_disk or mode == "swapdb" or (mode == "on-empty-db" and is_empty):
        return SocketReceiver(
            host, link, done, length or 0, serves_meanwhile=mode == "swapdb" and is_our_history
        )
    # The sync makes the old AOF files useless, and may need their space.
    host.persistence.aof.backlog.free_disk()
    return FileReceiver(host, done)


class FileReceiver:
    """Writes the snapshot to a temporary file and loads it afterwards."""

    def __init__(self, host: ReceiverHost, done: SyncCallback) -> None:
        """Creates the temporary file. Raises OSError."""
        self._host = host
        self._done = done
        self._name = f"temp-{host.world.unix_ms() // 1000}.{host.world.pid}.rdb"
        # A file left by a failed attempt would be appended to, and its older snapshot would be loaded.
        host.world.files.remove(self._name)
        self._file: AppendFile | None = host.world.open_append(self._name, durable=False)
        self._footer = FooterCheck(
            checksum=host.server.verifies_checksums, relaxed=host.server.accepts_unknown_rdb
        )
        self._scan: FileReader | None = FileReader(
            len(host.server.databases),
            checksum=False,
            skips_values=True,
            relaxed=host.server.accepts_unknown_rdb,
        )
        self._is_abandoned = self._is_loading = self._awaits_folder = False
        self._position = Position()

    def take(self, data: bytes) -> None:
        assert self._file is not None
        self._file.write(data)
        self._footer.feed(data)
        if self._scan is not None:
            self._scan.feed(data)
            self._check_support(self._scan)

    def _check_support(self, scan: FileReader) -> None:
        """Scans the bytes that have arrived. Raises UnsupportedFile."""
        count = len(self._host.server.databases)
        try:
            for part in scan.parts():
                if not isinstance(part, AuxField):
                    continue
                if part.name == DATABASES_FIELD and (parse_integer(part.value) or 0) > count:
                    raise UnsupportedFile(scan.offset, f"the primary uses more than {count} databases")
                # Only Starling writes this field, and it has no types that we lack.
                if part.name == AUX_FIELD:
                    self._scan, self._position = None, parse_position(part.value)
                    return
        except UnsupportedFile:
            raise
        except CorruptFile:
            self._scan = None  # The footer check or the load reports the damage.

    def end(self) -> None:
        assert self._file is not None
        try:
            if problem := self._footer.error():
                raise LoadError(problem)
            if self._scan is not None:
                self._scan.end()
                self._check_support(self._scan)
        except (LoadError, UnsupportedFile) as error:
            self._remove()
            self._done({}, error)
            return
        self._file.sync_soon(self._announce)

    def _announce(self, failure: str) -> None:
        """Waits for the owner file, so that a restart cannot take the snapshot for an operator's."""
        if self._is_abandoned:
            return
        self._host.persistence.claims.expect_snapshot(
            self._name, lambda error: self._await_role(failure or error)
        )

    def _await_role(self, failure: str) -> None:
        """Waits for nodes.conf, so that a power cut cannot leave the new data beside this node's old role."""
        proceed = partial(self._host.server.runner.when_idle, partial(self._set_aside, failure))
        self._host.when_config_saved(proceed)

    def _set_aside(self, failure: str) -> None:
        if failure or self._is_abandoned:
            self._synced(failure)
        else:
            self._host.persistence.set_aside.before_full_sync(self._position, self._synced)

    def abandon(self) -> None:
        self._is_abandoned = True
        if self._is_loading:
            self._host.persistence.loading.stop()
            server = self._host.server
            server.lazy_free.add_databases([each.detach_all() for each in server.databases])
        self._remove()

    def _remove(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None
        try:
            self._host.world.files.remove(self._name)
        except RESOURCE_ERRORS as error:
            self._host.log("warning", f"Error removing {self._name}: {error_text(error)}")

    def _synced(self, failure: str) -> None:
        if self._is_abandoned:
            return
        host, name = self._host, self._host.options.dbfilename
        try:
            if failure:
                raise OSError(failure)
            host.persistence.rdb.stop()
            assert self._file is not None
            self._file.close()
            self._file = None
            host.world.files.rename(self._name, name, durable=False)
            host.persistence.claims.note_snapshot()
            self._awaits_folder = _relies_on_rdb(host.options)
            host.world.in_background(partial(host.world.files.sync_folder, "."), self._folder_synced)
        except RESOURCE_ERRORS as error:
            host.log(
                "warning",
                "Failed trying to rename the temp DB into "
                f"{name} in MASTER <-> REPLICA synchronization: {error_text(error)}",
            )
            self._remove()
            self._done({}, StoreError(error_text(error)))
            return
        self._is_loading = True
        host.log("notice", "MASTER <-> REPLICA sync: Flushing old data")
        host.replication.discard_data()
        old = detach_databases(host)
        host.log("notice", "MASTER <-> REPLICA sync: Loading DB in memory")
        host.persistence.loading.begin(self._work(old, name), host.persistence.rdb, self._loaded)

    def _work(self, old: Sequence[Keyspace], name: str = "") -> Work:
        try:
            for each in old:
                yield from free_database(each)
        except GeneratorExit:  # The sync was abandoned. Free the remaining old data lazily, not all at once.
            self._host.server.lazy_free.add_databases(old)
            raise
        yield from self._host.persistence.rdb.load(alive_at_ms=0, may_be_missing=False, name=name)
        while self._awaits_folder:  # Until then, a power cut may bring back the previous file.
            yield False

    def _folder_synced(self, error: Exception | None) -> None:
        if error is not None:
            self._host.log("warning", f"Failed to fsync the directory of the RDB file: {error_text(error)}")
        self._awaits_folder = False
        self._host.persistence.loading.wake()

    def _loaded(self, error: LoadError | None) -> None:
        self._is_loading = False
        self._done(self._host.persistence.rdb.aux, error)


class SocketReceiver:
    """Loads the snapshot directly from the socket into separate databases."""

    def __init__(
        self, host: ReceiverHost, link: Link, done: SyncCallback, length: int, *, serves_meanwhile: bool
    ) -> None:
        self._host = host
        self._link = link
        self._done = done
        self._fresh = [each.empty_copy() for each in host.server.databases]
        self._loader = dump.Loader(
            self._fresh,
            [],
            limits=host.options,
            checksum=host.server.verifies_checksums,
            relaxed=host.server.accepts_unknown_rdb,
        )
        self._is_complete = False
        self._is_paused = False
        self._received_bytes = 0
        self.total_bytes = length
        self.loaded_bytes = 0
        self.aux = self._loader.aux
        self._awaits_role = False
        if host.server.core is not None and (host.options.appendonly or host.options.save):
            # The new data is saved at once, and a power cut must not leave it beside this node's old role.
            self._awaits_role = True
            host.when_config_saved(self._role_saved)
        host.log("notice", "MASTER <-> REPLICA sync: Loading DB in memory")
        host.persistence.loading.begin(self._work(), self, self._loaded, serves_meanwhile=serves_meanwhile)

    def _role_saved(self) -> None:
        self._awaits_role = False
        self._host.persistence.loading.wake()

    def take(self, data: bytes) -> None:
        self._received_bytes += len(data)
        self._loader.feed(data)
        if not self._is_paused and self._received_bytes - self.loaded_bytes > UNLOADED_BYTES_PAUSE:
            self._is_paused = True
            self._link.pause_reading()
        self._host.persistence.loading.wake()

    def end(self) -> None:
        self._is_complete = True
        self._loader.end()
        self._host.persistence.loading.wake()

    def abandon(self) -> None:
        self._host.persistence.loading.stop()
        self._discard()

    def _discard(self) -> None:
        """Frees a partly loaded snapshot, whose gigabytes would otherwise stay until the next sync."""
        self._host.server.lazy_free.add_databases(self._fresh)

    def _work(self) -> Work:
        loader = self._loader
        try:
            while not loader.is_done:
                seen = self._received_bytes, self._is_complete
                for _ in slowed(loader, self._host.world, self._host.options):
                    self.loaded_bytes = loader.offset
                    yield True
                if seen != (self._received_bytes, self._is_complete):
                    # More data arrived between two slices, and there will be no second wake() for it.
                    continue
                if self._is_complete:
                    break
                self._resume()
                yield False
            while not self._is_complete or self._awaits_role:
                yield False
            loader.check_end()
        except CorruptFile as error:
            raise LoadError(str(error)) from error
        yield from self._set_aside()

    def _set_aside(self) -> Work:
        host = self._host
        outcome: list[str] = []

        def done(failure: str) -> None:
            outcome.append(failure)
            host.persistence.loading.wake()

        position = parse_position(self.aux.get(AUX_FIELD, b""))
        host.server.runner.when_idle(partial(host.persistence.set_aside.before_full_sync, position, done))
        while not outcome:
            yield False
        if outcome[0]:
            raise StoreError(outcome[0])

    def _resume(self) -> None:
        # Any bytes not loaded yet belong to an incomplete value, so reading must continue.
        self.loaded_bytes = self._received_bytes
        if self._is_paused:
            self._is_paused = False
            self._link.resume_reading()

    def _loaded(self, error: LoadError | None) -> None:
        host = self._host
        if error is not None:
            self._discard()
            self._done({}, error)
            return
        host.log("notice", "MASTER <-> REPLICA sync: Swapping active DB with loaded DB")
        old = detach_databases(host, self._fresh)
        for mine, fresh in zip(host.server.databases, self._fresh, strict=True):
            mine.swap(fresh)
        host.log("notice", "MASTER <-> REPLICA sync: Discarding old DB in background")
        host.server.lazy_free.add_databases(old)
        finish_rdb(host.server, host.log, self._loader)
        host.persistence.rdb.stop()
        # The RDB file has the old data, and without writes no save point would ever replace it.
        if _relies_on_rdb(host.options):
            host.persistence.rdb.schedule()
        self._done(self._loader.aux, None)


def _relies_on_rdb(options: ServerOptions) -> bool:
    return bool(options.save) and not options.appendonly


def detach_databases(host: ReceiverHost, fresh: Sequence[Keyspace] = ()) -> list[Keyspace]:
    """Detaches and returns the contents of the live databases, and invalidates WATCH and client tracking.

    `fresh` are the replacement databases, if they are already loaded. A watched key that exists in neither
    the old nor the new data does not count as modified.
    """
    server, old = host.server, []
    server.search.clear()
    for database in server.databases:
        index = database.index
        old.append(database.detach_all())
        server.database_replaced(index, partial(_exists_in, fresh[index : index + 1]))
    server.tracking.flushed()
    return old


def _exists_in(databases: Sequence[Keyspace], key: bytes) -> bool:
    return any(database.exists(key) for database in databases)
