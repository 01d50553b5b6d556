"""Delivers other nodes' published messages once, in their publisher's order, and reassembles large ones.

The publishing node numbers its messages, with one sequence for PUBLISH and one for SPUBLISH, starting over
when it restarts. Messages after a gap are buffered until the gap is filled, a sender reports that it will not
be (`Published.floor`), or a timeout passes.
"""

from __future__ import annotations

from dataclasses import field
from typing import NamedTuple

from starling.cluster.core.data.statistics import GossipStats
from starling.cluster.core.effects import Deliver
from starling.cluster.core.pubsub.losses import Losses
from starling.cluster.core.pubsub.outbox import WINDOW_BYTES, memory_bytes
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import Publication, Published, ShardBatch
from starling.protocol.values import component, mutable

GAP_MS = 3_000
"""How long to wait for a missing Pub/Sub message before skipping it.

This applies to messages that were published before this node started, and so may never be retransmitted. Any
other message may still be held by a paused node, so the wait for it is extended to at least the node timeout.
"""

LATE_MS = 100
"""If the timeout for a missing Pub/Sub message fires more than this late, the wait starts over.

This node was paused in that case, and the message may be unread in its socket.
"""

HELD_BYTES_MIN = 3 * WINDOW_BYTES
"""Pub/Sub messages are buffered while an earlier one is missing, up to cluster-link-sendbuf-limit bytes.

A lower limit is raised to this value, because this much can arrive during a normal retransmission.
"""

ITEM_OVERHEAD_BYTES = 224


class _Item(NamedTuple):
    publication: Publication
    part: int
    parts: int
    after: tuple[str, int]


@mutable
class _Stream:
    """Reorders one node's PUBLISH or SPUBLISH messages. `fragments` holds a partly received message."""

    life: int
    sharded: bool
    next: int = 1
    has_begun: bool = False
    delivered_ms: int = 0
    held: dict[int, _Item] = field(default_factory=dict)
    held_bytes: int = 0
    fragments: list[Publication] = field(default_factory=list)
    wait_ms: int = GAP_MS
    wait_ends_ms: int = 0


@component
class Inbox:
    _env: parts.Environment
    _outbox: parts.Outbox
    _stats: GossipStats
    _losses: Losses

    def __post_init__(self) -> None:
        self._streams: dict[tuple[str, bool], _Stream] = {}
        self._waiting: dict[tuple[str, bool], _Stream] = {}

    def take(self, message: Published) -> None:
        """Delivers messages in the order of publication, and buffers those that follow a missing one."""
        settings = self._env.settings
        key = message.origin, isinstance(message, ShardBatch)
        stream = self._streams.get(key)
        if stream is None or stream.life < message.life:
            stream = self._streams[key] = _Stream(message.life, sharded=key[1])
            self._abandon(key)
        elif stream.life > message.life:
            return
        before = stream.next
        # The sender's report says when the loss ended, and so spares those who have subscribed since.
        self._skip_to(stream, min(message.floor, message.first), is_reported=message.floor > before)
        for number, publication in enumerate(message.publications, message.first):
            item = _Item(publication, message.part, message.parts, (message.replication_id, message.offset))
            if number < stream.next or number in stream.held:
                self._stats.note_duplicates(1)
            elif number == stream.next:
                self._deliver(stream, item)
            else:
                stream.held[number] = item
                stream.held_bytes += memory_bytes(publication)
        self._deliver_held(stream)
        limit = settings.link_sendbuf_limit
        while limit and stream.held_bytes > max(limit, HELD_BYTES_MIN):
            self._skip_to(stream, min(stream.held))
        stream.wait_ms = max(GAP_MS, settings.node_timeout_ms) if stream.has_begun else GAP_MS
        self._update_wait(key, stream, has_advanced=stream.next != before)

    def size_bytes(self) -> int:
        """Returns the memory of the messages that follow a gap, and of incomplete ones."""
        if not self._waiting:
            return 0
        return sum(
            each.held_bytes + ITEM_OVERHEAD_BYTES * len(each.held) + sum(map(memory_bytes, each.fragments))
            for each in self._waiting.values()
        )

    def deadline_ms(self) -> int | None:
        return min(stream.wait_ends_ms for stream in self._waiting.values()) if self._waiting else None

    def tick(self) -> None:
        now_ms = self._env.now_ms
        for key, stream in list(self._waiting.items()):
            if now_ms - stream.wait_ends_ms > LATE_MS:
                stream.wait_ends_ms = now_ms + GAP_MS
            elif now_ms >= stream.wait_ends_ms:
                if stream.held:
                    self._skip_to(stream, min(stream.held))
                else:
                    # The rest of a large message has not come.
                    self._stats.publish_gaps += 1
                    self._note_missed(stream, now_ms)
                    stream.fragments.clear()
                self._update_wait(key, stream, has_advanced=True)

    def forget(self, node_id: str) -> None:
        for sharded in (False, True):
            self._streams.pop((node_id, sharded), None)
            self._abandon((node_id, sharded))

    def _abandon(self, key: tuple[str, bool]) -> None:
        if (stream := self._waiting.pop(key, None)) is not None:
            self._note_missed(stream, self._env.now_ms)

    def _note_missed(self, stream: _Stream, when_ms: int) -> None:
        """What precedes a node's first message was probably published before this node started."""
        if stream.has_begun and not stream.sharded:
            self._losses.note_missed(when_ms)

    def _update_wait(self, key: tuple[str, bool], stream: _Stream, *, has_advanced: bool) -> None:
        if not stream.held and not stream.fragments:
            self._waiting.pop(key, None)
        elif has_advanced or key not in self._waiting:
            stream.wait_ends_ms = self._env.now_ms + stream.wait_ms
            self._waiting[key] = stream

    def _skip_to(self, stream: _Stream, number: int, *, is_reported: bool = False) -> None:
        """Gives up on the missing messages below `number`, and delivers those that waited behind them."""
        while stream.next < number:
            self._stats.publish_gaps += stream.has_begun
            self._note_missed(stream, stream.delivered_ms if is_reported else self._env.now_ms)
            stream.fragments.clear()
            stream.next = min(number, min(stream.held, default=number))
            self._deliver_held(stream)

    def _deliver_held(self, stream: _Stream) -> None:
        while (item := stream.held.pop(stream.next, None)) is not None:
            stream.held_bytes -= memory_bytes(item.publication)
            self._deliver(stream, item)

    def _deliver(self, stream: _Stream, item: _Item) -> None:
        stream.next += 1
        stream.has_begun, stream.delivered_ms = True, self._env.now_ms
        publication = item.publication
        if item.parts:
            if item.part != len(stream.fragments):
                return  # The beginning of this message was skipped.
            stream.fragments.append(publication)
            if len(stream.fragments) < item.parts:
                return
            fragments, stream.fragments = stream.fragments, []
            publication = Publication(
                b"".join(each.channel for each in fragments), b"".join(each.message for each in fragments)
            )
        self._outbox.emit(Deliver(publication.channel, publication.message, stream.sharded, item.after))
