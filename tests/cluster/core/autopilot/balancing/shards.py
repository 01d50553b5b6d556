"""A model of shards with weighted slots, on which the balancer and the choice of slots run together."""

from dataclasses import replace

from starling.cluster.core.autopilot.planning.balance import plan_move
from starling.cluster.core.autopilot.snapshot import Member, Policy, Snapshot
from starling.cluster.node.autopilot.slot_choice import ShardSlots, choose_slots, summarize
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_state import NO_CONFIG
from starling.protocol.gossip.usage import METRICS, MOVE_BYTES_MAX, Balancing, Metric, Usage

MB = 1 << 20


class Shards:
    """Shards named "0", "1" and so on. `sizes` and `loads` map slots to their weights."""

    def __init__(self, count, balance="slots", sizes=None, loads=None, maxmemory=0):
        bounds = [round(index * slotset.SLOTS / count) for index in range(count + 1)]
        self.owned = {str(i): slotset.from_ranges([(bounds[i], bounds[i + 1] - 1)]) for i in range(count)}
        self.balance, self.sizes, self.loads, self.maxmemory = balance, sizes or {}, loads or {}, maxmemory
        self.leaving = set()
        self.resting = set()
        self.uncertainty = 0
        self.balancing = Balancing.IDLE
        self.plan = None

    def resize(self, count):
        self.owned = {str(i): 0 for i in range(count)} | self.owned
        self.leaving = {name for name in self.owned if int(name) >= count}
        return self

    def slots(self, name):
        owned = self.owned[name]
        bits = f"{owned:016384b}"[::-1]
        sizes = {slot: size for slot, size in self.sizes.items() if bits[slot] == "1"}
        loads = {slot: load for slot, load in self.loads.items() if bits[slot] == "1"}
        return ShardSlots(owned, loads if self.balance == "load" else sizes, sizes, self.resting)

    def member(self, name):
        slots, metric = self.slots(name), METRICS[self.balance]
        size = sum(slots.sizes.values())
        weights = None if metric is Metric.SLOTS else summarize(slots, self.uncertainty)
        usage = Usage(len(slots.sizes), size, size, self.maxmemory, metric, weights)
        fields = {"slots": slots.owned.bit_count(), "owned": slots.owned, "balance": self.balance}
        return Member(name, f"node{name}:7000", usage=usage, **fields)

    def snapshot(self):
        members = tuple(map(self.member, self.owned))
        return Snapshot(members, NO_CONFIG, Policy(self.balance), balancing=self.balancing)

    def decide(self, snapshot=None, **changes):
        snapshot = replace(snapshot or self.snapshot(), **changes)
        primaries = [each for each in snapshot.members if not each.primary_id]
        leaving = [each for each in primaries if each.node_id in self.leaving]
        return plan_move(snapshot, [each for each in primaries if each not in leaving], leaving)

    def step(self):
        """Makes the next move and checks the rules that hold for every move. Returns its slots, if any."""
        self.plan = self.decide()
        self.balancing, step = self.plan.balancing, self.plan.step
        if step is None:
            return []
        source, target = step.node_id, step.peer_id
        chosen = choose_slots(self.slots(source), self.owned[target], step.move)
        assert chosen, step
        was_empty, before = not self.owned[target], self.weight(source, step.move.metric)
        self.owned[source] ^= slotset.from_slots(chosen)
        self.owned[target] |= slotset.from_slots(chosen)
        moved_bytes = sum(self.sizes.get(slot, 0) for slot in chosen)
        if source in self.leaving:
            assert moved_bytes <= MOVE_BYTES_MAX or len(chosen) == 1
            assert self.owned[source] or not was_empty
        else:
            assert moved_bytes <= MOVE_BYTES_MAX and self.owned[source]
            assert max(self.weight(each, step.move.metric) for each in (source, target)) < before
        if self.maxmemory and moved_bytes:
            assert self.weight(target, Metric.MEMORY) <= 0.8 * self.maxmemory
        return chosen

    def settle(self, steps_max=100):
        """Moves slots until the balancer stops, and returns the number of steps."""
        steps = 0
        while self.step():
            steps += 1
            assert steps <= steps_max
        assert not self.step()
        if not self.plan.reason:
            self.owned = {name: owned for name, owned in self.owned.items() if owned}
        return steps

    def weight(self, name, metric):
        if metric is Metric.SLOTS:
            return self.owned[name].bit_count()
        slots = self.slots(name)
        return sum((slots.sizes if metric is Metric.MEMORY else slots.weights).values())

    def counts(self):
        return sorted(owned.bit_count() for owned in self.owned.values())

    def ranges(self):
        return sum(map(slotset.count_ranges, self.owned.values()))

    def spread(self):
        """Returns the greatest difference from the mean weight, as a share of the mean."""
        weights = [self.weight(name, METRICS[self.balance]) for name in self.owned]
        mean = sum(weights) / len(weights)
        return max(abs(each - mean) for each in weights) / mean


def uniform(total, every=16):
    """Spreads a total weight evenly over the slot space."""
    return dict.fromkeys(range(0, slotset.SLOTS, every), total * every // slotset.SLOTS)


def skewed(random, kind, total):
    """Returns random weights that add up to about `total`."""
    weights = {slot: random.expovariate(1) for slot in random.sample(range(slotset.SLOTS), 600)}
    if kind == "range":
        first, length = random.randrange(slotset.SLOTS), random.randrange(1000, 6000)
        weights = {slot: each * (20 if 0 <= slot - first < length else 1) for slot, each in weights.items()}
    elif kind == "tags":
        weights |= dict.fromkeys(random.sample(range(3000), random.randrange(30, 60)), 40)
    elif kind == "zipf":
        weights |= {slot: 300 / rank for rank, slot in enumerate(random.sample(range(8000), 100), 2)}
    scale = total / sum(weights.values())
    return {slot: int(each * scale) + 1 for slot, each in weights.items()}
