from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

import psutil
import pytest

from starling.tools.dashboard.play.session import play_session
from starling.tools.lib.client.connection import NO_AUTH
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import environment
from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]


@contextmanager
def playground(folder: Path) -> Iterator[tuple[SplitResult, list[int]]]:
    """Runs `starling dashboard --play` and yields its URL and the pids of its nodes.

    Afterwards it sends SIGHUP, as a closing terminal would, and checks for a clean exit with empty stderr.
    """
    port = free_port()
    command = [sys.executable, "-m", "starling.tools.cli", "dashboard", "--play", "--port", str(port)]
    own = environment() | {"TMPDIR": str(folder)}
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=own
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        url = next((line.split()[-1] for line in process.stdout if f"http://{HOST}:" in line), "")
        assert url, process.stderr.read()
        yield urlsplit(url), [int(file.read_text()) for file in folder.glob("starling-play-*/*/node.pid")]
        process.send_signal(signal.SIGHUP)
        assert process.wait(30) == 0
        assert process.stderr.read() == ""


def test_temporary_cluster_is_deleted_on_exit(tmp_path: Path) -> None:
    with playground(tmp_path) as (_, pids):
        assert len(pids) == 9
    assert not list(tmp_path.glob("starling-play-*"))
    assert not any(psutil.pid_exists(pid) for pid in pids)


def test_stderr_stays_empty_when_all_nodes_die(tmp_path: Path) -> None:
    with playground(tmp_path) as (url, pids), closing(HTTPConnection(url.netloc, timeout=60)) as page:
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        page.request("GET", f"/stream?{url.query}")
        with page.getresponse() as stream:

            def refusal() -> str:
                if stream.readline() != b"event: play\n":
                    return ""
                return json.loads(stream.readline().removeprefix(b"data: "))["load"]["refusal"]

            until("a background client to run out of retries", refusal)


def test_existing_cluster_gets_a_warning_and_no_scenes(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with RunningCluster(tmp_path) as cluster, play_session((HOST, cluster.port), NO_AUTH) as (entry, play):
        assert entry == (HOST, cluster.port)
        assert play.describe()["scenes"] == []
        assert "Data that is only in memory is lost" in capsys.readouterr().out
