"""Tests for which nodes can join a self-managing cluster that has a password, but no cluster-secret."""

from hashlib import sha256

import pytest

from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.cluster.session.acl.member import MEMBER, _masked
from starling.cluster.session.acl.user import hash_of
from starling.tools.sim.nodes.cluster import PORT, SimCluster, SimHost
from tests.cluster.node.simulated import config_set, crash_all, formed_cluster, logged, restart, start_all
from tests.support.managed import SEEDS, blank_nodes, core_of, id_of, stable_cluster, wait_stable

pytestmark = pytest.mark.slow

UNSHARDED = {"cluster_unsharded": "yes", "cluster_seeds": SEEDS, "cluster_settle_ms": "300"}


def login(password):
    return {"requirepass": password, "masterauth": password}


def unsharded(**settings):
    cluster = SimCluster(1, 3, cluster_node_timeout="1000", **UNSHARDED, **settings)
    wait_stable(cluster)
    return cluster


def add(cluster, password="", **settings):
    cluster.hosts.append(SimHost(cluster, f"10.0.0.{len(cluster.hosts) + 1}", login(password) | settings))
    return cluster.hosts[-1]


def call(cluster, password, line):
    client = cluster.client(cluster.hosts[0].host)
    client.call("AUTH", password)
    assert client.call(*line.split()) == b"OK"


def joined(cluster, *hosts, after_ms=2000):
    cluster.simulation.run_until(lambda: False, after_ms)
    return [
        any(core_of(each).members.get(id_of(host)) for each in cluster.hosts)
        or bool(core_of(host).members.others)
        for host in hosts
    ]


@pytest.mark.parametrize("is_shared", [False, True])
@pytest.mark.parametrize("is_sharded", [False, True])
def test_only_a_node_with_the_password_joins(is_sharded, is_shared):
    settings = {} if is_shared else login("pw")
    cluster = stable_cluster(3, **settings) if is_sharded else unsharded(**settings)
    members = cluster.hosts[:]
    if is_shared:
        call(cluster, "", "CLUSTER SHARED CONFIG SET requirepass pw")
    seedless = {"cluster_seeds": f"10.0.0.99:{PORT}"}
    refused = [add(cluster), add(cluster, "wrong"), add(cluster, **seedless), add(cluster, **seedless)]
    assert refused[2].call("CLUSTER", "MEET", members[0].host, str(PORT)) == b"OK"
    call(cluster, "pw", f"CLUSTER MEET {refused[3].host} {PORT}")
    assert joined(cluster, *refused, add(cluster, "pw")) == [False] * 4 + [True]
    for host in refused:
        assert "current password" in why_not_ready(host.node.server)
        assert 1 <= logged(host, "refuses this node") <= len(members)
    assert any(logged(host, "it knows no valid password") for host in members)
    refused[0].call("CONFIG", "SET", "requirepass", "pw", "masterauth", "pw")
    assert joined(cluster, refused[0]) == [True]


def test_a_password_admits_nodes_until_it_is_retired_even_at_a_member_that_missed_that():
    cluster = unsharded(**login("old"))
    call(cluster, "old", "CLUSTER SHARED ACL SETUSER default >new")
    assert joined(cluster, add(cluster, "old"), add(cluster, "new")) == [True, True]
    (away := cluster.hosts[3]).crash()
    call(cluster, "new", "CLUSTER SHARED CONFIG SET requirepass new")
    crash_all(others := cluster.alive())
    away.start()
    late = add(cluster, "old", cluster_seeds=f"{away.host}:{PORT}")
    assert joined(cluster, late, after_ms=7000) == [False]
    del others[0].disk.contents["nodes.conf.shared"]
    start_all(others)
    cluster.until(lambda: not any(why_not_ready(host.node.server) for host in (away, *others)), 60_000)
    assert joined(cluster, late) == [False]


def test_a_removed_member_joins_again_with_the_password_in_its_files():
    cluster = unsharded(cluster_replace_after_ms="2000")
    spare = add(cluster)
    assert joined(cluster, spare) == [True]
    call(cluster, "", "CLUSTER SHARED CONFIG SET requirepass old")
    spare.crash()
    call(cluster, "old", "CLUSTER SHARED CONFIG SET requirepass new")
    cluster.until(lambda: id_of(spare) in core_of(cluster.hosts[0]).management.removed, 60_000)
    spare.start()
    joined(cluster, after_ms=4000)
    assert logged(spare, "refuses this node")
    assert not any(core_of(host).members.get(id_of(spare)) for host in cluster.hosts[:3])
    old_id = id_of(spare)
    restart(spare, requirepass="new")
    joined(cluster, after_ms=4000)
    assert id_of(spare) != old_id
    assert core_of(cluster.hosts[0]).members.get(id_of(spare))


def test_the_users_that_can_copy_the_data_admit_a_node_by_a_password_that_a_member_has_seen():
    cluster = unsharded()
    admin = f"admin on #{sha256(b'admin').hexdigest()} +@all"
    for rules in (admin, "sync on >sync +psync", "app on >app +@read", "gone off >gone +@all", "default off"):
        call(cluster, "", f"CLUSTER SHARED ACL SETUSER {rules}")
    hosts = [add(cluster, masteruser=name, masterauth=name) for name in ("sync", "app", "gone", "")]
    hosts[3].disk.contents["users.acl"] = f"user default off\nuser {admin}\n".encode()
    restart(hosts[3], aclfile="users.acl")
    hosts.append(add(cluster, masteruser="admin", masterauth="admin"))
    assert joined(cluster, *hosts) == [True, False, False, False, False]
    assert logged(cluster.hosts[0], "Give both nodes the password itself")
    assert cluster.client(cluster.hosts[1].host).call("AUTH", "admin", "admin") == b"OK"
    assert joined(cluster, *hosts) == [True, False, False, False, True]
    assert all(id_of(hosts[4]) in core_of(host).member_keys.by_id for host in cluster.hosts[:3])


