from __future__ import annotations

import socket
import threading
import time

import pytest

from starling.tools.bench.probe import waits_ms

SLOW_S = 0.2


def answer(listener: socket.socket, delays_s: list[float]) -> None:
    with listener.accept()[0] as connection:
        for delay_s in delays_s:
            connection.recv(100)
            time.sleep(delay_s)
            connection.sendall(b"-LOADING\r\n")


def pinged(delays_s: list[float], pings: int) -> tuple[float, float]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = threading.Thread(target=answer, args=(listener, delays_s))
        server.start()
        left = iter([False] * pings + [True])
        try:
            return waits_ms(listener.getsockname()[1], lambda: next(left))
        finally:
            server.join()


def test_longest_wait_counts_error_replies_too() -> None:
    p99, longest = pinged([SLOW_S, *[0] * 100], 101)
    assert p99 < longest >= SLOW_S * 1000


def test_a_server_that_goes_away_is_an_error() -> None:
    with pytest.raises(OSError, match=r"closed|reset|pipe"):
        pinged([0], 2)
