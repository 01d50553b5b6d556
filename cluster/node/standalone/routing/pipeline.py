"""One client's outstanding requests: sends them to their nodes, and returns the replies in order.

Requests for one slot keep their order by three rules. All outstanding requests were routed by the same slot
map, so they share a stream. A node that refuses one also refuses the rest of that stream. And from then on,
only the client's oldest request is resent, and no new one is accepted until none is left.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.engine.routed import session_fields
from starling.cluster.node.clients.stalls import StallCheck
from starling.cluster.node.standalone.routing.node_stream import LOST, NodeStream, Replies
from starling.cluster.node.standalone.routing.request import Request, is_error
from starling.cluster.node.standalone.routing.splitting import split_returned
from starling.cluster.node.standalone.routing.tunnels import OPENING, Tunnels
from starling.cluster.node.standalone.tunnel import WINDOW_BYTES
from starling.cluster.node.world import Link
from starling.cluster.server.node_calls import BRIEF_WAIT_MS, LASTING_OBSTACLES
from starling.cluster.server.selection import ONLY_DATABASE_0
from starling.cluster.session.session import Session
from starling.cluster.spec.uncertain import Uncertain, is_uncertain
from starling.protocol.resp.primitives import add_bytes, command_bytes
from starling.protocol.resp.types import Push, Reply

REQUESTS_MAX: Final = 128
"""This also limits the replies that the owners hold for a client that does not read."""
_BUFFERED_BYTES_MAX: Final = 1 << 18
"""The limit for a client's outstanding requests, for replies that are not due yet, and for one write."""
_REQUEST_BYTES: Final = 400
"""The memory of a request beyond its encoded size."""
_IMMEDIATE_RETRIES: Final = 2
_RETRY_MAX_MS: Final = 500
_POLL_MS: Final = 50
_REPEATS_MAX: Final = 1000
_GIVEN_UP: Final = b"MASTERDOWN No primary had taken the request when the connection began to close"
_ENDING: Final = (_GIVEN_UP, Uncertain.IN_PART.error(_GIVEN_UP), LOST)
"""The errors that end the connection of a client that has given up."""
_RESENT: Final = Uncertain.RESENT.error()
"""A pop gets this error, or its client would resend once more."""
_OWN_ERRORS: Final = (Uncertain.NODE_LOST, Uncertain.IN_PART, Uncertain.CLIENTS_KILLED)
"""The entry node counts these for INFO errorstats. The others were counted where they arose."""


def _nothing() -> None:
    """Replaces the callback of a closed client."""


