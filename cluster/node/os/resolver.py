"""Looks up host names in the background, so that a hanging DNS server delays nothing else.

getaddrinfo() cannot be cancelled. The event loop would run it in a small thread pool, where IP addresses and
other names queue behind a hanging lookup, and which the process joins at exit. Here each name gets a daemon
thread of its own, and IP addresses need none.

Datagrams go to the last known address, without waiting for a new lookup. Only a name in `bind` blocks the
node.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import socket
import threading
from collections.abc import Callable
from dataclasses import field
from functools import lru_cache, partial
from typing import NamedTuple

from starling.protocol.values import mutable

LOOKUPS_MAX = 128
WAITERS_MAX = 64
"""Limits the callbacks that wait for one name."""
NAMES_MAX = 16_384
PATIENCE_S = 0.5
"""How long a lookup may take before connections go to the name's previous addresses instead."""
REFRESH_S = 1.0
_NAME_LENGTH_MAX = 255


class IpAddress(NamedTuple):
    """`scope` is the end of an IPv6 socket address, which selects the interface for a link-local `host`."""

    family: int
    host: str
    scope: tuple[int, ...] = ()

    def at(self, port: int) -> tuple[str | int, ...]:
        return self.host, port, *self.scope


Addresses = tuple[IpAddress, ...]


@mutable
class _Lookup:
    began_s: float
    ended: asyncio.Event = field(default_factory=asyncio.Event)
    waiters: list[Callable[[Addresses], None]] = field(default_factory=list)
    error: str = ""


class Resolver:
    """Runs at most one lookup per name, and remembers each name's latest addresses."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._lookups: dict[str, _Lookup] = {}
        self._known: dict[str, tuple[Addresses, float]] = {}
        """By name, its addresses and the time at which to look it up again. The oldest comes first."""

    def resolve(self, host: str, done: Callable[[Addresses], None]) -> None:
        """Passes the current addresses to `done`, later. There are none after a failure or beyond a limit."""
        found = _literal(host)
        lookup = None if found else self._start(host)
        if lookup is None or lookup.error or len(lookup.waiters) >= WAITERS_MAX:
            self._loop.call_soon(done, found)
        else:
            lookup.waiters.append(done)

    def known(self, host: str) -> Addresses | None:
        """Returns the latest addresses at once, or None if the name's first lookup has not ended."""
        if found := _literal(host):
            return found
        addresses, due_s = self._known.get(host, (None, 0))
        if self._loop.time() >= due_s:
            self._start(host)
        return addresses

    async def addresses(self, host: str) -> Addresses:
        """Returns the addresses to connect to: the current ones, or the previous ones if DNS does not answer.
        Raises OSError if there are none.
        """
        if found := _literal(host):
            return found
        lookup = self._start(host)
        if not lookup.error:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(lookup.began_s + PATIENCE_S if self._latest(host) else None):
                    await lookup.ended.wait()
        if found := self._latest(host):
            return found
        raise OSError(lookup.error)

    def _latest(self, name: str) -> Addresses:
        return self._known[name][0] if name in self._known else ()

    def _start(self, name: str) -> _Lookup:
        """Returns the name's pending lookup, or one with an `error` if none can start."""
        if name in self._lookups:
            return self._lookups[name]
        lookup = _Lookup(self._loop.time())
        if len(name) > _NAME_LENGTH_MAX:
            lookup.error = "Host name too long"
        elif len(self._lookups) >= LOOKUPS_MAX:
            lookup.error = "Too many pending name lookups"
        else:
            try:
                threading.Thread(target=self._work, args=(name,), name="resolver", daemon=True).start()
                self._lookups[name] = lookup
            except (RuntimeError, MemoryError):
                lookup.error = os.strerror(errno.EAGAIN)
        return lookup

    def _work(self, name: str) -> None:
        try:
            rows = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
            found = tuple(IpAddress(family, str(address[0]), address[2:]) for family, *_, address in rows)
            end = partial(self._end, name, found, None)
        except Exception as error:  # Any failure must end the lookup, or the name would never get another.
            end = partial(self._end, name, (), error.with_traceback(None))
        with contextlib.suppress(RuntimeError):  # The loop may have been closed.
            self._loop.call_soon_threadsafe(end)

    def _end(self, name: str, found: Addresses, error: Exception | None) -> None:
        lookup = self._lookups.pop(name)
        previous, _ = self._known.pop(name, ((), 0))
        if error is not None:
            lookup.error = getattr(error, "strerror", "") or str(error)
        # The address of a name that was deleted may belong to another host by now.
        if isinstance(error, socket.gaierror) and error.errno not in (socket.EAI_AGAIN, socket.EAI_FAIL):
            previous = ()
        self._known[name] = found or previous, self._loop.time() + REFRESH_S
        if len(self._known) > NAMES_MAX:
            del self._known[next(iter(self._known))]
        lookup.ended.set()
        for done in lookup.waiters:
            self._loop.call_soon(done, found)


@lru_cache(maxsize=64)
def _literal(host: str) -> Addresses:
    """Returns the address if `host` is an IP address, otherwise ()."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        return (IpAddress(family, socket.inet_ntop(family, socket.inet_pton(family, host))),)
    except (OSError, ValueError):
        return ()
