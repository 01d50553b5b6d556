"""Tests full disks and read-only directories, on Starling and on redis-server.

Existing data must survive, the log must give the reason, and the server must recover when the disk does. A
file size limit simulates the full disk: it needs no privileges and can be lifted at runtime.
"""

from __future__ import annotations

import os
import resource
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
import redis
from redis.exceptions import RedisError, ResponseError

from starling.tools.lib.local.ports import free_port
from tests.support import connecting
from tests.support.process import client_of
from tests.support.server_process import KINDS, STARLING, Launch, command_of
from tests.support.waiting import until

pytestmark = pytest.mark.e2e
PADDING = "x" * 100
LARGE = "0123456789" * 10_000
NO_LIMIT = resource.RLIM_INFINITY
SETPRIV = shutil.which("setpriv")


class Server:
    """A Starling or redis-server process, which starts anew on the files in `data`."""

    def __init__(self, launch: Launch, kind: str, data: Path) -> None:
        self._launch, self.data = partial(launch, kind, "--dir", str(data), "--rdbcompression", "no"), data
        # Like Python, redis-server must ignore SIGXFSZ, to get a write error instead of the signal.
        ignoring = [] if kind == STARLING else ["sh", "-c", 'trap "" XFSZ; exec "$@"', "sh"]
        self.command = [*ignoring, *command_of(kind)]

    def start(self, *args: str) -> redis.Redis:
        port = free_port()
        self.node = self._launch(*connecting.server_args(port), *args, command=self.command, wait=False)
        self.node.wait_for_log("Ready to accept connections")
        self.client = client_of(port)
        return self.client

    def limit(self, file_bytes: int) -> None:
        """Limits the size of every file that the server writes."""
        if not hasattr(resource, "prlimit"):
            pytest.skip("only Linux can change the limits of another process")
        resource.prlimit(self.node.process.pid, resource.RLIMIT_FSIZE, (file_bytes, NO_LIMIT))

    def status(self, name: str) -> object:
        """Returns a field of INFO persistence."""
        return self.client.info("persistence")[name]

    def wait_for(self, name: str, value: object) -> None:
        """Waits until a field of INFO persistence has this value."""
        until(f"{name} to be {value}", lambda: self.status(name) == value)


@pytest.fixture(params=KINDS)
def server(request, launch, tmp_path_factory) -> Server:
    return Server(launch, request.param, tmp_path_factory.mktemp("data"))


APPENDING = ("--appendonly", "yes", "--save", "")


def fill(client: redis.Redis) -> int:
    """Writes until the disk is full, and returns the number of acknowledged writes.

    That number can be large, because the server buffers writes in memory during an fsync.
    """
    for number in range(200_000):
        try:
            client.rpush("list", f"{number}:{PADDING}")
        except RedisError:
            return number
    raise AssertionError("the disk is not full")


def test_a_full_disk_refuses_writes_until_space_is_freed(server: Server) -> None:
    client = server.start(*APPENDING)
    server.limit(5000)
    written = fill(client)
    with pytest.raises(ResponseError, match="MISCONF Errors writing to the AOF file"):
        client.rpush("list", "no")
    assert client.llen("list") == written
    assert server.status("aof_last_write_status") == "err"
    server.limit(NO_LIMIT)
    server.wait_for("aof_last_write_status", "ok")
    assert client.rpush("list", "again") == written + 1
    assert "AOF write error looks solved, Redis can write again." in server.node.log
    server.wait_for("aof_buffer_length", 0)
    server.node.kill()
    assert server.start(*APPENDING).llen("list") == written + 1


def test_appendfsync_always_answers_every_client_of_a_full_disk(launch, tmp_path) -> None:
    """Redis exits instead."""
    server = Server(launch, STARLING, tmp_path)
    client = server.start("--appendonly", "yes", "--appendfsync", "always")
    client.set("other", "stored")
    server.limit(50_000)

    def push(name: str) -> list[object]:
        replies: list[object] = []
        while not any(isinstance(each, ResponseError) for each in replies[-4:]):
            pipeline = client.pipeline(transaction=False)
            for _ in range(4):
                pipeline.rpush(name, PADDING)
            replies += pipeline.execute(raise_on_error=False)
        return replies

    with ThreadPoolExecutor(8) as pool:
        replies = dict(zip("abcdefgh", pool.map(push, "abcdefgh"), strict=True))
    assert any("could not be stored" in str(each[-1]) for each in replies.values())
    assert client.get("other") == "stored"
    server.node.kill()
    client = server.start("--appendonly", "yes")
    for name, each in replies.items():
        assert client.llen(name) == sum(isinstance(reply, int) for reply in each)


