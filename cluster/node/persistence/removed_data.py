"""Moves the data files of a node that its cluster has removed out of the way, so that it can rejoin empty.

The files may hold writes that no other node has, so they are renamed and never deleted. nodes.conf keeps the
request until it has been carried out, and every step can be repeated after a crash.
"""

from __future__ import annotations

from starling.cluster.engine.engine import Engine
from starling.cluster.node.persistence.aof.rewrite import AofRewriter
from starling.cluster.node.persistence.aof.writer import AofWriter
from starling.cluster.node.persistence.snapshots.rdb import RdbPersistence
from starling.cluster.node.persistence.snapshots.set_aside import restore_advice
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.aof_manifest import Manifest
from starling.protocol.values import value

COPIES_MAX = 5
"""The most `removed-N` directories. With all in use, the node waits until an administrator deletes one."""


@value
class DataArchiver:
    """Moves the RDB file and the AOF directory into a `removed-N` directory."""

    world: World
    log: Log
    server: Server
    engine: Engine
    rdb: RdbPersistence
    aof: AofWriter
    aof_rewriter: AofRewriter

    def set_aside(self, old_id: str) -> str:
        """Leaves the node without keys, in memory and in its data files. Returns the reason if that fails."""
        if self.aof_rewriter.is_installing:
            return "an AOF rewrite is being installed"
        try:
            if self.server.stored_count() and self._data_files(""):
                folder = self._claim_folder(old_id)
                if not folder:
                    return f"delete one of the directories removed-1 to removed-{COPIES_MAX}"
                self._move_files(folder)
            self._empty()
        except RESOURCE_ERRORS as error:
            return error_text(error)
        return ""

    def _data_files(self, prefix: str) -> list[str]:
        """Returns the names of the RDB file and the AOF directory, as far as they exist under `prefix`."""
        options = self.server.options
        manifest = f"{options.appenddirname}/{options.appendfilename}.manifest"
        proofs = {options.dbfilename: options.dbfilename, options.appenddirname: manifest}
        size_bytes = self.world.files.size_bytes
        return [name for name, proof in proofs.items() if name and size_bytes(prefix + proof) is not None]

    def _claim_folder(self, old_id: str) -> str:
        """Returns the directory for the files of `old_id`, or "" if none is free."""
        files, marker = self.world.files, f"{old_id}\n".encode()
        folders = [f"removed-{number}" for number in range(1, COPIES_MAX + 1)]
        markers = {folder: files.read(f"{folder}/node-id") for folder in folders}
        for folder in folders:
            if markers[folder] == marker:
                return folder
        for folder in folders:
            if markers[folder] is None and not self._data_files(f"{folder}/"):
                files.make_folder(folder)
                files.write_atomically(f"{folder}/node-id", marker)
                return folder
        return ""

    def _move_files(self, folder: str) -> None:
        self.rdb.stop()
        self.aof.flush_and_sync()
        self.aof_rewriter.switch_off()
        name = f"{folder}/set-aside-{self.server.options.dbfilename}"
        advice = "" if self.server.replication.data.state.is_discarded else self._write_snapshot(name)
        # A file that is already there is the original, moved before a crash. Its successor has nothing new.
        moved = self._data_files(f"{folder}/")
        for name in self._data_files(""):
            if name not in moved:
                self.world.files.rename(name, f"{folder}/{name}")
        if self.server.options.appenddirname not in self._data_files(""):
            self.aof.folder.manifest, self.aof.folder.must_keep = Manifest(), False
        self.log("warning", f"The data files of this removed node are now in the directory {folder}{advice}")

    def _write_snapshot(self, name: str) -> str:
        """Saves the present keys, because `starling restore` reads no AOF. Returns the advice for the log."""
        files = self.world.files
        try:
            if files.size_bytes(name) is None:
                files.write_atomically(name, self.rdb.snapshot())
        except RESOURCE_ERRORS as error:  # Renaming the files needs no space.
            return f", without a new snapshot: {error_text(error)}"
        return f". {restore_advice(self.server, name)}"

    def _empty(self) -> None:
        """Drops the keys, and makes sure that no file in use brings them back."""
        self.server.drop_all_keys()
        self.server.replication.forget_history()
        self.rdb.stop()
        if self.rdb.is_needed_when_empty() and (failure := self.rdb.write()):
            raise OSError(failure)
        if self.server.options.appendonly:
            self.aof_rewriter.switch_off()
            if not self.aof.folder.manifest.files:
                self.aof_rewriter.write_first_base()
            self.aof.open_last()
            self.aof_rewriter.loaded()
            self.engine.propagate(0, [b"FLUSHALL"])
            self.aof.flush_and_sync()
