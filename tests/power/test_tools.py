"""What a tool has reported as done survives a power cut right afterwards."""

from __future__ import annotations

import os
import signal
import sys
from contextlib import closing

import pytest

from starling.cluster.core.nodes_format import parse
from starling.testing import Server
from starling.tools.cli import main
from starling.tools.importing.driver import Import
from starling.tools.lib.client.connection import config, info, show
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.lib.local.layout import Layout, read_layout
from starling.tools.lib.local.node_dir import NodeDir, running_nodes
from starling.tools.lib.local.ports import free_port
from starling.tools.up.resize_state import ResizeState, delete_resize_state, read_resize_state
from tests.power.cluster import PoweredCluster, suspend
from tests.power.conftest import on_ext4
from tests.support.process import PROGRAM
from tests.support.waiting import until


@pytest.fixture
def source():
    """The address of a server with one key."""
    with Server() as server:
        server.client().set("imported", "value")
        yield HOST, server.port


def kill_nodes(folder):
    for node_dir in running_nodes(folder):
        os.killpg(node_dir.pid(), signal.SIGKILL)
    until("the nodes to exit", lambda: not running_nodes(folder))


def power_cycle(disk, folder):
    suspend([node_dir.pid() for node_dir in running_nodes(folder)])
    disk.cut()
    kill_nodes(folder)
    disk.power_on()


@on_ext4
def test_a_new_cluster_does_not_depend_on_background_saves(disk):
    postponed = "import starling.cluster.node.core.config_writer as writer; writer.SYNC_DELAY_MS *= 10_000"
    command = (sys.executable, "-c", f"{postponed}; {PROGRAM}")
    try:
        with closing(LocalCluster(disk.path, Layout(free_port(3), 3, 0, {}), command)) as local:
            local.up()
        power_cycle(disk, disk.path)
        for node_dir in local.node_dirs:
            local.processes[node_dir.port].wait()
        for node_dir in local.node_dirs:
            saved = parse((node_dir.folder / "nodes.conf").read_text())
            assert [bool(peer.claims) for peer in saved.peers] == [True] * 3
    finally:
        kill_nodes(disk.path)


@on_ext4
def test_up_restarts_a_resized_cluster_with_its_secrets_and_certificates(disk, monkeypatch):
    folder, port = disk.path / "new" / "cluster", free_port(4)
    up = ["up", "--detach", "--dir", str(folder)]
    options = ["--tls", "--secret"]

    def state():
        with closing(LocalCluster(folder, read_layout(folder))) as local:
            return [
                (each.call("CLUSTER", "MYID"), config(each, "requirepass"), config(each, "appendfsync"))
                for each in local.clients.values()
            ], [node_dir.config.read_text() for node_dir in local.node_dirs]

    try:
        monkeypatch.setenv("STARLING_REQUIREPASS", "a password")
        assert main([*up, "--port", str(port), "--replicas", "0", *options]) == 0
        monkeypatch.delenv("STARLING_REQUIREPASS")
        assert main([*up, "--primaries", "4"]) == 0
        before = state()
        power_cycle(disk, folder)
        assert main(up) == 0
        assert state() == before
    finally:
        kill_nodes(folder)


def test_a_new_config_file_and_its_replacement_are_kept(disk):
    node_dir = NodeDir(disk.path / "new" / "7000", 7000)
    for text in ("appendonly yes\n", "appendonly no\n"):
        node_dir.configure(text)
        disk.power_cycle()
        assert node_dir.config.read_text() == text
        assert node_dir.config.stat().st_mode & 0o077 == 0


def test_a_resize_is_remembered_until_it_ends(disk):
    (state := ResizeState(3, 1, leaving=[7006])).save(disk.path)
    disk.power_cycle()
    assert read_resize_state(disk.path) == state
    delete_resize_state(disk.path)
    disk.power_cycle()
    assert read_resize_state(disk.path) is None


def test_a_repaired_aof_stays_repaired(disk):
    path, whole = disk.path / "appendonly.aof", b"*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"
    with path.open("wb", buffering=0) as file:
        file.write(whole + whole[:9])
        os.fsync(file.fileno())
    assert main(["check-aof", "--fix", "--yes", str(path)]) == 0
    disk.power_cycle()
    assert path.read_bytes() == whole


@on_ext4
@pytest.mark.parametrize("tool", ["restore", "import"])
@pytest.mark.ci_cases(1)
def test_copied_keys_do_not_wait_for_a_save_point(tmp_path, filesystem, disk, source, tool):
    with PoweredCluster(tmp_path, filesystem, "unsharded", appendonly="no", save="3600 1") as cluster:
        cluster.primary().admin.call("FLUSHALL")
        target, backup = show(cluster.primary().admin.address), str(disk.path / "new" / "backup")
        if tool == "restore":
            assert main(["backup", show(source), backup]) == 0
            disk.power_cycle()
            assert main(["restore", target, backup, "--yes"]) == 0
        else:
            assert main(["import", show(source), target, "--yes"]) == 0
        cluster.cut(*cluster.nodes)
        cluster.power_on(*cluster.nodes)
        cluster.wait_agreed()
        assert "import_stage" not in info(cluster.primary().admin, "cluster")
        cluster.wait_ok()
        assert cluster.client().get("imported") == b"value"


@on_ext4
def test_a_cut_during_the_switch_of_an_import_does_not_empty_the_source(
    tmp_path, filesystem, source, monkeypatch
):
    class PowerCutError(Exception):
        pass

    def cut(*_):
        cluster.cut(*cluster.nodes)
        raise PowerCutError

    with PoweredCluster(tmp_path, filesystem, "unsharded", appendonly="no", save="3600 1") as cluster:
        cluster.primary().admin.call("FLUSHALL")
        command = ["import", show(source), show(cluster.primary().admin.address), "--yes"]
        with monkeypatch.context() as patch:
            patch.setattr(Import, "_open", cut)
            with pytest.raises(PowerCutError):
                main(command)
        cluster.power_on(*cluster.nodes)
        cluster.wait_agreed()
        assert info(cluster.primary().admin, "cluster").get("import_stage") == "copying"
        assert main(command) == 0
        assert cluster.client().get("imported") == b"value"
