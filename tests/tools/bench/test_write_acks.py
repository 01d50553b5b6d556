from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.bench.results import Plan
from starling.tools.bench.servers import STARLING, Program
from starling.tools.bench.write_acks import run_write_acks, write_for
from tests.tools.bench.conftest import REDIS_STAND_IN

SECONDS = 0.3
Serve = Callable[..., int]


@pytest.fixture
def answering() -> Iterator[Serve]:
    """Yields a function that starts a fake server and returns its port. The server answers every request with
    the byte strings passed to that function.
    """
    with contextlib.ExitStack() as stack:

        def serve(*parts: bytes) -> int:
            listener = socket.create_server(("127.0.0.1", 0))
            stack.callback(listener.close)
            stack.callback(listener.shutdown, socket.SHUT_RDWR)
            threading.Thread(target=accept, args=(listener, parts), daemon=True).start()
            port: int = listener.getsockname()[1]
            return port

        yield serve


def accept(listener: socket.socket, parts: tuple[bytes, ...]) -> None:
    with contextlib.suppress(OSError):
        while True:
            threading.Thread(target=answer, args=(listener.accept()[0], parts), daemon=True).start()


def answer(link: socket.socket, parts: tuple[bytes, ...]) -> None:
    with link, contextlib.suppress(OSError):
        while link.recv(1 << 16):
            for part in parts:
                link.sendall(part)


@pytest.mark.parametrize(
    ("lines", "parts"),
    [(1, [b"-NOREPLICAS Not enough good replicas to write.\r\n"]), (2, [b"+OK\r\n", b":0\r\n"])],
)
def test_rejected_write_is_an_error(answering: Serve, lines: int, parts: list[bytes]) -> None:
    with pytest.raises(AdminError, match="refused: "):
        write_for(answering(*parts), b"SET a 1\r\n", lines, SECONDS)


def test_set_and_wait_count_as_one_write(answering: Serve) -> None:
    assert write_for(answering(b"+O", b"K\r\n", b":1\r\n"), b"SET a 1\r\n", 2, SECONDS) > 0


@pytest.mark.e2e
@pytest.mark.parametrize("program", [STARLING, REDIS_STAND_IN], ids=["cluster-write-acks", "WAIT"])
def test_acknowledged_writes_are_measured_with_a_real_replica(plan: Plan, program: Program) -> None:
    rows = run_write_acks(replace(plan, programs=(program,), seconds=SECONDS))
    assert len({row.id for row in rows if row.value(program.name)}) == 4
