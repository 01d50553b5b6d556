"""Tests who can join a cluster with a password while it is upgraded from release 2.0, and afterwards."""

from __future__ import annotations

import re
import shutil
from hashlib import sha256

import pytest
from redis import RedisError

from starling.tools.lib.client.connection import info
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.tls import tls_files
from tests.e2e.mixed import MixedCluster, MixedUnshardedCluster
from tests.support import releases
from tests.support.server_process import STARLING, command_of
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

PASSWORD = "requirepass pw\n"
HASH = f"user default on #{sha256(b'pw').hexdigest()} ~* &* +@all\n"
UPGRADED = "No member runs release 2.0 any more"


class Nodes:
    """Starts nodes with a plain client port, so that only the bus has TLS."""

    def __init__(self, launch, folder, tls):
        self._launch, self._files = launch, tls and tls_files(folder)
        self.weakest = "" if tls else HASH
        """The configuration that was enough to join in release 2.0."""

    def start(self, config=PASSWORD, *, is_old=False):
        port = free_port()
        lines = {"cluster-enabled": "yes", "cluster-node-timeout": 3000, "cluster-port": port}
        if self._files:
            unused = ("port", "tls-port", "tls-replication")
            lines |= {name: value for name, value in self._files.options(0).items() if name not in unused}
            lines["tls-port"] = free_port()
        config += "".join(f"{name} {value}\n" for name, value in lines.items())
        node = self._launch(STARLING, config=config, command=is_old and releases.node_command())
        node.bus_port = port
        node.do("AUTH", "pw")
        return node

    def old_cluster(self):
        first, *others = members = [self.start(is_old=True) for _ in range(3)]
        first.ok("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        for node in others:
            meet(node, first)
        wait_until_whole(members)
        return members


@pytest.fixture(params=["plain", "tls"])
def nodes(launch, tmp_path, request):
    return Nodes(launch, tmp_path, request.param == "tls")


def meet(node, other):
    node.ok("CLUSTER", "MEET", HOST, other.port, other.bus_port)


def restart(node, *, is_old=False):
    node.shutdown()
    node.command = releases.node_command() if is_old else command_of(STARLING)
    node.start()
    node.do("AUTH", "pw")


def wait_until_whole(members):
    def is_whole(node):
        lines = node.do("CLUSTER", "NODES").decode().splitlines()[1:-1]
        heard = [each for each in lines if " connected" in each and not re.search("fail|handshake", each)]
        return len(heard) == len(lines) == len(members)

    until("all members to be connected", lambda: all(map(is_whole, members)))


def assert_refused(outsider, member):
    """The member logs a bus address only when it refuses it."""
    until("the refusal", lambda: f"{HOST}:{outsider.bus_port}" in member.log)
    assert f"@{outsider.bus_port}".encode() not in re.sub(
        rb".*handshake.*", b"", member.do("CLUSTER", "NODES")
    )
    outsider.kill()


def test_claiming_to_run_release_2_0_admits_no_node_once_all_are_upgraded(nodes):
    first, second, third = members = nodes.old_cluster()
    for node, is_old in ((first, False), (second, False), (second, True), (second, False)):
        restart(node, is_old=is_old)
        wait_until_whole(members)
    meet(outsider := nodes.start(nodes.weakest, is_old=True), first)
    assert_refused(outsider, first)
    assert UPGRADED not in first.log

    restart(third)
    until("the end of the upgrade", lambda: all(UPGRADED in node.log for node in members))
    third.shutdown()
    restart(first)
    meet(first, outsider := nodes.start(nodes.weakest, is_old=True))
    assert_refused(outsider, first)

    # It has the id of a member that is down, but not that member's key.
    (impostor := nodes.start(nodes.weakest, is_old=True)).shutdown()
    shutil.copy(third.folder / "nodes.conf", impostor.folder)
    impostor.start()
    assert_refused(impostor, first)
    third.start()
    third.do("AUTH", "pw")
    wait_until_whole(members)


def test_a_new_node_accepts_release_2_0_only_at_a_seed_by_its_own_meet_or_through_an_upgraded_member(nodes):
    members = nodes.old_cluster()
    meet(members[0], new := nodes.start())
    new.wait_for_log("send CLUSTER MEET to this node")
    meet(new, members[0])
    wait_until_whole(members := [*members, new])
    meet(new, later := nodes.start())
    wait_until_whole(members := [*members, later])
    restart(later)
    wait_until_whole(members)


@pytest.mark.parametrize("tls", [False, True], ids=["plain", "tls"])
@pytest.mark.release
def test_nodes_without_disks_keep_their_data_through_a_rolling_upgrade(tmp_path, monkeypatch, tls):
    monkeypatch.setenv("REDISCLI_AUTH", "pw")
    with MixedUnshardedCluster(tmp_path / "cluster", tls=tls, requirepass="pw", appendonly="no") as cluster:
        primary, _ = cluster.wait_for_roles()
        cluster.client(primary).call("SET", "key", "kept")
        for port in cluster.remaining():
            cluster.terminate(port)
            folder = cluster.node_dir(port).folder
            for file in (*folder.glob("nodes.conf*"), *folder.glob("*.rdb")):
                file.unlink()
            cluster.upgraded.add(port)
            cluster.restart(port)
            until("it to join", lambda port=port: cluster.info(port)["cluster_known_nodes"] != "1")
            cluster.starling("status", f"{HOST}:{port}", "--wait", "--timeout", "180")
        assert cluster.plain_call(primary, "GET", "key") == b"kept"


def test_add_node_joins_a_cluster_of_2_0_that_has_a_password(launch, tmp_path):
    with MixedCluster(tmp_path / "cluster", replicas=0, requirepass="pw") as cluster:
        new = launch(STARLING, "--cluster-enabled", "yes", config=PASSWORD)
        assert "joined as a primary" in cluster.starling("add-node", new.address, cluster.address, "-a", "pw")


def leave_upgrade_from_1_4_unfinished(cluster):
    """Restarts a cluster of 2.0 as if a dead replica ran 1.4. Returns a live replica of another shard."""
    dead, replica = (cluster.replica_of(each).address[1] for each in cluster.primaries()[:2])
    cluster.kill(*cluster.ports)
    for port in cluster.ports:
        file = cluster.node_dir(port).folder / "nodes.conf"
        file.with_name("nodes.conf.recent").unlink(missing_ok=True)
        file.write_text(re.sub(r" (busKeys|autoAcks) \S+", "", file.read_text()))
    cluster.restart(*{*cluster.ports} - {dead})
    cluster.wait_for_state_ok()
    cluster.terminate(replica)
    cluster.upgraded.add(replica)
    cluster.restart(replica)
    return replica


def test_a_node_refuses_an_open_bus_and_can_return_to_release_2_0(tmp_path):
    with MixedCluster(tmp_path / "cluster") as cluster:
        port = leave_upgrade_from_1_4_unfinished(cluster)
        until("the advice", lambda: "Start this node with its former release again" in cluster.log(port))
        assert "open bus" in cluster.info(port)["cluster_not_ready"]
        cluster.terminate(port)
        cluster.upgraded.clear()
        cluster.restart(port)
        until("the member's return", lambda: cluster.info(port)["cluster_state"] == "ok")
        until("its link", lambda: info(cluster.client(port), "replication")["master_link_status"] == "up")
        assert not any("cluster_bus_closed" in cluster.info(each) for each in cluster.running_ports())


def test_with_a_secret_a_dead_member_of_1_4_stops_neither_the_upgrade_nor_write_acks(tmp_path):
    options = {"cluster-secret": "a-secret-of-16-characters", "real_defaults": True}
    with MixedCluster(tmp_path / "cluster", **options) as cluster:
        leave_upgrade_from_1_4_unfinished(cluster)
        ports = cluster.running_ports()
        until("auto", lambda: not any("cluster_write_acks_waits_for" in cluster.info(each) for each in ports))
        with cluster.redis() as client:
            for key in "abc":
                until("a write", lambda key=key: client.set(key, 1), despite=RedisError)
