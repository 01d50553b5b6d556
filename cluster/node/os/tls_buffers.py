"""What uvloop sets aside for each TLS connection, most of which is never touched.

It is 256 kB, and an idle client uses a few of them. Did all count as used memory, 200 such clients would fill
a `maxmemory` of 50 MB and have every key evicted.
"""

from __future__ import annotations

import ssl
from typing import Any, Final
from weakref import WeakSet

_BUFFER_BYTES: Final = 256 << 10
"""SSL_READ_MAX_SIZE in uvloop/includes/consts.pxi."""

_CONNECTIONS: Final[WeakSet[ssl.SSLObject]] = WeakSet()
"""uvloop keeps each for as long as its buffer."""

_HANDSHAKE_BYTES_MAX: Final = 400 << 10
"""A handshake takes 60 kB, and so much with the longest greeting that OpenSSL reads."""

HANDSHAKES: Final[WeakSet[ssl.SSLObject]] = WeakSet()
"""Connections that have come to us, until their handshakes have succeeded."""


def handshakes_bytes_max() -> int:
    """What those who have shown no certificate yet may hold besides."""
    return len(HANDSHAKES) * _HANDSHAKE_BYTES_MAX


def buffers_bytes() -> int:
    """What is set aside now, handshakes under way among it."""
    return len(_CONNECTIONS) * _BUFFER_BYTES


class BufferedContext(ssl.SSLContext):
    """Counts the connections that it encrypts."""

    def wrap_bio(self, *args: Any, **options: Any) -> ssl.SSLObject:
        made = super().wrap_bio(*args, **options)
        _CONNECTIONS.add(made)
        return made
