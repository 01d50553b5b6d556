"""The safety properties that a cluster must keep after every event, under any faults.

- A primary votes at most once per epoch, even across a crash or a power cut.
- At most one replica wins the election of an epoch. (CLUSTER FAILOVER TAKEOVER holds no election.)
- The config epoch with which a node claims slots never decreases.
- A node is marked FAIL only with a certificate: failure reports from a majority of the primaries that owned
  slots, each of which really had marked it PFAIL or confirmed its crash.
- The newest primary of a shard never serves a slot that an atomic migration has left incomplete or outdated
  there, unless a failover has promoted a replica that lagged.
- Once the network is healed and all nodes run, their views converge. Each slot then has at most one owner,
  and no other node serves it. Every slot has an owner unless a disk lost recent writes, and every atomic
  migration has ended.
"""

from __future__ import annotations

from starling.cluster.core.data.migration_records import Phase, slots_of
from starling.cluster.core.effects import Address, Send
from starling.protocol.gossip.messages import CrashConfirmed, Vote
from starling.protocol.gossip.slotset import ALL_SLOTS, to_ranges, without
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.nodes import SimNode


class InvariantBroken(Exception):
    """An invariant was violated. The message says which one and how."""


class Invariants:
    """Checks safety properties, such as one vote per epoch, each time a simulated node handles an event or
    sends a message. Raises InvariantBroken on a violation.

    It takes over the cluster's `on_input` and `on_send` hooks.
    """

    def __init__(self, cluster: CoreCluster) -> None:
        self._cluster = cluster
        self._votes: dict[tuple[str, int], str] = {}
        self._names: dict[Address, str] = {}
        """The name of the last node seen at each address. It identifies the candidate that a failover vote is
        sent to, even if that node has since changed address.
        """
        self._elected: set[tuple[str, int]] = set()
        self._winners: dict[int, str] = {}
        self._config_epochs: dict[str, int] = {}
        self._replicas: set[str] = set()
        self._suspicions: set[tuple[str, str]] = set()
        self._fails: dict[SimNode, dict[str, int]] = {}
        cluster.on_input = self._check_node
        cluster.on_send = self._check_message

    def _check_message(self, node: SimNode, effect: Send) -> None:
        message = effect.message
        if isinstance(message, CrashConfirmed):
            self._suspicions.add((message.sender, message.primary_id))
        elif isinstance(message, Vote):
            name = self._names.get(effect.to, str(effect.to))
            self._elected.add((name, message.election_epoch))
            first_vote = self._votes.setdefault((message.sender, message.election_epoch), name)
            if first_vote != name:
                raise InvariantBroken(
                    f"{node.name} votes in epoch {message.election_epoch} for {name} after {first_vote}"
                )

    def _check_node(self, node: SimNode) -> None:
        self._names[node.address] = node.name
        me = node.core.me
        if me.is_replica:
            self._replicas.add(me.node_id)
        elif me.node_id in self._replicas:
            self._replicas.discard(me.node_id)
            if me.claims and (node.name, me.config_epoch) in self._elected:
                self._won(node, me.config_epoch)
        if me.claims:
            before = self._config_epochs.get(me.node_id, 0)
            if me.config_epoch < before:
                raise InvariantBroken(f"{node.name}'s configEpoch goes from {before} to {me.config_epoch}")
            self._config_epochs[me.node_id] = me.config_epoch
        if node.core.members.failing or self._fails.get(node) != {}:
            self._check_fail_flags(node)
        if self._cluster.migrations.data:
            self._check_copies(node)

    def _check_copies(self, node: SimNode) -> None:
        core, servers = node.core, self._cluster.migrations
        servers.note_role(node)
        served = (
            without(core.me.owned, core.slot_map.held_slots) if core.is_ok and not core.me.is_replica else 0
        )
        wrong = served & servers.of(node).incomplete
        imported = served & slots_of(core.slot_map.own_migrations.values(), frozenset((Phase.READY,)))
        if servers.has_lost_data or not (wrong or imported):
            return
        shard_id = core.members.shard_id(core.me)
        others = [each for each in self._cluster.nodes.values() if each is not node]
        shard = [each for each in others if each.core.members.shard_id(each.core.me) == shard_id]
        if any(each.core.me.config_epoch > core.me.config_epoch for each in shard):
            return  # It has been replaced, and asynchronous replication loses its writes anyway.
        if wrong:
            raise InvariantBroken(f"{node.name} serves {to_ranges(wrong)} without their current keys")
        # Clients now write to the imported slots, which makes the source's copy outdated.
        for record in core.slot_map.own_migrations.values():
            for each in others:
                if each.core.members.shard_id(each.core.me) == record.peer_shard_id:
                    servers.of(each).incomplete |= imported & record.slots

    def _won(self, node: SimNode, epoch: int) -> None:
        winner = self._winners.setdefault(epoch, node.core.me.node_id)
        if winner != node.core.me.node_id:
            raise InvariantBroken(f"{self._cluster.name_of(winner)} and {node.name} both win epoch {epoch}")

    def _check_fail_flags(self, node: SimNode) -> None:
        core = node.core
        known = self._fails.get(node)
        if known is None:
            # FAIL flags present at the first check came from nodes.conf, which stores no certificates.
            known = {
                peer.node_id: peer.failed_incarnation for peer in core.members.failing.values() if peer.failed
            }
            self._fails[node] = known
        for peer in core.members.failing.values():
            if peer.suspected:
                self._suspicions.add((core.me.node_id, peer.node_id))
            if not peer.failed:
                known.pop(peer.node_id, None)
            elif known.get(peer.node_id, -1) < peer.failed_incarnation:
                known[peer.node_id] = peer.failed_incarnation
                self._check_certificate(node, peer.node_id)
        for node_id in known.keys() - core.members.failing.keys():
            del known[node_id]

    def _check_certificate(self, node: SimNode, node_id: str) -> None:
        peer = node.core.peers[node_id]
        suspect = self._cluster.name_of(node_id)
        voters = node.core.fail_voters(node_id)
        count = peer.failed_voters.bit_count()
        if count <= peer.failed_primary_count // 2:
            raise InvariantBroken(
                f"{node.name} marked {suspect} FAIL by {count} of {peer.failed_primary_count} votes"
            )
        false_voters = [voter for voter in voters if (voter, node_id) not in self._suspicions]
        if false_voters:
            names = " ".join(sorted(map(self._cluster.name_of, false_voters)))
            raise InvariantBroken(f"{node.name} has votes against {suspect} that {names} never gave")


def check_converged(cluster: CoreCluster, *, covered: bool = False) -> None:
    """Raises InvariantBroken unless all running nodes agree on slot ownership and no slot has two owners.

    If `covered` is true, every slot must also have an owner.
    """
    running = cluster.running()
    if not running:
        return
    claimed: dict[str, int] = {node.name: node.core.me.owned for node in running}
    for node in running:
        if node.owners != running[0].owners:
            raise InvariantBroken(f"{node.name} and {running[0].name} disagree on slot ownership")
    taken = 0
    for name, owned in claimed.items():
        if owned & taken:
            raise InvariantBroken(f"{name} owns {to_ranges(owned & taken)}, and so does another")
        taken |= owned
    if covered and taken != ALL_SLOTS:
        raise InvariantBroken(f"no node owns {to_ranges(ALL_SLOTS & ~taken)}")
    if covered and (busy := [node.name for node in running if node.core.slot_map.migrations]):
        raise InvariantBroken(f"atomic migrations never end on {' '.join(busy)}")
    for slot in range(0, 16384, 16):
        servers = cluster.servers(slot)
        if len(servers) > 1:
            raise InvariantBroken(f"slot {slot} is served by {' '.join(servers)}")
