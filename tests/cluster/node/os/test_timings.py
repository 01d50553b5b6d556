"""Tests what the real event loop, sockets and forks report for INFO, CLIENT LIST and LATENCY."""

from __future__ import annotations

import itertools
import os
import signal
import tempfile
from contextlib import closing
from pathlib import Path

import psutil
import pytest
import redis

from starling.cluster.node.os.world import OsWorld
from starling.cluster.server.event_loop import LoopStatistics
from tests.cluster.node.loops import run_until
from tests.support.process import Start, ready


def test_a_fork_and_the_removal_of_its_partial_file_are_timed(tmp_path: Path) -> None:
    events: list[str] = []
    done: list[str] = []
    with closing(OsWorld()) as world:
        world.report_timings(LoopStatistics(), lambda event, _spent_ns: events.append(event))
        child = world.fork_save(str(tmp_path / "dump.rdb"), lambda: itertools.repeat(b""), done.append)
        # child.kill() would remove the file a second time if the child is slow to die.
        os.kill(child.pid, signal.SIGKILL)
        run_until(world, lambda: bool(done))
    assert events == ["fork", "rdb-unlink-temp-file"]


@pytest.mark.slow
def test_clients_have_their_real_descriptors_and_listeners(start: Start) -> None:
    with tempfile.TemporaryDirectory() as folder:  # The path of a Unix socket must be short.
        process, client = ready(start, "--unixsocket", f"{folder}/socket")
        assert redis.Redis(unix_socket_path=f"{folder}/socket").client_info()["flags"] == "U"
        assert client.info("server")["listener1"] == {"name": "unix", "bind": f"{folder}/socket"}
    line = client.client_info()
    ports = {
        each.fd: each.raddr.port
        for each in psutil.Process(process.process.pid).net_connections()
        if each.raddr
    }
    assert line["addr"].endswith(f":{ports[int(line['fd'])]}")
