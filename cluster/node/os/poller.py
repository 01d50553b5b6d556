# cython: wraparound=False, cdivision=True
"""Serves stream connections in batches, while the event loop waits (event_loop.py).

Each batch reads all ready connections and sends their output only after all have been served. One AOF fsync
thus covers the whole batch. A peer with many connections is also woken once instead of once per connection,
which matters because a wake-up costs more than a request.
"""

from __future__ import annotations

import asyncio
import errno
import select
import time
from collections.abc import Callable
from types import MethodType
from typing import Any

from starling.cluster.node.os.readiness import (
    READING,
    WRITING,
    borrowed,
    has_hung_up,
    has_unsent_output,
    new_poll_set,
    tcp_idle_times,
)
from starling.cluster.node.os.tls import reason_of
from starling.cluster.node.os.transmit import (
    READ_BYTES,
    SEND_BYTES,
    Readiness,
    close_socket,
    local_address,
    receive,
    send,
)
from starling.cluster.node.runtime.link_output import LinkOutput
from starling.cluster.node.world import Endpoint, IdleTimes
from starling.cluster.server.event_loop import LoopStatistics
from starling.cluster.server.host import SocketState
from starling.cluster.store.clock import Clock
from starling.protocol.reused_lists import drop_all, drop_first

_READING, _WRITING = READING, WRITING
_new_tuple = tuple.__new__
_BATCHES_MAX = 4
"""The most rounds of polling and serving all ready connections while the event loop has work of its own."""
_CYCLE_BYTES_MAX = 512 << 10
"""After reading or queueing this much, the batch ends and the other ready connections wait for the next loop
iteration. Replies, the AOF buffer and the replication stream would otherwise outgrow the CPU cache and the
heap's free memory, and be copied through fresh pages.
"""
_MERGE_BYTES_MAX = 1 << 16
"""Small queued writes are merged into one system call, up to this size.

A queue that grows beyond this size is flushed immediately. The exception is during a batch of socket reads,
when all output waits until the batch ends.
"""
_SENT_BYTES_MAX = 4 << 20
"""The most bytes sent to one connection at a time, so that a fast reader cannot starve other connections."""
_LARGE_SENT_BYTES_MAX = SEND_BYTES
"""The same limit within one large write, which many clients may be reading at once. The replication stream
consists of small writes, so it stays ahead of them.
"""
_GATHER_NS = 300_000
"""For this long at most, a batch takes in further requests that are already waiting."""
_SOON_MS = 1
_GRACE_S = 1.0
_RETRY_S = 0.5
"""How often a write to a full socket is retried without waiting for an event.

epoll reports a socket as writable only once a third of its buffer is free, which can be over a megabyte.
Without retries, a slow reader would seem to make no progress until then.
"""


def _nothing() -> None:
    """Stands in for a callback that is not set."""


def _is_temporary(error: Exception) -> bool:
    """macOS reports a passing lack of buffers as ENOBUFS."""
    return isinstance(error, BlockingIOError) or (isinstance(error, OSError) and error.errno == errno.ENOBUFS)


