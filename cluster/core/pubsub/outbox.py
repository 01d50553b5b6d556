"""Queues the Pub/Sub messages for one member until it acknowledges them.

Messages travel in numbered frames, and only a window of frames is in flight. A backlog therefore waits here,
where the queues of all members share the message bytes, and never delays the votes and gossip that use the
same TCP connection. Connections break and are closed when they stall, so every frame is kept and
retransmitted until it is acknowledged.
"""

from __future__ import annotations

from collections import deque

from starling.protocol.gossip.messages import Publication, PublishAck, Published
from starling.protocol.values import mutable

WINDOW_BYTES = 4 << 20
FRAME_OVERHEAD_BYTES = 512
PUBLICATION_OVERHEAD_BYTES = 56
"""The approximate memory that a queued Pub/Sub message uses beyond its strings. It is counted so that buffer
limits also apply to empty messages.
"""

RETRY_MAX_MS = 2000
SLOWEST_BYTES_PER_MS = 5000
"""Large frames get time to cross a link of this speed before they are retransmitted."""


def memory_bytes(publication: Publication) -> int:
    return PUBLICATION_OVERHEAD_BYTES + _allocated(publication.channel) + _allocated(publication.message)


def _allocated(text: bytes) -> int:
    """Returns a string's memory: a 33-byte header, in steps of 16 bytes. Python shares the shortest ones."""
    return (len(text) + 48) & -16 if len(text) > 1 else 0


@mutable
class Frame:
    message: Published
    size: int
    sent_ms: int = 0
    is_retransmitted: bool = False


class QueuedBytes:
    """The memory of all members' queues. A message that several of them share counts once."""

    def __init__(self) -> None:
        self.total = 0
        self._holders: dict[tuple[object, ...], int] = {}

    def count(self, frame: Frame, change: int) -> None:
        """Records that a queue has added (1) or removed (-1) a frame."""
        message = frame.message
        key = type(message), message.origin, message.life, message.first, frame.size
        before = self._holders.pop(key, 0)
        if after := before + change:
            self._holders[key] = after
        elif not self._holders:
            self._holders.clear()  # frees the table
        self.total += change * (FRAME_OVERHEAD_BYTES if before and after else frame.size)


class PublishOutbox:
    """The Pub/Sub frames for one member that are unacknowledged or still waiting to be sent. It does no I/O:
    its methods return the frames that the caller must send now.
    """

    def __init__(self, first_number: int, queued: QueuedBytes) -> None:
        self._queued = queued
        self.next_number = first_number
        self.in_flight: dict[int, Frame] = {}
        self.backlog: deque[Frame] = deque()
        self.backlog_bytes = 0
        self.timeouts = 0
        """Consecutive timeouts without an acknowledgement."""
        self.progress_ms = 0
        """The time at which the oldest unacknowledged frame became the oldest. Its retransmission timeout
        counts from this time or from when it was sent, whichever is later.
        """
        self._in_flight_bytes = 0
        self._timed_out_ms = 0

    def add(self, message: Published) -> None:
        """Queues a frame for sending. The caller must have numbered it with `next_number`."""
        self.next_number += 1
        frame = Frame(message, FRAME_OVERHEAD_BYTES + sum(map(memory_bytes, message.publications)))
        self._queued.count(frame, 1)
        self.backlog.append(frame)
        self.backlog_bytes += frame.size

    def fill_window(self, now_ms: int, window_bytes: int) -> list[Frame]:
        """Dequeues frames to send until `window_bytes` are in flight. The last may exceed that limit."""
        if not self.in_flight:
            self.progress_ms = now_ms
        frames = []
        while self.backlog and self._in_flight_bytes < window_bytes:
            frame = self.backlog.popleft()
            frame.sent_ms = now_ms
            self.backlog_bytes -= frame.size
            self._in_flight_bytes += frame.size
            self.in_flight[frame.message.number] = frame
            frames.append(frame)
        return frames

    def acknowledge(self, now_ms: int, ack: PublishAck) -> list[Frame]:
        """Removes the acknowledged frames, and returns the frames to resend.

        TCP delivers in order, so an unacknowledged frame that was sent before an acknowledged one must have
        been lost.
        """
        self.timeouts = 0
        lost = []
        for position, (number, frame) in enumerate(list(self.in_flight.items())):
            if number > ack.last:
                break
            if number >= ack.first:
                del self.in_flight[number]
                self._queued.count(frame, -1)
                self._in_flight_bytes -= frame.size
                if position == 0:
                    self.progress_ms = now_ms
            elif not frame.is_retransmitted:
                lost.append(frame)
        return self._retransmit(now_ms, lost)

    def deadline_ms(self, timeout_ms: int) -> int:
        """Returns when the oldest frame in flight times out."""
        oldest = next(iter(self.in_flight.values()))
        backoff_ms = min(timeout_ms << min(max(self.timeouts - 1, 0), 8), max(timeout_ms, RETRY_MAX_MS))
        return max(oldest.sent_ms, self.progress_ms) + backoff_ms + oldest.size // SLOWEST_BYTES_PER_MS

    def time_out(self, now_ms: int) -> list[Frame]:
        """Returns the frames to resend after a timeout.

        Usually that is only the oldest frame, because the member may just be slow. If the member acked the
        frame resent at the previous timeout but not the others, those were lost too, and all are resent.
        """
        frames = list(self.in_flight.values())
        if frames[0].sent_ms >= self._timed_out_ms:
            del frames[1:]
        self.timeouts += 1
        self._timed_out_ms = now_ms
        return self._retransmit(now_ms, frames)

    def frames(self) -> list[Frame]:
        return [*self.in_flight.values(), *self.backlog]

    def clear(self) -> list[Frame]:
        frames = self.frames()
        for frame in frames:
            self._queued.count(frame, -1)
        self.in_flight.clear()
        self.backlog.clear()
        self.backlog_bytes = self._in_flight_bytes = 0
        return frames

    @staticmethod
    def _retransmit(now_ms: int, frames: list[Frame]) -> list[Frame]:
        for frame in frames:
            frame.sent_ms, frame.is_retransmitted = now_ms, True
        return frames
