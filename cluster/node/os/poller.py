"""Stream connections, served in turns by an epoll of our own within the loop's.

All that are ready are read from in one go, and what they are sent leaves when all have been served. So one
fsync serves them all, and a peer with many connections is woken once and not for each: that costs more than a
request.
"""

from __future__ import annotations

import asyncio
import select
import socket
from collections.abc import Callable

from starling.cluster.node.os.sockets import addresses
from starling.cluster.node.os.tls import reason_of
from starling.cluster.node.os.transmit import READ_BYTES, ready_in, receive, send
from starling.cluster.node.world import Endpoint, HalfCloseEndpoint

_READING, _WRITING = select.EPOLLIN, select.EPOLLOUT
_TURNS = 4
"""So many follow each other before the loop sees to its timers and other sockets."""
_KEPT_BYTES = 1 << 16
"""So much is joined for one write, and outside of a turn waits for more."""
_SENT_BYTES_MAX = 4 << 20
"""After so much, a peer that takes all it is sent has to let others in between."""
_SOON_MS = 1
_GRACE_S = 1.0
_RETRY_S = 0.5
"""So often a full socket is written to all the same. epoll tells of room only when a third of the system's
buffer is free, a megabyte or more: until then a slow reader would look like one that reads nothing."""


def _nothing() -> None:
    """Nobody has asked to be called."""


class Turns:
    """All stream connections of one world. `before` and `after` are called around each turn, the latter
    before anything leaves that was written in it."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.epoll = select.epoll()
        self.links: dict[int, SocketLink] = {}
        """By descriptor."""
        self.is_turning = False
        self.before: Callable[[], None] = _nothing
        self.after: Callable[[], None] = _nothing
        self._writing: list[SocketLink] = []
        loop.add_reader(self.epoll.fileno(), self._turn)

    def close(self) -> None:
        """Ends them all."""
        for link in list(self.links.values()):
            link.abort()
        if not self.epoll.closed:
            self.loop.remove_reader(self.epoll.fileno())
            self.epoll.close()

    def will_write(self, link: SocketLink) -> None:
        """Has a link flushed at the end of this turn, or of the loop's."""
        if not self.is_turning and not self._writing:
            self.loop.call_soon(self._flush)
        self._writing.append(link)

    def poll(self, endpoint_types: tuple[type, ...]) -> None:
        """Reads and flushes the links of such endpoints, even in the middle of serving another link."""
        for link in list(self.links.values()):
            if isinstance(link._endpoint, endpoint_types):
                link.serve(_READING)
                link.flush()

    def _turn(self) -> None:
        for _ in range(_TURNS):
            ready = ready_in(self.epoll)
            if not ready:
                return
            self.is_turning = True
            try:
                self.before()
                for descriptor, events in ready:
                    link = self.links.get(descriptor)
                    if link is not None:
                        link.serve(events)
                self.after()
            except Exception:
                # `after` writes the AOF and nodes.conf. Without it, these replies would promise too much.
                self._abort_served(ready)
                raise
            finally:
                self.is_turning = False
                self._flush()

    def _abort_served(self, ready: list[tuple[int, int]]) -> None:
        served = [self.links[descriptor] for descriptor, _ in ready if descriptor in self.links]
        for link in served + self._writing:
            link.abort()

    def _flush(self) -> None:
        writing, self._writing = self._writing, []
        for link in writing:
            try:
                link.flush()
            except Exception as error:
                link.fail(error)


