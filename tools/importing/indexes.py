"""Keeps the target's search indexes like the source's during an import."""

from __future__ import annotations

from starling.tools.backup.indexes import Definitions, report_refusal
from starling.tools.importing.writer import Writers

_ALREADY_APPLIED = ("already exists", "duplicate field", "unknown index name", "alias does not exist")
"""FT.INFO is read after the snapshot, so the stream can repeat a change that it has shown."""


class IndexCopy:
    """`names` has the indexes that this import has created."""

    def __init__(self) -> None:
        self.names: set[bytes] = set()

    def replace(self, writers: Writers, definitions: Definitions) -> None:
        for request in [*([b"FT.DROPINDEX", name] for name in sorted(self.names)), *definitions]:
            self.apply(writers, request)

    def apply(self, writers: Writers, request: list[bytes]) -> None:
        error = writers.attempt(request)
        if request[0] == b"FT.DROPINDEX":
            self.names.discard(request[1])
        elif error is None:
            if request[0] == b"FT.CREATE":
                self.names.add(request[1])
        elif request[0] == b"FT.ALIASUPDATE":
            writers.attempt([b"FT.ALIASDEL", request[1]])  # It must not lead to the previous index.
            report_refusal(request, error)
        elif not any(each in error.reply.lower() for each in _ALREADY_APPLIED):
            report_refusal(request, error)
