"""Implements `starling backup`: one snapshot per shard, and a manifest.

A key that moves between shards while the snapshots start could be in two of them, or in none. An attempt
therefore begins only when no slot is open, and is discarded unless every slot still has the same owner once
all snapshots have started. Later failovers and reshards do not change a snapshot.
"""

from __future__ import annotations

import errno
import time
from concurrent.futures import FIRST_EXCEPTION, Future, ThreadPoolExecutor, wait
from contextlib import nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from tempfile import gettempdir
from threading import Event

from rich.filesize import decimal

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.errors import UnsupportedKey
from starling.protocol.rdb.file_records import AuxField, FunctionLibrary
from starling.protocol.spread import ALL_SPREAD
from starling.tools.lib.bulk.indexes.redisearch import RedisIndexes
from starling.tools.lib.bulk.reading import shared_state
from starling.tools.lib.bulk.reading.pause import PAUSE_LEASE_S, PAUSE_LEASE_S_MAX, Pause, PauseError
from starling.tools.lib.bulk.reading.rdb_file import RdbFile, UnreadableFileError
from starling.tools.lib.bulk.reading.shard_copy import ShardCopy
from starling.tools.lib.client.connection import Address, show
from starling.tools.lib.console.interrupts import signals_deferred
from starling.tools.lib.console.output import out, say
from starling.tools.lib.console.stages import Findings, Stage
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import TemporarySpaceError
from starling.tools.lib.nodes.layout import Layout, Nodes
from starling.tools.lib.nodes.retry import UnstableClusterError, is_unavailable
from starling.tools.lib.nodes.slots import ranges, show_ranges
from starling.tools.lib.nodes.spread import slot_in
from starling.tools.lib.settings.copying import count_entries
from starling.tools.lib.settings.state import Entries
from starling.tools.lib.storage.folder import BackupFolder, shard_file_name
from starling.tools.lib.storage.locations import is_url, open_location
from starling.tools.lib.storage.manifest import SHARED_NAME, Manifest, ShardEntry
from starling.tools.lib.storage.remote import uploading

_POLL_S = 0.02
_RETRY_PAUSE_S = 0.5


@dataclass
class BackupOptions:
    """The flags of `starling backup`."""

    consistent: bool = False
    partial: bool = False
    timeout_s: float = 30.0


