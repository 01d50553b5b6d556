"""Tests which nodes count as members of a stopped cluster, given their nodes.conf files."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import pytest

from starling.tools.lib.local import cluster as local
from starling.tools.lib.local.cluster import LocalCluster
from starling.tools.lib.local.layout import Layout, write_layout

LAYOUT = Layout(1, 3, 1, {})
OWNERS = {1: (1, "0-99"), 2: (2, "100-199"), 3: (3, "200-16383")}
ALL = {1, 2, 3, 4, 5, 6}


def save(folder: Path, me: int, known: Iterable[int], owners: dict = OWNERS, name: str = "") -> None:
    """Writes the nodes.conf of the node at port `me`. `owners` maps ports to a config epoch and slots."""
    lines = []
    for port in known:
        epoch, slots = owners.get(port, (0, ""))
        flags = "myself,master" if port == me else "master"
        lines.append(f"{port:040} 127.0.0.1:{port}@{port + 10000} {flags} - 0 0 {epoch} connected {slots}\n")
    path = folder / (name or str(me))
    path.mkdir(exist_ok=True)
    (path / "nodes.conf").write_text("".join(lines) + "vars currentEpoch 9 lastVoteEpoch 0\n")


def members(folder: Path) -> tuple[list[str], list[int]]:
    """Returns the names of the members' directories, and the ports of the members that have none."""
    write_layout(folder, LAYOUT)
    found = LocalCluster(folder, LAYOUT).members
    return [node_dir.folder.name for node_dir in found.inside], [port for _, port in found.outside]


@pytest.mark.parametrize("its_view", [ALL, {6}, None], ids=["dead", "reset", "deleted"])
def test_removed_node_is_left_out(tmp_path: Path, its_view: set[int] | None) -> None:
    for port in ALL - {6}:
        save(tmp_path, port, ALL - {6})
    if its_view:
        save(tmp_path, 6, its_view)
    assert members(tmp_path) == (list("12345"), [])


def test_removed_nodes_that_still_list_each_other_are_outvoted(tmp_path: Path) -> None:
    # Node 1 died and was failed over to node 4. Then it was removed, together with the dead 5 and 6.
    for port in (1, 5, 6):
        save(tmp_path, port, ALL)
    for port in (2, 3, 4):
        save(tmp_path, port, {2, 3, 4}, OWNERS | {4: (7, "0-99")})
    assert members(tmp_path) == (list("234"), [])


def test_added_nodes_are_found_but_not_copies_or_other_clusters(tmp_path: Path) -> None:
    for port in ALL - {1}:
        save(tmp_path, port, ALL | {7, 8})
    save(tmp_path, 1, ALL)  # It was down when the others joined.
    for name in ("new", "new.bak"):
        save(tmp_path, 7, ALL | {7, 8}, name=name)
    for port in range(20, 28):
        save(tmp_path, port, range(20, 28), {each: (each, str(each)) for each in range(20, 28)})
    assert members(tmp_path) == ([*"123456", "new"], [8])


def test_member_without_its_files_is_not_started_unless_they_are_only_damaged(tmp_path: Path) -> None:
    for port in ALL - {6}:
        save(tmp_path, port, ALL)
    (tmp_path / "5" / "nodes.conf").write_text("damaged")
    assert members(tmp_path) == (list("12345"), [6])


def test_restart_allows_for_the_node_timeout_that_write_acks_wait_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    timeouts: list[float] = []
    monkeypatch.setattr(local, "wait_until_healthy", lambda _, timeout_s, report: timeouts.append(timeout_s))
    monkeypatch.setattr(LocalCluster, "_absent_members", lambda _: [])
    for acks in ("0", "1"):
        options = {"cluster-write-acks": acks, "cluster-node-timeout": "90000"}
        LocalCluster(tmp_path, Layout(1, 3, 1, options))._wait_for_members(60)
    assert timeouts == [60, 150]
