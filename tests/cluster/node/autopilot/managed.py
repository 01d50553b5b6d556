"""A simulated cluster that is formed by hand and then left to the autopilot."""

from __future__ import annotations

from starling.protocol.gossip.autopilot_state import Change, ChangeKind, Shape
from starling.tools.sim.nodes.cluster import PORT, SimHost
from tests.cluster.node.simulated import Cluster

SETTINGS = {
    "cluster_node_timeout": "1000",
    "cluster_settle_ms": "500",
    "cluster_write_acks": "1",
    "appendonly": "yes",
    "repl_diskless_sync_delay": "0",
}
KEYS = [f"key:{number}" for number in range(60)]


class Managed(Cluster):
    """Three shards with one replica each and some keys, and `spares` more members."""

    def __init__(self, spares=0, seed=1, *, shards="3", **settings):
        super().__init__(seed, 6, **(SETTINGS | settings))
        self.form(3)
        for _ in range(spares):
            self.hosts[0].call("CLUSTER", "MEET", self.add_host().host, str(PORT))
        self.until(
            lambda: all(len(host.node.server.primary_side.replicas) for host in self.hosts[:3]), 10_000
        )
        self.run(1000)
        for key in KEYS:
            self.set(key, key)
        if shards:
            self.configure("cluster-shards", shards)
            self.until_stable()

    def configure(self, name, value, hosts=None):
        for host in hosts or self.alive():
            host.settings[name] = value
            assert host.call("CONFIG", "SET", name, value) == b"OK"

    def coordinator(self) -> SimHost | None:
        return next((host for host in self.alive() if host.node.core.autopilot.is_coordinator), None)

    def host_of(self, node_id) -> SimHost:
        return next(host for host in self.hosts if host.node.core.me.node_id == node_id)

    def is_stable(self):
        cores = [host.node.core for host in self.alive()]
        revision = max(core.management.config.revision for core in cores)
        return all(
            core.autopilot.state == "stable" and core.autopilot.progress.revision == revision
            for core in cores
        )

    def until_stable(self, timeout_ms=60_000):
        self.until(self.is_stable, timeout_ms)

    def change(self, kind: ChangeKind, shape=None, node_id="", via=None) -> str:
        """Requests a change on a node, and returns the error."""
        answers = []
        node = (via or self.alive()[-1]).node
        node.cluster.autopilot.change(
            Change(kind, shape or Shape(), node_id), lambda error, _: answers.append(error)
        )
        node.after_requests()
        self.until(lambda: bool(answers), 6000)
        return answers[0]

    def scale(self, shards, replicas=1):
        assert self.change(ChangeKind.SHAPE, Shape(shards, replicas)) == ""

    def layout(self):
        """Returns the sorted numbers of live replicas in the shards with slots."""
        cores = [host.node.core for host in self.alive()]
        return sorted(
            sum(each.me.primary_id == core.me.node_id for each in cores) for core in cores if core.me.owned
        )

    def open_step(self):
        host = self.coordinator()
        return host.node.core.autopilot.agreed_record.step if host is not None else None

    def assert_keys_kept(self):
        assert [self.get(key) for key in KEYS] == [key.encode() for key in KEYS]