class Poller:
    """Polls all TCP and Unix socket connections of a node, and reads those that are ready as one batch. The
    `before` and `after` callbacks run around each batch; `after` runs before any of its output is sent.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.poll_set = new_poll_set()
        self._readiness = Readiness(self.poll_set)
        self._returns_ns = 0
        self._first_descriptor = -1
        self.links: list[SocketLink | None] = []
        """The open connections, indexed by file descriptor."""
        self._readers: dict[int, Callable[[], None]] = {}
        self._readable: list[int] = []
        self.is_in_batch = False
        self.before: Callable[[], None] = _nothing
        self.after: Callable[[], None] = _nothing
        self.after_batch: list[Callable[[], None]] = []
        """The callbacks that run once, when the output of the current batch has been sent."""
        self.statistics = LoopStatistics()
        self._clock = Clock(0, time.perf_counter_ns)
        self._writing: list[SocketLink] = []
        # Empty lists that take turns with `after_batch` and `_writing`, or None while they are in use.
        self._spare_callbacks: list[Callable[[], None]] | None = None
        self._spare_links: list[SocketLink] | None = None
        self._served: list[SocketLink] = []
        """The connections of the current batch."""
        self._next_event = self._event_count = 0
        """The events that are not served yet. They come before a new poll, which could starve them."""
        self.cycle_bytes = 0

    def close(self) -> None:
        """Aborts all connections."""
        for link in list(filter(None, self.links)):
            link.abort()

    def add_reader(self, descriptor: int, callback: Callable[[], None]) -> None:
        """Like the event loop's method, but it costs no loop iteration. The callback runs between batches."""
        self.poll_set.register(descriptor, _READING)
        self._readers[descriptor] = callback

    def remove_reader(self, descriptor: int) -> None:
        if self._readers.pop(descriptor, None) is not None:
            self.poll_set.unregister(descriptor)

    def share_reader(self, descriptor: int, callback: Callable[[], None] | None) -> None:
        """Sets or removes a callback for a descriptor that the event loop has put into the poll set."""
        if callback is None:
            self._readers.pop(descriptor, None)
        else:
            self._readers[descriptor] = callback

    def adopt(self, accept: Callable[[], Endpoint], descriptor: int, peer_name: object) -> None:
        """Serves an accepted socket, with the handler that `accept` returns."""
        link = SocketLink(self, descriptor, peer_name, accept())
        try:
            link.begin()
        except MemoryError:  # The caller would close the descriptor, which now belongs to the link.
            return

    def will_write(self, link: SocketLink) -> None:
        """Schedules a connection's output for after this batch of reads, or else before the next poll."""
        self._writing.append(link)

    def poll(self, endpoint_types: tuple[type, ...]) -> None:
        """Reads from and flushes every connection whose handler is an instance of one of `endpoint_types`.
        This lets the cluster bus be served in the middle of a slow client command.
        """
        for link in list(filter(None, self.links)):
            if isinstance(link._endpoint, endpoint_types):
                link.serve(_READING)
                link.flush()

    def run(self, wait_ns: int) -> bool:
        """Serves the connections for this long, or until the event loop has something else to do. Returns
        whether the last poll found nothing.
        """
        now_ns = self._clock.stopwatch_ns()
        self._returns_ns, self.cycle_bytes, late_batches = now_ns + wait_ns, 0, 0
        while late_batches < _BATCHES_MAX and self.cycle_bytes < _CYCLE_BYTES_MAX:
            while self._writing:
                self._flush()
            if self._next_event == self._event_count:
                self._wait(max(0, (self._returns_ns - now_ns + 999_999) // 1_000_000))
            began_ns = self._clock.stopwatch_ns()
            if self._has_ready_link():
                self._run_batch()
            else:
                self._serve()
                if not self._readable:
                    return self._event_count == 0
            if self._readable:
                self._run_readers()
            now_ns = self._clock.stopwatch_ns()
            self.statistics.add_cycle(now_ns - began_ns)
            if now_ns >= self._returns_ns:
                late_batches += 1
            elif self._next_event == self._event_count:
                self.cycle_bytes = 0
        return False

    def return_within(self, wait_ns: int) -> None:
        """Shortens the current run()."""
        due_ns = self._clock.stopwatch_ns() + wait_ns if wait_ns > 0 else 0
        self._returns_ns = min(self._returns_ns, due_ns)

    def _wait(self, timeout_ms: int) -> None:
        self._event_count = self._readiness.wait(timeout_ms)
        self._next_event = 0

    def _link_of(self, event: int) -> SocketLink | None:
        descriptor = self._readiness.descriptor(event)
        return self.links[descriptor] if descriptor < len(self.links) else None

    def _has_ready_link(self) -> bool:
        for event in range(self._next_event, self._event_count):  # noqa: SIM110 - a generator is slow
            if self._link_of(event) is not None:
                return True
        return False

    def _run_readers(self) -> None:
        descriptors, self._readable = self._readable, []
        for descriptor in descriptors:
            try:
                self._readers.get(descriptor, _nothing)()
            except Exception as error:
                self._report(error)

    def _run_batch(self) -> None:
        self.is_in_batch = True
        try:
            self.before()
            self._serve()
            if self.after_batch and self._served:
                self._gather()
            self.after()
        except Exception as error:
            # `after` writes the AOF and nodes.conf. If it did not run, the queued replies would acknowledge
            # unsaved changes.
            if not self._served:  # `before` has failed, and would fail again for the same events.
                for event in range(self._next_event, self._event_count):
                    if (link := self._link_of(event)) is not None:
                        link.abort()
            self._abort_served()
            self._report(error)
        finally:
            self.is_in_batch = False
            drop_all(self._served)
        self._flush()
        if self.after_batch:
            self._run_after_batch()

    def run_as_batch(self, serve: Callable[[], None]) -> None:
        """See World.run_as_batch()."""
        self._flush()  # Requests for other nodes must not grow old behind this batch's fsync.
        self.is_in_batch = True
        try:
            self.before()
            try:
                serve()
            finally:
                self.after()
        except Exception:
            self._abort_served()
            raise
        finally:
            self.is_in_batch = False
            self._run_after_batch()

    def _gather(self) -> None:
        """Adds the requests that have arrived meanwhile to a batch with further work, such as feeding the
        replicas. That work costs several times as much as a request, however many share it.
        """
        first = self._served[0]
        previous, self._first_descriptor = self._first_descriptor, first._descriptor
        if len(self._served) == 1 and previous == self._first_descriptor:
            return  # A lone client sends nothing until it has its reply.
        ends_ns = self._clock.stopwatch_ns() + _GATHER_NS
        while self.cycle_bytes < _CYCLE_BYTES_MAX and self._returns_ns and not self._readable:
            before_bytes = self.cycle_bytes
            self._wait(0)
            self._serve()
            if self.cycle_bytes == before_bytes or self._clock.stopwatch_ns() > ends_ns:
                return

    def _report(self, error: Exception) -> None:
        self.loop.call_exception_handler({"message": "a callback failed", "exception": error})

    def _run_after_batch(self) -> None:
        spare, self._spare_callbacks = self._spare_callbacks, None
        callbacks, self.after_batch = self.after_batch, [] if spare is None else spare
        for callback in callbacks:
            try:
                callback()
            except Exception as error:
                self._report(error)
        drop_all(callbacks)
        self._spare_callbacks = callbacks
        self._flush()

    def _serve(self) -> None:
        """Serves the events of the last poll, up to _CYCLE_BYTES_MAX."""
        while self._next_event < self._event_count and self.cycle_bytes < _CYCLE_BYTES_MAX:
            event = self._next_event
            self._next_event += 1
            link = self._link_of(event)
            if link is not None:
                self._served.append(link)
                link.serve(self._readiness.events(event))
            elif (descriptor := self._readiness.descriptor(event)) in self._readers:
                self._readable.append(descriptor)
            else:
                self._returns_ns = 0  # The descriptor is one of the event loop.

    def _abort_served(self) -> None:
        for link in self._served + self._writing:
            link.abort()

    def _flush(self) -> None:
        if self._writing:
            self._flush_links()

    def _flush_links(self) -> None:
        spare, self._spare_links = self._spare_links, None
        writing, self._writing = self._writing, [] if spare is None else spare
        for link in writing:
            link.flush()
        drop_all(writing)
        self._spare_links = writing


class SocketLink(LinkOutput):
    """One TCP or Unix socket connection: it queues output, and passes input to its handler (`endpoint`). It
    takes ownership of a connected, non-blocking descriptor, unless the constructor raises. `reads_max` limits
    the reads each time the socket is ready.
    """

    def __init__(
        self, poller: Poller, descriptor: int, peer_name: Any, endpoint: Endpoint, reads_max: int = 1
    ) -> None:
        self.local_address = local_address(descriptor)
        # Both ends of a Unix socket go by its path.
        self.peer_address: tuple[str, int] = tuple(peer_name)[:2] if peer_name else self.local_address
        self._poller = poller
        self._endpoint: Endpoint | None = endpoint
        """The handler that receives this connection's events, or None once the connection is closed."""
        self._on_input: Callable[[bytes], None] | None = endpoint.received
        """The handler's received(), looked up once because every read needs it."""
        self._descriptor = descriptor
        self._reads_max = reads_max
        self._watched = 0
        self._queue: list[bytes | bytearray] = []
        self._queued_bytes = 0
        self._taken_bytes = 0
        """The number of bytes already sent from the first item in the queue."""
        self._is_full = self._is_ending = self._has_peer_closed = self._will_retry = False
        while len(poller.links) <= self._descriptor:
            poller.links.append(None)
        self._watch(_READING)
        poller.links[self._descriptor] = self

    def begin(self) -> None:
        """Calls connected() on the connection's handler, and aborts the connection if that raises."""
        try:
            if self._endpoint is not None:
                self._endpoint.connected(self)
        except Exception as error:
            self.fail(error)

    def transfer(self, endpoint: Endpoint) -> None:
        """Replaces the connection's handler, and calls connected() on the new one."""
        self._endpoint, self._on_input = endpoint, endpoint.received
        endpoint.connected(self)

    def fail(self, error: Exception) -> None:
        """Reports an exception that concerns only this connection, and aborts the connection."""
        self.abort()
        self._poller.loop.call_exception_handler(
            {"message": "a connection failed", "where": "a connection", "exception": error}
        )

    # Called by the endpoint

    def write(self, data: bytes | bytearray) -> None:
        if size := len(data):
            self.put(data, size)

    def put(self, data: bytes | bytearray, size: int) -> int:
        if not self._is_ending:
            self._enqueue(data, size)
        return self._queued_bytes if self._is_full else 0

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
        """Returns how many queued bytes are waiting for the peer to read.

        This is 0 unless the socket's send buffer is full. Output that this node has not yet tried to send is
        no sign of a slow peer.
        """
        return self._queued_bytes if self._is_full else 0

    def socket_state(self) -> SocketState:
        unsent_writes = len(self._queue) if self._is_full else 0
        retained_bytes, is_reading, has_output = 0, bool(self._watched & _READING), bool(self._queue)
        if has_output and type(self._queue[0]) is bytearray:
            retained_bytes = self._taken_bytes if self._is_full else len(self._queue[0])
        # CLIENT LIST asks for every client, and the constructor of a NamedTuple is interpreted.
        state = self._descriptor, unsent_writes, is_reading, retained_bytes, has_output
        return _new_tuple(SocketState, state)

    def is_flushed(self) -> bool:
        is_open_tcp = self._endpoint is not None and self.local_address[1]
        return not (self._queue or (is_open_tcp and has_unsent_output(self._descriptor)))

    def is_broken(self) -> bool:
        if self._endpoint is None:  # Another connection may have the descriptor by now.
            return True
        try:
            with borrowed(self._descriptor) as sock:
                sock.getpeername()
        except OSError:
            return True
        return False

    def is_closing(self) -> bool:
        """Asks the kernel, because the end may wait behind other input, or later in this batch."""
        return self._is_ending or self._has_peer_closed or has_hung_up(self._descriptor)

    def idle_times(self) -> IdleTimes | None:
        return None if self._endpoint is None else tcp_idle_times(self._descriptor)

    def read_soon(self) -> bytes:
        """Waits up to a millisecond for input and returns it directly, bypassing the connection's handler.
        Returns b"" if there is none; end of stream and errors are left for the next regular poll.
        """
        self.flush()
        if self._is_ending or self._queue:
            return b""
        poll = select.poll()
        poll.register(self._descriptor, select.POLLIN)
        try:
            return receive(self._descriptor) if poll.poll(_SOON_MS) else b""
        except OSError:
            return b""

    # Called by the poller

    def serve(self, events: int) -> None:
        """Handles the socket's poll events. An error or hang-up is detected by the next read or write."""
        if self._is_full and events & ~_READING:
            self._poller.will_write(self)
        reads = 0 if events == _WRITING else self._reads_max
        while reads and self._watched & _READING:
            data = None
            try:
                data = receive(self._descriptor)
                self._poller.cycle_bytes += len(data)
                self._received(data)
            except Exception as error:
                if data is not None or not isinstance(error, OSError):
                    self.fail(error)
                elif not isinstance(error, BlockingIOError):
                    self._cannot_receive(reason_of(error))
                return
            reads = reads - 1 if reads > 1 and len(data) == READ_BYTES else 0

    def flush(self) -> None:
        """Sends as much queued output as the socket accepts."""
        if not self._queue:
            return
        try:
            self._send_queue()
        except Exception as error:
            self._after_send(error)
            return
        if self._queue or self._is_full or self._is_ending:
            self._after_send(None)

    def _send_queue(self) -> None:
        left = _SENT_BYTES_MAX
        while self._queue and left > 0:
            if len(self._queue) > 1 and not self._taken_bytes:
                self._join_first()
            data = self._queue[0]
            size = len(data)
            # A pipeline's buffer goes out whole, or every client would hold one at the same time.
            if size > (_SENT_BYTES_MAX if type(data) is bytearray else _LARGE_SENT_BYTES_MAX):
                left = min(left, _LARGE_SENT_BYTES_MAX)
            sent = self._send(data, self._taken_bytes)
            left -= sent
            self._queued_bytes -= sent
            self._taken_bytes += sent
            if self._taken_bytes == size:
                drop_first(self._queue, 1)
                self._taken_bytes = 0

    def _after_send(self, error: Exception | None) -> None:
        """Handles a socket that has failed, is or was full, or is to be closed."""
        try:
            if error is None or _is_temporary(error):
                self._is_full = bool(self._queue)
                self._watch(self._watched | _WRITING if self._is_full else self._watched & ~_WRITING)
                if self._is_full and not self._will_retry:
                    self._will_retry = True
                    self._poller.loop.call_later(_RETRY_S, self._retry)
                if self._is_ending and not self._is_full:
                    self._finish()
            elif isinstance(error, OSError):
                self._cannot_send(reason_of(error))
            else:
                self.fail(error)
        except Exception as failure:
            self.fail(failure)

    # Overridden by TlsLink

    def _received(self, data: bytes) -> None:
        if not data:
            self._peer_closed()
        elif self._on_input is not None:
            self._on_input(data)

    def _send(self, data: bytes | bytearray, start: int) -> int:
        return send(self._descriptor, data, start)

    def _finish(self) -> None:
        """Ends the connection once close() has been called and all output is sent."""
        self._end("")

    def _end(self, reason: str) -> None:
        endpoint, self._endpoint = self._endpoint, None
        if endpoint is None:
            return
        self._on_input = None
        self._is_ending = True
        # Unregister explicitly: a forked child may still hold the socket, and close() alone would then leave
        # it in the poll set.
        self._watch(0)
        close_socket(self._descriptor)
        drop_all(self._queue)
        self._queued_bytes = 0
        self._poller.links[self._descriptor] = None
        if self._poller.is_in_batch:  # A bound method is a cheaper partial().
            self._poller.after_batch.append(MethodType(endpoint.closed, reason))
        else:
            self._poller.loop.call_soon(endpoint.closed, reason)

    # Helpers

    def _retry(self) -> None:
        self._will_retry = False
        self._poller.will_write(self)

    def _peer_closed(self) -> None:
        """Closes the connection after the peer has shut down its sending side, as Redis does. A handler that
        implements peer_closed() is notified instead, and closes it itself.
        """
        self._has_peer_closed = True
        self.pause_reading()
        # isinstance() with the HalfCloseEndpoint protocol would cost as much as accepting the connection.
        if (peer_closed := getattr(self._endpoint, "peer_closed", None)) is None:
            self.close()
        else:
            peer_closed()

    def _cannot_receive(self, reason: str) -> None:
        """Reports the end of the input at once, since closed() follows the other requests of this batch. A
        relay must not pass those on while the primary still takes this client for blocked.
        """
        peer_closed = getattr(self._endpoint, "peer_closed", _nothing)
        self._end(reason)
        try:
            peer_closed()
        except Exception as error:
            self.fail(error)

    def _cannot_send(self, reason: str) -> None:
        """Closes the connection after a failed write. If the connection's handler has paused reading, the
        close is delayed by a second, so that the handler can finish processing earlier input.
        """
        if self._is_ending or self._watched & _READING:
            self._end(reason)
            return
        self._queue.clear()
        self._queued_bytes = self._taken_bytes = 0
        self._is_full = False
        self._watch(0)
        self._poller.loop.call_later(_GRACE_S, self._end, reason)

    def _enqueue(self, data: bytes | bytearray, size: int) -> None:
        if not self._queue:
            self._poller.will_write(self)
        self._queue.append(data)
        self._queued_bytes += size
        self._poller.cycle_bytes += size
        if self._queued_bytes > _MERGE_BYTES_MAX and not (self._is_full or self._poller.is_in_batch):
            self._poller._flush()  # All connections in order, so that no reply overtakes the stream.

    def _join_first(self) -> None:
        """Merges the small items at the front of the queue, so that one system call sends them."""
        count = size = 0
        for piece in self._queue:
            size += len(piece)
            if size > _MERGE_BYTES_MAX:
                break
            count += 1
        if count > 1:
            self._queue[:count] = [b"".join(self._queue[:count])]

    def _watch(self, events: int) -> None:
        if events != self._watched:
            self._poller._readiness.watch(self._descriptor, self._watched, events)
            self._watched = events
