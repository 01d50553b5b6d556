"""Fixtures for the tests of data exchange with newer Redis and Valkey releases."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import pytest

from tests.support.peers import PEERS, peer_program
from tests.support.server_process import STARLING, ServerProcess


@pytest.fixture(params=PEERS)
def kind(request: pytest.FixtureRequest) -> str:
    """Runs the test once for each peer."""
    peer_program(request.param)
    return str(request.param)


@pytest.fixture(scope="package")
def _shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], ServerProcess]]:
    """Returns a function that gives the Starling node of a name. Starting one costs more than most tests."""
    nodes: dict[str, ServerProcess] = {}

    def node(name: str) -> ServerProcess:
        if name not in nodes:
            nodes[name] = ServerProcess(STARLING, tmp_path_factory.mktemp(name) / "node")
        return nodes[name]

    yield node
    for each in nodes.values():
        each.kill()


def _lend(node: ServerProcess) -> Iterator[ServerProcess]:
    node.reset()
    node.run("CONFIG SET rdb-format auto repl-diskless-load disabled repl-diskless-sync yes")
    (node.folder / "node.log").write_bytes(b"")
    yield node
    assert "Unhandled error" not in node.log, node.log


@pytest.fixture
def native(_shared: Callable[[str], ServerProcess]) -> Iterator[ServerProcess]:
    """An empty Starling node that must never load a snapshot, so that its data has no origin."""
    yield from _lend(_shared("native"))


@pytest.fixture
def ours(_shared: Callable[[str], ServerProcess]) -> Iterator[ServerProcess]:
    """An empty Starling node for tests that begin by loading a snapshot into it."""
    yield from _lend(_shared("ours"))
