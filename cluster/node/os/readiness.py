"""Finds the sockets that are ready for reading or writing: with epoll, kqueue or else poll()."""

from __future__ import annotations

import fcntl
import select
import selectors
import socket
import struct
from typing import Final, Protocol

from starling.cluster.node.world import IdleTimes

READING: Final = select.POLLIN
WRITING: Final = select.POLLOUT
"""Event masks. epoll uses the same values as poll()."""

_HANG_UP: Final[int] = select.POLLHUP | select.POLLERR | getattr(select, "POLLRDHUP", 0)
"""Linux reports a FIN as POLLRDHUP, and macOS as POLLHUP."""

_SIOCOUTQNSD: Final = 0x894B
_TCP_INFO_TIMES: Final = struct.Struct("44xI4xII")
"""tcpi_last_data_sent, tcpi_last_data_recv and tcpi_last_ack_recv in Linux's struct tcp_info."""

MULTIPLEXING_API: Final = next(name for name in ("epoll", "kqueue", "poll") if hasattr(select, name))

_TO_SELECTOR: Final = {
    READING: selectors.EVENT_READ,
    WRITING: selectors.EVENT_WRITE,
    READING | WRITING: selectors.EVENT_READ | selectors.EVENT_WRITE,
}
FROM_SELECTOR: Final = {theirs: ours for ours, theirs in _TO_SELECTOR.items()}


class PollSet(Protocol):
    """A level-triggered set of descriptors, with the methods of select.epoll."""

    def close(self) -> None: ...

    def register(self, descriptor: int, events: int, /) -> None: ...

    def modify(self, descriptor: int, events: int, /) -> None: ...

    def unregister(self, descriptor: int, /) -> None: ...

    def poll(self, timeout_s: float, count: int, /) -> list[tuple[int, int]]: ...


class SelectorPollSet:
    """A `PollSet` on the `selectors` module, which uses kqueue on macOS and the BSDs, or else poll()."""

    def __init__(self) -> None:
        self._selector = selectors.DefaultSelector()

    def close(self) -> None:
        self._selector.close()

    def register(self, descriptor: int, events: int) -> None:
        self._selector.register(descriptor, _TO_SELECTOR[events])

    def modify(self, descriptor: int, events: int) -> None:
        self._selector.modify(descriptor, _TO_SELECTOR[events])

    def unregister(self, descriptor: int) -> None:
        self._selector.unregister(descriptor)

    def poll(self, timeout_s: float, _count: int) -> list[tuple[int, int]]:
        """Returns all ready descriptors. Dropping those beyond the count could starve them."""
        ready: dict[int, int] = {}
        # kqueue reports reading and writing as two events.
        for key, events in self._selector.select(timeout_s):
            ready[key.fd] = ready.get(key.fd, 0) | FROM_SELECTOR[events]
        return list(ready.items())


def new_poll_set() -> PollSet:
    """Returns the best kind of poll set that this system has."""
    if MULTIPLEXING_API == "epoll":
        return select.epoll()
    return SelectorPollSet()


def change_events(poll_set: PollSet, descriptor: int, before: int, events: int) -> None:
    if not events:
        poll_set.unregister(descriptor)
    elif before:
        poll_set.modify(descriptor, events)
    else:
        poll_set.register(descriptor, events)


class _Borrowed(socket.SocketType):
    """socket.socket wraps this C type in Python code, which costs more than a system call."""

    def __enter__(self) -> socket.socket:
        if self.timeout:  # An extension may have set a default.
            self.settimeout(0)
        return self  # type: ignore[return-value]

    def __exit__(self, *_error: object) -> None:
        self.detach()


def borrowed(descriptor: int) -> _Borrowed:
    """Lends a socket object to a `with` block, after which the descriptor stays open. Raises OSError."""
    return _Borrowed(-1, socket.SOCK_STREAM, 0, descriptor)


def has_unsent_output(descriptor: int) -> bool:
    """Returns whether a TCP socket has data to send, and was not reset. Only Linux reports that."""
    poll = select.poll()
    poll.register(descriptor, select.POLLERR)
    try:
        return any(fcntl.ioctl(descriptor, _SIOCOUTQNSD, bytes(4))) and not poll.poll(0)
    except OSError:
        return False


def has_hung_up(descriptor: int) -> bool:
    """Returns whether a socket's peer has closed or reset it, without reading any input."""
    poll = select.poll()
    poll.register(descriptor, READING | _HANG_UP)
    events = poll.poll(0)
    return bool(events and events[0][1] & _HANG_UP)


def tcp_idle_times(descriptor: int) -> IdleTimes | None:
    if MULTIPLEXING_API != "epoll":  # Other systems lack TCP_INFO, or leave these fields empty.
        return None
    try:
        with borrowed(descriptor) as sock:
            info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO_TIMES.size)
    except OSError:
        return None
    return IdleTimes(*_TCP_INFO_TIMES.unpack(info)) if len(info) == _TCP_INFO_TIMES.size else None
