"""Notifies a node that its cluster has removed it for good, and lets that node start again as a spare.

The removed node:

1. Forgets its members and slots, takes a new node id, and fsyncs `nodes.conf` with `setAside` and the old id.
   It keeps the cluster id, so it can neither found nor join another cluster.
2. If it has keys, renames its RDB file and AOF directory into the first free `removed-N/`. The file
   `removed-N/node-id` is written first, so that a restart continues in the same directory.
3. Empties its dataset, clears `setAside`, and joins as a spare through its seeds or the member that notified
   it.

Each rename is atomic, and a node that starts with `setAside` repeats steps 2 and 3 without claiming slots for
its keys.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.effects import Address, ClusterEvent, SetDataAside
from starling.cluster.core.membership.standing import reply
from starling.cluster.core.server_reports import DataSetAside
from starling.cluster.core.state import parts
from starling.protocol.gossip.discovery import Hello, Removed
from starling.protocol.gossip.identity import IdCheck
from starling.protocol.gossip.messages import Meet, Message, Probe
from starling.protocol.values import component

RETRY_MS = 5000


@component
class Removal:
    """Both sides of the removal notice. `start_over` drops the members and slots and takes a new node id."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _management: parts.Management
    _start_over: Callable[[], None]

    def __post_init__(self) -> None:
        self._request_ms = 0
        self.error = ""
        """Why the server could not set the data aside, or ""."""

    def notify(self, source: Address, message: Message) -> None:
        """Answers a message from a removed node. Any live node soon sends one of the kinds answered here."""
        if isinstance(message, Probe | Hello | Meet | IdCheck):
            notice = Removed(*self._outbox.header(), message.sender, self._management.cluster_id)
            reply(self._outbox, source, message, notice)

    def receive(self, notice: Removed) -> bool:
        """Starts over if the notice is about this node, and returns whether it is."""
        # A node can be removed before it has learned or saved the cluster id.
        is_ours = notice.cluster_id == self._management.cluster_id or (
            not self._management.cluster_id
            and (self._management.is_blank or notice.sender in self._members.peers)
        )
        if notice.node_id != self._members.me.node_id or not notice.cluster_id or not is_ours:
            return False
        self.retire(notice.cluster_id)
        return True

    def retire(self, cluster_id: str) -> None:
        """Gives up this node's identity. It keeps the cluster id, so that it never founds another cluster."""
        old_id = self._members.me.node_id
        self._management.retire()
        self._start_over()
        self._management.join(cluster_id)
        self._request_ms = 0
        text = f"The cluster has removed this node ({old_id}). It starts again as {self._members.me.node_id}"
        self._outbox.emit(ClusterEvent("warning", text, "removed", old_id))

    def request_set_aside(self) -> None:
        """Asks the server to move the old data out of the way, until it reports success."""
        if self._env.now_ms >= self._request_ms:
            self._request_ms = self._env.now_ms + RETRY_MS
            self._outbox.emit(SetDataAside(self._management.retired_id))

    def data_set_aside(self, command: DataSetAside) -> None:
        self.error = command.error
        if not command.error:
            self._management.data_set_aside()
