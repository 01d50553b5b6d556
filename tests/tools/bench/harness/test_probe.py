from __future__ import annotations

import socket
import time
from contextlib import closing

import pytest

from starling.tools.bench.harness.probe import waits_ms
from tests.support.listener import Listener

SLOW_S = 0.2


def pinged(delays_s: list[float], pings: int) -> tuple[float, float]:
    def answer(connection: socket.socket) -> None:
        for delay_s in delays_s:
            connection.recv(100)
            time.sleep(delay_s)
            connection.sendall(b"-LOADING\r\n")

    left = iter([False] * pings + [True])
    with closing(Listener(answer)) as server:
        return waits_ms(server.port, lambda: next(left))


def test_longest_wait_counts_error_replies_too() -> None:
    p99, longest = pinged([SLOW_S, *[0] * 100], 101)
    assert p99 < longest >= SLOW_S * 1000


def test_a_server_that_goes_away_is_an_error() -> None:
    with pytest.raises(OSError, match=r"closed|reset|pipe"):
        pinged([0], 2)
