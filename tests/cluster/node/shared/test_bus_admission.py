"""Tests for who can use a cluster bus that has no cluster-secret."""

import re
from hashlib import sha256
from unittest.mock import Mock

import pytest

from starling.cluster.core.effects import Address
from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.cluster.node.shared.join_passwords import JoinPasswords
from starling.protocol.gossip.codec import encode
from starling.protocol.gossip.messages import FailureReports, Probe
from starling.tools.sim.nodes.cluster import PORT, SimHost
from tests.cluster.node.simulated import Cluster, crash_all, formed_cluster, logged, restart, start_all
from tests.support.managed import stable_cluster

pytestmark = pytest.mark.slow

FAST = {"cluster_node_timeout": "1000"}


def login(password):
    return {"requirepass": password, "masterauth": password}


def call(cluster, host, password, line):
    client = cluster.client(host.host)
    client.call("AUTH", password)
    return client.call(*line.split())


def add(cluster, **settings):
    cluster.hosts.append(SimHost(cluster, f"10.0.0.{len(cluster.hosts) + 1}", settings))
    return cluster.hosts[-1]


def meet(cluster, host, other, password=""):
    """Returns whether either node has become the other's member."""
    assert call(cluster, host, password, f"CLUSTER MEET {other.host} {PORT}") == b"OK"
    cluster.simulation.run_for(2500)
    return bool(host.core.members.get(other.node_id) or other.core.members.get(host.node_id))


def assert_whole(cluster, hosts):
    cluster.simulation.run_for(3000)
    for host in hosts:
        assert host.core.is_ok
        assert all(host.core.peers[each.node_id].reachable for each in hosts)
        assert not host.core.outbox.by_link


def with_passwords(*passwords):
    """Forms a cluster without passwords, and gives them to its nodes one after another."""
    cluster = formed_cluster(len(passwords), primaries=len(passwords), **FAST)
    cluster.run(20)
    for host, password in zip(cluster.hosts, passwords, strict=True):
        restart(host, **login(password))
        assert_whole(cluster, cluster.hosts)
    return cluster


def created(password="pw", count=3, **settings):
    """Forms a cluster as `redis-cli --cluster create` does."""
    cluster = Cluster(1, count, **FAST, **login(password), **settings)
    for index, host in enumerate(cluster.hosts):
        first, last = 16384 * index // count, 16384 * (index + 1) // count - 1
        call(cluster, host, password, f"CLUSTER ADDSLOTSRANGE {first} {last}")
    for host in cluster.hosts[1:]:
        call(cluster, host, password, f"CLUSTER MEET {cluster.hosts[0].host} {PORT}")
    assert_whole(cluster, cluster.hosts)
    return cluster


def takes_plaintext(cluster, host, sender_id):
    before = host.node.cluster.bus.stats.kind_bytes_received[Probe.kind]
    frame = encode(Probe(sender_id, 1, 7, 0, 0, 0))
    cluster.network.datagrams[host.host, PORT + 10000][1](frame, "10.9.9.9", 5)
    return host.node.cluster.bus.stats.kind_bytes_received[Probe.kind] > before


with_and_without_tls = pytest.mark.parametrize("tls", ["no", "yes"])
"""The simulated network accepts every certificate."""


@with_and_without_tls
@pytest.mark.parametrize("password", ["", "wrong"])
def test_a_node_without_the_password_cannot_join_in_either_direction(password, tls):
    cluster = created(tls_cluster=tls)
    member, outsider = cluster.hosts[0], add(cluster, **login(password))
    assert not meet(cluster, outsider, member, password)
    assert not meet(cluster, member, outsider, "pw")
    assert logged(outsider, "refuses this node. Give this node the cluster's current password") == 1
    assert logged(member, "it knows no valid password") == 1
    assert not outsider.node.cluster.bus.stats.kind_bytes_received
    assert not takes_plaintext(cluster, member, cluster.hosts[1].node_id)
    assert meet(cluster, add(cluster), member, "pw")


def test_a_blank_node_accepts_its_masterauth_only_from_a_node_that_it_has_contacted():
    cluster = created()
    host = add(cluster, requirepass="own")
    assert not meet(cluster, cluster.hosts[0], host, "pw")
    assert meet(cluster, host, cluster.hosts[0], "own")


def with_acl_file(cluster, rule):
    host = add(cluster, **login(""))
    host.disk.contents["users.acl"] = f"user default on {rule} +@all\n".encode()
    restart(host, aclfile="users.acl")
    return host