class Backup:
    """One run of `starling backup`."""

    def __init__(self, nodes: Nodes, options: BackupOptions) -> None:
        self._nodes = nodes
        self._options = options
        self._avoided: dict[Address, str] = {}
        self._pause_lease_s = PAUSE_LEASE_S
        self._created = ""
        self._shared: Entries = {}
        self._spread = ALL_SPREAD

    def run(self, where: str) -> Manifest:
        """Writes a complete backup to a directory or URL, or raises AdminError and leaves no backup there."""
        destination = uploading(open_location(where)) if is_url(where) else nullcontext(Path(where))
        try:
            with destination as path, BackupFolder(path) as folder:
                copies = self._copy_with_retries(folder)
                entries = self._describe(folder, copies)
                is_consistent = self._options.consistent or len(copies) == 1
                manifest = Manifest(self._created, self._nodes.is_cluster, is_consistent, entries)
                manifest.spread = self._spread
                if self._shared:
                    folder.write(SHARED_NAME, data := shared_state.encode(self._shared))
                    manifest.shared_sha256 = sha256(data).hexdigest()
                folder.finish(manifest)
        except OSError as error:
            is_full = error.errno in (errno.ENOSPC, errno.EDQUOT)
            if is_full and is_url(where):
                raise TemporarySpaceError("the snapshots", gettempdir(), error.strerror) from error
            advice = ". Free some space there, or choose another directory" if is_full else ""
            raise AdminError(
                f"cannot write the backup to {where}: {error.strerror or error}{advice}"
            ) from error
        self._report(where, manifest, copies)
        return manifest

    def _copy_with_retries(self, folder: BackupFolder) -> list[ShardCopy]:
        deadline_s, reported = None, ""
        while True:
            avoided = len(self._avoided)
            try:
                return self._copy(folder)
            except AdminError as error:
                if not is_unavailable(error):
                    raise
                folder.clear()
                deadline_s = deadline_s or time.monotonic() + self._options.timeout_s
                # Another node of the shard is always worth a try.
                if time.monotonic() >= deadline_s and len(self._avoided) == avoided:
                    raise AdminError(f"no backup was made: {error}") from error
                if isinstance(error, PauseError):
                    self._pause_lease_s = min(2 * self._pause_lease_s, PAUSE_LEASE_S_MAX)
                if str(error) != reported:
                    reported = str(error)
                    say(f"retrying: {error}")
                time.sleep(_RETRY_PAUSE_S)

    def _stable_layout(self) -> Layout:
        """Reads the layout. Raises UnstableClusterError unless each key is on exactly one shard."""
        layout = self._nodes.layout()
        if open_slots := [slot for shard in layout.shards for slot in shard.open_slots]:
            raise UnstableClusterError(
                f"the slots {show_ranges(open_slots)} are being migrated; "
                "wait for the reshard to end, or run `starling fix` if it was interrupted"
            )
        claims = [slot for shard in layout.shards for slot in shard.slots]
        if len(claims) > len(set(claims)):
            raise UnstableClusterError("several primaries claim the same slots; see `starling check`")
        if layout.uncovered and not (self._options.partial and claims):
            hint = "; pass --partial to back up the other slots" if claims else ""
            raise UnstableClusterError(layout.describe_uncovered() + hint)
        return layout

    def _copy(self, folder: BackupFolder) -> list[ShardCopy]:
        layout, cancel = self._stable_layout(), Event()
        self._spread = self._nodes.spread(layout)
        self._shared = shared_state.fetch(self._nodes, layout, say)
        copies = [
            ShardCopy(shard, shard_file_name(index), self._nodes.access, self._avoided, cancel)
            for index, shard in enumerate(layout.serving)
        ]
        # A single snapshot shows one moment by itself.
        pause = (
            Pause(len(copies), self._pause_lease_s) if self._options.consistent and len(copies) > 1 else None
        )
        with Stage(out, "downloading") as stage, ThreadPoolExecutor(len(copies)) as pool:
            stage.done_bytes = lambda: sum(copy.received_bytes for copy in copies)
            try:
                running = [pool.submit(copy.run, folder, pause) for copy in copies]
                while not all(copy.position for copy in copies):
                    _poll(running)
                self._created = datetime.now(UTC).isoformat(timespec="seconds")
                if _ownership(self._stable_layout()) != _ownership(layout):
                    raise UnstableClusterError("a failover or reshard happened while the snapshots started")
                while _poll(running):
                    pass
            finally:
                cancel.set()
        if layout.uncovered:
            say(f"warning: the backup is partial: {layout.describe_uncovered()}")
        return copies

    def _describe(self, folder: BackupFolder, copies: list[ShardCopy]) -> list[ShardEntry]:
        """Reads the files back, to check them and to count their keys."""
        entries, done_bytes = [], 0
        with Stage(out, "checking", sum(copy.received_bytes for copy in copies)) as stage:
            for copy in copies:
                assert copy.position is not None
                file, shard = RdbFile(folder.partial(copy.file)), copy.shard
                entries.append(
                    ShardEntry(
                        file=copy.file,
                        bytes=copy.received_bytes,
                        sha256=file.checked_sha256(),
                        slots=ranges(shard.slots),
                        keys=self._count_keys(file, copy, stage, done_bytes),
                        node_id=shard.id,
                        source=show(copy.source),
                        source_role="primary" if copy.source == shard.primary else "replica",
                        server=copy.server,
                        replication_id=copy.position.id,
                        replication_offset=copy.position.offset,
                    )
                )
                if file.index_strings.found and not any(each.indexes for each in entries):
                    entries[-1].set_index_requests(self._redis_indexes(copy.source, file))
                done_bytes += copy.received_bytes
        return entries

    def _redis_indexes(self, address: Address, file: RdbFile) -> list[list[bytes]]:
        try:
            found = RedisIndexes(self._nodes.client(address), file.index_strings)
        except AdminError as error:
            say(f"warning: `starling restore` will create no search indexes from this backup: {error}")
            return []
        for gap in found.gaps:
            say(f"warning: {gap}")
        return found.requests

    def _count_keys(self, file: RdbFile, copy: ShardCopy, stage: Stage, done_bytes: int) -> int | None:
        stage.done_bytes = lambda: done_bytes + file.offset
        keys = strays = 0
        unsupported = Findings()
        try:
            for part in file.parts():
                if isinstance(part, (FunctionLibrary, AuxField)):
                    continue
                if slot_in(self._spread, part.database, key_slot(part.key)) not in copy.shard.slots:
                    strays += 1
                    continue
                if isinstance(part, UnsupportedKey):
                    unsupported.add(part.database, part.key, part.type_name)
                keys += 1
                stage.keys += 1
        except UnreadableFileError as error:
            # The checksum is right, so the file is still a good backup for the server that wrote it.
            say(f"warning: `starling restore` cannot load {copy.file}: {error.reason}")
            return None
        if unsupported.count:
            say(f"warning: {copy.file} has keys that `starling restore` cannot load: {unsupported}")
        if modules := sorted(file.skipped_modules & file.index_strings.other_types):
            say(f"warning: {copy.file} has module data that `starling restore` skips: {', '.join(modules)}")
        if strays:
            say(
                f"warning: {show(copy.source)} holds {counted(strays, 'key')} in slots that its shard does "
                "not own; clients cannot see such keys, and a restore skips them"
            )
        return keys

    def _report(self, where: str, manifest: Manifest, copies: list[ShardCopy]) -> None:
        for reason in self._avoided.values():
            say(f"warning: a replica was not used: {reason}")
        for entry in manifest.shards:
            keys = "" if entry.keys is None else f"{counted(entry.keys, 'key')}, "
            say(f"{entry.file}: {keys}{decimal(entry.bytes)}, from {entry.source_role} {entry.source}")
        if self._shared:
            say(f"{SHARED_NAME}: {count_entries(self._shared)}")
        if paused_s := max(copy.paused_s for copy in copies):
            say(f"Writes were paused for about {paused_s:.2f} s.")
        counts = [entry.keys for entry in manifest.shards]
        keys = "" if None in counts else f"{counted(sum(filter(None, counts)), 'key')} of "
        say(f"Backed up {keys}{counted(len(copies), 'shard')} to {where}.")


def _poll(running: list[Future[None]]) -> bool:
    """Waits briefly, and returns whether any copy is still running. Raises the error of a failed one."""
    with signals_deferred():  # Ctrl-C could leave the futures locked, and their threads would hang.
        done, pending = wait(running, _POLL_S, FIRST_EXCEPTION)
    for future in done:
        future.result()
    return bool(pending)


def _ownership(layout: Layout) -> list[tuple[str, int, frozenset[int]]]:
    """The config epoch reveals a slot that has moved away and back."""
    return [(shard.id, shard.epoch, shard.slots) for shard in layout.serving]
