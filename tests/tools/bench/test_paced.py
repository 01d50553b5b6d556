from __future__ import annotations

import contextlib
import socket
import threading
import time

import pytest

from starling.tools.bench import paced
from starling.tools.bench.paced import latencies_s

PAUSE_S = 0.3


def serve(listener: socket.socket, answers: list[bytes], pauses_at: int) -> None:
    """A fake server that answers PINGs. It serves two connections, one after the other, and stalls once, just
    before reply number `pauses_at`.
    """
    served = 0
    for _ in range(2):
        link, _ = listener.accept()
        with link, contextlib.suppress(OSError):
            while data := link.recv(1 << 16):
                for _ in range(data.count(b"PING")):
                    served += 1
                    if served == pauses_at:
                        time.sleep(PAUSE_S)
                    link.sendall(answers[min(served, len(answers)) - 1])


@pytest.fixture(autouse=True)
def one_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(paced, "CONNECTIONS", 1)


def ask(answers: list[bytes], pauses_at: int = 0) -> list[float]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        server = threading.Thread(target=serve, args=(listener, answers, pauses_at))
        server.start()
        try:
            return latencies_s(listener.getsockname()[1], 100, 1.0, [b"PING"])
        finally:
            server.join()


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
