"""Adds, removes and wipes nodes during faults, in a cluster that `starling chaos` started itself.

A fault can leave a node known to only some of the others. settle() repairs that, as an operator would.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.tools.faults.background import Background
from starling.tools.lib.client.connection import LoadingError, ServerError, show
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import own_view, view
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.node import TIMEOUT_S, Node


def _primary_among(shard: list[Node]) -> Node:
    for node in shard:
        if own_view(node.admin).is_primary:
            return node
    raise AdminError(f"none of {', '.join(map(str, shard))} has become a primary")


class Membership:
    def __init__(self, cluster: Cluster, log: Callable[[str], None]) -> None:
        self.tool = Background(cluster.access, log)
        self._cluster = cluster
        self._joining: list[Node] = []
        self._leaving: list[Node] = []
        self._wiped: dict[Node, tuple[str, list[Node]]] = {}
        """Maps each node that was restarted with an empty directory to its old id and the other nodes of its
        shard.
        """
        self._order: list[Node] = []
        """The cluster's nodes before the first of those restarts."""

    def _require_unmanaged(self) -> None:
        if self._cluster.options.managed:
            raise AdminError("this cluster assigns roles itself: use add-node, remove-node, scale or drain")

    def join(self, primary: Node) -> None:
        """Starts a node and runs `starling add-node` to make it a replica."""
        self._require_unmanaged()
        self.tool.require_idle()
        primary_id = own_view(primary.admin).id
        node = self._cluster.start_node()
        self._joining.append(node)
        arguments = [show(node.admin.address), show(primary.admin.address), "--primary-id", primary_id]
        self.tool.start("starling add-node", ["add-node", *arguments])

    def leave(self) -> None:
        """Runs `starling del-node` on a replica of a shard that has more replicas than it started with."""
        self._require_unmanaged()
        self.tool.require_idle()
        node = self._spare_replica()
        if node is None:
            raise AdminError("no shard has a replica to spare")
        arguments = [show(self._cluster.entry().admin.address), own_view(node.admin).id]
        self._cluster.event_log.note(f"remove {node}")
        # From now on, faults do not target the node and health checks ignore it.
        self._cluster.nodes.remove(node)
        self._leaving.append(node)
        self.tool.start("starling del-node", ["del-node", *arguments])

    def wipe(self, node: Node) -> None:
        """Restarts a node with an empty directory, so that it has a new id at its old address."""
        others = [other for other in self._cluster.shard_of(node) if other is not node]
        if not others and node not in self._cluster.autopilot.spares():
            raise AdminError(f"{node} is the only node of its shard")
        self._order = self._order if self._wiped else list(self._cluster.nodes)
        self._wiped[node] = (own_view(node.admin).id, others)
        node.kill()
        node.clear()
        self._cluster.nodes.remove(node)
        node.restart()

    def settle(self) -> None:
        """Completes the add-node and del-node runs that faults interrupted, and rejoins nodes that were
        restarted with an empty directory. Raises AdminError if that fails.

        Call this only when all nodes are running and can reach each other.
        """
        self.tool.finish()
        for node in [*self._joining, *self._leaving]:
            self._keep_or_drop(node)
        self._joining, self._leaving = [], []
        for node, (old_id, shard) in list(self._wiped.items()):
            what = f"a replica to take over from {node}"
            wait_until(what, partial(self._listed_owner, old_id), TIMEOUT_S)
            if self._cluster.options.managed:
                self._cluster.join(node, None)  # The autopilot removes its old id, and finds it a shard.
                # Keep the numbering, so that `undrain node 2` still means the node of `drain node 2`.
                positions = {each: index for index, each in enumerate(self._order)}
                self._cluster.nodes.sort(key=lambda each: positions.get(each, len(positions)))
            else:
                self._forget(old_id)
                # The node may have been its shard's only replica, so writes may fail until it has rejoined.
                self._cluster.wait_agreed()
                self._cluster.join(node, _primary_among(shard))
            del self._wiped[node]

    def _keep_or_drop(self, node: Node) -> None:
        """Decides the fate of a node whose add-node or del-node may have been interrupted.

        The node stays if it owns or imports slots, or has just joined as a replica. Otherwise it has no
        unique data, so it is killed and forgotten.
        """
        node.wait_until_serving()
        me = own_view(node.admin)
        if me.slots or me.importing or (me.primary_id and node in self._joining):
            for other in self._cluster.nodes:
                when_loaded(partial(other.admin.call, "CLUSTER", "MEET", *node.admin.address))
            self._cluster.nodes.append(node)
        else:
            node.end()
            self._forget(me.id)

    def _listed_owner(self, node_id: str) -> str:
        for node in self._cluster.nodes:
            if any(member.id == node_id and member.slots for member in view(node.admin)):
                return f"{node} still lists it as a slot owner"
        return ""

    def _forget(self, node_id: str) -> None:
        def refusal() -> str:
            for node in self._cluster.nodes:
                try:
                    node.admin.call("CLUSTER", "FORGET", node_id)
                except LoadingError:
                    raise
                except ServerError as error:
                    if not Refusal.UNKNOWN_NODE.matches(error):
                        return str(error)
            return ""

        wait_until(f"all nodes to forget {node_id}", refusal, TIMEOUT_S)

    def trim(self) -> None:
        """Restores the cluster's size by removing surplus replicas and the primaries with fewest slots."""
        cluster = self._cluster
        self._require_unmanaged()
        while len(cluster.nodes) > cluster.options.primaries * (cluster.options.replicas + 1):
            cluster.wait_ok()
            views = {node: own_view(node.admin) for node in cluster.nodes}
            primaries = [node for node, me in views.items() if me.is_primary]
            if len(primaries) > cluster.options.primaries:
                cluster.remove_node(min(primaries, key=lambda node: len(views[node].slots)))
            elif node := self._spare_replica():
                cluster.remove_node(node)
            else:
                return

    def _spare_replica(self) -> Node | None:
        cluster = self._cluster
        for primary in cluster.primaries():
            replicas = [node for node in cluster.shard_of(primary) if node is not primary and node.is_running]
            if len(replicas) > cluster.options.replicas:
                return replicas[-1]
        return None

    def close(self) -> None:
        """Kills a running add-node or del-node, and the nodes that are joining, leaving or waiting to rejoin.

        Those nodes are not in `cluster.nodes`, so the cluster would not stop them.
        """
        self.tool.close()
        for node in [*self._joining, *self._leaving, *self._wiped]:
            node.end()
