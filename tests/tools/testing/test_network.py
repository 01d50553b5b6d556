from __future__ import annotations

import signal
import subprocess
from itertools import islice
from pathlib import Path

import pytest

from starling.testing import Cluster
from starling.tools.chaos import subcommands as chaos
from starling.tools.chaos.run import Report
from starling.tools.cli import main
from starling.tools.dashboard.play.controller import ClusterPlay, course
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.testing import cluster as module
from starling.tools.testing.network import Network, own_address


def test_each_node_gets_a_distinct_address() -> None:
    assert own_address(0) == "127.0.1.1"
    assert len({own_address(number) for number in range(1000)}) == 1000


def test_call_raises_when_the_proxy_has_exited(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(Network, "program", "keyword")
    network = Network(tmp_path)
    with pytest.raises(AdminError, match="has exited"):
        network.call("set_faults", {}, 0, 0)
    network.close()


def test_proxy_kills_leftover_nodes_on_exit(tmp_path: Path) -> None:
    folder = tmp_path / "7000"
    folder.mkdir()
    network = Network(tmp_path)
    with subprocess.Popen(["sleep", "100"], cwd=folder) as node:
        (folder / "node.pid").write_text(str(node.pid))
        network.close()
        assert node.wait(20) == -signal.SIGKILL


def test_nodes_share_the_only_loopback_address_and_network_faults_are_rejected(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(module, "has_own_addresses", lambda: False)
    cluster = Cluster(tmp_path)
    assert {node.address for node in cluster.nodes} == {HOST}
    with pytest.raises(AdminError, match=r"address for each node, starting at 127\.0\.1\.1"):
        cluster.delay(10)


def test_play_mode_offers_no_network_faults_without_the_proxy(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(module, "has_own_addresses", lambda: False)
    with Cluster(tmp_path, replicas=0) as cluster:
        offered = ClusterPlay(cluster, course()).describe()
    actions = {action["name"] for action in offered["actions"]}
    assert "kill" in actions
    assert not actions & {"partition", "delay", "drop"}
    assert [scene["name"][0] for scene in offered["scenes"]] == ["1", "3", "4", "5"]


def test_random_chaos_leaves_out_network_faults_without_loopback_addresses(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    actions: set[str] = set()

    def play(folder, cluster, rounds, log, is_lenient) -> tuple[Report, bool]:
        actions.update(step.action for steps in islice(rounds, 50) for step in steps)
        return Report(), False

    monkeypatch.setattr(chaos, "has_own_addresses", lambda _: False)
    monkeypatch.setattr(chaos, "_play", play)
    assert main(["chaos", "--random", "--seed", "1"]) == 0
    assert {"kill", "pause"} < actions
    assert not actions & {"partition", "delay", "drop"}
    assert "packet loss are left out" in capsys.readouterr().out
