"""A model of a cluster that carries out the planner's steps at once, and checks that each of them is safe."""

import re
from dataclasses import replace

from starling.cluster.core.autopilot.planning.planner import plan
from starling.cluster.core.autopilot.snapshot import Liveness, Member, Policy, Snapshot
from starling.protocol.gossip.autopilot_state import ClusterConfig, Shape, StepKind
from starling.protocol.gossip.usage import Balancing
from starling.protocol.spread import NONE_SPREAD

DELAY_MS = Policy().replace_after_ms


class Model:
    """Built from a text such as "0a 3b | 1b 4c~ | 2c! 5a | empty 6a 7b ; 8c 9a".

    Shards are separated by `|`, with the primary first, and the spares follow `;`. A node is its ordinal and
    its zone, followed by any of: `~` syncing, `?` unsure, `!` down, `!!` down for longer than the delay,
    `-` drained, `^` cluster-replica-no-failover. Its id is the ordinal, and its address "n" and the ordinal.
    """

    def __init__(self, text, shape=None, **fields):
        self.members = {}
        self.syncing = set()
        self.drained = set()
        self.fields = fields
        self.balancing = Balancing.IDLE
        self.steps = []
        groups, _, spares = text.partition(";")
        shards = [group.split() for group in groups.split("|")]
        serving = [shard for shard in shards if shard[0] != "empty"]
        self.shape = shape or Shape(len(serving), 1)
        for shard in shards:
            first, *replicas = (token for token in shard if token != "empty")
            primary = self.add(first)
            for token in replicas:
                self.add(token, primary_id=primary, shard_id=f"shard {primary}")
            if shard in serving:
                start, end = (16384 * (serving.index(shard) + each) // len(serving) for each in (0, 1))
                self.own(primary, (1 << end) - (1 << start))
        for token in spares.split():
            self.add(token)

    def add(self, token, **fields):
        node_id, zone, flags = re.fullmatch(r"(\d+)([a-z]*)(\W*)", token).groups()
        self.members[node_id] = Member(
            node_id,
            address=f"n{node_id}",
            machine=f"n{node_id}",
            shard_id=f"shard {node_id}",
            no_failover="^" in flags,
            liveness=Liveness.DOWN if "!" in flags else Liveness.UNSURE if "?" in flags else Liveness.UP,
            down_ms=DELAY_MS if "!!" in flags else 0,
            zone=zone,
            ordinal=int(node_id),
        )
        self.set(node_id, **fields)
        self.syncing |= {node_id} if "~" in flags else set()
        self.drained |= {node_id} if "-" in flags else set()
        return node_id

    def set(self, node_id, **fields):
        self.members[str(node_id)] = replace(self.members[str(node_id)], **fields)

    def own(self, node_id, owned):
        self.set(node_id, owned=owned, slots=owned.bit_count())

    def replicas(self, primary_id):
        return [each for each in self.members.values() if each.primary_id == primary_id]

    def shards(self):
        """The members of each shard with slots, the primary first."""
        return [[each, *self.replicas(each.node_id)] for each in self.members.values() if each.slots]

    def groups(self):
        return {frozenset(int(each.node_id) for each in shard) for shard in self.shards()}

    def zones(self):
        return [[each.zone for each in shard] for shard in self.shards()]

    def is_leaving(self, member):
        return member.node_id in self.drained or 0 < self.shape.nodes <= member.ordinal

    def in_sync(self):
        found = {}
        for each in self.members.values():
            if each.primary_id and each.liveness is Liveness.UP and each.node_id not in self.syncing:
                found.setdefault(each.primary_id, []).append(each.node_id)
        return found

    def snapshot(self):
        in_sync = self.in_sync()
        members = tuple(
            replace(each, in_sync=tuple(in_sync[node_id])) if node_id in in_sync else each
            for node_id, each in sorted(self.members.items())
        )
        config = ClusterConfig(shape=self.shape, drained=tuple(self.drained))
        obstacle = "the coordinator does not own all slots" if len(self.shards()) > 1 else ""
        fields = {"spread_obstacle": obstacle} | self.fields
        return Snapshot(members, config, balancing=self.balancing, **fields)

    def plan(self):
        return plan(self.snapshot())

    def next(self):
        """The next step as in "ATTACH 6 0", or else the reason to wait."""
        result = self.plan()
        step = result.step
        return f"{step.kind.name} {step.node_id} {step.peer_id}".strip() if step else result.reason

    def run(self, random=None, limit=400):
        """Takes steps until none is left, and returns the last plan.

        Full syncs end only when the planner has nothing else to do, or else at random.
        """
        for _ in range(limit):
            result = self.plan()
            self.balancing = result.balancing
            if result.step:
                self.apply(result.step)
            elif result.ends_spread:
                self.fields["spread"] = NONE_SPREAD
            elif self.syncing:
                self.syncing.remove(min(self.syncing))
            else:
                return result
            if random and self.syncing and random.random() < 0.3:
                self.syncing.remove(random.choice(sorted(self.syncing)))
        raise AssertionError(f"the planner does not come to rest: {self.steps[-10:]}")

    def kinds(self):
        return [step.kind.name for step in self.steps]

    def apply(self, step):
        assert step.reason
        self.steps.append(step)
        node, peer = self.members[step.node_id], self.members.get(step.peer_id)
        assert node.liveness is (Liveness.DOWN if step.kind is StepKind.REMOVE else Liveness.UP)
        getattr(self, f"_{step.kind.name.lower()}")(step, node, peer)

    def _attach(self, step, node, primary):
        assert primary.liveness is Liveness.UP
        assert not primary.primary_id
        assert not node.slots
        if node.shard_id != primary.shard_id:
            assert not (
                node.primary_id or self.replicas(node.node_id) or node.usage.keys or self.is_leaving(node)
            )
        self.set(node.node_id, primary_id=primary.node_id, shard_id=primary.shard_id)
        self.set(node.node_id, attached_step=len(self.steps))
        self.syncing.add(node.node_id)

    def _check_copies(self, node):
        primary = self.members.get(node.primary_id)
        assert not node.slots
        if primary and primary.slots:
            assert primary.liveness is Liveness.UP
            assert len(set(self.in_sync().get(primary.node_id, ())) - {node.node_id}) >= self.shape.replicas

    def _release(self, step, node, primary):
        assert node.primary_id
        self._check_copies(node)
        self.set(node.node_id, primary_id="", shard_id=f"released in step {len(self.steps)}")
        self.syncing.discard(node.node_id)

    def _remove(self, step, node, primary):
        self._check_copies(node)
        is_superseded = sum(each.machine == node.machine for each in self.members.values()) > 1
        assert node.down_ms >= DELAY_MS or self.is_leaving(node) or is_superseded
        del self.members[node.node_id]

    def _failover(self, step, node, primary):
        assert primary.slots
        assert node.node_id in self.in_sync()[primary.node_id]
        assert not node.no_failover
        assert not self.is_leaving(node)
        self.promote(node.node_id)

    def promote(self, node_id):
        old = self.members[self.members[node_id].primary_id]
        for each in (old, *self.replicas(old.node_id)):
            self.set(each.node_id, primary_id=node_id, slots=0, owned=0)
        self.set(node_id, primary_id="", slots=old.slots, owned=old.owned, usage=old.usage)
        self.syncing.add(old.node_id)

    def _move(self, step, source, target):
        assert target.liveness is Liveness.UP
        assert not target.primary_id
        assert target.slots or len(self.in_sync().get(target.node_id, ())) >= self.shape.replicas
        count = min(step.move.amount, source.slots - (not step.move.may_empty))
        assert count > 0
        low, high = 0, 16384
        while low < high:
            middle = (low + high) // 2
            low, high = (low, middle) if (source.owned >> middle).bit_count() <= count else (middle + 1, high)
        moved = source.owned >> low << low
        self.own(source.node_id, source.owned ^ moved)
        self.own(target.node_id, target.owned | moved)
