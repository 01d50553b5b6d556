"""Tests rolling upgrades from release 0.2 and later ones, as docs/upgrading.md describes them."""

from __future__ import annotations

import shlex
import time
from contextlib import closing, contextmanager, nullcontext

import pytest

from starling.testing import Server
from starling.tools.admin.client import config
from starling.tools.admin.members.form import cluster_info
from starling.tools.up.local import HOST
from starling.tools.up.processes import NODE_COMMAND
from tests.e2e.cluster import RunningCluster
from tests.e2e.load import Appender
from tests.e2e.managed import SeededCluster
from tests.e2e.unsharded import UnshardedCluster
from tests.support import releases
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

NODE_TIMEOUT_S = 5
OPTIONS = {
    "cluster-node-timeout": str(NODE_TIMEOUT_S * 1000),
    "shutdown-on-sigterm": "failover",
    "appendonly": "yes",
}


class MixedCluster(RunningCluster):
    """A cluster of three shards whose nodes all start on an old release."""

    def __init__(self, folder, release, **options):
        self._old_command = releases.node_command(release)
        super().__init__(folder, command=self._old_command, **OPTIONS | options)
        self.upgraded = set()
        self._release, self._id_checks, self._asked_early = release, 0, set()
        self._failover_gap_s = NODE_TIMEOUT_S if options.get("cluster-write-acks", "0") != "0" else 0
        self._next_failover_s = 0.0

    @contextmanager
    def _spaced_failover(self):
        """Keeps failovers at least one node timeout apart, if `cluster-write-acks` is set. Wrap each failover
        in it.

        With that directive, a new primary accepts writes only after a majority of the primaries has stored
        its list of in-sync replicas. A primary refuses to store such a list for one node timeout after its
        own promotion. Failovers in quick succession could therefore block writes.
        """
        until("the last failover to settle", lambda: time.monotonic() >= self._next_failover_s)
        yield
        self._next_failover_s = time.monotonic() + self._failover_gap_s

    def replace(self, port, *, upgrade):
        """Restarts a node on the current release, or on the old one if `upgrade` is false. A primary fails
        over to its replica as it shuts down.
        """
        self.check_bus(port)
        with self._spaced_failover() if self.myself(port).is_primary else nullcontext():
            self.terminate(port)
        self.upgraded = self.upgraded | {port} if upgrade else self.upgraded - {port}
        if not upgrade:
            self._prepare_downgrade(self.node_dir(port).folder)
        self.restart(port)
        self.wait_until_ok()
        until("the new nodes to count the old ones", self._are_old_nodes_counted)
        self._id_checks += int(self.info(port).get("cluster_stats_messages_id-check_sent", 0))

    def _prepare_downgrade(self, folder):
        """Moves the AOF away, and checks that the old release could load it.

        A replica of 41037ec never joins the cluster bus if its full sync overtakes the load of its files.
        """
        (aside := folder / "aside").mkdir()
        (folder / "appendonlydir").rename(aside / "appendonlydir")
        with Server(aside, server=shlex.join(self._old_command), appendonly=True) as server:
            assert server.client().dbsize() > 0

    def restart(self, port):
        self.local._command = NODE_COMMAND if port in self.upgraded else self._old_command
        super().restart(port)

    def _are_old_nodes_counted(self):
        counts = [self.info(port).get("cluster_nodes_without_capabilities") for port in self.ports]
        old = str(len(self.ports) - len(self.upgraded))
        return counts == [old if port in self.upgraded else None for port in self.ports]

    def info(self, port):
        return cluster_info(self.client(port))

    def check_bus(self, port):
        """Release 0.2 rejects IdCheck, which it gets only if it is slow to answer a node that starts."""
        if malformed := int(self.info(port)["cluster_stats_frames_malformed"]):
            assert self._release == releases.FIRST_COMPATIBLE and port not in self.upgraded
            assert malformed <= self._id_checks
            self._asked_early.add(port)
        assert port in self._asked_early or "Bad frame" not in self.log(port)

    def check_publish(self, *ports):
        """Asserts that Pub/Sub messages pass in both directions between two nodes."""
        for source, target in (ports, reversed(ports)):
            with self.redis_to(target) as client, client.pubsub() as subscriber:
                subscriber.subscribe("news")
                assert subscriber.get_message(timeout=30)["type"] == "subscribe"
                self.client(source).call("PUBLISH", "news", "hello")
                assert subscriber.get_message(timeout=30)["data"] == b"hello"

    def fail_over_to(self, port):
        with self._spaced_failover():
            # A replica that has just restarted refuses until its primary has answered on the cluster bus.
            request = [("CLUSTER", "FAILOVER")]
            until("the failover to start", lambda: self.client(port).pipeline(request) == [b"OK"])
            until(f"port {port} to take over", lambda: bool(self.myself(port).slots))
        self.wait_until_ok()

    def reshard(self, source, target, *options):
        nodes = ("--from", self.myself(source).id, "--to", self.myself(target).id)
        before = len(self.myself(target).slots)
        self.starling("reshard", self.address, *nodes, "--slots", "150", "--yes", *options)
        assert len(self.myself(target).slots) == before + 150
        self.wait_until_ok()


