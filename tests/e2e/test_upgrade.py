"""Tests rolling upgrades from the latest release, as docs/upgrading.md describes them."""

from __future__ import annotations

import json
import os
import re
import time
from collections import Counter
from contextlib import closing, suppress
from functools import partial
from itertools import pairwise

import pytest
from redis.commands.search.query import Query
from redis.exceptions import RedisClusterException, RedisError

from starling.cluster.spec.version import STARLING_VERSION
from starling.tools.lib.client.connection import Access, Client, info
from starling.tools.lib.local.cluster import HOST
from tests.e2e.load import Appender, BackgroundClients
from tests.e2e.mixed import MixedCluster, MixedSeededCluster, MixedUnshardedCluster
from tests.e2e.mixed_features import Features
from tests.support.server_process import STARLING
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


@pytest.fixture
def cluster(request, tmp_path, by_tls):
    with MixedCluster(tmp_path, tls=by_tls, **request.param) as running:
        yield running


# With write acks a shard refuses writes while it has no replica, so it needs a second one.
WITH_WRITE_ACKS = {"replicas": 2, "cluster-write-acks": "1", "cluster-secret": "a-secret-of-16-characters"}


def failures(cluster):
    """Counts how often each node ID was marked as failing."""
    return Counter(re.findall(r"(\w+) as failing", "".join(map(cluster.log, cluster.ports))))


@pytest.mark.parametrize("cluster", [{}, WITH_WRITE_ACKS], ids=["default", "write-acks"], indirect=True)
@pytest.mark.ci_cases(1)
def test_a_rolling_upgrade_causes_no_error_and_loses_no_write(cluster):
    first, second, *_ = cluster.primaries()
    promoted, new_replica = cluster.replica_of(first).address[1], cluster.replica_of(second).address[1]
    while_stopped = Counter()  # On a busy machine, a restart can take longer than the node timeout.
    with Appender(cluster) as writer:

        def replace(port, *, upgrade=True):
            node, before = cluster.myself(port).id, failures(cluster)
            cluster.replace(port, upgrade=upgrade)
            while_stopped[node] += failures(cluster)[node] - before[node]
            writer.wait_for_writes()
            assert writer.errors == [], f"after replacing port {port}"

        writer.wait_for_writes()
        replace(promoted)
        replace(new_replica)
        # Slots move between a new primary with an old replica and an old primary with a new replica.
        cluster.fail_over_to(promoted)
        cluster.reshard(promoted, second.address[1])
        cluster.reshard(second.address[1], promoted)
        cluster.check_publish(promoted, second.address[1])
        replace(promoted, upgrade=False)
        remaining = set(cluster.ports) - cluster.upgraded
        for port in sorted(remaining, key=lambda port: cluster.myself(port).is_primary):
            replace(port)
    assert writer.errors == []
    assert writer.lost() == []
    assert failures(cluster) == while_stopped
    for port in cluster.ports:
        cluster.check_bus(port)


KINDS = {
    "unsharded": MixedUnshardedCluster,
    "sharded": partial(MixedSeededCluster, nodes=6),
    "by-hand": MixedCluster,
}
PASSWORD = {"requirepass": "pw"}
PROTECTIONS = {
    "password": PASSWORD,
    "tls-and-password": PASSWORD | {"tls": True},
    "secret": {"cluster-secret": "a-secret-of-16-characters"},
    "tls": {"tls": True},
}


def logs_in(cluster, port, password):
    with closing(Client((HOST, port), Access((), cluster.local.access.tls))) as client:
        return client.pipeline([("AUTH", "app", password)]) == [b"OK"]


