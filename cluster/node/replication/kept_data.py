"""Keeps a standalone replica's keys from a primary that has returned without its data.

The replica names its replication ids in the handshake. A primary that started without keys, and has had none
of those ids, refuses the sync, however many writes it has taken since. Other servers ignore the request.

The replica notes a refusal in a file, and is refused until an operator repeats REPLICAOF. Otherwise a second
restart of the primary, now with a few keys, would overwrite it after all.
"""

from __future__ import annotations

from contextlib import suppress

from starling.cluster.node.replication.sync_receiver import ReceiverHost
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.replication.primary import Replica
from starling.cluster.replication.replication import Replication
from starling.cluster.spec.options import ServerOptions
from starling.protocol.history import KeptData
from starling.protocol.position import ANCESTORS_MAX
from starling.protocol.psync import STARTED_EMPTY

HELD_SUFFIX = ".held"
"""The file has the name of the RDB file with this suffix, and holds the replication id of the kept data."""


class KeptDataGuard:
    """Both sides of the rule. It applies only between nodes with data files, so caches sync as in Redis."""

    def __init__(self, host: ReceiverHost) -> None:
        self._host = host
        self._has_started_empty = False
        self._path = ""
        """The file that notes a refusal, while there is one."""

    def data_loaded(self) -> None:
        """Called at startup, before any handshake. Data without a backlog has never been replicated."""
        host, side = self._host, self._host.server.replica_side
        self._has_started_empty = not host.server.stored_count()
        if host.server.core is not None or host.options.replicaof is None:
            return
        side.keeps_data = host.replication.backlog is not None
        path = host.options.dbfilename + HELD_SUFFIX
        with suppress(*RESOURCE_ERRORS):
            if (noted := host.world.files.read(path)) is not None:
                self._path, side.is_held = path, noted.decode("latin-1") in _ids(host.replication)

    # As a replica

    def request(self) -> bytes:
        """Returns the REPLCONF capability that asks for protection, or b"" if there is nothing to protect."""
        server = self._host.server
        side = server.replica_side
        if server.core is None and side.keeps_data and _has_files(server.options) and server.stored_count():
            return KeptData(server.replication.position(), side.is_held).encode()
        return b""

    def update_file(self) -> None:
        host = self._host
        if host.server.replica_side.is_held == bool(self._path):
            return
        path, self._path = self._path, "" if self._path else host.options.dbfilename + HELD_SUFFIX
        try:
            if path:
                host.world.files.remove(path)
            else:
                host.world.files.write_atomically(self._path, host.replication.id.encode())
        except RESOURCE_ERRORS as error:
            host.log("warning", f"Can't update {path or self._path}: {error_text(error)}")

    # As a primary

    def refusal(self, replica: Replica) -> bytes:
        """Returns an error if a sync would replace keys that this primary has never had, or else b""."""
        ours, kept = self._host.replication, replica.kept
        if kept is None or ours.primary is not None or _ids(ours) & dict(kept.position.lineage).keys():
            return b""
        # A full sync, or too many new ids, make a node forget ids that it has had.
        knows_all_ids = not ours.data_generation and len(ours.ancestors) < ANCESTORS_MAX
        has_lost_data = self._has_started_empty and knows_all_ids and _has_files(self._host.options)
        return STARTED_EMPTY if has_lost_data or kept.is_held else b""


def _ids(replication: Replication) -> set[str]:
    return {name for name, _ in (*replication.position().lineage, *replication.earlier_ids)}


def _has_files(options: ServerOptions) -> bool:
    return bool(options.appendonly or options.save)