class MixedSeededCluster(MixedCluster, SeededCluster):
    """A self-managing cluster that nodes of release e662a7c9 or later found."""

    def _prepare_downgrade(self, folder):
        """Those releases finish loading before they connect to their primary."""

    def _set(self, port, *pair):
        return self.starling("config set", f"{HOST}:{port}", *pair)

    def _values(self, name):
        return {config(self.client(port), name) for port in self.ports}

    def check_change_beside_old_nodes(self, release):
        outcome = "whole cluster" if release in releases.SHARING else "will not inherit"
        assert outcome in self._set(min(self.upgraded), "slowlog-max-len", "77")
        assert self._values("slowlog-max-len") == {"77"}

    def check_shared_change(self):
        """Shares a password while a replica is down, which then has to log in without masterauth."""
        replica = next(port for port in self.ports if not self.myself(port).is_primary)
        self.terminate(replica)
        assert "whole cluster" in self._set(self.port, "slowlog-max-len", "88", "requirepass", "shared")
        self.restart(replica)
        self.wait_until_ok(60)
        assert (self._values("slowlog-max-len"), self._values("requirepass")) == ({"88"}, {"shared"})

    def _are_old_nodes_counted(self):
        """Those report the count too. It differs from 0 only while some node lacks a capability."""
        counts = {self.info(port)["cluster_nodes_without_capabilities"] for port in self.ports}
        return counts == {"0"} or len(self.upgraded) < len(self.ports)


class MixedUnshardedCluster(MixedSeededCluster, UnshardedCluster):
    """An unsharded cluster that nodes of release ffe939d4 or later found."""


@pytest.fixture
def cluster(request, tmp_path, by_tls):
    with MixedCluster(tmp_path, releases.FIRST_COMPATIBLE, tls=by_tls, **request.param) as running:
        yield running


# With write acks a shard refuses writes while it has no replica, so it needs a second one.
WITH_WRITE_ACKS = {"replicas": 2, "cluster-write-acks": "1", "cluster-secret": "a-secret-of-16-characters"}


@pytest.mark.parametrize("cluster", [{}, WITH_WRITE_ACKS], ids=["default", "write-acks"], indirect=True)
@pytest.mark.ci_cases(1)
def test_a_rolling_upgrade_causes_no_error_and_loses_no_write(cluster):
    first, second, *_ = cluster.primaries()
    promoted, new_replica = cluster.replica_of(first).address[1], cluster.replica_of(second).address[1]
    with Appender(cluster) as writer:

        def replace(port, *, upgrade=True):
            cluster.replace(port, upgrade=upgrade)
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
    for port in cluster.ports:
        cluster.check_bus(port)
        assert "as failing" not in cluster.log(port)