@pytest.mark.timeout(900)
@pytest.mark.parametrize("protection", PROTECTIONS)
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.ci_cases(1)
def test_a_protected_cluster_upgrades_node_by_node_under_load(tmp_path, monkeypatch, kind, protection):
    """The nodes have the default durability. A user's password changes while both releases run."""
    options = {"tls": False, "real_defaults": True} | PROTECTIONS[protection]
    if "requirepass" in options:
        monkeypatch.setenv("REDISCLI_AUTH", options["requirepass"])
    cluster = KINDS[kind](tmp_path / "cluster", **options)
    with cluster:
        if kind != "by-hand":
            cluster.wait_for_status("a stable cluster", lambda status: status.is_stable)
        cluster.wait_until_ok(60)
        cluster.starling("acl setuser", cluster.address, "app", "on", ">retired", "+ping")
        first, *others = cluster.remaining()
        with Appender(cluster, 0.02) as writer:
            writer.wait_for_writes(10)
            cluster.replace_by_the_guide(first)
            change = "ACL", "SETUSER", "app", "on", "resetpass", ">current", "+ping"
            cluster.client(first).call(*change)
            if kind != "by-hand":
                until("the change", lambda: all(logs_in(cluster, port, "current") for port in others))
            for port in others:
                cluster.replace_by_the_guide(port)
                writer.wait_for_writes(10)
                if kind == "by-hand":
                    cluster.client(port).call(*change)
            cluster.replace_by_the_guide(first)  # It now reads what this release has stored.
        assert (writer.errors, writer.lost()) == ([], [])
        for port in cluster.ports:
            cluster.check_bus(port)
            assert info(cluster.client(port), "server")["starling_version"] == STARLING_VERSION
            assert (logs_in(cluster, port, "current"), logs_in(cluster, port, "retired")) == (True, False)
        cluster.starling("check", cluster.address, "--data")


@pytest.mark.parametrize("cluster", [{}], indirect=True)
def test_an_open_bus_stops_the_upgrade_until_the_dead_member_is_removed(cluster):
    dead, replica = (cluster.replica_of(each) for each in cluster.primaries()[:2])
    cluster.kill(*cluster.ports)
    for port in cluster.ports:  # As after an upgrade from 1.4 that a dead member has kept from ending.
        file = cluster.node_dir(port).folder / "nodes.conf"
        file.with_name("nodes.conf.recent").replace(file.with_name("unused"))
        file.write_text(re.sub(r" (busKeys|autoAcks) \S+", "", file.read_text()))
    cluster.restart(*{*cluster.ports} - {dead.address[1]})
    cluster.wait_for_state_ok()

    refusal = cluster.starling("status", cluster.address, "--can-stop", replica.id, "--wait", code=3)
    assert "Upgrade no node yet" in refusal
    assert "Upgrade no node yet" in cluster.starling("status", cluster.address, "--check", code=3)
    cluster.starling(*re.search(r"starling (del-node \S+ \w+)", refusal)[1].split())
    until(
        "the bus to close",
        lambda: all("cluster_bus_closed" in cluster.info(each) for each in cluster.running_ports()),
    )
    cluster.replace_by_the_guide(replica.address[1])


@pytest.mark.parametrize("cluster", [{"replicas": 0}], indirect=True)
def test_a_node_is_added_and_removed_in_a_mixed_cluster(cluster, launch, by_tls):
    if by_tls:
        pytest.skip("the new node has no certificate")
    cluster.replace(cluster.ports[1], upgrade=True)
    new = launch(STARLING, "--cluster-enabled", "yes")

    def has_members(count):
        return all(cluster.info(port)["cluster_known_nodes"] == count for port in cluster.ports)

    for _ in range(2):
        assert "joined as a primary" in cluster.starling("add-node", new.address, cluster.address)
        # Both sides send CLUSTER MEET, so a handshake can be listed beside the member for a while.
        until("four members", lambda: has_members("4"))
        cluster.starling("del-node", cluster.address, new.address)
        until("three members", lambda: has_members("3"))
    cluster.wait_until_ok()


