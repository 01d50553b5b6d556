"""The thread that writes and fsyncs the AOF under `appendfsync always`.

A socket pair carries one byte for the start of each job and one for its end, so neither costs an iteration of
asyncio's loop.
"""

from __future__ import annotations

import errno
import os
import select
import signal
import socket
import threading
from collections.abc import Callable

from starling.cluster.node.os.descriptors import RESERVE
from starling.cluster.node.os.poller import Poller
from starling.cluster.node.os.store_calls import StoreJob
from starling.cluster.node.os.transmit import receive, send


class StoreThread:
    """Runs one job at a time. The thread ends when this object is closed and its job has returned."""

    def __init__(self, poller: Poller) -> None:
        """Raises OSError."""
        self._poller, self.job = poller, StoreJob()
        self._done: Callable[[], None] | None = None
        self._is_closed = False
        ours, theirs = RESERVE.open(socket.socketpair)
        ours.setblocking(False)  # noqa: FBT003
        theirs.setblocking(True)  # noqa: FBT003 - an extension may have set a default timeout
        try:
            threading.Thread(target=_serve, args=(self.job, theirs), name="aof", daemon=True).start()
        except RuntimeError as error:
            ours.close()
            theirs.close()
            raise OSError(errno.EAGAIN, str(error)) from error
        self._channel = ours.detach()
        poller.add_reader(self._channel, self._take_outcome)

    def is_busy(self) -> bool:
        return self._done is not None

    def start(self, done: Callable[[], None]) -> None:
        """Runs `job`, which must not change until `done` is called."""
        send(self._channel, b"!", 0)
        self._done = done

    def has_ended(self, timeout_ms: int | None) -> bool:
        """Blocks until the job has ended, or for at most this long."""
        poll = select.poll()
        poll.register(self._channel, select.POLLIN)
        return bool(poll.poll(timeout_ms))

    def wait(self, timeout_ms: int | None) -> None:
        if self._done is not None and self.has_ended(timeout_ms):
            self._take_outcome()

    def _take_outcome(self) -> None:
        if (done := self._done) is None:
            return
        try:
            receive(self._channel)
        except BlockingIOError:  # wait() has taken the outcome that the poller saw.
            return
        self._done = None
        if self._is_closed:
            self.close()
        done()

    def close(self) -> None:
        self._is_closed = True
        if self._done is None and self._channel >= 0:
            self._poller.remove_reader(self._channel)
            os.close(self._channel)
            self._channel = -1


def _serve(job: StoreJob, channel: socket.socket) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # They are meant for the event loop.
    with channel:
        job.serve(channel.fileno())


class StoreThreads:
    def __init__(self, poller: Poller) -> None:
        self._poller = poller
        self._thread: StoreThread | None = None

    def idle(self) -> StoreThread:
        """A job never queues behind that of a closed file, which may hang. Raises OSError."""
        if self._thread is None or self._thread.is_busy():
            self.close()
            self._thread = StoreThread(self._poller)
        return self._thread

    def close(self) -> None:
        if self._thread is not None:
            self._thread.close()
        self._thread = None
