"""Lets a node know that it has missed messages of PUBLISH, even if no later message shows the gap.

A node that drops messages reports that to their receiver. It also reports it to a few witnesses, which do the
same, because it may stay cut off from the receiver or stop before that returns.
"""

from __future__ import annotations

from itertools import islice

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import PublishLoss, PublishLossAck
from starling.protocol.values import component

REPORT_PERIOD_MS = 500
WITNESSES = 2


@component
class Losses:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members

    def __post_init__(self) -> None:
        self.missed_ms = -1
        """A client that subscribed here up to this time may have missed a message."""
        self.due_ms: int | None = None
        self._dropped: dict[str, int] = {}
        """When messages were last dropped for each member, since the last round of reports."""
        self._unacknowledged: dict[tuple[str, str], int] = {}
        """The time of the loss, by the receiver of the report and the member that it is about."""

    def note_missed(self, when_ms: int) -> None:
        self.missed_ms = max(self.missed_ms, when_ms)

    def note_dropped(self, node_id: str) -> None:
        self._dropped[node_id] = self._env.now_ms
        self._owe(node_id, node_id, self._env.now_ms)

    def receive(self, source: Peer, message: PublishLoss | PublishLossAck) -> None:
        if isinstance(message, PublishLossAck):
            if self._unacknowledged.get((source.node_id, message.node_id)) == message.number:
                del self._unacknowledged[source.node_id, message.node_id]
            return
        self._outbox.answer(source, PublishLossAck(*self._outbox.header(), message.node_id, message.number))
        lost_ms = max(0, self._env.now_ms - message.age_ms)
        if message.node_id == self._members.me.node_id:
            self.note_missed(lost_ms)
        else:
            self._owe(message.node_id, message.node_id, lost_ms)

    def tick(self) -> None:
        now_ms, members = self._env.now_ms, self._members
        if self.due_ms is None or now_ms < self.due_ms:
            return
        for node_id, lost_ms in self._dropped.items():
            others = (peer for peer in members.others if peer.node_id != node_id and not peer.failing)
            for witness in islice(others, WITNESSES):
                self._owe(witness.node_id, node_id, lost_ms)
        self._dropped.clear()
        for (receiver_id, node_id), lost_ms in list(self._unacknowledged.items()):
            peer = members.get(receiver_id)
            if peer is None or members.get(node_id) is None:
                del self._unacknowledged[receiver_id, node_id]
            elif not peer.fail_holds():
                report = PublishLoss(*self._outbox.header(), node_id, lost_ms, now_ms - lost_ms)
                self._outbox.send(peer, report)
        self.due_ms = now_ms + REPORT_PERIOD_MS if self._unacknowledged else None

    def _owe(self, receiver_id: str, node_id: str, lost_ms: int) -> None:
        key = receiver_id, node_id
        self._unacknowledged[key] = max(lost_ms, self._unacknowledged.get(key, 0))
        if self.due_ms is None:
            self.due_ms = self._env.now_ms
