"""A client's replies in the order of its requests, until they are written to its link."""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.reply_rules import ReplyRules
from starling.cluster.engine.requirement import Requirement
from starling.cluster.node.clients.router import RequestRouter
from starling.cluster.spec.uncertain import Uncertain, is_uncertain
from starling.protocol.resp.builder import ReplyBuilder
from starling.protocol.resp.large_bulks import References
from starling.protocol.resp.primitives import new_buffer
from starling.protocol.resp.types import Push, Reply
from starling.protocol.resp.writer import encode
from starling.protocol.reused_lists import drop_all, drop_first

_CHUNK_OVERHEAD_BYTES: Final = 448
"""The approximate memory of a pending chunk beyond its bytes. It is nearly all that a held +OK takes."""
_BEFORE_WRITE: Final = b"-%b\r\n" % Uncertain.BEFORE_WRITE.error()
"""go-redis and Sidekiq resend a whole pipeline if its first error has one of Redis's codes."""


class Chunk:
    """Consecutive encoded replies. `references` has their large strings, which `out` leaves out."""

    def __init__(self) -> None:
        self.requirement: Requirement | None = None
        self.count = 0
        self.out: bytearray | None = None
        self.references = References()
        self.is_withheld = False
        """Whether the connection must close here, because the outcome of the first request is unknown."""

    def size_bytes(self) -> int:
        return 0 if self.out is None else len(self.out) + self.references.size_bytes


class ReplyQueue:
    """`ready` is the head of the queue. It waits only for the end of the batch. Each entry of `pending` waits
    for those before it. A chunk may also wait for the disk and the replicas, and None stands for the reply of
    another shard.
    """

    def __init__(self, router: RequestRouter | None) -> None:
        self._router = router
        self.ready = Chunk()
        self._spare: Chunk | None = None
        """An empty chunk, since a client that has waited for acks is likely to wait again."""
        self._last_write: Chunk | None = None
        """The last pending chunk that acknowledges a write."""
        self.pending: list[Chunk | None] = []
        self.held_bytes = self.held_reference_bytes = 0
        """The memory of the pending chunks, and the part of it that may be stored values."""
        self.batch_bytes = 0
        """The size of the last batch of replies. The next one is likely to be as large."""
        self.last_type = 0
        """The first byte of the last reply."""
        self.has_large_message = False
        self.has_ended = False
        """Whether a withheld chunk was due. The client would take any later reply for the withheld one."""

    def buffer(self) -> bytearray:
        if self.ready.out is None:
            self.ready.out = new_buffer(self.batch_bytes)
        return self.ready.out

    def add(self, reply: Reply, protocol: int, requirement: Requirement | None) -> int:
        """Encodes a reply or a push message, and returns its size."""
        if self.has_ended:
            return 0
        is_ready = requirement is None and (not self.pending or self._may_overtake(reply))
        chunk = self.ready if is_ready else self._last_chunk(requirement)
        out, references = chunk.out, chunk.references
        start, before_bytes = 0 if out is None else len(out), references.size_bytes
        if not start and type(reply) is ReplyBuilder:
            builder = reply
            out = chunk.out = builder.take_large()  # A large reply is then not in memory twice.
        if out is None:
            # The spare room in each unread message of a slow subscriber would count toward maxmemory.
            out = chunk.out = new_buffer(self.batch_bytes if is_ready and type(reply) is not Push else 0)
        encode(reply, protocol, out, references)
        self.last_type = out[start] if start < len(out) else 0
        reference_bytes = references.size_bytes - before_bytes
        size = len(out) - start + reference_bytes
        if not is_ready:
            self.held_bytes += size
            self.held_reference_bytes += reference_bytes
        elif reference_bytes and type(reply) is Push:
            self.has_large_message = True
        return size

    def _may_overtake(self, reply: Reply) -> bool:
        """A message does not wait for another shard, where a request may block for hours."""
        router = self._router
        return router is not None and type(reply) is Push and not (self.held_bytes or router.is_in_reply())

    def _last_chunk(self, requirement: Requirement | None) -> Chunk:
        chunk = self.pending[-1] if self.pending else None
        if chunk is None or chunk.requirement is not requirement:
            chunk = Chunk() if self._spare is None else self._spare
            chunk.requirement, chunk.count, self._spare = requirement, 0, None
            self.pending.append(chunk)
            self.held_bytes += _CHUNK_OVERHEAD_BYTES
            if requirement is not None and requirement.writes:
                self._last_write = chunk
        chunk.count += 1
        return chunk

    def _replace(self, chunk: Chunk, error: bytes, rules: ReplyRules) -> None:
        if self._last_write is not None and not is_uncertain(error[1:]):
            error = _BEFORE_WRITE
        elif chunk is self._last_write:
            self._last_write = None
        rules.count_replaced(error, chunk.count)
        chunk.is_withheld = chunk.requirement is not None and chunk.requirement.ends_connection
        self.held_bytes += len(error) * chunk.count - chunk.size_bytes()
        self.held_reference_bytes -= chunk.references.size_bytes
        chunk.requirement, chunk.out, chunk.references = None, bytearray(error * chunk.count), References()

    def advance(self, rules: ReplyRules, now_ms: int) -> None:
        """Moves the replies whose wait is over to `ready`, or the errors that replace them."""
        count = 0
        for chunk in self.pending:
            if chunk is None:
                if self._router is None or not self._router.take_reply(self.buffer()):
                    break
            else:
                error = b"" if chunk.requirement is None else rules.outcome(chunk.requirement, now_ms)
                if error is None:
                    break
                if error:
                    self._replace(chunk, error, rules)
                if chunk.is_withheld:
                    self.has_ended = True
                    self.drop_pending()
                    return
                if chunk is self._last_write:
                    self._last_write = None
                self._append(chunk)
                self.held_bytes -= _CHUNK_OVERHEAD_BYTES + chunk.size_bytes()
                self.held_reference_bytes -= chunk.references.size_bytes
                if not chunk.references.size_bytes:
                    self._spare, chunk.out, chunk.requirement = chunk, None, None
            count += 1
        drop_first(self.pending, count)

    def _append(self, chunk: Chunk) -> None:
        ready = self.ready
        if chunk.references.size_bytes:
            ready.references.extend(len(self.buffer()), chunk.references)
        if ready.out and chunk.out:
            ready.out += chunk.out
        elif chunk.out:
            ready.out = chunk.out

    def time_out(self, rules: ReplyRules, overdue_ms: int) -> None:
        """Makes errors of the unconfirmed replies with this deadline or less, even if they await the disk."""
        for chunk in self.pending:
            need = None if chunk is None else chunk.requirement
            if chunk is not None and need is not None and need.deadline_ms <= overdue_ms:
                error = rules.outcome(need, overdue_ms)
                if error != b"":
                    self._replace(chunk, error or need.timeout_error(), rules)

    def drop_pending(self) -> None:
        drop_all(self.pending)
        self.held_bytes = self.held_reference_bytes = 0

    def drop_ready(self) -> None:
        self.ready.out, self.has_large_message = None, False
        if self.ready.references.size_bytes:
            self.ready.references.clear()
