"""Adds up the memory that a node holds for slow peers and clients, so that it does not cause eviction.

Evicting keys would not shrink these buffers, and one hung process could empty a cache.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable
from typing import Protocol

ALLOWANCE_BYTES_MIN = 32 << 20
"""The default output limit of one subscriber."""
ALLOWANCE_SHARE = 4

SLACK_SHARE = 8
"""An allocation can exceed its content by this share."""


def allowance_bytes(maxmemory: int) -> int:
    """Returns how much a kind of buffer that has no limit of its own may use beyond `maxmemory`."""
    return max(ALLOWANCE_BYTES_MIN, maxmemory // ALLOWANCE_SHARE)


def with_slack(size_bytes: int, maxmemory: int) -> int:
    """Adds allocator overhead. That is a guess, so it is limited: any excess would be room for data."""
    return size_bytes + min(size_bytes, allowance_bytes(maxmemory)) // SLACK_SHARE


class ClientBuffers(Protocol):
    def queued_bytes(self) -> int:
        """Returns the memory of the requests that wait, and of what is in transit to or from other shards."""

    def unread_output_bytes(self) -> int:
        """Returns the memory of the output that the client has not read, without stored values."""


class Buffers:
    """The functions that measure buffers of the node's I/O layer, which sets them."""

    def __init__(self) -> None:
        self.bus_link_bytes: Callable[[], int] = lambda: 0
        self.held_reply_bytes: Callable[[], int] = lambda: 0
        self.tunnel_bytes: Callable[[], int] = lambda: 0
        self.clients: dict[int, ClientBuffers] = {}
        """By client ID. Only clients with large buffers are listed, so that idle ones cost no time."""
        self.messages: Counter[tuple[int, int]] = Counter()
        """How many subscribers have yet to read each large message, by its id() and size."""

    def client_bytes(self) -> tuple[int, int]:
        """Returns the totals of both measures of ClientBuffers."""
        if not self.clients and not self.messages:
            return 0, 0
        queued_total = output_total = 0
        for client_id, client in list(self.clients.items()):
            queued, output = client.queued_bytes(), client.unread_output_bytes()
            queued_total += queued
            output_total += output
            if not (queued or output):
                del self.clients[client_id]
        return queued_total, output_total + self.message_bytes()

    def message_bytes(self) -> int:
        """Returns the size of the unread large messages, as of the last measurement of each client."""
        return sum([size for _, size in self.messages])


class SharedOutput:
    """The large strings in one client's unsent output, which refers to them instead of copying them.

    A reply's string may be a key's value, so it counts as data. A message is output, but only once.
    """

    def __init__(self, buffers: Buffers) -> None:
        self._messages = buffers.messages
        self._strings: deque[tuple[int, int, int | None]] = deque()
        self.size_bytes = 0

    def add(self, text: bytes, end: int, *, is_message: bool) -> None:
        """Records a string that ends at offset `end` of the client's output."""
        self._strings.append((end, len(text), id(text) if is_message else None))
        self.size_bytes += len(text)
        if is_message:
            self._messages[id(text), len(text)] += 1

    def forget_until(self, sent_bytes: int) -> None:
        while self._strings and self._strings[0][0] <= sent_bytes:
            _, size, message = self._strings.popleft()
            self.size_bytes -= size
            if message is not None:
                self._messages[message, size] -= 1
                if not self._messages[message, size]:
                    del self._messages[message, size]

    def clear(self) -> None:
        if self._strings:
            self.forget_until(self._strings[-1][0])
