from __future__ import annotations

import os
import socket
import subprocess
import sys

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import BLOCK_SIZE, FIRST, free_port, require_free

PROGRAM = "from starling.tools.lib.local.ports import free_port; print(free_port(), flush=True); input()"


def test_each_process_gets_its_own_block_of_ports_whatever_its_temporary_folder(tmp_path_factory) -> None:
    others = [
        subprocess.Popen(
            [sys.executable, "-c", PROGRAM],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=os.environ | {"TMPDIR": str(tmp_path_factory.mktemp("own"))},
        )
        for _ in range(2)
    ]
    try:
        ports = [free_port(), *(int(other.stdout.readline()) for other in others if other.stdout)]
    finally:
        for other in others:
            other.communicate(b"\n")
    assert len({(port - FIRST) // BLOCK_SIZE for port in ports}) == len(ports)


def test_all_consecutive_ports_are_free() -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", free_port() + 2))
        first = free_port(3)
        assert taken.getsockname()[1] not in range(first, first + 3)


def test_a_taken_port_is_named() -> None:
    port = free_port()
    with (
        socket.create_server(("127.0.0.1", port)),
        pytest.raises(AdminError, match=rf"port {port} \(client port\) cannot be used: Address already"),
    ):
        require_free(port)
    with (
        socket.create_server(("127.0.0.1", port + 10000)),
        pytest.raises(AdminError, match=rf"port {port + 10000} \(bus port of {port}\) cannot be used"),
    ):
        require_free(port)


def test_a_taken_datagram_port_is_named() -> None:
    port = free_port()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", port + 10000))
        with pytest.raises(AdminError, match=f"port {port + 10000} "):
            require_free(port)


@pytest.mark.parametrize("port", [0, 55536, 70000])
def test_port_whose_bus_port_is_out_of_range_is_rejected(port: int) -> None:
    with pytest.raises(AdminError, match="out of range: its bus port"):
        require_free(port)


def test_more_nodes_than_ports_are_refused() -> None:
    with pytest.raises(AdminError, match="601 nodes are too many"):
        free_port(BLOCK_SIZE + 1)


def test_listener_is_found_although_its_port_can_be_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    port = free_port()
    with socket.create_server(("127.0.0.1", port)):
        # On macOS, binding succeeds beside a listener on the wildcard address.
        monkeypatch.setattr(socket.socket, "bind", lambda *_: None)
        with pytest.raises(AdminError, match=f"port {port} .* already in use"):
            require_free(port)


def test_forked_child_gets_its_own_block_of_ports() -> None:
    program = "import os; from starling.tools.lib.local.ports import free_port; a = free_port(); "
    program += "os.wait() if os.fork() else print(a, free_port())"
    printed = subprocess.run([sys.executable, "-c", program], capture_output=True, check=True).stdout
    assert len({(int(port) - FIRST) // BLOCK_SIZE for port in printed.split()}) == 2