def test_a_snapshot_on_a_full_disk_keeps_the_old_one(server: Server) -> None:
    client = server.start("--save", "3600 1000000")
    client.set("a", "old")
    client.save()
    before = (server.data / "dump.rdb").read_bytes()
    client.set("a", LARGE)
    server.limit(20_000)
    with pytest.raises(ResponseError):
        client.save()
    client.bgsave()
    server.wait_for("rdb_bgsave_in_progress", 0)
    assert server.status("rdb_last_bgsave_status") == "err"
    with pytest.raises(ResponseError, match="MISCONF Redis is configured to save RDB snapshots"):
        client.set("a", "no")
    assert client.get("a") == LARGE
    assert "Background saving error" in server.node.log
    assert "File too large" in server.node.log
    assert {each.name: each.read_bytes() for each in server.data.iterdir()} == {"dump.rdb": before}
    server.limit(NO_LIMIT)
    client.save()
    server.wait_for("rdb_last_bgsave_status", "ok")
    server.node.kill()
    assert server.start("--save", "").get("a") == LARGE


def test_a_rewrite_on_a_full_disk_keeps_the_old_files(server: Server) -> None:
    client = server.start(*APPENDING)
    client.set("a", LARGE)
    server.limit(50_000)
    client.bgrewriteaof()
    server.wait_for("aof_last_bgrewrite_status", "err")
    server.limit(NO_LIMIT)
    assert client.set("b", "goes on") is True
    server.wait_for("aof_buffer_length", 0)
    names = {each.name for each in (server.data / "appendonlydir").iterdir() if ".synced" not in each.name}
    names.discard("appendonly.aof.2.incr.aof")  # Only Redis goes on in a new file.
    assert names == {"appendonly.aof.1.base.rdb", "appendonly.aof.manifest", "appendonly.aof.1.incr.aof"}
    assert "Background AOF rewrite terminated" in server.node.log
    server.node.kill()
    client = server.start(*APPENDING)
    assert (client.get("a"), client.get("b")) == (LARGE, "goes on")


def test_the_server_keeps_working_after_a_failed_shutdown(server: Server) -> None:
    extra_args = ("--appendonly", "yes", "--save", "3600 1000", "--stop-writes-on-bgsave-error", "no")
    client = server.start(*extra_args)
    (server.data / "dump.rdb").mkdir()  # A file cannot be renamed over a directory.
    client.set("a", "before")
    for _ in range(2):
        with pytest.raises(ResponseError, match="Errors trying to SHUTDOWN"):
            client.shutdown()
    server.node.process.send_signal(signal.SIGTERM)
    until("the log message", lambda: server.node.log.count("can't exit.") == 3)
    client.set("b", "after")
    server.wait_for("aof_buffer_length", 0)
    server.node.kill()
    (server.data / "dump.rdb").rmdir()
    client = server.start(*extra_args)
    assert (client.get("a"), client.get("b")) == ("before", "after")


def test_a_rewrite_recovers_from_a_full_aof(server: Server) -> None:
    client = server.start(*APPENDING)
    client.set("a", "before")
    server.limit(5000)
    written = 0
    with pytest.raises(ResponseError, match="MISCONF Errors writing to the AOF file"):
        while True:
            client.set("number", f"{written}:{PADDING}")
            written += 1
    client.bgrewriteaof()
    server.wait_for("aof_last_write_status", "ok")
    assert "AOF write error looks solved, Redis can write again." in server.node.log
    client.set("b", "after")
    server.wait_for("aof_rewrite_in_progress", 0)
    assert server.status("aof_last_bgrewrite_status") == "ok"
    server.wait_for("aof_buffer_length", 0)
    server.node.kill()
    client = server.start(*APPENDING)
    assert client.mget("a", "b", "number") == ["before", "after", f"{written - 1}:{PADDING}"]


@pytest.fixture
def unprivileged(server: Server) -> Server:
    """A server that is subject to file permissions, even when the tests run as root."""
    if os.geteuid() == 0:
        bounded = [str(SETPRIV), "--inh-caps=-all", "--bounding-set=-all"]
        if SETPRIV is None or subprocess.run([*bounded, "true"], capture_output=True, check=False).returncode:
            pytest.skip("root may write anywhere, and cannot be kept from it here")
        server.command = [*bounded, *server.command]
    return server


@pytest.mark.portable
def test_a_read_only_directory_fails_saves_and_keeps_the_old_file(unprivileged: Server) -> None:
    server = unprivileged
    client = server.start("--save", "3600 1000000")
    client.set("a", "old")
    client.save()
    before = (server.data / "dump.rdb").read_bytes()
    client.set("a", "new")
    server.data.chmod(0o555)
    with pytest.raises(ResponseError):
        client.save()
    client.bgsave()
    server.wait_for("rdb_bgsave_in_progress", 0)
    assert server.status("rdb_last_bgsave_status") == "err"
    with pytest.raises(ResponseError):
        client.config_set("appendonly", "yes")
    assert "Permission denied" in server.node.log
    assert {each.name: each.read_bytes() for each in server.data.iterdir()} == {"dump.rdb": before}
    server.data.chmod(0o755)
    client.save()
    server.node.kill()
    assert server.start("--save", "").get("a") == "new"


def test_a_read_only_directory_stops_the_start_with_an_aof(unprivileged: Server) -> None:
    unprivileged.data.chmod(0o555)
    with pytest.raises(AssertionError, match="Permission denied"):
        unprivileged.start(*APPENDING)
    unprivileged.data.chmod(0o755)
