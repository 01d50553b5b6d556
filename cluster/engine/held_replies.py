"""A client connection's queue of delayed replies.

With `cluster-write-acks`, a reply is held until replicas have acknowledged the writes that it depends on.
Later replies queue behind it, to keep their order.
"""

from __future__ import annotations

from dataclasses import dataclass

from starling.protocol.resp.large_bulks import References

# A MIGRATE source recognises these two errors by their first words (UNCONFIRMED in migrate.py), also
# across releases, so their text must not change.
WRITE_TIMEOUT_ERROR = (
    b"-NOREPLICAS Not enough replicas have acknowledged the write in time. It may have been applied, and may "
    b"still be lost.\r\n"
)
READ_TIMEOUT_ERROR = (
    b"-NOREPLICAS What this node holds could not be confirmed by the others in time. Nothing was changed.\r\n"
)

REPLY_OVERHEAD_BYTES = 448
"""The approximate memory of a held reply beyond its bytes. It is nearly all that a +OK takes."""


@dataclass
class AckRequirement:
    """The condition under which a reply delayed by `cluster-write-acks` may be sent.

    The in-sync replicas (those eligible for promotion) must have acknowledged the replication stream up to
    `offset`. For a read, it must also be certain that this node was still the primary at `request_ms`, the
    time of the request. If the condition is not met by `deadline_ms`, the client gets an error instead. Times
    are on the monotonic clock.
    """

    offset: int
    request_ms: int
    deadline_ms: int
    writes: bool
    redirects: bool = False
    """True if the reply sends the client to another shard, as ASK does. Such a reply waits, like a write,
    until the configured number of replicas have acknowledged `offset`.
    """


class HeldReplies:
    """A FIFO queue of one client's RESP-encoded replies that wait for replica acknowledgements
    (`cluster-write-acks`). `size_bytes` is their memory, and is 0 when the queue is empty.
    """

    __slots__ = ("_queue", "referenced_bytes", "size_bytes")

    def __init__(self) -> None:
        self._queue: list[tuple[bytes | bytearray, AckRequirement | None, References]] | None = None
        self.size_bytes = 0
        self.referenced_bytes = 0
        """The part of `size_bytes` that may be stored values, which take no extra memory."""

    def add(
        self, data: bytes | bytearray, requirement: AckRequirement | None, references: References
    ) -> None:
        """Queues an encoded reply until the replica acknowledgement described by `requirement` has arrived.
        If that is None, the reply waits only for the replies ahead of it.
        """
        if self._queue is None:
            self._queue = []
        self._queue.append((data, requirement, references))
        self.size_bytes += REPLY_OVERHEAD_BYTES + len(data) + references.size_bytes
        self.referenced_bytes += references.size_bytes

    def take(
        self, acknowledged: int, confirmed: int, read_lease_ends_ms: int, now_ms: int, references: References
    ) -> bytearray:
        """Removes and returns the queued replies that may be sent now. A reply past its deadline is replaced
        with an error. Their large strings are added to `references`.

        Each reply waits until the in-sync replicas (those eligible for promotion) reach its replication
        offset:

        - A read's offset is compared with `confirmed`, the offset that every in-sync replica has reached.
        - The offset of a write or an ASK redirect is compared with `acknowledged`. That is like `confirmed`,
          but advances only while there are as many in-sync replicas as `cluster-write-acks` requires.

        A read or redirect could be stale if another node had replaced this primary. That cannot happen before
        `read_lease_ends_ms`, so the request must also have arrived by then.
        """
        out, count = bytearray(), 0
        if not self._queue:
            return out
        for data, requirement, large in self._queue:
            if requirement is None:
                may_send = True
            elif requirement.writes:
                may_send = requirement.offset <= acknowledged
            else:
                safe = acknowledged if requirement.redirects else confirmed
                may_send = requirement.offset <= safe and requirement.request_ms <= read_lease_ends_ms
            if may_send or requirement is None:
                if large.size_bytes:
                    references.extend(len(out), large)
                if out or type(data) is not bytearray:
                    out += data
                else:
                    out = data
            elif now_ms >= requirement.deadline_ms:
                out += WRITE_TIMEOUT_ERROR if requirement.writes else READ_TIMEOUT_ERROR
            else:
                break
            count += 1
            self.size_bytes -= REPLY_OVERHEAD_BYTES + len(data) + large.size_bytes
            self.referenced_bytes -= large.size_bytes
        del self._queue[:count]
        return out
