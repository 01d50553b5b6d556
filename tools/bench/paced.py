"""A client that does not wait: it sends each request at its time, however long the answers take, and counts
their latency from that time. One that sent the next request only after an answer would send fewer just when
the server is slow, and so count few of its pauses.

`python -m starling.tools.bench.paced PORT REQUESTS_PER_S SECONDS WORD...` prints p50 and p99 in ms. It is a
process of its own, so that nothing else makes it late.
"""

from __future__ import annotations

import gc
import os
import select
import socket
import sys
import time
from collections import deque
from collections.abc import Sequence

from starling.protocol.resp.primitives import encode_command

CONNECTIONS = 50


def latencies_s(port: int, requests_per_s: float, seconds: float, args: Sequence[bytes]) -> list[float]:
    """Of all requests, sorted. All must get the same answer. Raises OSError."""
    request = encode_command(args)
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(request)
        answer = connection.recv(1 << 16)
    links = [socket.create_connection(("127.0.0.1", port)) for _ in range(CONNECTIONS)]
    try:
        for link in links:
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            # Once it has answered, the server has accepted the connection: that is no part of a request.
            link.sendall(request)
            link.recv(1 << 16)
        return sorted(_send_all(links, request, answer, requests_per_s, int(requests_per_s * seconds)))
    finally:
        for link in links:
            link.close()


def _send_all(
    links: Sequence[socket.socket], request: bytes, answer: bytes, requests_per_s: float, count: int
) -> list[float]:
    clock = time.perf_counter
    found: list[float] = []
    due_s: dict[int, deque[float]] = {link.fileno(): deque() for link in links}
    numbers, sent = list(due_s), 0
    poll = select.poll()
    for number in numbers:
        poll.register(number, select.POLLIN)
    began_s = next_s = clock()
    while len(found) < count:
        while next_s <= clock() and sent < count:
            number = numbers[sent % len(numbers)]
            due_s[number].append(next_s)
            os.write(number, request)
            sent += 1
            next_s = began_s + sent / requests_per_s
        for number, _ in poll.poll(0):
            data = os.read(number, 1 << 16)
            now_s = clock()
            answers, rest = divmod(len(data), len(answer))
            if rest or data != answer * answers or not data:
                raise ConnectionError(f"another answer than before: {data[:100]!r}")
            found += [now_s - due_s[number].popleft() for _ in range(answers)]
    return found


def main(args: Sequence[str]) -> None:
    """Prints what the module's text says."""
    gc.disable()
    port, requests_per_s, seconds, *request = args
    found_s = latencies_s(int(port), float(requests_per_s), float(seconds), [arg.encode() for arg in request])
    print(*(f"{found_s[len(found_s) * percent // 100] * 1000:.4f}" for percent in (50, 99)))


if __name__ == "__main__":
    main(sys.argv[1:])
