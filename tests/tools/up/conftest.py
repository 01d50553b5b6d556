"""Fixtures for the tests of `starling up` and its related subcommands."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import LocalCluster
from starling.tools.lib.local.layout import Layout
from starling.tools.lib.local.node_dir import running_nodes
from tests.tools.up.local_nodes import Run, kill


@pytest.fixture
def run(tmp_path: Path, starling: Run) -> Iterator[Run]:
    """Like `starling`, but kills the nodes after the test."""
    yield starling
    for folder in tmp_path.iterdir():
        for node_dir in running_nodes(folder):
            kill(node_dir)


@pytest.fixture
def layouts(monkeypatch: pytest.MonkeyPatch) -> list[Layout]:
    """Replaces LocalCluster.up() so that no node starts, and collects the settings of each cluster that would
    have.
    """
    found: list[Layout] = []

    def up(self: LocalCluster) -> None:
        found.append(self.layout)
        raise AdminError("enough")

    monkeypatch.setattr(LocalCluster, "up", up)
    return found
