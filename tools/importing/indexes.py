"""Keeps the target's search indexes like the source's during an import."""

from __future__ import annotations

from starling.protocol.search_definitions import NO_DEFINITIONS, Definitions
from starling.tools.importing.writer import Writers
from starling.tools.lib.bulk.indexes.definitions import (
    Requests,
    describe_refusal,
    is_unknown_index,
    leave_out,
)
from starling.tools.lib.errors import AdminError

_ALREADY_APPLIED = ("already exists", "duplicate field", "alias does not exist")
"""FT.INFO is read after the snapshot, so the stream can repeat a change that it has shown."""
_SETS_ALIAS = (b"FT.ALIASADD", b"FT.ALIASUPDATE")
_SPELLING = (b"FT.DICTADD", b"FT.DICTDEL")
"""Dictionaries belong to no index, and change no search."""


class IndexCopy:
    """`names` has the indexes that this import has created. A refusal stops it, unless it `skips` those."""

    def __init__(self, *, skips: bool) -> None:
        self.skips = skips
        self.names: set[bytes] = set()
        self._aliases: dict[bytes, bytes] = {}
        self._dropped_by_alias: set[bytes] = set()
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
        command, name = request[:2]
        if command in _SETS_ALIAS and request[-1] in self._dropped_by_alias:
            self._undo_drop(writers, request[-1])
        error = writers.attempt(request)
        if error is None:
            self._note(request)
            return
        if command == b"FT.ALIASUPDATE" and name in self._aliases:
            self.apply(writers, [b"FT.ALIASDEL", name])  # It must not lead to the previous index.
        if not is_unknown_index(error) and not any(each in error.reply.lower() for each in _ALREADY_APPLIED):
            skips = self.skips or command in _SPELLING
            leave_out([describe_refusal(request, error.reply, skips=skips)], skips=skips)

    def _note(self, request: list[bytes]) -> None:
        command, name = request[:2]
        if command == b"FT.CREATE":
            self.names.add(name)
            self._dropped_by_alias.discard(name)
        elif command == b"FT.DROPINDEX":
            if name not in self.names:
                self._dropped_by_alias.add(name := self._aliases.get(name, name))
            self.names.discard(name)
            self._aliases = {alias: each for alias, each in self._aliases.items() if each != name}
        elif command in _SETS_ALIAS:
            self._aliases[name] = request[-1]
        elif command == b"FT.ALIASDEL":
            self._aliases.pop(name, None)

    def _undo_drop(self, writers: Writers, name: bytes) -> None:
        """The source still has this index. So its drop went by an alias that led to another index then, and
        had moved on by the time of FT.INFO.
        """
        self._dropped_by_alias.remove(name)
        aliases = [[b"FT.ALIASADD", *each] for each in self._held.aliases.items() if each[1] == name]
        for request in [*self._held.indexes.get(name, ()), *aliases]:
            self.apply(writers, request)