class SocketLink:
    """cluster.node.world.Link for a connected socket that does not block, which it owns from now on.

    `reads_max` is how often it is read in one turn while there is more.
    """

    def __init__(
        self, turns: Turns, sock: socket.socket, peer_name: object, endpoint: Endpoint, reads_max: int = 1
    ) -> None:
        self.peer_address, self.local_address = addresses(sock, peer_name)
        self._turns = turns
        self._sock = sock
        self._endpoint: Endpoint | None = endpoint
        """None once the link has ended."""
        self._descriptor = sock.fileno()
        self._reads_max = reads_max
        self._watched = 0
        self._queue: list[bytes | bytearray] = []
        self._queued_bytes = 0
        self._taken_bytes = 0
        """Of the first in the queue."""
        self._is_full = self._is_ending = self._will_retry = False
        self._watch(_READING)
        turns.links[self._descriptor] = self

    def begin(self) -> None:
        """Tells the endpoint that it is connected."""
        try:
            if self._endpoint is not None:
                self._endpoint.connected(self)
        except Exception as error:
            self.fail(error)

    def fail(self, error: Exception) -> None:
        """Reports an exception that concerns only this connection, and aborts the connection."""
        self.abort()
        self._turns.loop.call_exception_handler(
            {"message": "a connection failed", "where": "a connection", "exception": error}
        )

    # the endpoint's side

    def write(self, data: bytes | bytearray) -> None:
        if data and not self._is_ending:
            self._enqueue(data)

    def close(self) -> None:
        if not self._is_ending:
            self.pause_reading()
            self._is_ending = True
            if not self._queue:
                self._finish()

    def abort(self) -> None:
        self._end("")

    def pause_reading(self) -> None:
        if not self._is_ending:
            self._watch(self._watched & ~_READING)

    def resume_reading(self) -> None:
        if not self._is_ending:
            self._watch(self._watched | _READING)

    def unsent_bytes(self) -> int:
        """What only waits for the end of the turn is not the peer's fault, and does not count."""
        return self._queued_bytes if self._is_full else 0

    def read_soon(self) -> bytes:
        """World.read_soon(). An end is left for the next turn to find."""
        self.flush()
        if self._is_ending or self._queue:
            return b""
        poll = select.poll()
        poll.register(self._descriptor, select.POLLIN)
        try:
            return receive(self._descriptor) if poll.poll(_SOON_MS) else b""
        except OSError:
            return b""

    # the turn's side

    def serve(self, events: int) -> None:
        """Does what epoll's events allow. An error or a hang-up is found by whatever is tried next."""
        if self._is_full and events & ~_READING:
            self._turns.will_write(self)
        reads = 0 if events == _WRITING else self._reads_max
        while reads and self._watched & _READING:
            try:
                data = receive(self._descriptor)
            except BlockingIOError:
                return
            except OSError as error:
                self._end(reason_of(error))
                return
            except MemoryError as error:
                self.fail(error)
                return
            try:
                self._received(data)
            except Exception as error:
                self.fail(error)
            reads = reads - 1 if reads > 1 and len(data) == READ_BYTES else 0

    def flush(self) -> None:
        """Sends what the system takes of the queue."""
        queue, left = self._queue, _SENT_BYTES_MAX
        if not queue:
            return
        try:
            while queue and left > 0:
                if len(queue) > 1 and not self._taken_bytes:
                    self._join_first()
                sent = self._send(queue[0], self._taken_bytes)
                left -= sent
                self._queued_bytes -= sent
                self._taken_bytes += sent
                if self._taken_bytes == len(queue[0]):
                    del queue[0]
                    self._taken_bytes = 0
        except BlockingIOError:
            pass
        except OSError as error:
            self._cannot_send(reason_of(error))
            return
        if queue or self._is_full:
            self._is_full = bool(queue)
            self._watch(self._watched | _WRITING if queue else self._watched & ~_WRITING)
            if queue and not self._will_retry:
                self._will_retry = True
                self._turns.loop.call_later(_RETRY_S, self._retry)
        if self._is_ending and not queue:
            self._finish()

    # what a TlsLink does otherwise

    def _received(self, data: bytes) -> None:
        if not data:
            self._peer_closed()
        elif self._endpoint is not None:
            self._endpoint.received(data)

    def _send(self, data: bytes | bytearray, start: int) -> int:
        return send(self._descriptor, data, start)

    def _finish(self) -> None:
        """It has been closed, and all is sent."""
        self._end("")

    def _end(self, reason: str) -> None:
        endpoint, self._endpoint = self._endpoint, None
        if endpoint is None:
            return
        self._is_ending = True
        # A child of this process may have the socket still: only closed, it would go on to be watched.
        self._watch(0)
        self._sock.close()
        self._queue.clear()
        self._queued_bytes = 0
        del self._turns.links[self._descriptor]
        self._turns.loop.call_soon(endpoint.closed, reason)

    # the rest

    def _retry(self) -> None:
        self._will_retry = False
        self._turns.will_write(self)

    def _peer_closed(self) -> None:
        """A peer that has closed its half is gone, as Redis sees it."""
        self.pause_reading()
        if isinstance(self._endpoint, HalfCloseEndpoint):
            self._endpoint.peer_closed()
        else:
            self.close()

    def _cannot_send(self, reason: str) -> None:
        """An endpoint that has paused is still busy with what came before, and gets some time to finish."""
        if self._is_ending or self._watched & _READING:
            self._end(reason)
            return
        self._queue.clear()
        self._queued_bytes = self._taken_bytes = 0
        self._is_full = False
        self._watch(0)
        self._turns.loop.call_later(_GRACE_S, self._end, reason)

    def _enqueue(self, data: bytes | bytearray) -> None:
        if not self._queue:
            self._turns.will_write(self)
        self._queue.append(data)
        self._queued_bytes += len(data)
        if self._queued_bytes > _KEPT_BYTES and not (self._is_full or self._turns.is_turning):
            self.flush()

    def _join_first(self) -> None:
        """Makes one piece of the small ones at the head of the queue."""
        count = size = 0
        for piece in self._queue:
            size += len(piece)
            if size > _KEPT_BYTES:
                break
            count += 1
        if count > 1:
            self._queue[:count] = [b"".join(self._queue[:count])]

    def _watch(self, events: int) -> None:
        """A descriptor that is watched for nothing would still tell of its peer's end, again and again."""
        before = self._watched
        if events == before:
            return
        if not events:
            self._turns.epoll.unregister(self._descriptor)
        elif before:
            self._turns.epoll.modify(self._descriptor, events)
        else:
            self._turns.epoll.register(self._descriptor, events)
        self._watched = events
