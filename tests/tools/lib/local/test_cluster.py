"""Tests the settings that `starling up` saves, and its failed starts. Real clusters are started in
tests/e2e.
"""

from __future__ import annotations

import json
import socket
import sys
from dataclasses import asdict
from pathlib import Path

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import LocalCluster
from starling.tools.lib.local.layout import Layout, read_layout
from starling.tools.lib.local.ports import free_port

FAILURE = (sys.executable, "-c", "print('Bad directive'); raise SystemExit(1)")
LAYOUT = Layout(port=7000, primaries=3, replicas=1, options={})
BAD_FIELDS = [{"port": "7000"}, {"primaries": 0}, {"replicas": 10**12}, {"options": []}, {"tls": "no"}]


def test_layout_has_consecutive_ports() -> None:
    assert LAYOUT.ports == [7000, 7001, 7002, 7003, 7004, 7005]
    assert [node_dir.folder.name for node_dir in LAYOUT.node_dirs(Path("x"))] == [
        str(port) for port in LAYOUT.ports
    ]


def test_empty_directory_has_no_layout(tmp_path: Path) -> None:
    assert read_layout(tmp_path) is None


def test_a_layout_is_read_back(tmp_path: Path) -> None:
    fields = {"port": 7000, "primaries": 3, "replicas": 1, "options": {}}
    (tmp_path / "cluster.json").write_text(json.dumps(fields))
    assert read_layout(tmp_path) == LAYOUT


@pytest.mark.parametrize(
    "text",
    ["", "[]", "{", json.dumps({"port": 7000}), *(json.dumps(asdict(LAYOUT) | each) for each in BAD_FIELDS)],
)
def test_a_broken_layout_is_reported(tmp_path: Path, text: str) -> None:
    (tmp_path / "cluster.json").write_text(text)
    with pytest.raises(AdminError, match="cannot be read"):
        read_layout(tmp_path)


def test_port_in_use_is_reported_before_any_node_starts(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", free_port())) as taken:
        port = taken.getsockname()[1]
        cluster = LocalCluster(tmp_path / "c", Layout(port, 3, 0, {}), FAILURE)
        with pytest.raises(AdminError, match=f"port {port} "):
            cluster.up()
    assert cluster.processes == {}
    assert not (tmp_path / "c" / str(port) / "node.log").exists()


def test_a_lost_node_directory_is_reported_before_any_node_starts(tmp_path: Path) -> None:
    port = free_port(3)
    layout = {"port": port, "primaries": 3, "replicas": 0, "options": {}}
    (tmp_path / "cluster.json").write_text(json.dumps(layout))
    for intact in (port, port + 2):
        (tmp_path / str(intact)).mkdir()
        (tmp_path / str(intact) / "nodes.conf").touch()
    cluster = LocalCluster(tmp_path, Layout(**layout), FAILURE)
    with pytest.raises(AdminError, match=f"node at port {port + 1} cannot rejoin"):
        cluster.up()
    assert cluster.processes == {}


def test_a_node_whose_config_includes_another_file_is_started_without_nodes_conf(tmp_path: Path) -> None:
    layout = Layout(free_port(3), 3, 0, {})
    (tmp_path / "cluster.json").write_text(json.dumps(asdict(layout)))
    for node_dir in layout.node_dirs(tmp_path):
        node_dir.configure("include shared.conf\n")
    with pytest.raises(AdminError, match="did not start"):
        LocalCluster(tmp_path, layout, FAILURE).up()


def test_failed_start_of_one_node_stops_the_others(tmp_path: Path) -> None:
    cluster = LocalCluster(tmp_path, Layout(free_port(3), 3, 0, {}), FAILURE)
    with pytest.raises(AdminError, match="did not start: Bad directive"):
        cluster.up()
    assert all(process.poll() is not None for process in cluster.processes.values())
    assert all(node_dir.pid() is None for node_dir in cluster.node_dirs)
    assert read_layout(tmp_path) is None


def test_node_clients_have_a_long_timeout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    timeouts_s: list[float] = []

    def connect(_: object, timeout: float) -> None:
        timeouts_s.append(timeout)
        raise ConnectionRefusedError

    monkeypatch.setattr(socket, "create_connection", connect)
    cluster = LocalCluster(tmp_path, LAYOUT)
    with pytest.raises(AdminError):
        cluster.client(cluster.node_dirs[0]).call("PING")
    assert timeouts_s == [60]


def test_many_nodes_have_a_longer_node_timeout(tmp_path: Path) -> None:
    for primaries, timeout_ms in ((3, 5000), (50, 30_000)):
        cluster = LocalCluster(tmp_path, Layout(7000, primaries, 1, {}))
        assert cluster.defaults()["cluster-node-timeout"] == str(timeout_ms)


def test_secret_is_rejected_for_a_cluster_created_without_one(tmp_path: Path) -> None:
    layout = Layout(free_port(3), 3, 0, {})
    (tmp_path / "cluster.json").write_text(json.dumps(asdict(layout)))
    for text, expected in (("", "created without a secret"), ("cluster-secret s3cret\n", "did not start")):
        for node_dir in layout.node_dirs(tmp_path):
            node_dir.configure(text)
            (node_dir.folder / "nodes.conf").touch()
        with pytest.raises(AdminError, match=expected):
            LocalCluster(tmp_path, layout, FAILURE, secret="new").up()


def test_nodes_of_a_new_cluster_find_its_secret_in_a_file(tmp_path: Path) -> None:
    command = (sys.executable, "-c", "import sys; print(open(sys.argv[1]).read()); raise SystemExit(1)")
    cluster = LocalCluster(tmp_path, Layout(free_port(3), 3, 0, {}), command, secret="s3cret")
    with pytest.raises(AdminError, match="did not start: cluster-secret s3cret"):
        cluster.up()
    assert not any(node_dir.config.exists() for node_dir in cluster.node_dirs)


def test_config_file_overrides_defaults_but_not_explicit_options(tmp_path: Path) -> None:
    command = (sys.executable, "-c", "import sys; print(*sys.argv[1:]); raise SystemExit(1)")
    options = {"maxmemory": "1gb", "maxclients": "9"}
    cluster = LocalCluster(tmp_path, Layout(7000, 3, 0, options), command, explicit={"maxclients": "9"})
    cluster.node_dirs[0].configure("Cluster-Node-Timeout 9000\nmaxclients 10\n")
    cluster.start(cluster.node_dirs[0])
    cluster.processes[7000].wait()
    logged = cluster.node_dirs[0].log.read_text()
    assert "--cluster-node-timeout" not in logged
    assert "--maxmemory 1gb" in logged
    assert "--maxclients 9" in logged
