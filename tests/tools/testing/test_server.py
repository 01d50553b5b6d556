"""Tests `Server`, and `Cluster` without a folder, as a Python program uses them."""

from __future__ import annotations

import gc
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import psutil
import pytest
import redis

from starling.testing import AdminError, Cluster, Server
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import start
from starling.tools.testing import server as module
from tests.support.manual import code_blocks, section

pytest_plugins = ["pytester"]
pytestmark = pytest.mark.e2e

(PROGRAM,) = code_blocks(section("testing.md", "Inside a Python program"), "python")


@pytest.fixture
def temporary(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The folder in which this process and its children create temporary folders."""
    folder = tmp_path / "temporary files"
    folder.mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    return folder


def leftovers(temporary: Path) -> str:
    """Lists the folders in `temporary`, and the processes that were started for one."""
    found = [path.name for path in temporary.iterdir() if path.is_dir()]
    for process in psutil.process_iter():
        with suppress(psutil.Error, FileNotFoundError):
            line = " ".join(process.cmdline())
            is_node = str(temporary) in process.cwd() and "fork_server" not in line
            if is_node or str(temporary) in line:
                found.append(line)
    return ", ".join(found)


def test_the_program_in_the_docs_runs_and_leaves_nothing(temporary: Path) -> None:
    done = subprocess.run([sys.executable, "-W", "error", "-c", PROGRAM], capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    assert re.fullmatch(r"(redis://127\.0\.0\.1:\d+\n){2}", done.stdout)
    assert not leftovers(temporary)


def test_the_fixture_gives_each_test_and_worker_its_own_node(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("""import pytest

@pytest.mark.parametrize("number", range(3))
def test_empty(starling_server, number):
    assert starling_server.client().incr("visits") == 1

def test_failing(starling_server):
    raise ValueError

@pytest.mark.starling(directives={"maxmemory": "lots"})
def test_not_starting(starling_server): ...
""")
    result = pytester.runpytest_subprocess("-n", "2", "--strict-markers", "-W", "error", "-p", "no:asyncio")
    result.assert_outcomes(passed=3, failed=1, errors=1)
    result.stdout.fnmatch_lines(["could not start the server: *must be a memory value"])
    result.stdout.fnmatch_lines(["*- the log of starling_server -*", "*Ready to accept connections*"])


def test_directives_password_and_tls_take_effect(temporary: Path) -> None:
    directives = {"save": "900 1 300 10", "dbfilename": "my dump.rdb", "requirepass": "p@ss word"}
    with Server(tls=True, directives=directives, maxmemory_policy="allkeys-lru", appendonly=True) as server:
        assert server.url.startswith(f"rediss://:p%40ss%20word@127.0.0.1:{server.port}?")
        client = server.client(decode_responses=True)
        wanted = directives | {
            "maxmemory-policy": "allkeys-lru",
            "appendonly": "yes",
            "cluster-enabled": "no",
        }
        assert client.config_get(*wanted) == wanted
        assert server.client(db=3).mset({"a": 1, "b": 2})


def test_kill_pause_and_restart() -> None:
    with Server(appendonly=True, appendfsync="always") as server:
        url, client = server.url, server.client()
        client.set("key", "value")
        server.pause()
        with socket.create_connection((server.host, server.port), timeout=0.2) as connection:
            connection.sendall(b"PING\r\n")
            with pytest.raises(TimeoutError):
                connection.recv(10)
            server.resume()
            connection.settimeout(30)
            assert connection.recv(10) == b"+PONG\r\n"
        server.kill()
        assert not server.is_running
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((server.host, server.port))
        server.restart()
        assert server.url == url
        assert server.client().get("key") == b"value"


def test_a_named_folder_keeps_the_data(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for visits in (1, 2):
        with Server("my data", save="3600 1") as server:
            assert server.client().incr("visits") == visits
    assert (tmp_path / "my data" / "dump.rdb").exists()


def test_an_exception_leaves_nothing_even_of_a_paused_node(temporary: Path) -> None:
    with pytest.raises(KeyError), Server() as server:
        assert server.folder.parent == temporary
        server.pause()
        raise KeyError
    assert not leftovers(temporary)
    server.stop()


@pytest.mark.parametrize("kind", [Server, Cluster])
def test_a_node_that_cannot_start_reports_its_log(kind: Any, temporary: Path) -> None:
    with pytest.raises(AdminError, match=r"did not start: .*maxmemory.*must be a memory value"):
        kind(directives={"maxmemory": "lots"}).start()
    assert not leftovers(temporary)


def test_a_cluster_that_is_never_started_leaves_no_folder(temporary: Path) -> None:
    Cluster(tls=True)
    gc.collect()
    assert not leftovers(temporary)


def test_another_server_on_the_port_is_not_mistaken_for_ours() -> None:
    with Server() as first, pytest.raises(AdminError, match=f"port {first.port} cannot be used"):
        Server(port=first.port).start()


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ({"port": 70000}, "port must be an integer from 0 to 65535|get free ports"),
        ({"dir": "data"}, "pass `folder` instead"),
        ({"daemonize": True}, "always runs in the background"),
        ({"maxmemory": None}, "maxmemory must be a string, a number"),
        ({"server": "nope"}, "server must be an installed program"),
        ({"bind": "::1"}, "bind must include 127.0.0.1"),
        ({"directives": "appendonly yes"}, "directives must be a dict"),
    ],
)
@pytest.mark.parametrize("kind", [Server, Cluster])
def test_invalid_arguments_are_rejected(kind: type, arguments: dict[str, Any], reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        kind(**arguments)


@pytest.mark.parametrize("create", [Server, partial(Cluster, replicas=1)])
def test_a_server_and_a_cluster_take_the_same_arguments(create: Any) -> None:
    password = 'a "b" c@d/é'
    with create(password=password, maxmemory_samples=7, save=False, directives={"appendonly": True}) as it:
        assert it.client().set("key", "value")
        with redis.Redis.from_url(it.url) as client:
            found = client.config_get("requirepass", "maxmemory-samples", "save", "appendonly")
    assert found == {"requirepass": password, "maxmemory-samples": "7", "save": "", "appendonly": "yes"}


def test_a_cluster_can_be_started_again() -> None:
    cluster = Cluster(replicas=0, tls=True)
    for _ in range(2):
        with cluster:
            assert cluster.client().incr("visits") == 1


def test_a_cluster_leaves_an_earlier_one_in_its_folder_alone(tmp_path: Path) -> None:
    earlier = tmp_path / str(free_port() + 1) / "nodes.conf"
    earlier.parent.mkdir()
    earlier.write_text("of an earlier run")
    with Cluster(tmp_path, replicas=0) as cluster:
        assert cluster.client().set("key", "value")
    assert earlier.read_text() == "of an earlier run"


def test_ctrl_c_during_the_start_leaves_no_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    started = []

    def interrupted(*args: Any) -> Any:
        started.append(start(*args))
        signal.raise_signal(signal.SIGINT)
        return started[0]

    monkeypatch.setattr("starling.tools.testing.node.start", interrupted)
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores SIGINT.
    try:
        with pytest.raises(KeyboardInterrupt):
            Server(tmp_path).start()
        assert started[0].poll() is not None
    finally:
        signal.signal(signal.SIGINT, handler)
        started[0].send_signal(signal.SIGKILL)


def test_a_paused_server_saves_when_it_stops(tmp_path: Path) -> None:
    with Server(tmp_path, save="3600 1") as server:
        server.client().set("key", "value")
        server.pause()
    with Server(tmp_path, logfile="other.log") as server:
        assert server.client().get("key") == b"value"
        assert "DB loaded from disk" in server.log()


def test_use_before_the_start_and_a_second_start_are_rejected() -> None:
    server = Server()
    with pytest.raises(ValueError, match="not started"):
        server.client()
    with server:
        with pytest.raises(ValueError, match="already started"):
            server.start()
        assert server.client().ping()


def test_threads_get_their_own_nodes() -> None:
    def visit(_: int) -> tuple[int, int]:
        with Server() as server:
            return server.port, server.client().incr("visits")

    with ThreadPoolExecutor(4) as pool:
        visits = dict(pool.map(visit, range(4)))
    assert list(visits.values()) == [1] * 4


def test_a_server_starts_when_all_port_ranges_are_reserved(monkeypatch: pytest.MonkeyPatch) -> None:
    def no_port() -> int:
        raise AdminError("all port blocks are locked")

    monkeypatch.setattr(module, "free_port", no_port)
    with Server() as server, redis.Redis(port=server.port) as client:
        assert client.ping()


FORKING = """
import os, sys, time
from starling.testing import Cluster, Server

with Server() as server, Cluster(replicas=0):
    server.pause()
    if not (child := os.fork()):
        time.sleep(600)  # It holds every pipe that its parent has open.
    print(child, flush=True)
    sys.stdin.readline()
"""


@pytest.mark.parametrize("is_killed", [True, False])
def test_nothing_is_left_of_a_program_with_a_forked_child(temporary: Path, is_killed: bool) -> None:
    pipes: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", FORKING], **pipes) as program:
        child = int(program.stdout.readline())
        try:
            assert leftovers(temporary)
            if is_killed:
                program.kill()
            program.stdin.close()
            assert program.wait(60) == (-signal.SIGKILL if is_killed else 0)
            wait_until("the cleanup", lambda: leftovers(temporary), 60)
        finally:
            os.kill(child, signal.SIGKILL)


@pytest.mark.parametrize("request_", ["CONFIG SET requirepass new", "ACL SETUSER default >new"])
def test_a_server_restarts_with_the_password_that_a_test_has_set(request_):
    with Server(appendonly="yes") as server:
        server.client().execute_command(*request_.split())
        server.restart()
        assert server.client(password="new").ping()
        server.reset()
        assert server.client().ping()
