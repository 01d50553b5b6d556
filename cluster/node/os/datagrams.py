"""Reads waiting datagrams from a UDP socket. The compiled build uses datagrams.pyx instead."""

from __future__ import annotations

import socket

_BYTES_MAX = 65535


def receive(sock: socket.socket, count: int) -> list[tuple[bytes, str, int]]:
    """Returns up to `count` waiting datagrams, each with its sender's host and port."""
    found: list[tuple[bytes, str, int]] = []
    for _ in range(count):
        try:
            data, address = sock.recvfrom(_BYTES_MAX)
        except BlockingIOError:
            break
        except OSError:
            continue  # This is an ICMP error about a datagram that we sent earlier.
        found.append((data, address[0], address[1]))
    return found
