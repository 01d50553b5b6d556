"""Finds out whether an election could finish quickly, before a primary pauses its clients for one.

The candidate and its voters must fsync. Their health does not show that they can: shared storage
slows down on each node at a different moment, and an idle disk shows nothing. So each proves it by an fsync.
"""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import State
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.messages import DiskChecked, DiskCheckRequest


class DiskCheck:
    """`passed` has the members that have answered the latest check, which lasts until `ends_ms`."""

    def __init__(self, state: State) -> None:
        self._state = state
        self.passed: set[str] = set()
        self.ends_ms: int | None = None

    def begin(self, members: list[Peer], limit_ms: int) -> None:
        state = self._state
        self.passed, self.ends_ms = set(), state.now_ms + limit_ms
        request = DiskCheckRequest(state.me.node_id, state.current_epoch, self.ends_ms)
        for member in {each.node_id: each for each in members if each is not state.me}.values():
            if member.supports(Capability.DISK_CHECK):
                state.send(member, request, reliable=True)
            else:
                self.passed.add(member.node_id)

    def end(self) -> None:
        self.ends_ms = None

    def receive(self, source: Peer, message: DiskCheckRequest | DiskChecked) -> None:
        state = self._state
        if isinstance(message, DiskCheckRequest):
            state.save(durable=True)
            state.answer(source, DiskChecked(state.me.node_id, state.current_epoch, message.number))
        elif message.number == self.ends_ms:
            self.passed.add(source.node_id)
