"""Keeps a client from applying an EXEC or a blocking pop again and again while the replicas stall.

Such a request gets no error if its acks are late. It waits until they arrive or this primary refuses writes,
and then closes its connection. Meanwhile, a client such as redis-py may time out and resend it up to ten
times. So the same request is refused while the stall lasts.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple


class Request(NamedTuple):
    user: str
    database: int
    argv: Sequence[bytes]
    queue: Sequence[Sequence[bytes]] | None
    """The commands of an EXEC."""

    def fingerprint(self) -> int:
        return hash((self.user, self.database, *self.argv, *map(tuple, self.queue or ())))


class _TimedOut(NamedTuple):
    offset: int
    until_ms: int


class Resends:
    def __init__(self) -> None:
        self.names: set[bytes] = set()
        """The commands of those requests, so that others need no fingerprint. It is usually empty."""
        self._requests: dict[int, _TimedOut] = {}

    def timed_out(self, requests: Iterable[Request], offset: int, now_ms: int, wait_ms: int) -> None:
        self._expire(now_ms)
        for each in requests:
            key = each.fingerprint()
            self._requests.pop(key, None)  # The oldest must stay first.
            self._requests[key] = _TimedOut(offset, now_ms + wait_ms)
            self.names.add(each.argv[0])

    def refuses(self, request: Request, acknowledged: int, now_ms: int) -> bool:
        """Once the replicas have caught up, the same request may be another client's, which should run."""
        self._expire(now_ms)
        found = self._requests.get(request.fingerprint()) if request.argv[0] in self.names else None
        return found is not None and found.offset > acknowledged

    def _expire(self, now_ms: int) -> None:
        while self._requests and self._requests[oldest := next(iter(self._requests))].until_ms <= now_ms:
            del self._requests[oldest]
        if not self._requests:
            self.names.clear()
