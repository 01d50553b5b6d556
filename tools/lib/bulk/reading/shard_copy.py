"""Copies one shard to a file: chooses the node, starts its snapshot at the right point, and stores it."""

from __future__ import annotations

import re
import time
from contextlib import closing
from threading import Event

from starling.cluster.node.os.system import sync_file
from starling.tools.lib.bulk.reading.pause import Pause, PauseError, PauseLease
from starling.tools.lib.bulk.reading.snapshot import Position, SnapshotConnection
from starling.tools.lib.client.connection import Access, Address, Client, config, info, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Shard
from starling.tools.lib.nodes.retry import UnstableClusterError
from starling.tools.lib.storage.folder import BackupFolder

CATCH_UP_S = 3.0
"""How long a replica may take to reach the offset that its primary had when the backup began."""
_POLL_S = 0.005
_PING_BYTES = 14
"""The size of the PING that a primary adds to its replication stream even while writes are paused."""


class CancelledError(Exception):
    """The copy was stopped because the attempt has failed elsewhere."""


class ShardCopy:
    """One attempt to copy a shard. run() is called in a thread of its own, and ends when `cancel` is set.

    `avoided` maps the replicas that have failed to the reason, and is shared with later attempts.
    """

    def __init__(
        self, shard: Shard, file: str, access: Access, avoided: dict[Address, str], cancel: Event
    ) -> None:
        self.shard = shard
        self.file = file
        self.source = shard.primary
        self.server = ""
        self.position: Position | None = None
        """The snapshot's replication id and offset, once it has started."""
        self.received_bytes = 0
        self.paused_s = 0.0
        self._access = access
        self._avoided = avoided
        self._cancel = cancel
        self._primary = Client(shard.primary, access)
        self._pause_lease: PauseLease | None = None

    def run(self, folder: BackupFolder, pause: Pause | None) -> None:
        """Writes the snapshot to the folder. Raises AdminError, CancelledError, or OSError for the disk."""
        with closing(self._primary):
            self.source = next(filter(self._is_usable, self.shard.replicas), self.shard.primary)
            with closing(SnapshotConnection(self.source, self._access)) as node:
                self._blaming_replica(node, folder, pause)

    def _blaming_replica(self, node: SnapshotConnection, folder: BackupFolder, pause: Pause | None) -> None:
        """Copies the shard. If its replica fails, arranges for the next attempt to use another node."""
        try:
            self.position = self._start(node) if pause is None else self._start_paused(node, pause)
            self.server = node.server
            self._store(node, folder)
        except AdminError as error:
            names_source = re.search(rf"{re.escape(show(self.source))}\b", str(error))
            if self.source == self.shard.primary or not names_source:
                raise
            self._avoided[self.source] = str(error)
            raise UnstableClusterError(str(error)) from error

    def _tick(self) -> None:
        if self._cancel.is_set():
            raise CancelledError
        if self._pause_lease is not None:
            self._pause_lease.renew()

    def _is_usable(self, replica: Address) -> bool:
        if replica not in self._avoided:
            wanted = self._primary_position()
            try:
                with closing(Client(replica, self._access)) as client:
                    self._catch_up(client, wanted, CATCH_UP_S)
            except AdminError as error:
                self._avoided[replica] = str(error)
        return replica not in self._avoided

    def _primary_position(self) -> Position | None:
        """Returns None if the primary has no replication backlog, and so does not count its writes."""
        fields = info(self._primary, "replication")
        if fields.get("repl_backlog_active") != "1":
            return None
        return Position(fields["master_replid"], int(fields["master_repl_offset"]))

    def _catch_up(self, replica: Client, wanted: Position | None, timeout_s: float) -> None:
        """Waits until the replica has applied its primary's stream up to `wanted`."""
        deadline_s = time.monotonic() + timeout_s
        while True:
            fields = info(replica, "replication")
            is_connected = fields.get("master_link_status") == "up"
            if wanted is None or not is_connected or fields.get("master_replid") != wanted.id:
                raise UnstableClusterError(f"{show(replica.address)} is not in sync with its primary")
            if int(fields["slave_repl_offset"]) >= wanted.offset:
                return
            if time.monotonic() > deadline_s:
                raise UnstableClusterError(f"{show(replica.address)} lags behind its primary")
            self._tick()
            time.sleep(_POLL_S)

    def _start(self, node: SnapshotConnection) -> Position:
        node.prepare(diskless=True)
        node.await_fork(self._tick)
        return self._request(node, self._primary_position(), CATCH_UP_S)

    def _start_paused(self, node: SnapshotConnection, pause: Pause) -> Position:
        # repl-diskless-sync-delay would add seconds to the pause, but it does not apply to a disk-based sync.
        node.prepare(diskless=config(node, "repl-diskless-sync-delay") == "0")
        node.await_fork(self._tick)
        pause.ready.meet(self._tick)
        lease = self._pause_lease = PauseLease(self._primary, pause.lease_s)
        first = self._primary_position()
        pause.paused.meet(self._tick)
        if node.has_fork():
            raise UnstableClusterError("a node began to save just before the pause")
        position = self._request(node, self._primary_position(), 4 * pause.lease_s)
        # A slow fork or a busy host can delay a renewal. The offsets then show whether a write got through.
        is_unchanged = first is not None and position.offset - first.offset in (0, _PING_BYTES)
        if not lease.has_held and not is_unchanged:
            raise PauseError("a pause ended before its shard's snapshot had started")
        self._pause_lease, self.paused_s = None, lease.duration_s
        return position

    def _request(self, node: SnapshotConnection, wanted: Position | None, timeout_s: float) -> Position:
        if self.source != self.shard.primary:
            self._catch_up(node, wanted, timeout_s)
        position = node.start(self._tick)
        # Redis lets a replica join a snapshot that is already running, which may lack recent writes.
        if wanted is not None and (position.id != wanted.id or position.offset < wanted.offset):
            raise UnstableClusterError("a node offered a snapshot from before the backup began")
        return position

    def _store(self, node: SnapshotConnection, folder: BackupFolder) -> None:
        with folder.create(self.file) as file:
            for chunk in node.chunks(self._tick):
                file.write(chunk)
                self.received_bytes += len(chunk)
            node.close()
            file.flush()
            sync_file(file.fileno())
