from __future__ import annotations

import socket
import time
from contextlib import closing
from itertools import count

import pytest

from starling.tools.bench.harness import paced
from starling.tools.bench.harness.paced import latencies_s
from tests.support.listener import Listener

PAUSE_S = 0.3


@pytest.fixture(autouse=True)
def one_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paced, "CONNECTIONS", 1)


def ask(answers: list[bytes], pauses_at: int = 0) -> list[float]:
    """Measures a fake server that answers PINGs, and stalls once, just before reply number `pauses_at`."""
    numbers = count(1)

    def serve(link: socket.socket) -> None:
        while data := link.recv(1 << 16):
            for _ in range(data.count(b"PING")):
                if (number := next(numbers)) == pauses_at:
                    time.sleep(PAUSE_S)
                link.sendall(answers[min(number, len(answers)) - 1])

    with closing(Listener(serve)) as server:
        return latencies_s(server.port, 100, 1.0, [b"PING"])


@pytest.mark.slow
def test_every_request_due_during_a_pause_counts_as_delayed() -> None:
    """The latency client keeps sending while the server is stalled. A client that waited for each reply would
    record only one slow request.
    """
    found_s = ask([b"+PONG\r\n"], pauses_at=20)
    assert len(found_s) == 100
    assert found_s[-1] >= PAUSE_S * 0.9
    assert sum(latency_s > PAUSE_S / 3 for latency_s in found_s) >= 15


def test_unexpected_reply_is_an_error() -> None:
    with pytest.raises(ConnectionError, match="unexpected reply"):
        ask([b"+PONG\r\n", b"+PONG\r\n", b"-LOADING wait\r\n"])