@pytest.mark.timeout(900)
def test_a_self_managing_cluster_fails_over_and_moves_slots_during_a_rolling_upgrade(tmp_path, by_tls):
    """With one replica, a shard refuses writes while either node restarts. Errors are therefore allowed."""
    options = {"nodes": 7, "cluster-write-acks": "1", "cluster-secret": "a-secret-of-16-characters"}
    with MixedSeededCluster(tmp_path / "cluster", tls=by_tls, **options) as cluster:
        founded = cluster.wait_for_shape(3, spares=1)
        # The autopilot would otherwise change the roles that the first steps rely on.
        cluster.starling("pause", cluster.address)
        cluster.wait_until_ok()
        first, second, _ = cluster.primaries()
        old_primary, other = first.address[1], second.address[1]
        promoted, new_replica = (cluster.replica_of(each).address[1] for each in (first, second))
        features = Features(cluster)
        with Appender(cluster, 0.02) as writer:
            writer.wait_for_writes()
            cluster.replace(promoted, upgrade=True)
            cluster.replace(new_replica, upgrade=True)
            features.check_between(promoted, other)
            # Old voters elect a new node after a crash.
            cluster.kill(old_primary)
            until("the election", lambda: bool(cluster.myself(promoted).slots), 60)
            cluster.restart(old_primary)
            cluster.wait_until_ok()
            writer.wait_for_writes()
            # Slots move between a new primary with an old replica and an old primary with a new replica.
            cluster.reshard(promoted, other, "--method", "atomic")
            cluster.reshard(other, promoted, "--method", "atomic")
            features.check_between(promoted, other)
            # A new primary hands over to an old replica, and returns to the old release.
            cluster.replace(promoted, upgrade=False)
            # The autopilot replaces an old primary with a new spare.
            cluster.replace(next(one.port for one in founded.members if one.role == "spare"), upgrade=True)
            cluster.starling("resume", cluster.address)
            cluster.starling("drain", cluster.address, second.id)
            cluster.wait_for_shape(3, spares=1)
            # A drained node would be removed if its restart took a node timeout.
            cluster.starling("drain", cluster.address, second.id, "--undo")
            cluster.wait_for_shape(3, spares=1)
            cluster.share("cluster-write-acks", "0")  # Otherwise --can-stop asks for a second replica.
            for port in cluster.remaining():
                cluster.replace_by_the_guide(port)
                writer.wait_for_writes(10)
            cluster.share("cluster-write-acks", "1")
            status = cluster.wait_for_shape(3, spares=1)
        assert writer.lost() == []
        features.check_kept()
        assert status.cluster_id == founded.cluster_id
        assert {one.id for one in status.members} == {one.id for one in founded.members}
        for port in cluster.ports:
            cluster.check_bus(port)
        cluster.check_shared_change()


@pytest.mark.timeout(900)
@pytest.mark.release
def test_an_unsharded_cluster_fails_over_both_ways_during_a_rolling_upgrade(tmp_path, by_tls):
    options = {"cluster-write-acks": "1", "appendfsync": "always"}
    with MixedUnshardedCluster(tmp_path / "cluster", tls=by_tls, **options) as cluster:
        primary, (first, second) = cluster.wait_for_roles()
        founded, features = cluster.status(), Features(cluster)
        with Appender(cluster, 0.02) as writer:

            def check_service():
                cluster.wait_for_roles()
                writer.wait_for_writes(10)
                for port in cluster.ports:
                    cluster.check_bus(port)
                    with closing(cluster.plain_client(port)) as relayed:
                        assert relayed.call("SET", "relayed", port) == b"OK"

            cluster.replace_by_the_guide(first)
            check_service()
            features.check_between(first, second)
            cluster.fail_over_to(first)
            check_service()
            features.check_between(first, second)
            # Two old voters replace a new primary after a crash.
            cluster.kill(first)
            until("the election", lambda: any(cluster.myself(port).slots for port in (primary, second)), 60)
            cluster.restart(first)
            check_service()
            cluster.replace_by_the_guide(first, upgrade=False)
            check_service()
            # The new replicas replace an old primary after a crash.
            owner, replicas = cluster.wait_for_roles()
            for port in replicas:
                cluster.replace_by_the_guide(port)
            check_service()
            cluster.kill(owner)
            until("the election", lambda: any(cluster.myself(port).slots for port in replicas), 60)
            cluster.restart(owner)
            check_service()
            cluster.replace_by_the_guide(owner)
            check_service()
        assert writer.lost() == []
        features.check_kept()
        status = cluster.status()
        assert (status.cluster_id, set(status.voters)) == (founded.cluster_id, set(founded.voters))
        cluster.check_shared_change()


