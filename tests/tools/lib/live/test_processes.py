from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator

import pytest

from starling.tools.lib.client.connection import Client
from starling.tools.lib.live.processes import is_paused, paused_process_at, process_of
from tests.support.waiting import until

_SERVER = """
import socket
listening = socket.create_server(("127.0.0.1", 0))
print(listening.getsockname()[1], flush=True)
connection, _ = listening.accept()
while data := connection.recv(1000):
    connection.sendall(b"+PONG\\r\\n")
"""


@pytest.fixture
def server() -> Iterator[tuple[int, int]]:
    """Yields the pid and port of a process that answers one client."""
    with subprocess.Popen([sys.executable, "-c", _SERVER], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        yield process.pid, int(process.stdout.readline())
        process.kill()


def test_pid_is_accepted_only_if_its_process_owns_the_connection(server: tuple[int, int]) -> None:
    pid, port = server
    client = Client(("127.0.0.1", port))
    assert process_of(client, pid) is None
    client.call("PING")
    assert process_of(client, os.getpid()) is None
    process = process_of(client, pid)
    assert process is not None
    assert process.pid == pid
    client.close()


def test_a_paused_process_is_found_by_its_port(server: tuple[int, int]) -> None:
    pid, port = server
    assert paused_process_at(("127.0.0.1", port)) is None
    os.kill(pid, 19)
    until("the pause", lambda: paused_process_at(("127.0.0.1", port)) is not None)
    process = paused_process_at(("127.0.0.1", port))
    assert process is not None
    assert process.pid == pid
    assert paused_process_at(("192.0.2.1", port)) is None
    process.resume()
    until("the process to resume", lambda: not is_paused(process))
