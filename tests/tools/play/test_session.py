from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil
import pytest

from starling.tools.admin.client import NO_AUTH
from starling.tools.play.session import play_session
from starling.tools.up.local import HOST
from starling.tools.up.ports import free_port
from starling.tools.up.processes import environment
from tests.e2e.cluster import RunningCluster

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


@contextmanager
def playground(folder: Path) -> Iterator[list[int]]:
    """`starling dashboard --play` until its terminal closes: the pids of its nodes. It has nothing to
    complain of."""
    command = [sys.executable, "-m", "starling.tools.cli", "dashboard", "--play", "--port", f"{free_port()}"]
    own = environment() | {"TMPDIR": str(folder)}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=own
    ) as process:
        assert process.stdout is not None
        lines = [process.stdout.readline() for _ in range(2)]
        assert "http://127.0.0.1:" in lines[1]
        yield [int(file.read_text()) for file in folder.glob("starling-play-*/*/node.pid")]
        process.send_signal(signal.SIGHUP)
        assert process.wait(30) == 0
        assert process.stderr is not None
        assert process.stderr.read() == ""


def test_a_cluster_of_its_own_ends_with_it(tmp_path: Path) -> None:
    with playground(tmp_path) as pids:
        assert len(pids) == 9
    assert not list(tmp_path.glob("starling-play-*"))
    assert not any(psutil.pid_exists(pid) for pid in pids)


def test_the_terminal_is_not_filled_when_all_nodes_die(tmp_path: Path) -> None:
    with playground(tmp_path) as pids:
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        time.sleep(3)  # The clients try again all the time.


def test_what_another_cluster_has_to_expect(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    cluster = RunningCluster(tmp_path)
    try:
        with play_session((HOST, cluster.port), NO_AUTH) as (entry, play):
            assert entry == (HOST, cluster.port)
            assert play.describe()["scenes"] == []
            assert "What a node has only in memory is lost" in capsys.readouterr().out
    finally:
        cluster.stop()
