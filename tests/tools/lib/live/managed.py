"""A fake self-managing cluster, for the tests of `top` and the dashboard."""

from __future__ import annotations

from tests.tools.lib.fake_cluster import FakeClient, FakeCluster, FakeNode, three_primaries


class ManagedCluster(FakeCluster):
    """Nodes 1 to 3 are primaries, 4 is a draining replica of 1, 5 is a spare and 6 a drained spare."""

    def __init__(self):
        super().__init__(*range(1, 7))
        self.nodes |= three_primaries().nodes | {4: FakeNode(4, primary_id=self.nodes[1].id)}
        for node in self.nodes.values():
            node.known = set(self.nodes)
        self.status = {
            "state": "waiting",
            "reason": "needs 5 more nodes",
            "warnings": ["[b]zone a[/b] has two primaries"],
            "coordinator": self.nodes[2].id,
            "paused": 0,
            "shape": {"shards": 4, "replicas": 1, "nodes": 0},
            "drained": [],
            "step": None,
            "members": [{"id": self.nodes[port].id, "leaving": port in (4, 6)} for port in self.nodes],
        }

    def announce(self, pattern):
        """Gives each node a hostname, with its number in place of the braces."""
        for port, member in zip(self.nodes, self.status["members"], strict=True):
            member |= {"hostname": pattern.format(port), "port": 7000}
        return self

    def client(self, address):
        return _Client(self, address)


class _Client(FakeClient):
    def _cluster_info(self, node, args):
        return super()._cluster_info(node, args) + b"\r\ncluster_autopilot_state:on\r\n"

    def _info(self, node, args):
        return super()._info(node, args) + b"availability_zone:%c\r\n" % b"ab"[node.port % 2]

    def _cluster_autopilot(self, node, args):
        if args[0] == "STATUS":
            return {**self._fake.status, "myself": node.id}
        is_paused = args[0] == "PAUSE"
        self._fake.status |= {"paused": is_paused, "state": "paused" if is_paused else "stable", "reason": ""}
        return b"OK"