def test_a_password_that_one_member_has_seen_outlasts_a_rolling_restart():
    cluster = unsharded()
    call(cluster, "", "CLUSTER SHARED ACL SETUSER default >pw")
    for host in cluster.hosts:
        joined(cluster)
        restart(host)
    assert joined(cluster, new := add(cluster, "pw"), after_ms=5000) == [True]
    assert all(id_of(new) in core_of(host).member_keys.by_id for host in cluster.hosts[:3])


@pytest.mark.parametrize("tls", ["no", "yes"])
@pytest.mark.parametrize("choose", [min, max], ids=["founder", "other"])
def test_a_seed_with_only_the_hash_founds_no_cluster_with_the_others(choose, tls):
    cluster = blank_nodes(3, tls_cluster=tls, **login("pw"))
    seed = choose(cluster.hosts, key=id_of)
    seed.disk.contents["users.acl"] = f"user default on #{sha256(b'pw').hexdigest()} +@all\n".encode()
    restart(seed, aclfile="users.acl", **login(""))
    assert joined(cluster, seed, after_ms=6000) == [False]
    assert not seed.node.server.users.join_keys


def test_a_cluster_is_founded_without_the_nodes_that_lack_its_password():
    cluster = blank_nodes(3, **login("pw"))
    assert joined(cluster, add(cluster), add(cluster, "wrong"), after_ms=5000) == [False, False]
    assert all(core_of(host).is_ok for host in cluster.hosts[:3])


@pytest.mark.parametrize("choose", [min, max], ids=["founder", "other"])
def test_founding_waits_for_a_seed_that_lacks_the_password(choose):
    cluster = blank_nodes(3, **login("pw"))
    restart(seed := choose(cluster.hosts, key=id_of), **login(""))
    others = [host for host in cluster.hosts if host is not seed]
    assert not cluster.simulation.run_until(
        lambda: any(core_of(host).members.others for host in others), 8000
    )
    assert all("password" in why_not_ready(host.node.server) for host in (seed, min(others, key=id_of)))
    restart(seed, **login("pw"))
    wait_stable(cluster)


def test_the_cluster_secret_is_enough():
    cluster = unsharded(cluster_secret="s" * 16, **login("pw"))
    assert joined(cluster, add(cluster)) == [True]
    assert not logged(cluster.hosts[0], "cluster-secret")


def test_a_cluster_that_is_managed_by_hand_refuses_a_node_without_its_password():
    cluster = formed_cluster(3, primaries=3)
    assert not logged(cluster.hosts[0], "cluster-secret")
    config_set(cluster.hosts, "requirepass", "pw")
    host = add(cluster, cluster_seeds=SEEDS, cluster_shards="3")
    assert joined(cluster, host, after_ms=5000) == [False]
    cluster.send(host.host, "CLUSTER", "SHARED", "ACL", "SETUSER", "default", "nopass")
    joined(cluster, after_ms=10_000)
    assert cluster.hosts[0].call("PING").startswith(b"NOAUTH")


@pytest.mark.parametrize("is_sharded", [False, True])
def test_a_primary_that_returns_blank_and_without_the_password_is_failed_over(is_sharded):
    cluster = stable_cluster(6, 1, **login("pw")) if is_sharded else unsharded(**login("pw"))
    primary = next(host for host in cluster.hosts if core_of(host).me.owned & 1)
    client = cluster.client(primary.host)
    assert [client.call("AUTH", "pw"), client.call("SET", "", "in slot 0")] == [b"OK"] * 2
    joined(cluster)
    primary.crash()
    primary.disk.contents.clear()
    restart(primary, **login(""))
    assert joined(cluster, primary, after_ms=6000) == [False]
    assert [host.node.server.stored_count() for host in cluster.hosts if core_of(host).me.owned & 1] == [1]


def test_a_cluster_without_an_administrator_asks_for_the_password_of_another_user():
    cluster = unsharded()
    for rules in ("app on >pw +@all -@admin", "default off"):
        call(cluster, "", f"CLUSTER SHARED ACL SETUSER {rules}")
    assert joined(cluster, add(cluster), add(cluster, "pw")) == [False, True]


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_hash_does_not_log_in_as_a_member(is_shared):
    cluster = unsharded(requirepass="pw")
    if is_shared:
        call(cluster, "pw", "CLUSTER SHARED ACL SETUSER default >other")
    host, hashed = cluster.hosts[0], hash_of(b"pw")
    client = cluster.client(host.host)
    masked = (_masked((each + b"\x80").ljust(64, b"\0"), hashed) for each in (b"", hashed))
    assert all(client.call("AUTH", MEMBER, each).startswith(b"WRONGPASS") for each in (hashed, *masked))
    assert client.call(*host.node.server.users.member.request_for(host.node.server.options)) == b"OK"