@with_and_without_tls
@pytest.mark.parametrize("password", ["pw", "long" * 20])
def test_a_hash_admits_no_node_in_either_direction(password, tls):
    cluster = created(password, tls_cluster=tls)
    member, blank = cluster.hosts[0], add(cluster)
    host = with_acl_file(cluster, "#" + sha256(password.encode()).hexdigest())
    for other in (member, blank):
        assert not meet(cluster, host, other, password)
        assert not meet(cluster, other, host, password)
    assert logged(member, "hash or a certificate admits no node")
    assert not host.node.cluster.bus.stats.kind_bytes_received
    assert meet(cluster, with_acl_file(cluster, ">" + password), member, password)


def test_a_certificate_is_enough_without_a_password_and_its_node_stays_a_member():
    cluster = created("", tls_cluster="yes", protected_mode="no")
    host = add(cluster, protected_mode="yes")
    assert meet(cluster, cluster.hosts[0], host)
    for each, password in zip(cluster.hosts, "abcd", strict=True):
        restart(each, **login(password))
    assert_whole(cluster, cluster.hosts)


def test_members_stay_together_whatever_passwords_they_get():
    cluster = with_passwords("a", "b", "c")
    crash_all(cluster.hosts)
    start_all(cluster.hosts)
    assert_whole(cluster, cluster.hosts)
    assert not meet(cluster, add(cluster), cluster.hosts[0])
    for host in cluster.hosts[:3]:
        restart(host, protected_mode="yes", **login(""))
        assert_whole(cluster, cluster.hosts[:3])


def test_a_member_that_missed_a_rotation_returns_but_its_password_admits_no_other_node():
    cluster = created("old")
    first, second, away = cluster.hosts
    away.crash()
    for host in (first, second):
        assert call(cluster, host, "old", "CONFIG SET requirepass new") == b"OK"
    away.start()
    assert_whole(cluster, cluster.hosts)
    assert not meet(cluster, add(cluster), first, "old")


def test_a_peer_that_is_no_member_is_shut_out_when_its_password_is_retired():
    cluster = created("old")
    member, guest = cluster.hosts[0], add(cluster)

    def is_heard():
        received = member.node.cluster.bus.stats.kind_bytes_received
        before = received[FailureReports.kind]
        guest.node.cluster.bus.send(
            Address(member.host, PORT + 10000), FailureReports(guest.node_id, 1, 0, 0, ())
        )
        cluster.run(300)
        return received[FailureReports.kind] > before

    assert [is_heard(), is_heard()] == [True, True]
    call(cluster, member, "old", "CONFIG SET requirepass new")
    cluster.run(200)
    assert [is_heard(), is_heard()] == [False, False]


def test_a_forgotten_member_needs_the_password_again():
    cluster = with_passwords("a", "a", "b")
    first, second, removed = cluster.hosts
    for host in (first, second):
        assert call(cluster, host, "a", f"CLUSTER FORGET {removed.node_id}") == b"OK"
    cluster.run(3000)
    assert list(first.core.member_keys.by_id) == [second.node_id]
    assert logged(removed, "refuses this node")


@pytest.mark.parametrize("password", ["pw", "other"])
def test_a_member_that_has_lost_its_key_needs_the_password(password):
    cluster = created()
    first, _, host = cluster.hosts
    host.disk.contents["nodes.conf.key"] = b"damaged"
    restart(host, **login(password))
    cluster.run(4000)
    assert logged(host, "Replacing nodes.conf.key")
    assert first.core.peers[host.node_id].reachable == (password == "pw")


def test_protected_mode_refuses_other_hosts_and_says_so():
    cluster = Cluster(1, 1, **FAST)
    protected = add(cluster, protected_mode="yes")
    assert not meet(cluster, cluster.hosts[0], protected)
    assert logged(cluster.hosts[0], "because it is in protected mode") == 1
    assert logged(protected, "this node is in protected mode") == 1


@pytest.mark.parametrize("is_seed_protected", [False, True])
def test_readiness_names_protected_mode(is_seed_protected):
    cluster = stable_cluster(3)
    for seed in cluster.hosts:
        seed.node.server.options.protected_mode = is_seed_protected
    host = add(cluster, protected_mode="no" if is_seed_protected else "yes")
    cluster.simulation.run_for(1500)
    assert "protected-mode no" in why_not_ready(host.node.server)


