"""Clusters of real processes that mix the latest release with the current one."""

from __future__ import annotations

from starling.tools.lib.client.connection import config
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.processes import NODE_COMMAND
from starling.tools.lib.nodes.topology import cluster_info
from tests.e2e.cluster import RunningCluster
from tests.e2e.unsharded import StandalonePortCluster, UnshardedCluster
from tests.support import releases
from tests.support.waiting import until

NODE_TIMEOUT_S = 5
OPTIONS = {
    "cluster-node-timeout": str(NODE_TIMEOUT_S * 1000),
    "shutdown-on-sigterm": "failover",
    "appendonly": "yes",
}


class MixedCluster(RunningCluster):
    """A cluster of three shards whose nodes all start on the latest release."""

    def __init__(self, folder, **options):
        self._old_command = releases.node_command()
        super().__init__(folder, command=self._old_command, **OPTIONS | options)
        self.upgraded = set()

    def _with_password(self, options):
        password = self.local.layout.options.get("requirepass")
        return options | ({"password": password} if password else {})

    def redis(self, **options):
        return super().redis(**self._with_password(options))

    def redis_to(self, port, **options):
        return super().redis_to(port, **self._with_password(options))

    def replace(self, port, *, upgrade):
        """Restarts a node on the current release, or on the old one if `upgrade` is false. A primary fails
        over to its replica as it shuts down.
        """
        self.check_bus(port)
        self.terminate(port)
        self.upgraded = self.upgraded | {port} if upgrade else self.upgraded - {port}
        self.restart(port)
        self.wait_until_ok()

    def replace_by_the_guide(self, port, *, upgrade=True):
        """Takes steps 2 to 4 of "Upgrade all nodes" in docs/procedures/restart.md."""
        node, wait = f"{HOST}:{port}", ("--wait", "--timeout", "600")
        self.starling("status", node, "--can-stop", node, *wait)
        self.replace(port, upgrade=upgrade)
        if "cluster-seeds" in self.local.layout.options:
            self.starling("status", node, *wait)

    def remaining(self):
        """Returns the ports of the nodes that are not upgraded, with the primaries last."""
        return sorted({*self.ports} - self.upgraded, key=lambda port: bool(self.myself(port).slots))

    def restart(self, *ports):
        for port in ports:
            self.local._command = NODE_COMMAND if port in self.upgraded else self._old_command
            super().restart(port)

    def info(self, port):
        return cluster_info(self.client(port))

    def check_bus(self, port):
        assert self.info(port)["cluster_stats_frames_malformed"] == "0"
        assert "Bad frame" not in self.log(port)

    def check_publish(self, *ports):
        """Asserts that Pub/Sub messages pass in both directions between two nodes."""
        for source, target in (ports, reversed(ports)):
            with self.redis_to(target) as client, client.pubsub() as subscriber:
                subscriber.subscribe("news")
                assert subscriber.get_message(timeout=30)["type"] == "subscribe"
                self.client(source).call("PUBLISH", "news", "hello")
                assert subscriber.get_message(timeout=30)["data"] == b"hello"

    def fail_over_to(self, port):
        # A replica that has just restarted refuses until its primary has answered on the cluster bus.
        request = [("CLUSTER", "FAILOVER")]
        until("the failover to start", lambda: self.client(port).pipeline(request) == [b"OK"])
        until(f"port {port} to take over", lambda: bool(self.myself(port).slots))
        self.wait_until_ok()

    def reshard(self, source, target, *options):
        nodes = ("--from", self.myself(source).id, "--to", self.myself(target).id)
        before = len(self.myself(target).slots)
        self.starling("reshard", self.address, *nodes, "--slots", "1000", "--yes", *options)
        assert len(self.myself(target).slots) == before + 1000
        self.wait_until_ok()


class MixedSeededCluster(MixedCluster, StandalonePortCluster):
    """A self-managing cluster that nodes of the latest release found."""

    def share(self, *pairs):
        assert "whole cluster" in self.starling("config set", self.address, *pairs)

    def _values(self, name):
        return {config(self.client(port), name) for port in self.ports}

    def check_shared_change(self):
        """Shares a password while a replica is down, which then has to log in without masterauth."""
        replica = next(port for port in self.ports if not self.myself(port).is_primary)
        self.terminate(replica)
        self.share("slowlog-max-len", "88", "requirepass", "shared")
        self.restart(replica)
        self.wait_until_ok(60)
        assert (self._values("slowlog-max-len"), self._values("requirepass")) == ({"88"}, {"shared"})


class MixedUnshardedCluster(MixedSeededCluster, UnshardedCluster):
    """An unsharded cluster that nodes of the latest release found."""
