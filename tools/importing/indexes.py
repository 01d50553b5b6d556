"""Keeps the target's search indexes like the source's during an import."""

from __future__ import annotations

from starling.protocol.search_definitions import NO_DEFINITIONS, Definitions
from starling.tools.admin.client import AdminError
from starling.tools.backup.indexes import Requests, report_refusal
from starling.tools.importing.writer import Writers

_ALREADY_APPLIED = ("already exists", "duplicate field", "unknown index name", "alias does not exist")
"""FT.INFO is read after the snapshot, so the stream can repeat a change that it has shown."""


class IndexCopy:
    """`names` has the indexes that this import has created."""

    def __init__(self) -> None:
        self.names: set[bytes] = set()
        self._held = NO_DEFINITIONS

    def replace(self, writers: Writers, requests: Requests) -> None:
        for request in [*([b"FT.DROPINDEX", name] for name in sorted(self.names)), *requests]:
            self.apply(writers, request)
        self._held = Definitions(requests)

    def define(self, writers: Writers, encoded: bytes) -> None:
        """A sharded source sends all definitions after each change. Unchanged indexes are not built again."""
        try:
            held, wanted = self._held, Definitions.decode(encoded)
        except ValueError as error:
            raise AdminError(f"the source's replication stream is invalid: {error}") from error
        kept = {
            name: len(requests)
            for name, requests in held.indexes.items()
            if requests == wanted.indexes.get(name, [])[: len(requests)]
        }
        same = {alias for alias, name in held.aliases.items() & wanted.aliases.items() if name in kept}
        changes = [[b"FT.ALIASDEL", alias] for alias in held.aliases if alias not in same]
        changes += [[b"FT.DROPINDEX", name] for name in sorted(self.names.difference(kept))]
        for name, requests in wanted.indexes.items():
            changes += requests[kept.get(name, 0) :]
        changes += [[b"FT.ALIASADD", *each] for each in wanted.aliases.items() if each[0] not in same]
        for request in changes:
            self.apply(writers, request)
        self._held = wanted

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
