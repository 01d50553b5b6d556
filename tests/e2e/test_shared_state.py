"""Shared users, settings and functions outlast every process of a cluster."""

import shutil
from contextlib import closing

import pytest
import redis

from starling.tools.lib.client.connection import Access, Client
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import read_status
from starling.tools.lib.local.ports import free_port
from tests.cluster.node.shared.cluster import library
from tests.support.waiting import until

HOST = "127.0.0.1"
TIMEOUT_S = 180


class Nodes:
    """Every node starts without requirepass, with the user `old` and another maxmemory."""

    def __init__(self, start, folder, count):
        first = free_port(2 * count)
        self.ports = list(range(first, first + count))
        self.is_sharded = count > 3
        self.password = None
        self._start, self._folder, self._processes = start, folder, {}

    def start(self, *ports):
        for port in ports:
            unsharded = f"--cluster-unsharded yes --standalone-port {port + len(self.ports)}"
            arguments = (
                f"--port {port} --bind {HOST} --cluster-enabled yes --protected-mode no --maxmemory 1gb "
                "--cluster-settle-ms 200 --cluster-node-timeout 3000 --user old on >pw +@all "
                f"{'--cluster-shards 3' if self.is_sharded else unsharded} --cluster-seeds"
            )
            folder = self._folder / str(port)
            folder.mkdir(exist_ok=True)
            seeds = (f"{HOST}:{seed}" for seed in self.ports)
            login = ("--masterauth", self.password) if self.password and not any(folder.iterdir()) else ()
            self._processes[port] = self._start(*arguments.split(), *seeds, *login, folder=folder)

    def kill(self, *ports, wipes=False):
        for port in ports:
            self._processes.pop(port).kill()
            if wipes:
                shutil.rmtree(self._folder / str(port))

    def call(self, port, *args, **login):
        login = {"password": self.password} | login
        with redis.Redis(HOST, port, socket_timeout=60, retry=None, protocol=2, **login) as client:
            return client.execute_command(*args)

    def share(self, port, *args):
        """Repeats a change until it is confirmed, because the node that is down may have been coordinator."""
        is_plain = not self.is_sharded and args[0] != "FUNCTION"
        request = (port + len(self.ports), *args) if is_plain else (port, "CLUSTER", "SHARED", *args)
        self.eventually(f"{args[:2]}", lambda: self.call(*request) is not None)

    def eventually(self, what, holds):
        return until(what, holds, TIMEOUT_S, pause_s=0.25, despite=(redis.RedisError, AdminError))

    def with_role(self, role):
        return [port for port in self._processes if self.call(port, "ROLE")[0] == role]

    def settle(self):
        def is_settled(port):
            with closing(
                Client((HOST, port), Access(login=(self.password,) if self.password else ()))
            ) as client:
                is_stable = read_status(client).is_stable
            info = self.call(port, "INFO", "replication")
            return is_stable and (info["connected_slaves"] or info.get("master_link_status") == "up")

        self.eventually("a stable cluster", lambda: all(map(is_settled, self.ports)))

    def promote(self, port):
        if self.call(port, "ROLE")[0] == b"master":
            return True
        self.call(port, "CLUSTER", "FAILOVER")
        return until("the promotion", lambda: self.call(port, "ROLE")[0] == b"master", 10, pause_s=0.1)

    def replace(self, replicas):
        """The replicas of an unsharded cluster vote, so they go one by one."""
        for ports in [replicas] if self.is_sharded else [[port] for port in replicas]:
            self.kill(*ports, wipes=True)
            self.start(*ports)
            self.settle()
            self.assert_changes_hold(*ports)

    def assert_changes_hold(self, *ports):
        """Asks as soon as a node answers. Only the library may come later, with a replica's data."""
        for port in ports:

            def accepts(port=port, **login):
                try:
                    return [self.call(port, "ACL", "WHOAMI", **login)]
                except redis.AuthenticationError:
                    return [None]

            assert self.eventually("a reply", lambda: accepts(username="old", password="pw")) == [None]
            assert self.eventually("a reply", lambda: accepts(password=None)) == [None]
            assert self.eventually("a reply", lambda: accepts(username="app", password="pw")) == [b"app"]
            assert self.call(port, "CONFIG", "GET", "maxmemory") == [b"maxmemory", b"%d" % (2 << 30)]
            self.eventually("the library", lambda port=port: self.call(port, "FUNCTION", "LIST"))


@pytest.mark.parametrize("count", [3, 6], ids=["unsharded", "sharded"])
@pytest.mark.ci_cases(1)
def test_changes_outlast_a_failover_a_restart_and_every_original_node(start, tmp_path, count):
    nodes = Nodes(start, tmp_path, count)
    nodes.start(*nodes.ports)
    nodes.settle()
    down, entry = nodes.with_role(b"slave")[:2]
    nodes.share(entry, "CONFIG", "SET", "maxmemory", "2gb")
    nodes.kill(down)
    nodes.share(entry, "ACL", "SETUSER", "app", "on", ">pw", "~app:*", "+@all", "-@dangerous")
    nodes.share(entry, "FUNCTION", "LOAD", "REPLACE", library(1))
    nodes.share(entry, "ACL", "DELUSER", "old")
    nodes.share(entry, "CONFIG", "SET", "requirepass", "secret1")
    nodes.password = "secret1"
    nodes.start(down)
    nodes.assert_changes_hold(down, *nodes.ports)
    nodes.settle()

    primaries = nodes.with_role(b"master")
    nodes.kill(primaries[0])
    promoted = nodes.eventually("a failover", lambda: set(nodes.with_role(b"master")) - set(primaries))
    nodes.assert_changes_hold(*promoted)

    nodes.kill(*set(nodes.ports) - {primaries[0]})
    nodes.start(*nodes.ports)
    nodes.assert_changes_hold(*nodes.ports)
    nodes.settle()

    replicas, primaries = nodes.with_role(b"slave"), nodes.with_role(b"master")
    nodes.replace(replicas)
    for port in replicas[: len(primaries)]:
        nodes.eventually("a hand-over", lambda port=port: nodes.promote(port))
    nodes.settle()
    nodes.replace(primaries)
    for port in nodes.with_role(b"master"):
        assert nodes.eventually("a call", lambda port=port: nodes.call(port, "FCALL", "f", 0)) == 1