@pytest.mark.timeout(900)
@pytest.mark.parametrize("release", releases.SELF_MANAGING, ids=lambda commit: commit[:8])
@pytest.mark.ci_cases(1)
def test_a_self_managing_cluster_fails_over_and_moves_slots_during_a_rolling_upgrade(
    tmp_path, by_tls, release
):
    """With one replica, a shard refuses writes while either node restarts. Errors are therefore allowed."""
    options = {"nodes": 7, "cluster-write-acks": "1", "cluster-secret": "a-secret-of-16-characters"}
    with MixedSeededCluster(tmp_path / "cluster", release, tls=by_tls, **options) as cluster:
        founded = cluster.wait_for_shape(3, spares=1)
        # The autopilot would otherwise change the roles that the first steps rely on.
        cluster.starling("pause", cluster.address)
        cluster.wait_until_ok()
        first, second, _ = cluster.primaries()
        old_primary, other = first.address[1], second.address[1]
        promoted, new_replica = (cluster.replica_of(each).address[1] for each in (first, second))
        with Appender(cluster, 0.02) as writer:
            writer.wait_for_writes()
            cluster.replace(promoted, upgrade=True)
            cluster.replace(new_replica, upgrade=True)
            cluster.check_change_beside_old_nodes(release)
            # Old voters elect a new node after a crash.
            cluster.kill(old_primary)
            until("the election", lambda: bool(cluster.myself(promoted).slots), 60)
            cluster.restart(old_primary)
            cluster.wait_until_ok()
            writer.wait_for_writes()
            # Slots move between a new primary with an old replica and an old primary with a new replica.
            cluster.reshard(promoted, other, "--method", "atomic")
            cluster.reshard(other, promoted, "--method", "atomic")
            cluster.check_publish(promoted, other)
            # A new primary hands over to an old replica, and is downgraded.
            cluster.replace(promoted, upgrade=False)
            # The autopilot replaces an old primary with a new spare.
            cluster.replace(next(one.port for one in founded.members if one.role == "spare"), upgrade=True)
            cluster.starling("resume", cluster.address)
            cluster.starling("drain", cluster.address, second.id)
            cluster.wait_for_shape(3, spares=1)
            # A drained node would be removed if its restart took a node timeout.
            cluster.starling("drain", cluster.address, second.id, "--undo")
            cluster.wait_for_shape(3, spares=1)
            for port in sorted(cluster.ports, key=lambda port: cluster.myself(port).is_primary):
                if port not in cluster.upgraded:
                    cluster.replace(port, upgrade=True)
                    writer.wait_for_writes(10)
            status = cluster.wait_for_shape(3, spares=1)
        assert writer.lost() == []
        assert status.cluster_id == founded.cluster_id
        assert {one.id for one in status.members} == {one.id for one in founded.members}
        for port in cluster.ports:
            cluster.check_bus(port)
        cluster.check_shared_change()


@pytest.mark.timeout(900)
@pytest.mark.parametrize("release", releases.UNSHARDED, ids=lambda commit: commit[:8])
@pytest.mark.ci_cases(1)
def test_an_unsharded_cluster_fails_over_both_ways_during_a_rolling_upgrade(tmp_path, by_tls, release):
    options = {"cluster-write-acks": "1", "appendfsync": "always"}
    with MixedUnshardedCluster(tmp_path / "cluster", release, tls=by_tls, **options) as cluster:
        primary, (first, second) = cluster.wait_for_roles()
        founded = cluster.status()
        with Appender(cluster, 0.02) as writer:

            def check_service():
                cluster.wait_for_roles()
                writer.wait_for_writes(10)
                for port in cluster.ports:
                    cluster.check_bus(port)
                    with closing(cluster.plain_client(port)) as relayed:
                        assert relayed.call("SET", "relayed", port) == b"OK"

            cluster.replace(first, upgrade=True)
            check_service()
            cluster.fail_over_to(first)
            check_service()
            cluster.check_change_beside_old_nodes(release)
            # Two old voters replace a new primary after a crash.
            cluster.kill(first)
            until("the election", lambda: any(cluster.myself(port).slots for port in (primary, second)), 60)
            cluster.restart(first)
            check_service()
            for port in sorted((primary, second), key=lambda port: cluster.myself(port).is_primary):
                cluster.replace(port, upgrade=True)
                check_service()
        assert writer.lost() == []
        status = cluster.status()
        assert (status.cluster_id, set(status.voters)) == (founded.cluster_id, set(founded.voters))
        cluster.check_shared_change()
