"""An open-loop latency client, which sends requests at a fixed rate regardless of the replies.

Latency is counted from the time at which a request was due. A client that waited for each reply would send
fewer requests exactly when the server is slow, and so under-count its pauses (coordinated omission).

`python -m starling.tools.bench.harness.paced PORT REQUESTS_PER_S SECONDS ARG...` prints p50 and p99 in ms.
It runs as a separate process so that other work cannot delay it.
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
    """Sends the command `args` at a fixed rate for `seconds`, and returns the sorted latencies.

    Raises OSError if a connection fails or a reply differs from the first one.
    """
    request = encode_command(args)
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(request)
        reply = connection.recv(1 << 16)
    links = [socket.create_connection(("127.0.0.1", port)) for _ in range(CONNECTIONS)]
    try:
        for link in links:
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            # Wait for one reply, so that accepting the connection is not counted in the first request.
            link.sendall(request)
            link.recv(1 << 16)
        return sorted(_send_all(links, request, reply, requests_per_s, int(requests_per_s * seconds)))
    finally:
        for link in links:
            link.close()


def _send_all(
    links: Sequence[socket.socket], request: bytes, reply: bytes, requests_per_s: float, count: int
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
            replies, rest = divmod(len(data), len(reply))
            if rest or data != reply * replies or not data:
                raise ConnectionError(f"unexpected reply: {data[:100]!r}")
            found += [now_s - due_s[number].popleft() for _ in range(replies)]
    return found


def main(args: Sequence[str]) -> None:
    """Runs the client with command line arguments, and prints p50 and p99 in milliseconds."""
    gc.disable()
    port, requests_per_s, seconds, *request = args
    found_s = latencies_s(int(port), float(requests_per_s), float(seconds), [arg.encode() for arg in request])
    print(*(f"{found_s[len(found_s) * percent // 100] * 1000:.4f}" for percent in (50, 99)))


if __name__ == "__main__":
    main(sys.argv[1:])
