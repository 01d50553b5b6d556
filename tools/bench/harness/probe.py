"""Measures a server's pauses by sending GET about once a millisecond.

The client is a separate process, so that the benchmark's own work is not measured. It runs this file, which
therefore imports only the standard library.
"""

from __future__ import annotations

import select
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

INTERVAL_S = 0.001
_TIMEOUT_S = 60


@contextmanager
def probed(port: int) -> Iterator[list[float]]:
    """Probes a server during the block. Afterwards, the yielded list holds the result of waits_ms()."""
    found: list[float] = []
    with subprocess.Popen(
        [sys.executable, "-I", __file__, str(port)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,  # After Ctrl-C, it loses its server and its pipes.
        text=True,
        start_new_session=True,  # It does not receive our Ctrl-C, but exits when its stdin closes.
    ) as process:
        assert process.stdout is not None
        process.stdout.readline()  # Wait for it to start, so that its startup is not measured.
        yield found
        found += map(float, process.communicate(timeout=_TIMEOUT_S)[0].split())
    if not found:
        raise ConnectionError("the probing client failed")


def waits_ms(port: int, ended: Callable[[], bool]) -> tuple[float, float]:
    """Sends GET until the `ended` callback returns true, and returns the 99th percentile and the longest of
    the round trips. Any reply counts, even -LOADING. Raises OSError if the connection fails.
    """
    found: list[float] = []
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        print("probing", flush=True)
        while not ended() or not found:  # Measure at least one round trip.
            began_s = time.perf_counter()
            connection.sendall(b"*2\r\n$3\r\nGET\r\n$5\r\nkey:0\r\n")
            if not connection.recv(1 << 12):
                raise ConnectionError("the server has closed the connection")
            found.append((time.perf_counter() - began_s) * 1000)
            time.sleep(INTERVAL_S)
    found.sort()
    return found[len(found) * 99 // 100], found[-1]


def _stdin_ended() -> bool:
    return bool(select.select([sys.stdin], [], [], 0)[0])


if __name__ == "__main__":
    print(*waits_ms(int(sys.argv[1]), _stdin_ended))
