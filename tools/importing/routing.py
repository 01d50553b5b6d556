"""Sends each write of a source's replication stream to the target shard that owns its keys."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import pairwise

import starling.cluster.commands  # noqa: F401 - importing it registers all commands
from starling.cluster.engine.peer_commands import translate
from starling.cluster.spec.command import COMMANDS
from starling.protocol.keyslot import SLOTS, key_slot
from starling.protocol.rdb.errors import quote_key
from starling.protocol.search_definitions import DEFINE, definition_change
from starling.protocol.spread import HOME_SLOT, Spread
from starling.tools.importing.indexes import IndexCopy
from starling.tools.importing.writer import Writers
from starling.tools.lib.archives.writes import copy_database
from starling.tools.lib.console.units import first_few
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.spread import hashes_in

_NOT_DATA = frozenset((b"ping", b"replconf", b"multi", b"exec", b"publish", b"spublish"))
"""Transactions need no atomicity here, because the target opens only at the end of the stream."""
_OF_A_RESHARD = (b"restore-asking", b"trimslots", b"cluster")
_KEYS_SHOWN = 5
_NEEDS_ONE_SLOT = "whose keys are in different slots. On shards, the application must give them one hash tag"


class ReshardError(AdminError):
    """The streams of two shards have no common order, so a moved key could end up deleted or outdated."""

    def __init__(self, sign: str) -> None:
        super().__init__(
            f"the source is being resharded: {sign}. Finish or fix the reshard, and move no slots during the "
            "import (`starling pause` stops a self-managing cluster's own moves)"
        )


class StreamRouter:
    """Applies the stream of the source shard that owns `slots`. `database`, if set, selects one database.

    `indexes` is given for the one stream that decides the search indexes. `require_database` raises
    AdminError if the target lacks a database.
    """

    def __init__(
        self,
        writers: Writers,
        slots: frozenset[int],
        database: int | None,
        *,
        source_spread: Spread,
        require_database: Callable[[int], None],
        forwards_functions: bool,
        indexes: IndexCopy | None = None,
    ) -> None:
        self._indexes, self._require_database = indexes, require_database
        self._writers, self._slots, self._selected = writers, slots, database
        self._source_spread, self._forwards_functions = source_spread, forwards_functions
        self._pending: list[list[tuple[int, list[list[bytes]]]]] = [[] for _ in writers.shards]

    def apply(self, writes: Iterable[tuple[int, list[bytes]]]) -> None:
        """Raises AdminError at a write that the target cannot repeat."""
        for database, argv in writes:
            name = argv[0].lower()
            if name in _NOT_DATA:
                continue
            if name == b"function":
                if self._forwards_functions:
                    self._add(0, 0, argv)
            elif argv[0] == DEFINE:
                if self._indexes is not None:
                    self._indexes.define(self._writers, argv[-1])
            elif b"ft." in name and (change := definition_change(argv)):
                if self._indexes is not None:
                    self._indexes.apply(self._writers, change)
            elif name in _OF_A_RESHARD and len(self._slots) < SLOTS:
                raise ReshardError(f"its stream has {name.decode().upper()}")
            elif name == b"flushall" or (name == b"flushdb" and self._selected in (None, database)):
                self._send()
                is_one = name == b"flushdb" and self._selected is None
                self._writers.clear(self._hashes_in, database if is_one else None)
                if self._indexes is not None and (name == b"flushall" or not database):
                    self._indexes.replace(self._writers, [])
            elif name in (b"swapdb", b"move", b"copy"):
                self._between_databases(name, database, argv)
            elif name == b"lset":
                self._route(name, database, (translate(argv, (), 0) or [argv])[0])
            else:
                self._route(name, database, argv)
        self._send()

    def _hashes_in(self, database: int) -> frozenset[int]:
        """Returns the hash slots of the keys that this stream has for a database of the target."""
        return hashes_in(self._source_spread, self._selected or database, self._slots)

    def _send(self) -> None:
        pending, self._pending = self._pending, [[] for _ in self._pending]
        self._writers.replay(pending)

    def _add(self, slot: int, database: int, argv: list[bytes]) -> None:
        batches = self._pending[self._writers.owners[slot]]
        if batches and batches[-1][0] == database:
            batches[-1][1].append(argv)
        else:
            self._require_database(database)
            batches.append((database, [argv]))

    def _between_databases(self, name: bytes, origin: int, argv: list[bytes]) -> None:
        """Handles a command that names a database."""
        ours = self._selected
        if name == b"copy":
            destination = copy_database(origin, argv)
        else:
            origin, destination = int(argv[1]) if name == b"swapdb" else origin, int(argv[2])
        if origin == destination:
            if name == b"copy":
                self._route(name, origin, [*argv[:3], b"REPLACE"])
        elif ours is None:
            kinds = {each in self._writers.spread for each in (origin, destination)}
            if name == b"swapdb" and True in kinds:
                raise _refusal(argv, argv[1:3], "which shards refuse. The application must do without it")
            if len(kinds) > 1:
                raise _refusal(
                    argv, argv[1:2], "which the target refuses between a whole and a spread database"
                )
            self._require_database(max(origin, destination))
            self._route(name, origin, argv)
        elif destination == ours or (name, origin) == (b"swapdb", ours):
            raise _refusal(argv, argv[1:3], "which needs a second database")
        elif name == b"move":
            self._route(b"del", origin, [b"DEL", argv[1]])

    def _route(self, name: bytes, database: int, argv: list[bytes]) -> None:
        if self._selected is not None:
            if database != self._selected:
                return
            database = 0
        is_spread, owned = database in self._writers.spread, self._hashes_in(database)
        if not is_spread and len(owned) == SLOTS:
            self._add(HOME_SLOT, database, argv)
            return
        keys = _keys(name, argv)
        slots = set(map(key_slot, keys))
        if not slots <= owned:
            raise ReshardError(f"a shard got a write for slot {min(slots - owned)}, which it did not own")
        if not is_spread:
            self._add(HOME_SLOT, database, argv)
        elif len(slots) == 1:
            self._add(slots.pop(), database, argv)
        else:
            for part in _split(name, argv, keys):
                self._add(key_slot(part[1]), database, part)


def _keys(name: bytes, argv: list[bytes]) -> list[bytes]:
    spec = COMMANDS.get(name)
    if spec is not None and spec.subcommands and len(argv) > 1:
        spec = spec.subcommands.get(argv[1].lower())
    keys = []
    if spec is not None and spec.accepts_argc(len(argv)):
        keys = [argv[spec.single_key]] if spec.single_key else spec.keys(argv)
    if not keys:
        raise _refusal(argv, argv[1:2], "which the target does not support")
    if name == b"sort":
        # SORT also reads the keys that match its patterns. Those have the pattern's slot only by a hash tag.
        for option, pattern in pairwise(argv[2:]):
            is_pattern = option.lower() in (b"by", b"get") and b"*" in pattern
            if is_pattern and {key_slot(pattern), key_slot(pattern.replace(b"*", b"", 1))} != {
                key_slot(argv[1])
            }:
                raise _refusal(argv, [*keys, pattern], _NEEDS_ONE_SLOT)
    return keys


def _split(name: bytes, argv: list[bytes], keys: list[bytes]) -> list[list[bytes]]:
    """Returns one command for each key. A conditional command is in the stream only if it has succeeded."""
    if name in (b"del", b"unlink"):
        return [[argv[0], key] for key in keys]
    if name in (b"mset", b"msetnx"):
        return [[b"SET", key, value] for key, value in zip(keys, argv[2::2], strict=True)]
    if name == b"msetex":
        options = [each for each in argv[2 + 2 * len(keys) :] if each.lower() not in (b"nx", b"xx")]
        return [[b"SET", key, value, *options] for key, value in zip(keys, argv[3::2], strict=False)]
    if name in (b"json.mset", b"ts.madd"):
        # A key's paths stay together, because they all refer to the document as it was before the command.
        by_key = {key: [argv[0]] for key in keys}
        for at in range(1, len(argv), 3):
            by_key[argv[at]] += argv[at : at + 3]
        return [*by_key.values()]
    raise _refusal(argv, keys, _NEEDS_ONE_SLOT)


def _refusal(argv: list[bytes], keys: list[bytes], reason: str) -> AdminError:
    name = argv[0][:64].decode(errors="replace").upper()
    return AdminError(f"the source ran {name} on {first_few([*map(quote_key, keys)], _KEYS_SHOWN)}, {reason}")
