from __future__ import annotations

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from starling.tools.lib.client.connection import Client, UnreachableError, info
from starling.tools.lib.local.fork_server import CAN_FORK, ForkedNode, ForkServer, Process
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import (
    NODE_COMMAND,
    NodeDir,
    environment,
    start,
    stop,
    wait_until_serving,
)
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(not CAN_FORK, reason="nodes are not forked here")]


def _client(node: Process, node_dir: NodeDir) -> Client:
    """Waits until the node is serving, and returns a client for it."""
    client = Client(("127.0.0.1", node_dir.port))
    wait_until_serving(client, node_dir, lambda: node.poll() is not None)
    return client


@pytest.fixture
def server() -> Iterator[ForkServer]:
    server = ForkServer(environment())
    yield server
    server.close()


@pytest.fixture
def nodes(server: ForkServer, tmp_path: Path) -> Iterator[list[tuple[ForkedNode, Client]]]:
    """Yields two running forked nodes, each with a client."""
    first = free_port(2)
    found = []
    for node_dir in (NodeDir(tmp_path / str(port), port) for port in (first, first + 1)):
        node_dir.folder.mkdir()
        args = [*NODE_COMMAND, "--port", str(node_dir.port), "--enable-debug-command", "yes", "--save", ""]
        node = server.start([*args, "--cluster-enabled", "yes"], node_dir)
        found.append((node, _client(node, node_dir)))
    yield found
    for node, client in found:
        client.close()
        with suppress(ProcessLookupError):
            os.kill(node.pid, signal.SIGKILL)


def test_forked_nodes_are_independent_processes(
    nodes: list[tuple[ForkedNode, Client]], tmp_path: Path
) -> None:
    ids = {client.text("CLUSTER", "MYID") for _, client in nodes}
    assert len(ids) == len(nodes)
    for node, client in nodes:
        process = psutil.Process(node.pid)
        port = client.address[1]
        assert f"{port} " in " ".join(process.cmdline())
        assert process.name() == Path(sys.executable).name[:15]
        assert os.getsid(node.pid) == node.pid
        assert process.cwd() == str(tmp_path / str(port))
        assert "Ready to accept connections" in (tmp_path / str(port) / "node.log").read_text()


def test_forked_node_is_in_its_directory_from_the_start(server: ForkServer, tmp_path: Path) -> None:
    node_dir = NodeDir(tmp_path / "1", free_port())
    node_dir.folder.mkdir()
    for _ in range(10):
        server.start([*NODE_COMMAND, "--port", str(node_dir.port)], node_dir)
        assert stop([node_dir]) == [node_dir]


def test_fork_server_has_no_threads_or_extra_descriptors(nodes: list[tuple[ForkedNode, Client]]) -> None:
    server = psutil.Process(nodes[0][0].pid).parent()
    assert server is not None
    assert server.num_threads() == 1
    assert server.num_fds() == 3


def test_exit_code_or_fatal_signal_of_a_forked_node_is_reported(
    nodes: list[tuple[ForkedNode, Client]],
) -> None:
    (first, _), (second, _) = nodes
    assert first.poll() is None
    first.send_signal(signal.SIGTERM)
    assert first.wait() == 0
    second.send_signal(signal.SIGKILL)
    assert second.wait() == -signal.SIGKILL
    second.send_signal(signal.SIGKILL)


def test_forked_node_supports_debug_restart(nodes: list[tuple[ForkedNode, Client]]) -> None:
    node, client = nodes[0]
    args = psutil.Process(node.pid).cmdline()
    run_id = info(client)["run_id"]
    with pytest.raises(UnreachableError):
        client.call("DEBUG", "RESTART")
    until("the node to be back", lambda: info(client)["run_id"] != run_id, despite=UnreachableError)
    assert node.poll() is None
    assert " ".join(psutil.Process(node.pid).cmdline()).split() == " ".join(args).split()


def test_nodes_outlive_the_server(server: ForkServer, nodes: list[tuple[ForkedNode, Client]]) -> None:
    (first, client), (second, _) = nodes
    parent = psutil.Process(first.pid).parent()
    assert parent is not None
    parent.kill()
    parent.wait()
    assert server.has_ended()
    assert client.text("PING") == "PONG"
    assert first.poll() is None
    second.send_signal(signal.SIGKILL)
    assert second.wait() == 0


def test_ctrl_c_during_a_request_ends_the_fork_server(
    server: ForkServer, nodes: list[tuple[ForkedNode, Client]], monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(_: object) -> str:
        raise KeyboardInterrupt

    monkeypatch.setattr("starling.tools.lib.local.fork_server.json.dumps", interrupted)
    with pytest.raises(KeyboardInterrupt):
        server.send(0)
    monkeypatch.undo()
    assert server.has_ended()
    assert nodes[0][0].poll() is None


def test_a_killed_server_is_replaced(tmp_path: Path) -> None:
    parents = set()
    for port in (free_port(), free_port()):
        node_dir = NodeDir(tmp_path / str(port), port)
        node = start(node_dir, {"save": ""})
        client = _client(node, node_dir)
        parent = psutil.Process(node.pid).parent()
        assert parent is not None
        parents.add(parent.pid)
        parent.kill()
        parent.wait()
        os.kill(node.pid, signal.SIGKILL)
        client.close()
    assert len(parents) == 2
