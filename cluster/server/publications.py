"""Orders Pub/Sub with the writes of a cluster of one shard, as replication does in standalone Redis.

Members get each message over the cluster bus, which also works from a replica and across a full sync. The
message names its publisher's replication ID and offset, and a replica holds it until it has reached them.
The primary also appends it to the replication stream, for replicas outside the cluster. Members skip that
copy. Like a PING, it is not a write, so no reply waits for its acknowledgement.
"""

from __future__ import annotations

from collections import deque

from starling.cluster.core.core import Core
from starling.cluster.core.effects import Deliver
from starling.cluster.replication.primary_side import PrimarySide
from starling.cluster.replication.replica_side import ReplicaSide
from starling.cluster.replication.replication import Replication
from starling.cluster.session.pubsub import PubSub
from starling.cluster.session.session import Session
from starling.cluster.spec.options import ServerOptions

HELD_OVERHEAD_BYTES = 384


class Publications:
    """Connects a cluster node's Pub/Sub to the other nodes. Times are monotonic milliseconds."""

    def __init__(
        self,
        core: Core | None,
        replication: Replication,
        primary_side: PrimarySide,
        replica_side: ReplicaSide,
        pubsub: PubSub,
        options: ServerOptions,
    ) -> None:
        self._core = core
        self._replication, self._primary_side, self._replica_side = replication, primary_side, replica_side
        self._pubsub = pubsub
        self._options = options
        self.nested: list[tuple[bytes, bytes, bool]] = []
        """The arguments for send() from a transaction or script, whose writes have no offset yet."""
        self.held: deque[tuple[Deliver, int]] = deque()
        """The messages that wait for replication, with their times of arrival."""
        self.held_bytes = 0
        self._missed_ms = -1

    # Sending

    def send(self, channel: bytes, message: bytes, sharded: bool) -> None:
        """Sends a message from a client of this node, while no database is spread."""
        core, replication = self._core, self._replication
        assert core is not None
        if self._is_primary():
            core.published_after = replication.id, replication.data_offset
            self._stream(channel, message, sharded)
        else:
            core.published_after = (
                (replication.id, replication.written_offset) if self._replica_side.link_up else ("", 0)
            )
        core.unsent_publications.append((channel, message, sharded))

    def send_nested(self) -> None:
        nested, self.nested = self.nested, []
        for each in nested:
            self.send(*each)

    def _is_primary(self) -> bool:
        """False for a spare, and for a restarted primary whose data may yet be replaced."""
        core, replication = self._core, self._replication
        return replication.primary is None and replication.pinned is None and bool(core and core.me.owned)

    def _stream(self, channel: bytes, message: bytes, sharded: bool) -> None:
        replication = self._replication
        if replication.offset_frozen or self._primary_side.is_archive_only:
            return
        if 0 < self._options.client_output_buffer_limit["slave"][0] <= len(message):
            return  # It would disconnect every replica, and reach none.
        replication.feed_control([b"SPUBLISH" if sharded else b"PUBLISH", channel, message])

    # Receiving

    def receive(self, delivery: Deliver, now_ms: int) -> None:
        """Takes a message from another node."""
        self.check_losses()
        # A message with an earlier ID may be in the stream already, from the previous primary.
        has_one_shard = self._core is not None and not self._core.management.spread
        if has_one_shard and delivery.after[0] in ("", self._replication.id) and self._is_primary():
            self._stream(delivery.channel, delivery.message, delivery.sharded)
        if not self.held and self._is_due(delivery, 0):
            self._deliver(delivery)
            return
        self.held.append((delivery, now_ms))
        self.held_bytes += _size_bytes(delivery)
        self.release(now_ms)

    def check_losses(self) -> None:
        """Disconnects the subscribers of one address that have missed a message, before they get a later one.
        On one server, only a disconnect loses messages, so that is what makes applications catch up.
        """
        if self._core is not None and self._core.publication_losses.missed_ms > self._missed_ms:
            self._missed_ms = self._core.publication_losses.missed_ms
            self.disconnect_routed(self._missed_ms)

    def disconnect_routed(self, connected_by_ms: int) -> None:
        routed = (each for each in self._pubsub.subscribers() if each.origin.router is not None)
        self.disconnect([each for each in routed if each.created_ms <= connected_by_ms])

    def disconnect(self, subscribers: list[Session]) -> None:
        sessions = [each for each in subscribers if not each.close_after_reply]
        for session in sessions:
            session.close()
        if sessions:
            text = f"Closed {len(sessions)} subscribers of standalone-port, which may have missed messages."
            sessions[0].context.server.host.log("notice", text)

    def release(self, now_ms: int) -> None:
        """Delivers the held messages that are due, in order, and those that exceed the memory limit."""
        while self.held:
            delivery, arrived_ms = self.held[0]
            is_full = self.held_bytes > self._replica_side.sync_buffer_limit_bytes
            if not is_full and not self._is_due(delivery, now_ms - arrived_ms):
                return
            self.held.popleft()
            self.held_bytes -= _size_bytes(delivery)
            self._deliver(delivery)

    def _is_due(self, delivery: Deliver, waited_ms: int) -> bool:
        replication, (history, offset) = self._replication, delivery.after
        if not history or replication.primary is None or waited_ms > self._options.repl_timeout * 1000:
            return True
        if history == replication.id:
            return replication.offset >= offset
        if not self._replica_side.has_reached_primary:
            return False
        # We have all that remains of an earlier history. An unknown one is that of a new primary, to which we
        # are about to connect, unless it was abandoned.
        return history in dict(replication.ancestors) or waited_ms > self._options.cluster_node_timeout

    def _deliver(self, delivery: Deliver) -> None:
        publish = self._pubsub.publish_to_shard if delivery.sharded else self._pubsub.publish
        publish(delivery.channel, delivery.message)


def _size_bytes(delivery: Deliver) -> int:
    return HELD_OVERHEAD_BYTES + len(delivery.channel) + len(delivery.message)
