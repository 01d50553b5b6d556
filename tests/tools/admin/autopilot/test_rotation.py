"""Runs `starling rotate-password` against simulated nodes."""

from hashlib import sha256

import pytest

from starling.protocol.gossip.envelope import KEYED_LINK
from starling.tools.sim.nodes.cluster import PORT, SimCluster, SimHost
from starling.tools.sim.nodes.network import Network, SimLink
from tests.cluster.node.replication.shard import Shard
from tests.support.managed import stable_cluster
from tests.tools.admin.autopilot.addresses import FIRST

pytestmark = pytest.mark.slow

OLD, NEW = "the-old-password", "the-new-password"


@pytest.fixture
def rotate(tmp_path):
    (tmp_path / "new").write_text(NEW + "\r\n")
    return f"rotate-password {FIRST} -a {OLD} --new-password-file {tmp_path}/new"


def accepted(cluster):
    return {
        tuple(each for each in (OLD, NEW) if host.call("AUTH", each) == b"OK") for host in cluster.alive()
    }


def test_without_shared_state_replicas_get_the_new_password_too(starling, rotate):
    cluster = Shard()
    assert "has no password" in starling(cluster, rotate).err
    for host in cluster.hosts:
        host.call("CONFIG", "SET", "requirepass", OLD, "masterauth", OLD)
    for suffix, error in (
        (" --retire", "add it first"),
        (" app", "has no user app"),
        ("x", "must be readable"),
    ):
        assert error in starling(cluster, rotate + suffix).err
    assert accepted(cluster) == {(OLD,)}
    assert "WARNING" not in starling(cluster, rotate).out
    assert accepted(cluster) == {(OLD, NEW)}
    assert {host.node.options.masterauth for host in cluster.hosts} == {NEW}
    starling(cluster, f"{rotate} --retire", code=0)
    assert accepted(cluster) == {(NEW,)}
    cluster.replica.crash()
    assert "all nodes must be up" in starling(cluster, rotate.replace(OLD, NEW)).err


@pytest.fixture
def bus(monkeypatch):
    """Collects all that nodes send, except on client connections."""
    sent, write, send_datagram = bytearray(), SimLink.write, Network.send_datagram

    def record_write(link, data):
        if PORT not in (link.local_address[1], link.peer_address[1]):
            sent.extend(data)
        write(link, data)

    def record_datagram(network, data, *addresses):
        sent.extend(data)
        send_datagram(network, data, *addresses)

    monkeypatch.setattr(SimLink, "write", record_write)
    monkeypatch.setattr(Network, "send_datagram", record_datagram)
    return sent


def test_blank_nodes_join_and_get_slots_afterwards_and_the_bus_shows_no_secret(starling, rotate, bus):
    seeds = " ".join(f"10.0.0.{number}:{PORT}" for number in (1, 2, 3))
    cluster = SimCluster(
        1, 6, cluster_seeds=seeds, cluster_shards="3", cluster_replicas="1", cluster_write_acks="1"
    )
    for line in (
        f"status {FIRST} --wait",
        f"config set {FIRST} requirepass {OLD}",
        rotate,
        f"{rotate} --retire",
    ):
        assert starling(cluster, line).code == 0, line
    cluster.hosts += [SimHost(cluster, f"10.0.0.{number}", {"requirepass": NEW}) for number in (7, 8)]
    added = [host.node for host in cluster.hosts[-2:]]
    starling(cluster, f"scale {FIRST} -a {NEW} --shards 4 --wait", code=0)
    assert all(node.core.me.owned or node.server.replica_side.link_up for node in added)
    assert accepted(cluster) == {(NEW,)}
    digest, member_secrets = sha256(NEW.encode()), added[0].server.users.member.request[2].split(b":")
    secrets = [OLD.encode(), NEW.encode(), digest.digest(), digest.hexdigest().encode(), *member_secrets]
    assert KEYED_LINK in bus
    assert [each for each in secrets if each in bus] == []


@pytest.mark.parametrize("own", ["", NEW])
def test_add_node_gives_a_blank_node_the_shared_password(starling, own):
    cluster = stable_cluster(3)
    starling(cluster, f"acl setuser {FIRST} default >{NEW}", code=0)
    cluster.hosts.append(SimHost(cluster, "10.0.0.4", {"cluster_seeds": "", "requirepass": own}))
    starling(cluster, f"add-node 10.0.0.4:{PORT} {FIRST} -a {NEW}", code=0)
    assert accepted(cluster) == {(NEW,)}
