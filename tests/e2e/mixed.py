"""Clusters of real processes that mix an older release with the current one."""

from __future__ import annotations

import shlex
import time
from contextlib import contextmanager, nullcontext

from starling.testing import Server
from starling.tools.admin.client import config
from starling.tools.admin.members.form import cluster_info
from starling.tools.up.local import HOST
from starling.tools.up.processes import NODE_COMMAND
from tests.e2e.cluster import RunningCluster
from tests.e2e.managed import SeededCluster
from tests.e2e.unsharded import UnshardedCluster
from tests.support import releases
from tests.support.waiting import until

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
