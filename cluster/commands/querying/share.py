"""A shard's side of a request: which slots it answers for."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from starling.cluster.commands.querying.messages import Answer, Question, encode_slots
from starling.cluster.server.context import Context
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.gossip import slotset
from starling.protocol.gossip.slotset import without
from starling.protocol.resp.types import Reply


def take_question(ctx: Context) -> Question | None:
    """Returns None if this node is the entry node of the request."""
    stream = ctx.session.origin.stream
    if stream is None:
        return None
    note, stream.note = stream.note, ()
    return Question.decode(note)


class SlotShare:
    def __init__(self, ctx: Context, question: Question, database: Keyspace) -> None:
        assert ctx.server.core is not None
        self._ctx, self._core, self._database = ctx, ctx.server.core, database
        self.question = question
        self.slots = self._served()
        """Those that the reply answers for."""
        self.moving: list[Any] = []
        """That of the Answer. The command must add the keys that it answers for to each slot's list."""

    def reply(self, chunks: Iterable[bytes] = (), error: bytes = b"", statistics: bytes = b"") -> Reply:
        """An error needs the rest too, because it may come from outdated definitions."""
        me, encoded = self._core.me, self._other_definitions()
        declined = encode_slots(self.question.slots ^ self.slots)
        owns_slots = int(me.owned > 0)
        answer = Answer(
            encoded, owns_slots, me.config_epoch, declined, self.moving, bytes(error), [*chunks], statistics
        )
        items: list[Any] = list(answer)
        return items

    def _other_definitions(self) -> bytes | None:
        return None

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

    def narrow(self) -> None:
        """Gives up the slots that have left since the request began, and notes those that are leaving."""
        self.slots &= self._served()
        self.moving = []
        for slot, target_id in self._core.migrating.items():
            if slotset.contains(self.slots, slot):
                self.moving.append([slot, target_id.encode(), []])

    def keys_in_doubt(self, slot: int) -> list[bytes]:
        """Returns the keys of a leaving slot of which the target may have an outdated copy."""
        in_doubt = self._ctx.server.slot_state.in_doubt.by_slot.get(slot, ())
        return [key for database, key in in_doubt if database == self._database.index]