class Documents(BackgroundClients):
    """One client adds documents, and another counts them all with a search."""

    def __init__(self, cluster, count):
        self.acknowledged, self.tried = list(range(count)), count
        self.answered_at, self.wrong, self.errors = [time.monotonic()], [], []
        super().__init__(partial(cluster.redis, protocol=2), self._write, self._search, pause_s=0.01)

    @staticmethod
    def add(client, number):
        text = " ".join(f"word{number * each % 5000}" for each in range(40))
        client.execute_command("JSON.SET", number, "$", json.dumps({"n": number, "text": text}))

    def _write(self, client):
        self.tried += 1
        with suppress(RedisError, RedisClusterException):
            self.add(client, self.tried)
            self.acknowledged.append(self.tried)

    def _search(self, client):
        least = len(self.acknowledged)
        try:
            total = client.ft("live").search(Query("word0 @n:[0 inf]").paging(0, 0)).total
        except (RedisError, RedisClusterException) as error:
            self.errors.append(error)
        else:
            self.answered_at.append(time.monotonic())
            if not least <= total <= self.tried:
                self.wrong.append((least, total))

    def wait_for_both(self):
        writes, searches = len(self.acknowledged) + 10, len(self.answered_at) + 10
        until("more writes", lambda: len(self.acknowledged) >= writes)
        until("more searches", lambda: len(self.answered_at) >= searches)


@pytest.mark.release
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("kind", [MixedUnshardedCluster, MixedSeededCluster])
def test_searches_go_on_and_miss_no_document_during_a_rolling_upgrade(tmp_path, by_tls, kind):
    options = {"nodes": 6, "cluster-write-acks": "0"} if kind is MixedSeededCluster else {}
    count = int(os.environ.get("STARLING_UPGRADE_DOCUMENTS", "3000"))
    with kind(tmp_path / "cluster", tls=by_tls, **options) as cluster:
        cluster.starling("status", cluster.address, "--wait")

        def ask(line):
            port = cluster.primaries()[0].address[1]
            return cluster.client(port).call(*line.split())

        ask("FT.CREATE i ON JSON SCHEMA $.text AS text TEXT")
        ask("FT.ALTER i SCHEMA ADD $.n AS n NUMERIC")
        ask("FT.ALIASADD live i")
        with cluster.redis() as client, client.pipeline() as writes:
            for number in range(count):
                Documents.add(writes, number)
                if number % 1000 == 999 or number == count - 1:
                    writes.execute()
        for port in cluster.ports:
            cluster.client(port).call("BGREWRITEAOF")
        with Documents(cluster, count) as load:
            load.wait_for_both()
            for port in cluster.remaining():
                cluster.replace_by_the_guide(port)
                assert info(cluster.client(port), "modules")["search_indexes_building"] == "0"
                load.wait_for_both()
        # redis-py's own retries bridge a restart. It waits if it has asked a node that saves before its exit.
        assert load.errors == []
        gap_s = max(later - earlier for earlier, later in pairwise(load.answered_at))
        print(f"{len(load.answered_at)} searches, with a longest gap of {gap_s:.2f} s")
        assert load.wrong == []
        with cluster.redis() as client:
            assert client.exists(*map(str, load.acknowledged)) == len(load.acknowledged)
        for port in cluster.ports:
            cluster.check_bus(port)
