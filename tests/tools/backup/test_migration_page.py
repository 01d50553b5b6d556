"""Runs the commands of docs/migration.md as they are written, with free ports in place of the page's.

They run against Valkey 9.1. STARLING_MIGRATION_PEERS lists other peers, such as "redis-7.0 redis-8.8".
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from starling.testing import Cluster
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND
from starling.tools.lib.nodes.slots import even_shares
from starling.tools.lib.nodes.topology import cluster_info
from tests.conftest import real_server
from tests.support.peers import peer_program
from tests.support.waiting import until
from tests.tools.backup.helpers import TIMEOUT_S, assert_equal, commands, connect, contents, field, fill

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("backup_migration")]

PAGE = Path(__file__).parents[3] / "docs" / "migration.md"
PEERS = os.environ.get("STARLING_MIGRATION_PEERS", "valkey-9.1").split()
OLD, NEW = (6000, 6001, 6002), (7000, 7001, 7002)


def lines_of(heading):
    section = PAGE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return iter(re.findall(r"^ *((?:starling|redis-cli) .*?)(?: +#.*)?$", section, re.MULTILINE))


class Shell:
    """Runs the page's commands. Ports are given as on the page."""

    def __init__(self, peer, folder, stack, starling, start):
        self._program = real_server() if peer == "redis-7.0" else peer_program(peer)
        self._folder, self._stack, self._starling = folder, stack, starling
        self._has_field_ttls = peer not in ("redis-7.0", "redis-7.2")
        self._ports = {port: free_port() for port in (*OLD, *NEW, 6379, 6380)}
        self._start_process = start

    def client(self, port):
        return self._stack.enter_context(closing(connect(self._ports[port])))

    def contents(self, *ports):
        return contents(*map(self._ports.get, ports))

    def fill(self, *ports):
        fill([*map(self._ports.get, ports)], commands(60, field_ttls=self._has_field_ttls))
        return self.contents(*ports)

    def run(self, line):
        port = int(re.search(r"\b[67]\d{3}\b", line)[0])
        args = shlex.split(re.sub(r"\b[67]\d{3}\b", lambda found: str(self._ports[int(found[0])]), line))
        if args[0] == "redis-cli":
            reply = subprocess.run(args, capture_output=True, text=True, check=True).stdout
            assert not reply.startswith("ERR"), reply
            return reply
        if args[0] == "redis-server":
            return self._start(port, [self._program, *args[1:], "--repl-diskless-sync-delay", "0"])
        return (
            self._start(port, [*NODE_COMMAND, *args[2:]]) if args[1] == "node" else self._starling(*args[1:])
        )

    def likewise(self, line):
        """Runs a command for each of the three shards."""
        for index in range(3):
            self.run(re.sub(r"\b[67]000\b", lambda found, index=index: str(int(found[0]) + index), line))

    def _start(self, port, args):
        folder = self._folder / str(port)
        self._start_process("--bind", "127.0.0.1", command=args, folder=folder)
        self.wait(port, lambda client: client.call("PING"))

    def wait(self, port, holds):
        client = self.client(port)
        until(f"the server on port {port}", lambda: holds(client), TIMEOUT_S, despite=AdminError)

    def old_cluster(self):
        self.likewise("redis-server --port 6000 --cluster-enabled yes --save ''")
        for port, (first, last) in zip(OLD, even_shares(3), strict=True):
            self.run(f"redis-cli -p {port} CLUSTER ADDSLOTSRANGE {first} {last}")
            self.run(f"redis-cli -p {port} CLUSTER MEET 127.0.0.1 6000")

    def wait_ok(self, ports):
        for port in ports:
            self.wait(port, lambda client: cluster_info(client)["cluster_state"] == "ok")


def has(name, value):
    return lambda client: field(client, "replication", name) == value


@pytest.fixture(params=PEERS)
def shell(request, tmp_path, starling, start, monkeypatch):
    real_server()  # for redis-cli
    monkeypatch.chdir(tmp_path)
    with ExitStack() as stack:
        yield Shell(request.param, tmp_path, stack, starling, start)


def test_replication_of_a_standalone_server_and_back(shell):
    start, info, switch, role, switch_back = lines_of("Replication of a standalone server")
    shell.run("redis-server --port 6379 --save ''")
    expected = shell.fill(6379)
    shell.run(start)
    until("the sync", lambda: "master_link_status:up" in shell.run(info), TIMEOUT_S)
    shell.wait(6379, lambda client: "state=online" in field(client, "replication", "slave0"))
    shell.run(switch)
    until("the switch", lambda: shell.run(role).startswith("master"), TIMEOUT_S)
    assert_equal(shell.contents(6380), expected)
    shell.wait(6379, has("master_link_status", "up"))
    assert shell.run("redis-cli -p 6379 SET key late").startswith("READONLY")
    shell.run("redis-cli -p 6380 SET key new")
    shell.run(switch_back)
    shell.wait(6379, has("role", "master"))
    assert_equal(shell.contents(6379), expected | {b"key": [b"string", b"new", -1]})
    assert field(shell.client(6380), "stats", "sync_full") == "0"


def test_the_procedures_for_a_cluster(shell):
    shell.old_cluster()
    shell.likewise("starling node --port 7000 --cluster-enabled yes --save ''")
    shell.run("starling create 127.0.0.1:7000 127.0.0.1:7001 127.0.0.1:7002 --yes")
    shell.wait_ok(OLD + NEW)
    expected = shell.fill(*OLD)
    fence, backup, restore = lines_of("Backup and restore")
    shell.run(fence)
    for key in ("a", "b", "c"):  # One for each shard.
        assert "NOREPLICAS" in shell.run(f"redis-cli -c -p 6000 SET {key} late")
    shell.run(backup)
    assert "Restored and verified 60 keys" in shell.run(restore)
    assert_equal(shell.contents(*NEW), expected)

    shell.run("starling config set 127.0.0.1:6000 min-replicas-to-write 0")
    shell.likewise("redis-cli -p 6000 FLUSHALL")
    for line in lines_of("Moving back"):
        shell.run(line)
    assert_equal(shell.contents(*OLD), expected)


def test_an_unsharded_cluster_refuses_writes_throughout_its_move(starling, tmp_path, monkeypatch):
    def run(line):
        addresses = {"127.0.0.1:6000": old.entry().port, "127.0.0.1:7000": new.entry().port}
        starling(*(f"127.0.0.1:{addresses[arg]}" if arg in addresses else arg for arg in line.split()[1:]))

    def refuses_writes(node):
        with pytest.raises(AdminError) as refusal:
            node.admin.call("SET", "key", "late")
        return "NOREPLICAS" in str(refusal.value)

    monkeypatch.chdir(tmp_path)
    fence, backup, restore = lines_of("Backup and restore")
    # Write acks would answer NOREPLICAS too.
    options = {"write_acks": 0, "node_timeout_ms": 3000}
    with (
        Cluster(unsharded=True, replicas=2, appendonly=True, **options) as old,
        Cluster(replicas=0, **options) as new,
    ):
        primary = old.primary()
        assert primary.admin.call_all([("SET", "key", "early"), ("WAIT", 2, 0)])[1] == 2
        run(fence)
        run(backup)
        primary.kill()
        until("a successor", lambda: any(refuses_writes(node) for node in old.nodes if node.is_running))
        for node in old.nodes:
            node.end()
        for node in old.nodes:
            node.start()
        until("a primary after the restart", lambda: any(map(refuses_writes, old.nodes)))
        run(f"{restore} --with-settings")
        assert new.client().set("key", "new", get=True) == b"early"
