"""Takes the snapshots of an archive, one at a time, in a thread."""

from __future__ import annotations

import secrets
import shutil
import tempfile
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from threading import Event, Thread
from typing import NamedTuple, TypeVar

from starling.tools.archive.stream import Stream
from starling.tools.lib.archives.catalog import now_ms
from starling.tools.lib.archives.points import Snapshot
from starling.tools.lib.archives.segments import snapshot_name
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.bulk.reading.shard_copy import CancelledError, ShardCopy
from starling.tools.lib.client.connection import Access, Address, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.nodes.layout import Shard
from starling.tools.lib.storage.folder import BackupFolder, shard_file_name
from starling.tools.lib.storage.locations import Location

_T = TypeVar("_T")
_RETRY_S = 1.0


def in_background(work: Callable[[], _T]) -> Future[_T]:
    """Unlike that of an executor, the thread does not delay the end of the process."""
    result: Future[_T] = Future()

    def run() -> None:
        try:
            result.set_result(work())
        except Exception as error:
            result.set_exception(error)

    Thread(target=run, daemon=True).start()
    return result


class SnapshotJob(NamedTuple):
    """The snapshot fits the stream only if that still has the `replication_id`."""

    stream: Stream
    replication_id: str
    first: int
    result: Future[Snapshot]
    cancel: Event


class Snapshots:
    def __init__(
        self, location: Location, identity: str, access: Access, report: Callable[[str, str], None]
    ) -> None:
        self._location, self._access, self._report = location, access, report
        self._avoided: dict[Address, str] = {}
        """The replicas that have failed since the last snapshot."""
        self._folder = Path(
            tempfile.gettempdir(), f"starling-archive-{sha256(identity.encode()).hexdigest()[:16]}"
        )
        """A restarted archiver has the same one, and so removes what a killed one has left."""

    def close(self) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)

    def begin(self, stream: Stream, shard: Shard, first: int) -> SnapshotJob:
        """`first` is the number of the next segment."""
        history, cancel = stream.replication_id, Event()
        result = in_background(lambda: self._take(shard, history, first, cancel))
        return SnapshotJob(stream, history, first, result, cancel)

    def _take(self, shard: Shard, replication_id: str, first: int, cancel: Event) -> Snapshot:
        copy = ShardCopy(shard, shard_file_name(0), self._access, self._avoided, cancel)
        with temporary_space("a snapshot"), BackupFolder(self._folder) as folder:
            copy.run(folder, None)
            self._avoided.clear()
            if copy.position is None or copy.position.id != replication_id:
                raise AdminError(f"{show(copy.source)} has changed its role")
            path = folder.partial(copy.file)
            checksum, name = RdbFile(path).checked_sha256(), self._store(path, first, cancel)
        return Snapshot(name, copy.received_bytes, checksum, copy.position.offset, first, now_ms())

    def _store(self, path: Path, first: int, cancel: Event) -> str:
        """It waits for the storage, since another attempt would cost a node another fork."""
        while True:
            name = snapshot_name(first, secrets.token_hex(6))
            try:
                with path.open("rb") as file:
                    self._location.create(name, file)
                return name
            except OSError as error:
                self._report(
                    "snapshot", f"cannot write a snapshot to {self._location}: {error.strerror or error}"
                )
            with suppress(OSError):
                self._location.delete(name)
            if cancel.wait(_RETRY_S):
                raise CancelledError
