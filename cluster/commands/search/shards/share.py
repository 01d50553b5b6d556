"""A shard's side of an FT command: which documents it answers for."""

from __future__ import annotations

from collections.abc import Callable
from itertools import chain, filterfalse
from typing import TYPE_CHECKING, Final, NamedTuple

from starling.cluster.commands.querying.messages import Question
from starling.cluster.commands.querying.share import SlotShare, take_question
from starling.cluster.commands.search.access import find_index, run_query
from starling.cluster.search.ranking.statistics import WANTED, Statistics
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import Reply

if TYPE_CHECKING:
    from pyroaring import BitMap

    from starling.cluster.search.indexing.index import Index
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.query.tree import Node
    from starling.cluster.search.steps import Steps

    Work = Callable[[Snapshot], Steps[list[bytes]]]

_LISTED_KEYS_MAX: Final = 1000
"""Of a larger slot that is leaving, an answer lists only the keys that match."""
_NESTED: Final = "ERR In a sharded cluster, FT commands cannot run in a transaction or script"


class Prepared(NamedTuple):
    """A shard's side of a query."""

    work: Work
    timeout_ms: int | None = None
    scored: Node | None = None
    """The query, if its scores need the statistics of all shards."""


def refuse_nested(ctx: Context) -> None:
    if ctx.server.runner.is_nested():
        raise CommandError(_NESTED)


def share_of(ctx: Context) -> Share | None:
    """Returns None if this node is the entry node of the request. Only for a sharded cluster."""
    refuse_nested(ctx)
    question = take_question(ctx)
    return None if question is None else Share(ctx, question)


class Share(SlotShare):
    def __init__(self, ctx: Context, question: Question) -> None:
        SlotShare.__init__(self, ctx, question, ctx.server.databases[0])
        self.definitions = ctx.server.search.definitions()
        self._leaving: list[tuple[list[bytes], BitMap]] = []
        """For each large slot in `moving`, its list of keys, and the ids of its documents."""

    def _other_definitions(self) -> bytes | None:
        return None if self.definitions.version == self.question.version else self.definitions.encoded

    def query(self, missing: bytes, prepare: Callable[[Index], Prepared]) -> Reply:
        """Runs a query on this share's documents, or counts their statistics if those are wanted first."""
        if not self.slots:
            return self.reply()
        try:
            index = find_index(self._ctx, self._ctx.argv[1], missing)
            work, timeout_ms, scored = prepare(index)
        except CommandError as error:
            return self.reply(error=error.reply)
        schema, statistics = index.schema, b"" if scored is None else self.question.statistics

        def restricted(snapshot: Snapshot) -> Steps[Reply]:
            if snapshot.schema is not schema:
                # FT.ALTER has outdated `definitions`. The entry node asks again for declined slots.
                self.slots, self.moving = 0, []
                return self.reply()
            snapshot.live = self.restrict(index, snapshot.live)
            try:
                if scored is not None and statistics == WANTED:
                    from starling.cluster.search.ranking.counting import encoded_statistics

                    return self.reply(statistics=(yield from encoded_statistics(scored, snapshot)))
                if statistics:
                    snapshot.statistics = Statistics(snapshot.budget)
                    yield from snapshot.statistics.add(statistics)
                chunks = yield from work(snapshot)
            except CommandError as error:
                return self.reply(error=error.reply)
            self.list_leaving(snapshot.keys, snapshot.matches)
            return self.reply(chunks)

        return run_query(self._ctx, index, restricted, timeout_ms)

    def _list_moving(self, index: Index) -> None:
        self._leaving = []
        for slot, _, keys in self.moving:
            keys += self.keys_in_doubt(slot)
            keys += [key for key in self._ctx.server.in_transfer if key_slot(key) == slot]
            if self._database.slot_count(slot) > _LISTED_KEYS_MAX:
                self._leaving.append((keys, self._ids_in(index, 1 << slot).copy()))
            else:
                keys += [key for key in self._database.slots[slot] if key.startswith(index.schema.prefixes)]

    def list_leaving(self, keys: list[bytes], matches: BitMap | None) -> None:
        """Call it after restrict(), with the documents that the answer has counted."""
        for listed, ids in self._leaving:
            listed += [keys[id_] for id_ in ids & matches] if matches else ()

    def restrict(self, index: Index, live: BitMap) -> BitMap:
        """Returns this share's documents. No other client may run between catching up and this call."""
        self.narrow()
        self._list_moving(index)
        others = self._visible() ^ self.slots
        if others and others.bit_count() > self.slots.bit_count():
            live = live & self._ids_in(index, self.slots)
        elif others:
            live = live - self._ids_in(index, others)
        elif not self.moving:
            index.contents.by_slots.clear()
        return live - index.contents.ids_of(self.question.skipped) if self.question.skipped else live

    def _ids_in(self, index: Index, slots: int) -> BitMap:
        tables = self._database.slots
        return index.contents.ids_in(slots, lambda: chain(*map(tables.__getitem__, slotset.to_slots(slots))))

    def _visible(self) -> int:
        """Returns the slots that can have documents here. Those of a lost slot stay for a while."""
        core, queries = self._core, self._ctx.server.queries
        if queries.visible_slots[0] != core.inputs.value:
            unserved = filterfalse(core.serving.__getitem__, self._database.filled_slots())
            stray = set(unserved) - self._database.hidden_slots
            queries.visible_slots = (
                core.inputs.value,
                core.me.owned | slotset.from_slots([*stray, *core.importing]),
            )
        return queries.visible_slots[1]
