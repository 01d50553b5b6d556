"""Gives the needed keys the values that they had at the last restore point before the bad writes."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from functools import partial
from itertools import chain
from pathlib import Path

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.search_definitions import AUX_FIELD, Definitions
from starling.tools.lib.archives.arrivals import CHUNK_BYTES
from starling.tools.lib.archives.catalog import Catalog, show_time
from starling.tools.lib.archives.download import BASE, STREAM, download_chosen
from starling.tools.lib.archives.points import Point, ShardPoint, Share, choose_shares
from starling.tools.lib.archives.replay import left_to_sources
from starling.tools.lib.archives.writes import OF_ALL_KEYS, Command, StreamParser, only_key, uses_links
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import temporary_space
from starling.tools.lib.nodes.slots import ALL_SLOTS
from starling.tools.lib.nodes.spread import slot_in
from starling.tools.undo.dependence import follows_links, linked_keys, split, unknown_result, used_keys
from starling.tools.undo.groups import Groups
from starling.tools.undo.indexes import Indexes
from starling.tools.undo.local_server import LocalServer
from starling.tools.undo.store import KeyStore, Scope
from starling.tools.undo.survey import KEYS_MAX, Survey
from starling.tools.undo.values import Value
from starling.tools.undo.workspace import Workspace


class Start:
    """Up to this point, each shard's stream is replayed by itself, with the writes of slot moves.

    `databases` has the one that each stream has selected at the point.
    """

    def __init__(self, catalog: Catalog, survey: Survey, store: KeyStore) -> None:
        """Raises AdminError, or OSError for the storage."""
        self.databases: dict[str, int] = {}
        self._survey = survey
        with temporary_space("the restore point"):
            folder = tempfile.TemporaryDirectory(prefix="starling-")
        with folder:
            self._folder = Path(folder.name)
            self.point: Point = download_chosen(
                catalog, partial(catalog.point_at, survey.start_ms), self._folder, survey.slots
            )
            slots = survey.slots(self.point)
            shares = [each for each in choose_shares(self.point.shards) if each.slots & slots]
            state = max((each.state for each in self.point.shards), key=lambda each: each.databases)
            self.workspace = Workspace(store, state)
            self.indexes = Indexes(state) if survey.may_drop_indexes else None
            with Stage(out, f"reading the keys of {show_time(self.point.time_ms)}") as self._stage:
                for share in shares:
                    if share is shares[0] and share.owned != ALL_SLOTS:
                        # Before a growth, its writes have passed data between any slots and databases.
                        self._replay(share, ALL_SLOTS, self.workspace)
                        store.keep_only(Scope(range(state.databases), share.owned, share.spread))
                    else:
                        self._replay(share, share.owned, self.workspace)
                    if not share.arriving:
                        shutil.rmtree(self._folder / share.shard.stream)
                for share in (each for each in shares if each.arriving):
                    self._add_arriving(share)

    def _add_arriving(self, share: Share) -> None:
        """Of a slot that moves key by key, the target has the keys that the source has not."""
        store, deleted = self.workspace.store, left_to_sources(share, lambda _: ())
        store.remove_missing()
        with closing(KeyStore()) as arriving:
            self._replay(share, frozenset(share.arriving), Workspace(arriving, share.shard.state))
            rows = (each for each in arriving.all() if (each.database, each.key) not in deleted)
            rows = (
                each for each in rows if slot_in(share.spread, each.database, each.slot) in share.arriving
            )
            store.add((each.database, each.key, each.slot, arriving.read(each.actual)) for each in rows)

    def _replay(self, share: Share, slots: frozenset[int], keys: Workspace) -> None:
        shard = share.shard
        is_needed, recent, run = self._needed(shard, slots), keys.recent, keys.actual.run
        keys.store.add(self._snapshot_keys(shard, is_needed, keys.wanted))
        keys.set_time(self.point.time_ms)
        for commands in self._commands(shard):
            for command in commands:
                database, name, argv = command
                if at := only_key(name):
                    # Most commands take this way, so it does no more than it must.
                    if (database, argv[at]) in recent and name != b"MOVE" and not uses_links(name):
                        run(database, argv)
                    elif is_needed(argv[at]):
                        _apply(keys, is_needed, database, argv)
                    continue
                if self.indexes is not None:
                    self.indexes.apply([command], 0, is_bad=False)
                if name in OF_ALL_KEYS:
                    _apply_to_all(keys, share, slots, database, argv)
                else:
                    _apply(keys, is_needed, database, argv)
            keys.make_room(CHUNK_BYTES)
        keys.clear()

    def _needed(self, shard: ShardPoint, slots: frozenset[int]) -> Callable[[bytes], bool]:
        """The keys from which the needed ones were computed are needed too."""
        survey = self._survey
        links: Groups[bytes] = Groups()
        for _, _, argv in () if survey.needs_all else chain.from_iterable(self._commands(shard)):
            if not only_key(argv[0]) and len(links) <= KEYS_MAX:
                links.join(linked_keys(argv))
        if survey.needs_all or len(links) > KEYS_MAX:
            return lambda key: key_slot(key) in slots
        linked = links.around(filter(survey.is_needed, links))
        return lambda key: (survey.is_needed(key) or key in linked) and key_slot(key) in slots

    def _snapshot_keys(
        self, shard: ShardPoint, is_needed: Callable[[bytes], bool], empty: LocalServer
    ) -> Iterator[tuple[int, bytes, int, Value | None]]:
        aux: dict[bytes, bytes] = {}
        try:
            with (self._folder / shard.stream / "aof" / BASE).open("rb") as file:
                for database, key, value in empty.read_snapshot(file, is_needed, aux):
                    self._stage.keys += 1
                    yield database, key, key_slot(key), value
        except CorruptFile as error:
            raise AdminError(f"cannot read the snapshot of {shard.address}: {error}") from error
        if self.indexes is not None and AUX_FIELD in aux:
            self.indexes.adopt(Definitions.decode(aux[AUX_FIELD]))

    def _commands(self, shard: ShardPoint) -> Iterator[Iterable[Command]]:
        """Yields those of each chunk."""
        parser, path = StreamParser(shard, with_moves=True), self._folder / shard.stream / "aof" / STREAM
        for batch in parser.parse_file(path, shard, self.point.time_ms):
            yield chain.from_iterable(batch.writes)
            self._stage.bytes += batch.size_bytes
        self.databases[shard.stream] = parser.database


def _apply(keys: Workspace, is_needed: Callable[[bytes], bool], database: int, whole: list[bytes]) -> None:
    for argv in split(whole):
        if (used := used_keys(database, argv)) and is_needed(used[0][1]):
            for index, key, use in used:
                row = keys.open(index, key)
                row.reason = row.reason or unknown_result(argv, use)
                for partner in filter(is_needed, keys.links(row)) if follows_links(argv) else ():
                    keys.open(index, partner)
            keys.actual.run(database, argv)


def _apply_to_all(
    keys: Workspace, share: Share, slots: frozenset[int], database: int, argv: list[bytes]
) -> None:
    keys.clear()
    if argv[0] == b"SWAPDB":
        keys.store.swap(int(argv[1]), int(argv[2]))
    else:
        databases = range(share.shard.state.databases) if argv[0] == b"FLUSHALL" else [database]
        keys.store.flush(Scope(databases, slots, share.spread))
