"""Makes a restart load the RDB file if it was saved after an unstored `appendonly no`.

The restart forgets that setting, and would load an AOF that lacks all later writes. No state file can record
that while the disk fails, so each snapshot names the AOF that it supersedes.
"""

from __future__ import annotations

from binascii import hexlify
from contextlib import suppress
from itertools import islice
from typing import Final

from starling.cluster.node.persistence.aof_folder import AofFolder, AofFolderError
from starling.cluster.spec.options import ServerOptions
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import AuxField

_FIELD: Final = b"starling-supersedes-aof"
_HEAD_BYTES: Final = 1 << 14
_UNIQUE_BYTES: Final = 128


class NewerSnapshot:
    def __init__(self, folder: AofFolder) -> None:
        self._folder = folder
        self._stopped: tuple[str, int] | None = None

    def aof_stopped(self, node_id: str) -> None:
        self._stopped = node_id, self._folder.manifest.base_sequence

    def aux(self) -> dict[bytes, bytes]:
        """Returns the auxiliary fields for a snapshot. There are none once the AOF has been rewritten."""
        if self._stopped is None or self._stopped[1] != self._folder.manifest.base_sequence:
            return {}
        return {_FIELD: b" ".join(self._identity(self._stopped[0]))}

    def _identity(self, node_id: str) -> list[bytes]:
        """Sequence numbers repeat on other nodes and in a new directory. But the base file begins with its
        time, and the first incremental file with a replication position.
        """
        manifest = self._folder.manifest
        heads = [self._head(self._folder.path(each.name))[:_UNIQUE_BYTES] for each in manifest.files[:2]]
        return [f"{node_id}/{manifest.base_sequence}/".encode(), *map(hexlify, heads)] if heads else []

    def _head(self, name: str) -> bytes:
        try:
            return b"".join(islice(self._folder.files.read_parts(name, _HEAD_BYTES), 1))
        except OSError:
            return b""

    def choose_file(self, options: ServerOptions, node_id: str) -> None:
        """Turns the AOF off for the load at startup if the snapshot supersedes it."""
        if not options.appendonly:
            return
        with suppress(AofFolderError, CorruptFile, OSError):
            reader = FileReader(options.databases)
            reader.feed(self._head(options.dbfilename))
            for part in reader.parts():
                if not isinstance(part, AuxField):
                    return
                if part.name == _FIELD:
                    self._folder.read()
                    # An operator may have deleted or emptied its files to free space.
                    if all(map(bytes.startswith, part.value.split(b" "), self._identity(node_id))):
                        self.aof_stopped(node_id)
                        options.appendonly = False
