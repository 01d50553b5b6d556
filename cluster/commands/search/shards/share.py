"""A shard's side of a request: which slots and documents it answers for."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import chain, filterfalse
from typing import TYPE_CHECKING, Any, Final

from starling.cluster.commands.search.access import find_index, run_query
from starling.cluster.commands.search.shards.messages import Answer, Question, encode_slots
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.protocol.gossip import slotset
from starling.protocol.gossip.slotset import without
from starling.protocol.resp.types import Reply

if TYPE_CHECKING:
    from pyroaring import BitMap

    from starling.cluster.search.indexing.index import Index
    from starling.cluster.search.indexing.snapshot import Snapshot
    from starling.cluster.search.steps import Steps

    Work = Callable[[Snapshot], Steps[list[bytes]]]

_NESTED: Final = "ERR In a sharded cluster, FT commands cannot run in a transaction or script"


def share_of(ctx: Context) -> Share | None:
    """Returns None if this node is the entry node of the request. Only for a sharded cluster."""
    if ctx.server.runner.is_nested():
        raise CommandError(_NESTED)
    stream = ctx.session.origin.stream
    if stream is None:
        return None
    note, stream.note = stream.note, ()
    return Share(ctx, Question.decode(note))


class Share:
    def __init__(self, ctx: Context, question: Question) -> None:
        assert ctx.server.core is not None
        self._ctx, self._core, self._database = ctx, ctx.server.core, ctx.server.databases[0]
        self.question = question
        self.definitions = ctx.server.search.definitions()
        self.slots = self._served()
        """Those that the reply answers for."""
        self._moving: list[Any] = []

    def reply(self, chunks: Iterable[bytes] = (), error: bytes = b"") -> Reply:
        """An error needs the rest too, because it may come from outdated definitions."""
        me, own = self._core.me, self.definitions
        encoded = None if own.version == self.question.version else own.encoded
        declined = encode_slots(self.question.slots ^ self.slots)
        owns_slots = int(me.owned > 0)
        answer = Answer(encoded, owns_slots, me.config_epoch, declined, self._moving, bytes(error), [*chunks])
        items: list[Any] = list(answer)
        return items

    def query(self, missing: bytes, prepare: Callable[[Index], tuple[Work, int | None]]) -> Reply:
        """Runs a query on this share's documents. `prepare` returns the work and its timeout."""
        if not self.slots:
            return self.reply()
        try:
            index = find_index(self._ctx, self._ctx.argv[1], missing)
            work, timeout_ms = prepare(index)
        except CommandError as error:
            return self.reply(error=error.reply)
        schema = index.schema

        def restricted(snapshot: Snapshot) -> Steps[Reply]:
            if snapshot.schema is not schema:
                raise CommandError("TRYAGAIN The index was altered during the query")
            snapshot.live = self.restrict(index, snapshot.live)
            try:
                return self.reply((yield from work(snapshot)))
            except CommandError as error:
                return self.reply(error=error.reply)

        return run_query(self._ctx, index, restricted, timeout_ms)

    def _served(self) -> int:
        core, question = self._core, self.question
        is_readable = core.is_ok or core.settings.allow_reads_when_down
        if self._ctx.server.replication.primary is not None or not is_readable:
            return 0
        served = core.me.owned
        if core.slot_map.own_migrations:
            served = without(served, core.slot_map.held_slots)
        for slot, epoch in question.followed.items():
            # With a later owner, this would be another move, whose source has not answered.
            owner = core.owners[slot]
            if slot in core.importing and owner is not None and owner.config_epoch <= epoch:
                served |= 1 << slot
        return served & question.slots

    def narrow(self, prefixes: tuple[bytes, ...] = ()) -> None:
        """Gives up the slots that have left since the request began, and notes those that are leaving."""
        core, in_doubt = self._core, self._ctx.server.slot_state.in_doubt.by_slot
        self.slots &= self._served()
        for slot, target_id in core.migrating.items():
            if slotset.contains(self.slots, slot):
                keys = chain(self._database.slots[slot], in_doubt.get(slot, ()))
                self._moving.append(
                    [slot, target_id.encode(), [key for key in keys if key.startswith(prefixes)]]
                )

    def restrict(self, index: Index, live: BitMap) -> BitMap:
        """Returns this share's documents. No other client may run between catching up and this call."""
        self.narrow(index.schema.prefixes)
        others = self._visible() ^ self.slots
        if others and others.bit_count() > self.slots.bit_count():
            live = live & index.contents.ids_of(self._keys_in(self.slots))
        elif others:
            live = live - index.contents.ids_of(self._keys_in(others))
        return live - index.contents.ids_of(self.question.skipped) if self.question.skipped else live

    def _keys_in(self, slots: int) -> Iterable[bytes]:
        return chain.from_iterable(map(self._database.slots.__getitem__, slotset.to_slots(slots)))

    def _visible(self) -> int:
        """Returns the slots that can have documents here. Those of a lost slot stay for a while."""
        core, search = self._core, self._ctx.server.search
        if search.visible_slots[0] != core.inputs.value:
            unserved = filterfalse(core.serving.__getitem__, self._database.filled_slots())
            stray = set(unserved) - self._database.hidden_slots
            search.visible_slots = (
                core.inputs.value,
                core.me.owned | slotset.from_slots([*stray, *core.importing]),
            )
        return search.visible_slots[1]
