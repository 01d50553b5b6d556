from __future__ import annotations

import socket
from contextlib import closing
from dataclasses import replace

import pytest

from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import STARLING, Program
from starling.tools.bench.sections.write_acks import run_write_acks, write_for
from starling.tools.lib.errors import AdminError
from tests.support.listener import Listener
from tests.tools.bench.conftest import REDIS_STAND_IN

SECONDS = 0.3


def write_to_fake(lines: int, *parts: bytes) -> float:
    """Measures a fake server that answers every request with `parts`."""

    def answer(link: socket.socket) -> None:
        while link.recv(1 << 16):
            for part in parts:
                link.sendall(part)

    with closing(Listener(answer)) as server:
        return write_for(server.port, b"SET a 1\r\n", lines, SECONDS)


@pytest.mark.parametrize(
    ("lines", "parts"),
    [(1, [b"-NOREPLICAS Not enough good replicas to write.\r\n"]), (2, [b"+OK\r\n", b":0\r\n"])],
)
def test_rejected_write_is_an_error(lines: int, parts: list[bytes]) -> None:
    with pytest.raises(AdminError, match="refused: "):
        write_to_fake(lines, *parts)


def test_set_and_wait_count_as_one_write() -> None:
    assert write_to_fake(2, b"+O", b"K\r\n", b":1\r\n") > 0


@pytest.mark.e2e
@pytest.mark.parametrize("program", [STARLING, REDIS_STAND_IN], ids=["cluster-write-acks", "WAIT"])
def test_acknowledged_writes_are_measured_with_a_real_replica(plan: Plan, program: Program) -> None:
    rows = run_write_acks(replace(plan, programs=(program,), seconds=SECONDS))
    assert len({row.id for row in rows if row.value(program.name)}) == 4