class Pipeline:
    """The client calls begin(), take_reply(), add() and flush(), in that order, whenever `on_change` is
    called, input arrives or `due_ms` has come.
    """

    def __init__(
        self,
        tunnels: Tunnels,
        session: Session,
        link: Link,
        stall_check: StallCheck,
        on_change: Callable[[], None],
    ) -> None:
        self._tunnels = tunnels
        self._session = session
        self._link, self._stall_check = link, stall_check
        self._owners = tunnels.core.owners
        self._owner_ids: list[str] | None = None
        self._pending: list[Request] = []
        self._unflushed: list[NodeStream] = []
        self._repeats: list[tuple[Request, Reply]] = []
        """The invalidations to send again, each after the reply to a request."""
        self._request_bytes = self._paused_count = 0
        self._is_database_unchecked = False
        self.streams: dict[str, NodeStream] = {}
        self.replies = Replies(on_change)
        self.count = self.due_ms = 0
        self.retry_max_ms = _RETRY_MAX_MS
        self.may_resend = True
        """False once the client has given up. The first request that fails then ends its connection."""
        self.is_draining = False
        """Whether new requests must wait until the outstanding ones have ended."""
        self.lost_counts: set[tuple[int, ...]] = set()
        """The `confirmed` counts of the closed streams, until WAIT has taken them."""
        self.overdue: tuple[bytes, ...] = ()
        """The obstacles that have outlasted a request. The rest of its pipeline has waited just as long."""

    def memory_bytes(self) -> int:
        return self._request_bytes + self.replies.size_bytes + self._paused_count * WINDOW_BYTES

    def close(self) -> None:
        self.replies.on_change = _nothing
        for stream in self.streams.values():
            stream.link.abort()
        self.streams.clear()
        self.replies.paused.clear()
        self._pending.clear()
        self._repeats.clear()
        self.count = self._request_bytes = self._paused_count = self.replies.size_bytes = 0

    # Sending

    def begin(self) -> None:
        owner_ids = self._owners.last_snapshot or self._owners.snapshot()
        if not self.count:
            self._owner_ids = owner_ids
            self.is_draining = self.replies.has_returned = False
        elif owner_ids is not self._owner_ids:
            self.is_draining = True

    def owner_ids(self) -> list[str]:
        """Returns the slot map for new requests."""
        return self._owner_ids or self._owners.snapshot()

    def accepts(self) -> bool:
        is_full = (
            self.count >= REQUESTS_MAX or self._request_bytes + self.replies.size_bytes >= _BUFFERED_BYTES_MAX
        )
        return not (is_full or self.is_draining or self.replies.has_returned)

    def add(self, request: Request) -> None:
        self._pending.append(request)
        self.count += 1
        request.size_bytes += _REQUEST_BYTES + command_bytes(request.argv)
        if request.procedure is None:
            self._send(request, self._owner_ids)
        else:
            self._step(request)
            request.size_bytes += _REQUEST_BYTES * len(request.parts or ())
        self._request_bytes += request.size_bytes
        if request.is_done or self.replies.has_returned:
            self.due_ms = self._tunnels.world.now_ms()

    def add_unovertaken(self, request: Request) -> None:
        """Adds the only request, whose procedure polls. Messages wait for its reply, and a failure ends the
        connection.
        """
        self.add(request)
        self.replies.begun, self.is_draining, self.due_ms = request, True, self._tunnels.world.now_ms()

    def flush(self) -> None:
        """Writes each node's new requests at once."""
        while self._unflushed:
            stream = self._unflushed.pop()
            stream.flush()
        if not self.count:
            self._owner_ids = None  # Idle clients would keep many old slot maps in memory.
        if self.replies.invalidated or self._repeats:
            self._pass_on_invalidations()

    def _pass_on_invalidations(self) -> None:
        """A client would cache a reply that follows its invalidation. But that must not wait for a slow shard
        either. So it is sent at once, and again after the replies that have arrived before it.
        """
        new, self.replies.invalidated = self.replies.invalidated, []
        if self._session.tracking is None or self._session.protocol != 3:
            self._repeats.clear()
            return
        due = [keys for request, keys in self._repeats if request not in self._pending]
        del self._repeats[: len(due)]
        answered = [each for each in self._pending if each.reply_bytes or each.procedure is not None]
        if answered:
            self._repeats += [(answered[-1], keys) for keys in new]
        if len(self._repeats) > _REPEATS_MAX:
            self._repeats = [(request, None) for request in dict(self._repeats)]
        for keys in due + new:
            self._session.deliver(Push([b"invalidate", keys]))

    def _send(self, request: Request, owner_ids: list[str] | None) -> None:
        """Without `owner_ids`, it uses the latest slot map."""
        if self._is_database_unchecked and self._awaits_databases():
            self.replies.give_back(request, ONLY_DATABASE_0.encode())
            return
        if request.options is not None and request.options.node_id:
            node_id = request.options.node_id
        elif request.node_id:
            node_id = request.node_id
        elif request.slot < 0:
            node_id = self._tunnels.any_primary_id()
        elif owner_ids is None:
            node_id = self._owners.id_of(request.slot)
        else:
            node_id = owner_ids[request.slot]
        stream = self.streams.get(node_id)
        if stream is None or stream.is_closed:
            stream = self._open(node_id, request)
            if stream is None:
                return
        if stream.out is None:
            self._unflushed.append(stream)
        if stream.needs_resume:
            stream.resume(session_fields(self._tunnels.server, self._session))
        stream.add(request)

    def database_changed(self) -> None:
        """Makes each stream select the client's database before its next request."""
        self._is_database_unchecked = self._session.database != 0
        for stream in self.streams.values():
            stream.needs_resume = True

    def _awaits_databases(self) -> bool:
        """The client may have selected its database before this node knew the members. One of them may
        have only database 0.
        """
        core = self._tunnels.core
        self._is_database_unchecked = not core.settings.allows_databases
        return self._session.database != 0 and bool(core.databases_wait_for)

    def _open(self, node_id: str, request: Request) -> NodeStream | None:
        self.forget_closed_streams()
        by_tls = self._session.origin.by_tls
        tunnel = self._tunnels.to(node_id, by_tls=by_tls)
        if isinstance(tunnel, bytes):
            self.replies.give_back(request, tunnel)
            options = request.options
            if options is not None and options.node_id and self._tunnels.is_gone(node_id, options.slots):
                request.was_refused = True
                self.replies.fail(request, tunnel)
            return None
        stream = self.streams[node_id] = NodeStream(node_id, self._tunnels.token, self.replies)
        stream.link = tunnel.open(self._link, stream, self._stall_check, by_tls=by_tls)
        return stream

    def probe(self, node_id: str) -> None:
        self._tunnels.probe(node_id, self._link)

    def forget_closed_streams(self) -> None:
        for stream in list(self.streams.values()):
            if stream.is_closed:
                self.lost_counts.add(stream.confirmed)
                del self.streams[stream.node_id]
                self.replies.paused.pop(stream, None)

    def _step(self, request: Request) -> None:
        """Runs a procedure until it needs more replies."""
        assert request.procedure is not None
        for part in request.parts or ():
            self.replies.size_bytes -= part.reply_bytes
            if part.was_refused:
                request.obstacle = part.obstacle
            elif part.writes:
                request.writes = True
        try:
            request.parts = next(request.procedure)
        except StopIteration as end:
            request.parts, request.is_done = None, True
            for piece in end.value:
                self.replies.add(request, piece)
            return
        for part in request.parts:
            self._send(part, self._owner_ids)
        if self._are_optional(request.parts):
            self.due_ms = self._tunnels.world.now_ms() + _POLL_MS

    # The oldest request

    def take_reply(self, out: bytearray) -> bool:
        """Moves the oldest reply to `out`, and returns whether it has ended. May resend its request."""
        request = self._pending[0]
        if not (request.is_done or request.is_sent):
            self._advance(request)
        # Only a long reply is passed on before its end, because it can then no longer become an error.
        if not request.is_done and request.reply_bytes < _BUFFERED_BYTES_MAX:
            return False
        is_new_error = request is not self.replies.begun and request.reply and is_error(request.reply)
        if is_new_error and not self._passes_on_error(request):
            return False
        if not self._take(request, out):
            return False
        self._pending.pop(0)
        self.count -= 1
        self._request_bytes -= request.size_bytes
        if not self.count:
            self.begin()
        return True

    def _passes_on_error(self, request: Request) -> bool:
        if not request.is_done:
            return False  # Only its end shows whether the request must be resent.
        error = b"".join(request.reply)[1:-2]
        if not self.may_resend and error.startswith(_ENDING):
            self._session.close_after_reply = True
        if [each for each in _OWN_ERRORS if each.matches(error)]:
            self._tunnels.server.statistics.count_error(error)
        # phpredis would take a refused EXEC for a success, where a dead Redis gives it a connection error.
        is_refused_exec = error.startswith((b"MASTERDOWN ", _RESENT)) and request.argv[0].lower() == b"exec"
        if is_refused_exec or (request.ends_connection and is_uncertain(error) and error != _RESENT):
            self._session.close_after_reply = self.replies.is_truncated = True
            return False
        return True

    def cancel_if_blocked(self) -> None:
        """Makes the nodes that have the oldest request close their streams if it blocks."""
        oldest = self._pending[0]
        for request in oldest.parts or (oldest,):
            if request.is_sent:
                self.streams[request.node_id].cancel()

    def cancel_if_paused(self) -> None:
        """Makes paused nodes close their streams. The client's later requests must then not run either."""
        for stream, was_asked in self.replies.paused.items():
            if stream.is_closed:
                self._session.close_after_reply |= was_asked
            elif not was_asked:
                self.replies.paused[stream] = True
                stream.link.signal_pause()

    def _take(self, request: Request, out: bytearray) -> bool:
        """Moves a reply to `out`, and returns whether that was all of it."""
        taken = 0
        for piece in request.reply:
            if len(out) >= _BUFFERED_BYTES_MAX:
                self.due_ms = self._tunnels.world.now_ms()
                break
            if not request.is_silent:
                add_bytes(out, piece)
            request.reply_bytes -= len(piece)
            self.replies.size_bytes -= len(piece)
            taken += 1
        if request.is_done and not request.reply_bytes:
            self.replies.begun = None
            return True
        if taken:
            del request.reply[:taken]
            self.replies.begun = request
        return False

    def _advance(self, request: Request) -> None:
        if request.procedure is None:
            self._resend(request)
            return
        if self.replies.has_returned and request.parts:
            added_bytes = _REQUEST_BYTES * split_returned(request.parts)
            request.size_bytes += added_bytes
            self._request_bytes += added_bytes
        while not request.is_done:
            if not (self._resend_parts(request.parts) if request.parts else self._may_retry(request)):
                return
            self._step(request)

    def _resend_parts(self, parts: list[Request]) -> bool:
        """Resends parts in rounds, and returns whether all have ended. The first of them sets the pace and
        the deadline, so that a request backs off only while it makes no progress.
        """
        if self._are_optional(parts):
            return self._poll_parts(parts)
        while True:
            first = None
            for part in parts:
                if part.is_sent:
                    return False
                if first is None and not part.is_done:
                    first = part
            if first is None:
                return True
            is_due = self._may_retry(first)
            if not (is_due or first.is_done):
                return False
            for part in parts:
                if part.is_done:
                    continue
                if is_due:
                    self._send(part, None)
                else:
                    self.replies.fail(part, b"".join(first.reply)[1:-2])

    def _are_optional(self, parts: list[Request]) -> bool:
        if not parts:
            return False
        first = parts[0]
        return first.options is not None and first.options.gives_up is not None

    def _poll_parts(self, parts: list[Request]) -> bool:
        """Resends or abandons each optional part at its own pace, and returns whether all have ended."""
        for part in parts:
            assert part.options is not None and part.options.gives_up is not None
            if part.is_done or not part.options.gives_up(part.options.node_id):
                self._resend(part)
                continue
            if part.is_sent:
                self.streams[part.node_id].abandon(part)
            part.was_refused, part.obstacle = True, self._tunnels.no_answer(part.options.node_id)
            self.replies.fail(part, part.obstacle)
        for part in parts:
            if not part.is_done:
                due_ms = self._tunnels.world.now_ms() + _POLL_MS
                self.due_ms = min(self.due_ms or due_ms, due_ms)
                return False
        return True

    def _resend(self, request: Request) -> None:
        while not (request.is_done or request.is_sent) and self._may_retry(request):
            if request.options is not None and request.options.before_resend is not None:
                request.options.before_resend()
            self._send(request, None)

    def _may_retry(self, request: Request) -> bool:
        """Returns whether the next attempt is due. Otherwise schedules it, or ends the request."""
        now_ms = self._tunnels.world.now_ms()
        if not (self.may_resend or self._awaits_same_node(request)):
            self._fail(request, _GIVEN_UP)
            return False
        # BLPOP may have been blocked for hours since its last attempt.
        if request.blocks() and now_ms - request.retried_ms > BRIEF_WAIT_MS:
            request.retries = 0
        if not request.retries:
            request.waiting_since_ms = request.retried_ms = now_ms
        if request.retries >= _IMMEDIATE_RETRIES:
            if self._time_out(request, now_ms):
                return False
            waited_ms = request.retried_ms - request.waiting_since_ms
            due_ms = request.retried_ms + min(1 + waited_ms // 4, self.retry_max_ms)
            if now_ms < due_ms:
                self.due_ms = min(self.due_ms or due_ms, due_ms)
                return False
        request.retries += 1
        request.retried_ms = now_ms
        return True

    def _awaits_same_node(self, request: Request) -> bool:
        """Whether the request is for one node only, or its owner is just slow to open the first tunnel."""
        is_pinned = request.options is not None and bool(request.options.node_id)
        is_opening = request.obstacle.endswith(OPENING) and self._owner_ids is self._owners.snapshot()
        return is_opening or (is_pinned and not request.writes)

    def _time_out(self, request: Request, now_ms: int) -> bool:
        is_lasting = request.obstacle.startswith(LASTING_OBSTACLES)
        limit_ms = BRIEF_WAIT_MS if is_lasting else self._tunnels.server.options.standalone_wait_ms
        if request.obstacle not in self.overdue:
            if now_ms - request.waiting_since_ms < limit_ms:
                return False
            self.overdue += (request.obstacle,)
        code, _, reason = request.obstacle.partition(b" ")
        if code == b"MOVED":
            reason = b"The nodes disagree about the slot's owner"
        elif code == b"ASK":
            reason = b"The slot is open for a key-by-key move"
        self._tunnels.timeouts += 1
        error = b"MASTERDOWN No primary took the request within standalone-wait-ms: " + reason
        if is_lasting:  # phpredis would not raise ERR, and Lettuce never reconnects after DENIED.
            error = b"NOROUTE " + reason if code == b"ERR" else request.obstacle
        self._fail(request, error)
        return True

    def _fail(self, request: Request, error: bytes) -> None:
        is_partial = request.procedure is not None and request.writes
        if request is self.replies.begun:
            self._session.close_after_reply = True
        self.replies.fail(request, Uncertain.IN_PART.error(error) if is_partial else error)

    # Flow control

    def throttle(self, is_backed_up: bool) -> None:
        """Leaves replies on their nodes while the client does not read, or while an earlier one is late."""
        is_full = self.replies.size_bytes > _BUFFERED_BYTES_MAX
        if not (is_full or self._paused_count):
            return
        needed = set()
        if self.count and not is_backed_up:
            oldest = self._pending[0]
            needed = {each.node_id for each in oldest.parts or (oldest,) if each.is_sent}
        self._paused_count = 0
        for stream in self.streams.values():
            if is_full and stream.node_id not in needed:
                stream.link.pause_reading()
                self._paused_count += 1
            else:
                stream.link.resume_reading()
