from __future__ import annotations

import json
import os
import shutil
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from redis.cluster import RedisCluster

from starling.tools.cli import main
from starling.tools.dashboard.play.controller import ClusterPlay
from starling.tools.lib.client.connection import NO_AUTH
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.testing.existing import find_cluster
from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


@pytest.fixture
def local(tmp_path: Path) -> Iterator[LocalCluster]:
    with RunningCluster(tmp_path, save="3600 1") as cluster:
        yield cluster.local


def test_existing_cluster_is_restored_after_faults_from_the_dashboard(local: LocalCluster) -> None:
    where = HOST, local.layout.port
    pids = [node_dir.pid() for node_dir in local.node_dirs]
    cluster = find_cluster(where, NO_AUTH)
    with ClusterPlay(cluster, []) as play:
        assert {"kill", "move-slots"} <= {action["name"] for action in play.describe()["actions"]}
        with pytest.raises(AdminError, match="there is no action 'partition'"):
            play.act("partition", {"nodes": f"{HOST}:{where[1]}"})
        play.act("kill", {"node": f"{HOST}:{where[1]}"})
        play.act("pause", {"node": f"{HOST}:{where[1] + 1}"})
        assert play.state()["faults"] == [f"{where[1]} is dead", f"{where[1] + 1} is paused"]
        assert "resume" in play.state()["offers"][f"{HOST}:{where[1] + 1}"]
        assert local.node_dirs[0].pid() is None
    assert [node_dir.pid() for node_dir in local.node_dirs][1:] == pids[1:]
    assert local.node_dirs[0].pid() not in (None, pids[0])
    assert [node.admin.call("DBSIZE") for node in cluster.nodes] == [0] * 6
    cluster.close()
    local.down()


def test_on_exit_the_dashboard_undoes_only_its_own_faults(
    local: LocalCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    with closing(find_cluster((HOST, local.layout.port), NO_AUTH)) as cluster, ClusterPlay(cluster, []):
        replicas = [node for node in cluster.nodes if node not in cluster.primaries()]
        ours, by_hand, stopped = replicas
        dirs = {node: next(each for each in local.node_dirs if each.port == node.port) for node in replicas}
        for node in replicas:
            node.kill()
        for node in (by_hand, stopped):
            local.start(dirs[node])
            local.wait_until_serving(dirs[node])
        pid = dirs[by_hand].pid()
        dirs[by_hand].pidfile.unlink()
        assert (by_hand.pid, stopped.pid) == (pid, dirs[stopped].pid())
        dirs[by_hand].pidfile.write_text(f"{pid}\n")
        by_hand.start()
        os.kill(stopped.pid, signal.SIGKILL)
        until("the node to exit", lambda: not stopped.is_running)
    assert dirs[ours].pid()
    assert (dirs[by_hand].pid(), dirs[stopped].pid()) == (pid, None)
    assert f"{stopped} stays dead, because the dashboard did not stop it." in capsys.readouterr().out


def test_clusters_that_could_not_be_restored_are_rejected(
    local: LocalCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    where = HOST, local.layout.port
    with monkeypatch.context() as patched:
        patched.setattr(
            "shutil.which", lambda _: None
        )  # redis-server overwrites its command line with a process title.
        with pytest.raises(AdminError, match="could not be restarted"):
            find_cluster(where, NO_AUTH)
    cluster = find_cluster(where, NO_AUTH)
    cluster.nodes[5].kill()
    cluster.close()
    with pytest.raises(AdminError, match="a node is unreachable: "):
        find_cluster(where, NO_AUTH)


@pytest.mark.release
def test_chaos_heals_an_existing_cluster_and_leaves_only_its_original_keys(
    local: LocalCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    where, keys = f"{HOST}:{local.layout.port}", {b"a", b"b", b"c"}
    with RedisCluster(HOST, local.layout.port) as client:
        for key in keys:
            client.set(key, "v")
    assert main(["chaos", where]) == 1
    assert "--scenario FILE or --random" in capsys.readouterr().err
    assert main(["chaos", where, "--random"]) == 1
    assert "The cluster has 3 keys. Killing its nodes loses" in capsys.readouterr().err
    main(["chaos", where, "--random", "--seed", "1", "--minutes", "0", "--json", "--yes"])
    report = json.loads(capsys.readouterr().out)
    assert (len(report["failovers"]), report["failure"]) == (1, "")
    scenario = tmp_path / "ends-early.txt"
    scenario.write_text("kill primary-of a\npause primary-of b\ndelay 5\n")
    assert main(["chaos", where, "--scenario", str(scenario), "--json", "--yes"]) == 1
    report = json.loads(capsys.readouterr().out)
    shutil.rmtree(report["logs"])
    assert "only in a cluster that was started for this" in report["failure"]
    assert all(node_dir.pid() for node_dir in local.node_dirs)
    with RedisCluster(HOST, local.layout.port) as client:
        assert set(client.scan_iter()) == keys
