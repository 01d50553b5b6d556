"""What commands read of the cluster: its state in the words of CLUSTER NODES, and where a request goes."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core import nodes_format
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots import routing
from starling.cluster.core.state import State
from starling.protocol.gossip import slotset


class Views(State):
    """Changes nothing."""

    def slot_ranges(self, node_id: str) -> list[tuple[int, int]]:
        """Inclusive ranges of the slots a node owns."""
        peer = self.peers.get(node_id)
        return list(slotset.to_ranges(peer.owned)) if peer is not None else []

    def slots_assigned(self) -> int:
        return self._count_slots(lambda _: True)

    def slots_ok(self) -> int:
        return self._count_slots(lambda primary: not (primary.failed or primary.suspected))

    def slots_pfail(self) -> int:
        return self._count_slots(lambda primary: primary.suspected and not primary.failed)

    def slots_fail(self) -> int:
        return self._count_slots(lambda primary: primary.failed)

    def _count_slots(self, counts: Callable[[Peer], bool]) -> int:
        return sum(primary.owned.bit_count() for primary in self.primaries if counts(primary))

    def members_pfail(self) -> int:
        """How many members this node suspects, and no majority has found failed."""
        return len(self.failing) - self.members_fail()

    def members_fail(self) -> int:
        """How many members have failed."""
        return sum(peer.failed for peer in self.failing.values())

    def size(self) -> int:
        """Primaries that own at least one slot."""
        return len(self.primaries)

    def replicas_of(self, node_id: str) -> list[Peer]:
        return [self.peers[replica_id] for replica_id in sorted(self.replica_index.of(node_id))]

    def nodes_text(self, *, by_tls: bool = False) -> str:
        """CLUSTER NODES: nodes.conf without its vars line, and with the ports for clients `by_tls` or not."""
        return "".join(self.node_line(node_id, by_tls=by_tls) + "\n" for node_id in self.peers)

    def node_line(self, node_id: str, *, by_tls: bool = False) -> str:
        peer = self.peers[node_id]
        return nodes_format.node_line(self, peer, peer.port_for(by_tls=by_tls))

    def endpoint(self, peer: Peer) -> str:
        """The host by which clients are told to reach a node, as cluster-preferred-endpoint-type has it."""
        return routing.endpoint(self, peer)

    def accepts_asking(self, slot: int) -> bool:
        """Whether a request on one key of this slot may go on that comes with ASKING, as RESTORE-ASKING does:
        what route() says of it, without the rest."""
        return self.is_ok and slot in self.importing and self.owners.id_of(slot) not in ("", self.me.node_id)

    def route(
        self,
        slot: int,
        *,
        writes: bool,
        readonly: bool,
        asking: bool,
        keys: int,
        missing: int,
        pubsub: bool,
        migrate: bool,
        by_tls: bool,
    ) -> str | None:
        """None to go on, else the error: MOVED, ASK, TRYAGAIN, CLUSTERDOWN as Redis's getNodeByQuery has it.

        `keys` is how many keys the request names and `missing` how many of those are not here (only asked for
        where the slot migrates or is imported: pass 0 else). `pubsub` is a request on a shard channel,
        `migrate` the MIGRATE command, which always works on an open slot. `by_tls`: the client speaks TLS,
        and is to be sent where that is spoken. See
        https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/
        """
        return routing.route(
            self,
            slot,
            writes=writes,
            readonly=readonly,
            asking=asking,
            keys=keys,
            missing=missing,
            pubsub=pubsub,
            migrate=migrate,
            by_tls=by_tls,
        )
