"""Measures one client's buffers, for CLIENT LIST, the buffer limits, maxmemory-clients and maxmemory."""

from __future__ import annotations

from typing import Final

from starling.cluster.node.clients.replies import ReplyQueue
from starling.cluster.node.clients.requests import RequestQueue
from starling.cluster.node.clients.router import RequestRouter
from starling.cluster.node.runtime.link_output import output_of
from starling.cluster.node.world import Link
from starling.cluster.server.buffers import SLACK_SHARE, Buffers, SharedOutput
from starling.cluster.session.session import SESSION_BYTES, Kind, Session
from starling.protocol.resp.large_bulks import is_large

_WRITE_OVERHEAD_BYTES: Final = 80
"""The memory of a queued write beyond its bytes."""
_LISTED_BYTES_MIN: Final = 1 << 14
_IDLE_BYTES: Final = SESSION_BYTES


class MemoryAccount:
    """The `ClientBuffers` of server/buffers.py."""

    def __init__(
        self,
        buffers: Buffers,
        session: Session,
        link: Link,
        requests: RequestQueue,
        replies: ReplyQueue,
        router: RequestRouter | None,
    ) -> None:
        self._buffers, self.session, self._link = buffers, session, link
        self._requests, self._replies, self._router = requests, replies, router
        self._output = output_of(link)
        self._shared: SharedOutput | None = None
        self.written_bytes = 0
        self.delayed_bytes = 0
        """The size of the ready replies while they wait for the replication stream to be sent."""
        self.counted_bytes = -1
        """This client's part of `ClientMemory.total_bytes`, or -1 if it is not tracked."""

    def is_idle(self) -> bool:
        """Returns whether the client was last counted without buffers, and has no unparsed input now."""
        return self.counted_bytes <= _IDLE_BYTES and not self.input_bytes()

    def input_bytes(self) -> int:
        return self._requests.size_bytes() + (0 if self._router is None else self._router.request_bytes())

    def unsent_bytes(self) -> int:
        return self._output.unsent_bytes() + self.delayed_bytes

    def routed_reply_bytes(self) -> int:
        return 0 if self._router is None else self._router.reply_bytes() + self._replies.held_bytes

    def waiting_reply_bytes(self) -> int:
        """Returns the size of the replies that are not unsent output yet: those that wait for replica acks,
        and a large batch that the link has not tried to send.
        """
        size, batch_bytes = self._replies.held_bytes if self._router is None else 0, self._replies.batch_bytes
        is_untried = (
            is_large(batch_bytes) and not self.unsent_bytes() and self._link.socket_state().has_output
        )
        return size + batch_bytes if is_untried else size

    def check_input(self, limit_bytes: int) -> bool:
        """Returns whether the client is within client-query-buffer-limit, which covers all that is routed."""
        size = self.input_bytes()
        if self._router is not None:
            size += self.routed_reply_bytes() + self.session.queued_bytes
        if size >= _LISTED_BYTES_MIN:
            self.exempt()
        if size > limit_bytes and self._router is not None:
            size -= self._router.window_bytes()
        return size <= limit_bytes

    # What does not count toward maxmemory

    def exempt(self) -> None:
        """Keeps the buffers from causing eviction, until they are empty."""
        self._buffers.clients[self.session.id] = self

    def close(self) -> None:
        self._buffers.clients.pop(self.session.id, None)
        if self._shared is not None:
            self._shared.clear()

    def queued_bytes(self) -> int:
        exact_bytes = self._requests.unparsed_bytes
        if self._router is None:
            return exact_bytes
        size = self.input_bytes() + self.routed_reply_bytes() + self.session.queued_bytes
        return size + (size - exact_bytes) // SLACK_SHARE if size >= _LISTED_BYTES_MIN else 0

    def unread_output_bytes(self) -> int:
        if self.session.kind is Kind.REPLICA:  # The replication state counts these.
            return 0
        state, own_bytes = self._link.socket_state(), self.unsent_bytes()
        if self._shared is not None and self.shared_output().size_bytes:
            # With 0, this client would no longer be measured, and its messages never forgotten.
            own_bytes = max(1, own_bytes - self._shared.size_bytes)
        if self.delayed_bytes:
            own_bytes = max(1, own_bytes - self._replies.ready.references.size_bytes)
        return own_bytes + state.retained_bytes + _WRITE_OVERHEAD_BYTES * state.unsent_writes

    def shared_output(self) -> SharedOutput:
        """Returns the record of the large strings that are still unsent."""
        shared = self._shared = self._shared or SharedOutput(self._buffers)
        unsent = self._output.unsent_bytes()
        # A link reports no unsent bytes before it has tried to send them.
        if unsent or not self._link.socket_state().has_output:
            shared.forget_until(self.written_bytes - unsent)
        return shared
