"""Notifies a node that its cluster has removed it for good, and lets that node start again as a spare."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.effects import Address, ClusterEvent, SetDataAside
from starling.cluster.core.membership.standing import reply
from starling.cluster.core.server_reports import DataSetAside
from starling.cluster.core.state.state import State
from starling.protocol.gossip.discovery import Hello, Removed
from starling.protocol.gossip.messages import Meet, Message, Probe

RETRY_MS = 5000


class Removal:
    """Both sides of the removal notice. `start_over` drops the members and slots and takes a new node id."""

    def __init__(self, state: State, start_over: Callable[[], None]) -> None:
        self._state = state
        self._start_over = start_over
        self._request_ms = 0
        self.error = ""
        """Why the server could not set the data aside, or ""."""

    def notify(self, source: Address, message: Message) -> None:
        """Answers a message from a removed node. Any live node soon sends one of the kinds answered here."""
        state = self._state
        if isinstance(message, Probe | Hello | Meet):
            notice = Removed(state.me.node_id, state.current_epoch, message.sender, state.cluster_id)
            reply(state, source, message, notice)

    def receive(self, notice: Removed) -> bool:
        """Starts over if the notice is about this node, and returns whether it is."""
        state = self._state
        # A node can be removed before it has learned or saved the cluster id.
        is_ours = notice.cluster_id == state.cluster_id or (
            not state.cluster_id and (state.is_blank or notice.sender in state.peers)
        )
        if notice.node_id != state.me.node_id or not notice.cluster_id or not is_ours:
            return False
        self.retire(notice.cluster_id)
        return True

    def retire(self, cluster_id: str) -> None:
        """Gives up this node's identity. It keeps the cluster id, so that it never founds another cluster."""
        state = self._state
        old_id = state.me.node_id
        state.retired_id = state.retired_id or old_id
        self._start_over()
        state.cluster_id = cluster_id
        self._request_ms = 0
        text = f"The cluster has removed this node ({old_id}). It starts again as {state.me.node_id}"
        state.emit(ClusterEvent("warning", text, "removed", old_id))

    def request_set_aside(self) -> None:
        """Asks the server to move the old data out of the way, until it reports success."""
        state = self._state
        if state.now_ms >= self._request_ms:
            self._request_ms = state.now_ms + RETRY_MS
            state.emit(SetDataAside(state.retired_id))

    def data_set_aside(self, command: DataSetAside) -> None:
        self.error = command.error
        if self._state.retired_id and not command.error:
            self._state.retired_id, self._state.has_keys = "", False
            self._state.save(durable=True)
