"""One client's stream to one node: sends requests, and matches the replies to them."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.engine import routed
from starling.cluster.engine.routed import CONTROL
from starling.cluster.node.standalone.routing.request import Options, Request, decode, is_error
from starling.cluster.node.standalone.tunnel import Stream
from starling.cluster.node.world import Link
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.resp.large_bulks import References
from starling.protocol.resp.primitives import new_buffer
from starling.protocol.resp.reply_scanner import ReplyScanner
from starling.protocol.resp.types import Reply
from starling.protocol.resp.writer import encode

LOST: Final = Uncertain.NODE_LOST.error()
_SCRIPTS_MAX: Final = 100
_UNCONFIRMED: Final = (0, 0, 0)


class Replies:
    """What the streams of one client report to its pipeline. `on_change` is called after each batch."""

    def __init__(self, on_change: Callable[[], None]) -> None:
        self.on_change = on_change
        self.size_bytes = 0
        """The total size of the replies that have not gone to the client."""
        self.has_returned = False
        """Whether a request waits to be resent."""
        self.begun: Request | None = None
        """The request of whose reply the client has been sent a part."""
        self.is_truncated = False
        """Whether the connection must close: the rest of that reply is lost, a node has dropped a blocked
        request after cancel(), or the outcome of a request with `ends_connection` is unknown.
        """
        self.paused: dict[NodeStream, bool] = {}
        """The streams that CLIENT PAUSE has held, and whether each was asked to cancel its request."""
        self.invalidated: list[Reply] = []
        """The keys of each new invalidation of client tracking. None stands for all keys."""

    def add(self, request: Request, piece: bytes) -> None:
        request.reply.append(piece)
        request.reply_bytes += len(piece)
        self.size_bytes += len(piece)

    def discard(self, request: Request) -> None:
        self.size_bytes -= request.reply_bytes
        request.reply, request.reply_bytes = [], 0

    def fail(self, request: Request, error: bytes) -> None:
        self.discard(request)
        self.add(request, b"-%b\r\n" % error)
        request.is_sent, request.is_done = False, True

    def give_back(self, request: Request, obstacle: bytes) -> None:
        """Marks a request that certainly was not executed."""
        self.discard(request)
        request.obstacle, request.node_id = obstacle, ""
        request.is_sent = request.is_asking = False
        self.has_returned = True


class NodeStream:
    """The handler of the stream. The node marks the requests that it has not executed with `token`."""

    link: Stream

    def __init__(self, node_id: str, token: bytes, replies: Replies) -> None:
        self.node_id = node_id
        self.is_closed = self._is_accepted = self._is_cancelled = False
        self.needs_resume = True
        self.confirmed: tuple[int, ...] = ()
        """The count of WAIT and the two of WAITAOF since the last write, or nothing before the first."""
        self._token = token
        self._replies = replies
        self._sent: list[Request] = []
        self._answered = 0
        """How many of them have got their reply in the current batch."""
        self._abandoned = 0
        """How many replies that nobody waits for come before theirs."""
        self._scanner = ReplyScanner()
        self._is_in_reply = False
        self._push: list[bytes] | None = None
        """The pieces of the push message that is arriving."""
        self.out: bytearray | None = None
        self._references = References()
        self.scripts: dict[bytes, list[bytes]] = {}
        """What was last sent of Options.scripts."""

    def resume(self, fields: list[bytes]) -> None:
        self.needs_resume = False
        self.add_command([CONTROL, routed.RESUME, self._token, *fields])

    def add(self, request: Request) -> None:
        """Queues a request for flush()."""
        if request.is_asking:
            self.add_command([CONTROL, routed.ASKING])
        if request.options is not None:
            self._add_options(request, request.options)
        self.add_command(request.argv)
        request.is_sent, request.node_id = True, self.node_id
        self._sent.append(request)
        self._is_cancelled = False

    def _add_options(self, request: Request, options: Options) -> None:
        for name, fields in options.scripts.items():
            sent = self.scripts.get(name)
            # The source is another object if it was flushed and cached again.
            if sent is None or sent[0] is not fields[0] or sent != fields:
                if len(self.scripts) >= _SCRIPTS_MAX:
                    self.scripts.clear()
                self.scripts[name] = fields
                self.add_command([CONTROL, routed.SCRIPT, *fields])
        if options.slots:
            self.add_command([CONTROL, routed.SLOTS, b"%x" % options.slots])
            self.needs_resume = True
        if options.queued is not None:
            request.queue_replies, request.queue_error = len(options.queued), b""
            self.add_command([CONTROL, routed.MULTI])
            for argv in options.queued:
                self.add_command(argv)

    def add_command(self, argv: list[bytes]) -> None:
        if self.out is None:
            self.out = new_buffer(0)
        encode(argv, 2, self.out, self._references)  # type: ignore[arg-type]  # list is invariant

    def flush(self) -> None:
        out, self.out = self.out, None
        if out is None:
            return
        if self._references.size_bytes:
            for piece in self._references.take_pieces(out):
                self.link.write(piece)
        else:
            self.link.write(out)

    def abandon(self, request: Request) -> None:
        """Discards the reply to the only outstanding request. The stream stays open for its watches."""
        self._sent.remove(request)
        self._abandoned += 1
        self.needs_resume = True  # The reply may be a refusal.

    def cancel(self) -> None:
        """Makes the node close the stream if the last request blocks."""
        if not self._is_cancelled:
            self.add_command([CONTROL, routed.CANCEL])
            self.flush()
        self._is_cancelled = True

    # Called by the tunnel

    def connected(self, _link: Link) -> None:
        self._is_accepted, self.link.on_pause = True, self._paused

    def _paused(self) -> None:
        self._replies.paused[self] = False
        self._replies.on_change()

    def received(self, data: bytes) -> None:
        at, size = 0, len(data)
        while at < size:
            if not self._is_in_reply and data[at] == ord(">"):
                self._push = []
            end = self._scanner.scan(data, at)
            self._is_in_reply = end < 0
            if self._push is not None:
                self._push.append(data[at:] if end < 0 else data[at:end])
                if end < 0:
                    break
                self._replies.invalidated.append(decode(self._push)[1])
                self._push, at = None, end
                continue
            if self._abandoned:
                if end < 0:
                    break
                self._abandoned -= 1
                at = end
                continue
            request = self._sent[self._answered]
            if end < 0:
                self._replies.add(request, data[at:] if at else data)
                break
            self._replies.add(request, data[at:end] if end - at < size else data)
            self._end_reply(request)
            at = end
        del self._sent[: self._answered]
        self._answered = 0
        if self._replies.paused and not self._sent:
            self._replies.paused.pop(self, None)
        self._replies.on_change()

    def _end_reply(self, request: Request) -> None:
        error = b""
        if request is not self._replies.begun and is_error(request.reply):
            error = b"".join(request.reply)[1:-2]
        if request.queue_replies:
            request.queue_replies -= 1
            request.queue_error = request.queue_error or error
            self._replies.discard(request)
            return
        self._answered += 1
        request.is_sent, request.is_done = False, True
        if error and error.endswith(self._token):
            self._refused(
                request, request.queue_error if request.queue_error.endswith(self._token) else error
            )
        elif request.queue_error:
            self._replies.fail(request, b"EXECABORT Transaction discarded because of: " + request.queue_error)
        elif request.writes:
            self.confirmed = _UNCONFIRMED
        if error and error.startswith(b"NOSCRIPT"):
            self.scripts.clear()

    def _refused(self, request: Request, error: bytes) -> None:
        reason, target, ids, _ = error.rsplit(b" ", 3)
        if ids:  # Evaluating XREAD's $ again would skip the entries that were added meanwhile.
            start_ids = ids.split(b",")
            request.argv[len(request.argv) - len(start_ids) :] = start_ids
        self.needs_resume = True
        self._not_executed(request, reason, target)

    def _not_executed(self, request: Request, reason: bytes, target: bytes) -> None:
        # The same node takes it once both know the spread databases. A refused EXEC has lost its watches.
        is_early = reason == routed.OTHER_SPREAD and request.options and request.options.queued is None
        if request.options is not None and request.options.node_id and not is_early:
            request.was_refused, request.obstacle = True, reason
            self._replies.fail(request, reason)
        else:
            self._replies.give_back(request, reason)
            request.is_done, request.node_id = False, target.decode()
            request.is_asking = reason.startswith(b"ASK ")

    def closed(self, _reason: str) -> None:
        self.is_closed = True
        if self._is_accepted:  # The node no longer tracks what the client has read there.
            self._replies.invalidated.append(None)
        unanswered, self._sent = self._sent[self._answered :], []
        for request in unanswered:
            if not self._is_accepted:  # A stream sends nothing before that.
                self._replies.give_back(
                    request, b"MASTERDOWN The key's node does not accept this node's tunnel"
                )
            elif request is self._replies.begun or self._is_cancelled or self._has_lost_client(request):
                self._replies.is_truncated = True
            else:
                self._replies.fail(request, LOST)
        self._replies.on_change()

    def _has_lost_client(self, request: Request) -> bool:
        """Returns whether a blocked request's client has gone. Its later requests must not run."""
        return request.blocks() and self.link.client is not None and self.link.client.is_closing()
