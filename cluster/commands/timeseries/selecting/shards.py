"""Label queries in a spread database: the entry node's side, and that of each shard.

A shard sends its series in chunks, each a marshalled `Found`. Only the entry node reduces groups, so the
result is the same as on one node, to the last digit.
"""

from __future__ import annotations

import marshal
from typing import Final

from starling.cluster.commands.querying.fan_out import SlotFanOut
from starling.cluster.commands.querying.messages import Answer, Question
from starling.cluster.commands.querying.share import SlotShare
from starling.cluster.commands.querying.slices import Calls
from starling.cluster.commands.timeseries.selecting.answering import Writer
from starling.cluster.commands.timeseries.selecting.collecting import Collector, Found
from starling.cluster.commands.timeseries.selecting.request import Request
from starling.cluster.search.budget import Budget
from starling.cluster.search.steps import Steps
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.protocol.gossip.capabilities import NEWER_TYPES
from starling.protocol.gossip.slotset import ALL_SLOTS
from starling.protocol.keyslot import SLOTS, key_slot
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.types import Reply

_MARSHAL_VERSION: Final = 4
_SERIES_PER_CHUNK: Final = 500
_CHUNK_BYTES: Final = 256 << 10
_SERIES_BYTES: Final = 400
_LABEL_BYTES: Final = 48
_LISTED_KEYS_MAX: Final = 1000
_NO_SERIES: Final = Answer(None, 0, 0, b"", [], b"", [], b"")


class LabelFanOut(SlotFanOut):
    def answer(self, request: Request, out: ReplyBuilder) -> Calls[Reply]:
        coverage = yield from self.cover(ALL_SLOTS)
        found: Found = {}
        for _, chunks in coverage.checked_parts():
            while chunks:
                chunk = chunks.pop()
                part = marshal.loads(chunk)
                found |= part
                texts = sum([len(each[0]) for each in part.values() if each])
                self.budget.hold(len(chunk) + _SERIES_BYTES * len(part) + _LABEL_BYTES * texts)
                if self.budget.should_yield(len(part) + len(chunk) // 1000):
                    yield None
        return (yield from Writer(request, found, out, self.budget).run())

    def _replace_refusal(self, node_id: str, error: bytes) -> Answer:
        """No series can be created while a member lacks the type, so the slots of such a node have none.

        Only the node's own reply proves that, since the news of its upgrade may still be on its way.
        """
        peer = self._core.peers.get(node_id)
        if peer is None or peer.supports(NEWER_TYPES) or not error.startswith(b"ERR unknown command"):
            raise CommandError(error)
        return _NO_SERIES


def answer_share(ctx: Context, question: Question, collector: Collector, budget: Budget) -> Steps[Reply]:
    """Answers for the slots that this node serves both before and after it has collected their series."""
    share = SlotShare(ctx, question, ctx.db)
    if not (slots := share.slots):
        return share.reply()
    collector.slots, collector.skipped = _bitmap(slots), frozenset(question.skipped)
    try:
        yield from collector.run()
    except CommandError as error:
        return share.reply(error=error.reply)
    share.narrow()
    leaving = {slot: keys for slot, _, keys in share.moving}
    for slot, keys in leaving.items():
        keys += share.keys_in_doubt(slot)
        # A key that is still here counts, even if a copy on the target has other labels.
        keys += ctx.db.slot_keys(slot, _LISTED_KEYS_MAX)
    if leaving or share.slots != slots:
        yield from _restrict(collector.found, _bitmap(share.slots), leaving, budget)
    return share.reply((yield from _pack(collector.found, budget)))


def _bitmap(slots: int) -> bytes:
    return slots.to_bytes(SLOTS // 8, "little")


def _restrict(found: Found, slots: bytes, leaving: dict[int, list[bytes]], budget: Budget) -> Steps[None]:
    """Drops the series of the slots that have left, and lists those of the slots that are leaving."""
    for key in list(found):
        slot = key_slot(key)
        if not slots[slot >> 3] >> (slot & 7) & 1:
            del found[key]
        elif slot in leaving:
            leaving[slot].append(key)
        if budget.should_yield(1):
            yield


def _pack(found: Found, budget: Budget) -> Steps[list[bytes]]:
    chunks = []
    while found:
        part: Found = {}
        size_bytes = 0
        while found and len(part) < _SERIES_PER_CHUNK and size_bytes < _CHUNK_BYTES:
            key, series = found.popitem()
            part[key] = series
            size_bytes += len(series[1]) if series else 0
        chunks.append(marshal.dumps(part, _MARSHAL_VERSION))
        budget.hold_result(len(chunks[-1]))
        if found:
            yield
    return chunks
