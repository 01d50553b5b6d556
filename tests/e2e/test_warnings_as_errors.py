"""Runs nodes and tools with PYTHONWARNINGS=error, as many test suites do."""

import os
import subprocess

import psutil
import pytest
from redis import RedisCluster

from starling.tools.lib.local.ports import free_port
from tests.support.process import CLI, ready
from tests.support.waiting import until

pytestmark = pytest.mark.e2e
STRICT = {"PYTHONWARNINGS": "error"}


@pytest.mark.parametrize("diskless", ["yes", "no"])
def test_every_fork_works_and_is_reaped(start, tmp_path, diskless):
    options = "--repl-diskless-sync", diskless, "--repl-diskless-sync-delay", "0"
    node, client = ready(start, *options, real_defaults=True, environment=STRICT)
    client.set("key", "value")  # The fsync starts a thread, which is what Python warns about.
    assert psutil.Process(node.process.pid).num_threads() > 1

    client.bgsave()
    node.wait_for("Background saving terminated with success")
    client.bgrewriteaof()
    node.wait_for("Background AOF rewrite finished successfully")
    primary = "--replicaof", "127.0.0.1", str(client.get_connection_kwargs()["port"])
    other, replica = ready(
        start, *primary, folder=tmp_path / "replica", real_defaults=True, environment=STRICT
    )
    until("the full sync", lambda: replica.info()["master_link_status"] == "up")
    assert replica.get("key") == "value"

    for each in other, node:
        until("the children to be reaped", lambda each=each: not psutil.Process(each.process.pid).children())
        each.terminate()
        code, log = each.end()
        assert code == 0 and "Warning: " not in log.replace("Warning: no config file", ""), log


def test_the_tools_work_and_print_no_warning(tmp_path):
    def starling(line):
        command = [*CLI, *line.split()]
        done = subprocess.run(command, cwd=tmp_path, env=os.environ | STRICT, capture_output=True, text=True)
        assert done.returncode == 0 and "Warning: " not in done.stderr, (line, done.stdout, done.stderr)
        return done.stdout

    port = free_port(3)
    entry = f"127.0.0.1:{port}"
    try:
        starling(f"up --detach --port {port} --primaries 3 --replicas 0")
        with RedisCluster("127.0.0.1", port) as client:
            client.set("key", "value")
        starling(f"backup {entry} backup")
        starling(f"call {entry} FLUSHALL")
        starling(f"restore {entry} backup --yes")
        assert "key" in starling(f"call {entry} RANDOMKEY")
        starling(f"check {entry} --data")
        for subcommand in "status", "events", "info", "hot":
            starling(f"{subcommand} {entry}")
    finally:
        starling("down")
    for log in tmp_path.rglob("*.log"):
        assert "Traceback" not in log.read_text()
