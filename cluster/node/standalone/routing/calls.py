"""Carries out the `NodeCalls` of a client's handlers, or of the node itself."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from starling.cluster.engine.routed import CONTROL, NOTE, session_fields
from starling.cluster.node.standalone.routing.node_stream import LOST, NodeStream, Replies
from starling.cluster.node.standalone.routing.request import Request, for_node
from starling.cluster.node.standalone.routing.tunnels import Tunnels
from starling.cluster.node.world import Link, Timer
from starling.cluster.search.budget import Budget
from starling.cluster.server.node_calls import NodeCall, NodeCalls
from starling.cluster.session.session import Session
from starling.cluster.spec.errors import CommandError

_IDLE_MS: Final = 10_000
_LOST_REPLY: Final = [b"-%b\r\n" % LOST]


class Caller:
    """Keeps its streams between calls, because opening one takes a round trip."""

    def __init__(self, tunnels: Tunnels, session: Session | None = None, link: Link | None = None) -> None:
        self._tunnels, self._session, self._link = tunnels, session, link
        self._budget = Budget(tunnels.server.queries.memory)
        self._replies = Replies(self._changed)
        self._streams: dict[str, NodeStream] = {}
        self._fields: list[bytes] = []
        self._open: list[tuple[NodeCall, Request]] = []
        self._done: Callable[[], None] | None = None
        self._next_budget: Budget | None = None
        self._timer: Timer | None = None
        self._used_ms = 0

    @property
    def is_busy(self) -> bool:
        return self._done is not None

    def is_unused(self) -> bool:
        if not self.is_busy:
            return self._tunnels.world.now_ms() > self._used_ms + _IDLE_MS
        return self._session is not None and self._session.waiting is None

    def call(self, calls: NodeCalls, done: Callable[[], None]) -> None:
        self._end()  # CLIENT UNBLOCK leaves calls behind.
        if self._session is not None:
            before, self._fields = self._fields, session_fields(self._tunnels.server, self._session)
            if before != self._fields:
                for each in self._streams.values():
                    each.needs_resume = True
        for call in calls.calls:
            stream = self._stream_to(call.node_id)
            if isinstance(stream, bytes):
                call.obstacle = stream
            else:
                self._send(stream, call)
        world = self._tunnels.world
        self._used_ms, self._done, self._next_budget = world.now_ms(), done, calls.budget
        limit_ms = calls.limit_ms if self._open or not calls.calls else 0
        self._timer = world.call_at(self._used_ms + max(limit_ms, 0), self._end)

    def close(self) -> None:
        self._end()
        while self._streams:
            self._streams.popitem()[1].link.abort()

    def _stream_to(self, node_id: str) -> NodeStream | bytes:
        stream = self._streams.get(node_id)
        if stream is not None and not stream.is_closed:
            return stream
        by_tls = self._session is not None and self._session.origin.by_tls
        tunnel = self._tunnels.to(node_id, by_tls=by_tls)
        if isinstance(tunnel, bytes):
            return tunnel
        stream = self._streams[node_id] = NodeStream(node_id, self._tunnels.token, self._replies)
        client: Any = self._link or tunnel.link
        stream.link = tunnel.open(client, stream, by_tls=by_tls)
        return stream

    def _send(self, stream: NodeStream, call: NodeCall) -> None:
        if stream.needs_resume and self._fields:
            stream.resume(self._fields)
        if call.note:
            stream.add_command([CONTROL, NOTE, *call.note])
        request = for_node(call.node_id, call.argv)
        self._open.append((call, request))
        stream.add(request)
        stream.flush()

    def _changed(self) -> None:
        self._replies.invalidated.clear()  # Calls read no keys that a client could cache.
        if self._open and not [1 for _, request in self._open if request.is_sent]:
            self._end()
        elif self._open:
            try:
                self._budget.hold_part(self._replies.size_bytes - self._budget.held_bytes)
            except CommandError as error:
                self._end(error.reply)

    def _end(self, obstacle: bytes = b"") -> None:
        """Aborts the streams that owe a reply, which cancels their work."""
        done, self._done = self._done, None
        if done is None or self._timer is None:
            return
        self._timer.cancel()
        for call, request in self._open:
            call.may_have_run = not request.obstacle
            if request.is_sent:
                self._streams.pop(call.node_id).link.abort()
            if obstacle or request.is_sent or request.obstacle or request.reply == _LOST_REPLY:
                call.obstacle = obstacle or request.obstacle or self._tunnels.no_answer(call.node_id)
            else:
                call.reply = request.reply
                if self._next_budget is not None:
                    self._next_budget.hold_result(sum(map(len, call.reply)))
            self._replies.discard(request)
        self._open, self._replies.size_bytes = [], 0
        self._replies.paused.clear()
        self._budget.close()
        done()