def test_the_passwords_are_looked_up_once_for_all_peers_that_are_no_members(monkeypatch):
    cluster = created()
    for guest in [add(cluster) for _ in range(4)]:
        message = FailureReports(guest.node_id, 1, 0, 0, ())
        guest.node.cluster.bus.send(Address(cluster.hosts[0].host, PORT + 10000), message)
    cluster.run(300)
    lookups, valid = [], JoinPasswords.valid
    monkeypatch.setattr(JoinPasswords, "valid", lambda self: lookups.append(self) or valid(self))
    cluster.hosts[0].node.cluster.bus_admission.tick()
    assert len(lookups) == 1


def test_keys_that_arrive_together_share_a_write_of_nodes_conf():
    cluster = formed_cluster(12, primaries=12, **FAST)
    host = add(cluster)
    assert meet(cluster, host, cluster.hosts[0])
    assert host.disk.contents["nodes.conf"].split(b" busKeys ")[1].split()[0].count(b":") == 12
    assert host.node.cluster.driver._files.writer.written < 10


def test_a_proxy_that_accepts_and_closes_does_not_delay_joining():
    cluster = created()
    member, address = cluster.hosts[0], (cluster.hosts[0].host, PORT + 10000)
    owner, _ = listener = cluster.network.streams[address]
    cluster.network.streams[address] = owner, lambda: Mock(connected=lambda link: link.close())
    host = add(cluster, cluster_node_timeout="15000")
    assert not meet(cluster, host, member, "pw")
    cluster.network.streams[address] = listener
    cluster.until(lambda: host.core.members.others, 3000)


def stop_as_1_4(cluster):
    """Leaves the files of a release that had no bus keys."""
    crash_all(cluster.hosts)
    for host in cluster.hosts:
        files = host.disk.contents
        files["nodes.conf"] = re.sub(rb" (busKeys|joinKeys) \S+", b"", files["nodes.conf"])
        for name in ("nodes.conf.key", "nodes.conf.recent"):
            files.pop(name, None)


@pytest.mark.parametrize("passwords", ["aaa", "abc", ("", "", "")], ids=["same", "different", "none"])
def test_a_cluster_whose_files_have_no_keys_comes_together_and_stores_them(passwords):
    cluster = with_passwords(*passwords)
    stop_as_1_4(cluster)
    for host in cluster.hosts:
        restart(host, protected_mode="yes")
        cluster.run(500)
    assert_whole(cluster, cluster.hosts)
    crash_all(cluster.hosts)
    start_all(cluster.hosts)
    assert all([*map(len, host.core.member_keys.by_id.values())] == [32, 32] for host in cluster.hosts)
    assert_whole(cluster, cluster.hosts)


@pytest.mark.parametrize("password", ["pw", ""])
def test_a_member_without_a_stored_key_needs_the_password_once_it_has_failed(password):
    cluster = created()
    stop_as_1_4(cluster)
    *others, late = cluster.hosts
    start_all(others)
    cluster.until(lambda: all(host.core.peers[late.node_id].failed for host in others), 10_000)
    restart(late, **login(password))
    cluster.run(4000)
    assert others[0].core.peers[late.node_id].reachable == bool(password)


def test_a_secret_ends_the_wait_for_the_first_keys():
    cluster = formed_cluster(3, primaries=3, cluster_secret="s" * 16, **FAST)
    stop_as_1_4(cluster)
    start_all(cluster.hosts)
    assert_whole(cluster, cluster.hosts)
    assert all(b" busKeys - " in host.disk.contents["nodes.conf"] for host in cluster.hosts)


def test_an_open_bus_is_refused_and_nodes_conf_stays_usable_for_it():
    cluster = created()
    stop_as_1_4(cluster)
    (host := cluster.hosts[0]).start()
    cluster.run(10_000)
    assert not takes_plaintext(cluster, host, cluster.hosts[1].node_id)
    assert logged(host, "Start this node with its former release again") == 1
    assert "open bus" in why_not_ready(host.node.server)
    assert call(cluster, host, "pw", "CLUSTER SAVECONFIG") == b"OK"
    assert b"busKeys" not in host.disk.contents["nodes.conf"]


def test_a_node_that_only_client_certificates_protect_admits_no_new_node():
    cluster = Cluster(1, 2, **FAST)
    options = cluster.hosts[1].node.server.options
    options.port, options.tls_port = 0, PORT
    assert not meet(cluster, *cluster.hosts)
    assert logged(cluster.hosts[0], "because it requires certificates. Set tls-cluster yes") == 1
