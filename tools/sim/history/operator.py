"""The admin operations that `starling sim history` runs during faults, such as reshard and add-node.

Each runs as a simulated client process and may raise AdminError.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import partial

from starling.tools.lib.client.connection import Client
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.progress import SilentProgress
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.check import check
from starling.tools.lib.members import membership
from starling.tools.lib.migration.fix import fix
from starling.tools.lib.migration.move import Method, move_slots
from starling.tools.lib.migration.plan import Move
from starling.tools.lib.nodes.replicas import missing
from starling.tools.lib.nodes.topology import Cluster, Member
from starling.tools.sim.history import redis_cli
from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.redundancy import is_replaceable
from starling.tools.sim.history.state import RunState

HOSTS_MAX = 11
_TIMEOUT_S = 2.0
"""How long the admin tools wait for a node to reply: twice the simulated cluster-node-timeout."""


class Operator:
    """Imitates a human administrator: picks random arguments for each operation and runs the real admin tool
    code. The `aim` callback receives the source, the target and a slot of each atomic migration.
    """

    def __init__(self, state: RunState, aim: Callable[[Machine, Machine, int], None]) -> None:
        self._state = state
        self._aim = aim
        self._random: random.Random = state.random("operator")
        self._removed: list[Machine] = []

    def _note(self, text: str) -> None:
        self._state.note("ADMIN", text)

    def connect(self) -> Cluster:
        """Connects to a random running node and returns the cluster topology that it reports."""
        members = self._state.members()
        if not members:
            raise AdminError("no node is running")
        return Cluster(self._random.choice(members).address, timeout_s=_TIMEOUT_S)

    def _connect_if_healthy(self) -> Cluster:
        """Returns the cluster topology, or raises AdminError if the checks of `starling check` fail.

        `starling reshard` and `redis-cli --cluster reshard` both start with such a check.
        """
        cluster = self.connect()
        health = check(cluster)
        if not health.is_healthy:
            raise AdminError(" ".join(line for line in health.lines() if not line.startswith("[OK]")))
        return cluster

    # Moving slots

    def reshard(self, tool: str, target_id: str = "") -> None:
        """Moves a random subset of the slots that hold test keys to the primary `target_id`, or to a random
        primary.

        `tool` is "atomic-reshard" or "reshard" for `starling reshard`, which then moves whole slots or single
        keys, or "cli-reshard" for the commands that redis-cli sends.
        """
        cluster, rng = self._connect_if_healthy(), self._random
        targets = [each for each in cluster.primaries if each.slots or cluster.replicas_of(each)]
        target = cluster.find(target_id) if target_id else rng.choice(targets)
        slots = [slot for slot in self._state.slots if slot not in target.slots]
        if slots and target.is_primary:
            self._move(cluster, tool, rng.sample(slots, rng.randint(1, len(slots))), target)

    def _move(self, cluster: Cluster, tool: str, slots: list[int], target: Member) -> None:
        rng = self._random
        owners = [(slot, owner) for slot in slots if (owner := cluster.owner(slot)) is not None]
        batch = rng.choice((1, 1, 2, 3))
        shown = ", ".join(f"{slot} from {owner.address[0]}" for slot, owner in owners)
        self._note(f"{tool}: {shown} to {target.address[0]}")
        if tool != "cli-reshard":
            wait_until("the target's replicas", partial(missing, cluster.client(target)), _TIMEOUT_S)
            moves = [Move(slot, owner.id, target.id) for slot, owner in owners]
            moves.sort(key=lambda move: move.source_id)
            method = Method.KEYS if tool == "reshard" else Method.ATOMIC
            if method is Method.ATOMIC and owners:
                self._aim(self._host_of(owners[0][1]), self._host_of(target), owners[0][0])
            move_slots(cluster, moves, SilentProgress(), batch, method=method)
            return
        is_short = "migrate-timeout" in self._state.kinds and rng.random() < 0.3
        timeout_ms = rng.choice((2, 4, 5, 6, 30, 300)) if is_short else redis_cli.TIMEOUT_MS
        for slot, owner in owners:
            redis_cli.move_slot(cluster, slot, owner, target, batch, timeout_ms)

    def _any_tool(self) -> str:
        tools = self._state.kinds & {"cli-reshard", "reshard", "atomic-reshard"}
        return self._random.choice(sorted(tools) or ["atomic-reshard"])

    def _host_of(self, member: Member) -> Machine:
        if (host := self._state.by_id(member.id)) is None:
            raise AdminError(f"the node at {member.address[0]} is gone")
        return host

    def fix(self) -> None:
        """Runs `starling fix`, which completes or cancels interrupted slot migrations."""
        fix(self.connect(), SilentProgress(), lambda text: self._note(f"fix: {text}"))

    # Adding and removing nodes

    def _fewest_replicas(self) -> int:
        cluster = self._state.cluster
        return self._random.randint(0, 1) if cluster.acknowledges_alone else max(1, cluster.write_acks)

    def add_primary(self) -> None:
        """Adds a new primary with its replicas, and moves some slots to it."""
        replicas = self._fewest_replicas()
        if len(self._state.cluster.hosts) + replicas < HOSTS_MAX:
            primary_id = self._add(self._connect_if_healthy(), None)
            for _ in range(replicas):
                self.add_replica(primary_id)
            self.reshard(self._any_tool(), primary_id)

    def add_replica(self, primary_id: str = "") -> None:
        """Adds a replica to the given primary, or by default to the primary with the fewest replicas."""
        if primary_id or self._removed or len(self._state.cluster.hosts) < HOSTS_MAX:
            cluster = self.connect()
            self._add(
                cluster,
                cluster.find(primary_id) if primary_id else membership.primary_with_fewest_replicas(cluster),
            )

    def _add(self, cluster: Cluster, primary: Member | None) -> str:
        # A power cut can undo the CLUSTER RESET of a removed node. Do not reuse such a node.
        self._removed = [each for each in self._removed if len(each.core.peers) == 1]
        host = self._removed.pop() if self._removed else self._state.add_machine()
        self._state.leaving.discard(host)
        self._note(f"add-node {host.host} as {f'replica of {primary.address[0]}' if primary else 'primary'}")
        return membership.add_node(cluster, host.address, primary, lambda _: None)

    def del_node(self) -> None:
        """Removes a node with `starling del-node`.

        It prefers a nearly empty primary: one that owns at most the few slots that hold test keys. Those
        slots are moved away first. If there is no such primary, it removes a replica that its shard can
        spare.
        """
        state, cluster = self._state, self._connect_if_healthy()
        small = [each for each in cluster.primaries if each.slots.issubset(state.slots)]
        if small:
            member = self._random.choice(small)
            if member.slots:
                target = self._random.choice([each for each in cluster.primaries if each not in small])
                self._move(cluster, self._any_tool(), sorted(member.slots), target)
                cluster = self._connect_if_healthy()
                member = cluster.find(member.id)
        else:
            groups = [cluster.replicas_of(each) for each in cluster.primaries]
            fewest = self._fewest_replicas()
            spare = [each for group in groups if len(group) > fewest for each in group]
            if not spare:
                return
            member = self._random.choice(spare)
        self._remove(cluster, member)
        if self._removed and "add-replica" in state.kinds and self._random.random() < 0.5:
            # Add the node again while the other nodes still have it on their CLUSTER FORGET blacklist.
            self.add_replica()

    def _remove(self, cluster: Cluster, member: Member) -> None:
        state = self._state
        host = self._host_of(member)
        me = host.core.me
        if me.owned or (me.is_replica and not is_replaceable(state, host)):
            raise AdminError(f"{host.host} is needed")
        # A node that del-node refuses to remove stays a member.
        membership.require_removable(cluster, member)
        self._note(f"del-node {host.host}")
        state.leaving.add(host)
        # If the node were promoted while the others forget it, its slots would leave the cluster with it.
        cluster.client(member).call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
        try:
            membership.del_node(cluster, member, lambda text: self._note(f"del-node: {text}"))
        finally:
            if host.core.me.owned:  # It has won a manual failover meanwhile, so del-node has kept it.
                state.leaving.discard(host)
        cluster.client(member).call("CONFIG", "SET", "cluster-replica-no-failover", "no")
        if len(host.core.peers) == 1:
            self._removed.append(host)

    def forget_absent(self) -> None:
        """Sends CLUSTER FORGET to all nodes for the ids that no longer belong to a running member and own no
        slots.

        Such ids remain after a node restarts with an empty disk, or after an interrupted del-node.
        """
        members = self._state.members()
        ids = {host.node_id for host in members}
        for host in members:
            absent = [each for each, peer in host.core.peers.items() if each not in ids and not peer.owned]
            Client(host.address).pipeline([("CLUSTER", "FORGET", each) for each in sorted(absent)])
