"""Makes a restart load the RDB file if it was saved after an unstored `appendonly no`.

The restart forgets that setting, and would load an AOF that lacks all later writes. No state file can record
that while the disk fails, so each snapshot names the AOF that it supersedes.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import islice
from typing import Final

from starling.cluster.node.persistence.aof_folder import AofFolder, AofFolderError
from starling.cluster.node.world import Files
from starling.cluster.spec.options import ServerOptions
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField

_FIELD: Final = b"starling-supersedes-aof"
_HEAD_BYTES: Final = 1 << 14


class NewerSnapshot:
    def __init__(self, folder: AofFolder) -> None:
        self._folder = folder
        self.aux: dict[bytes, bytes] = {}
        """The auxiliary fields for snapshots. They lose their effect with the next AOF rewrite."""

    def _aof_name(self, node_id: str) -> bytes:
        """A full sync copies snapshots between nodes, whose sequence numbers are unrelated."""
        return f"{node_id} {self._folder.manifest.base_sequence}".encode()

    def aof_stopped(self, node_id: str) -> None:
        self.aux = {_FIELD: self._aof_name(node_id)}

    def choose_file(self, files: Files, options: ServerOptions, node_id: str) -> None:
        """Turns the AOF off for the load at startup if the snapshot supersedes it."""
        if not options.appendonly:
            return
        with suppress(AofFolderError, CorruptFile, OSError):
            reader = FileReader(options.databases)
            reader.feed(b"".join(islice(files.read_parts(options.dbfilename, _HEAD_BYTES), 1)))
            for part in reader.parts():
                if not isinstance(part, AuxField):
                    return
                if part.name == _FIELD:
                    self._folder.read_manifest()
                    if part.value == self._aof_name(node_id):
                        self.aof_stopped(node_id)
                        options.appendonly = False
