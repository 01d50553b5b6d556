from __future__ import annotations

import os
import subprocess
from pathlib import Path

import psutil
import pytest

from starling.cluster.node.os.system import pinned_to
from starling.tools.bench.harness import servers
from starling.tools.bench.harness.servers import (
    Program,
    cpu_s,
    form_cluster,
    redis_server,
    running,
    server_folder,
)
from starling.tools.lib.errors import AdminError
from tests.tools.bench.conftest import REDIS_STAND_IN


def test_a_server_and_its_children_are_gone_when_the_block_is_left() -> None:
    with pytest.raises(KeyboardInterrupt), running(REDIS_STAND_IN, *servers.CLUSTER) as server:
        form_cluster(server)
        assert cpu_s(server.client) > 0
        folder = Path(server.client.call("CONFIG", "GET", "dir")[1].decode())
        server.client.call("CONFIG", "SET", "rdb-key-save-delay", 1_000_000)
        server.client.call("SET", "key", "value")
        server.client.call("BGSAVE")
        (child,) = psutil.Process(server.pid).children()
        raise KeyboardInterrupt
    assert not folder.exists()
    assert not psutil.pid_exists(server.pid)
    assert psutil.wait_procs([child], timeout=10)[0] == [child]


def test_stray_processes_are_killed_with_the_server_folder() -> None:
    with server_folder() as folder:
        # Start an untracked process, like a server that was being started when Ctrl-C arrived.
        subprocess.run(["sh", "-c", "sleep 60 & echo $! >pid"], cwd=folder, check=True)
        stray = psutil.Process(int((folder / "pid").read_text()))
    assert not stray.is_running() or stray.status() == psutil.STATUS_ZOMBIE
    assert not folder.exists()


def test_failed_start_reports_the_log() -> None:
    with (
        pytest.raises(AdminError, match="did not start: no such luck"),
        running(Program("other", ("sh", "-c", "echo no such luck; exit 1"))),
    ):
        pass


def test_missing_redis_server_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "")
    with pytest.raises(AdminError, match="redis-server is not installed"):
        redis_server()


@pytest.mark.skipif(not hasattr(os, "sched_setaffinity"), reason="no affinity here")
def test_cpu_affinity_applies_only_inside_the_block() -> None:
    before = os.sched_getaffinity(0)
    core = min(before)
    with pinned_to(core):
        assert os.sched_getaffinity(0) == {core}
    assert os.sched_getaffinity(0) == before
    with pinned_to(10_000):
        assert os.sched_getaffinity(0) == before
