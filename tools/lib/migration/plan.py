"""Plans slot moves and the layout of a new cluster. These are pure functions that contact no node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from starling.tools.lib.client.connection import Address
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import even_shares

_HEAVY_SHARE = 0.02
"""A slot is heavy if it costs more than this fraction of an average node's share."""


@dataclass(frozen=True)
class Move:
    """The planned move of one slot, with the node ids of its source and target."""

    slot: int
    source_id: str
    target_id: str


def take(sources: Mapping[str, frozenset[int]], target_id: str, count: int) -> list[Move]:
    """Plans moving `count` slots from the source nodes to the node `target_id`.

    Each source gives its lowest slots, in proportion to how many it owns. Raises AdminError if the sources
    own fewer than `count` slots.
    """
    total = sum(len(slots) for slots in sources.values())
    if not 0 < count <= total:
        raise AdminError(f"cannot move {count} slots: the sources have {total}")
    exact = {node_id: count * len(slots) / total for node_id, slots in sources.items()}
    shares = {node_id: int(share) for node_id, share in exact.items()}
    by_remainder = sorted(exact, key=lambda node_id: (shares[node_id] - exact[node_id], node_id))
    for node_id in by_remainder[: count - sum(shares.values())]:
        shares[node_id] += 1
    return [
        Move(slot, node_id, target_id)
        for node_id, share in shares.items()
        for slot in sorted(sources[node_id])[:share]
    ]


def balance(owned: Mapping[str, frozenset[int]], weights: Mapping[str, float]) -> list[Move]:
    """Plans the moves that give each node a share of the slots proportional to its weight.

    Raises AdminError if all weights are 0.
    """
    total = sum(weights.values())
    if total <= 0:
        raise AdminError("no node is left to own slots: all weights are 0")
    ids = sorted(owned)
    slot_count = sum(len(slots) for slots in owned.values())
    edges = [
        round(slot_count * sum(weights[node_id] for node_id in ids[:end]) / total)
        for end in range(len(ids) + 1)
    ]
    quota = {node_id: edges[index + 1] - edges[index] for index, node_id in enumerate(ids)}
    spare = [(slot, node_id) for node_id in ids for slot in sorted(owned[node_id])[quota[node_id] :]]
    receivers = [node_id for node_id in ids for _ in range(quota[node_id] - len(owned[node_id]))]
    return [Move(slot, source, target) for (slot, source), target in zip(spare, receivers, strict=True)]


def balance_by_cost(
    owned: Mapping[str, frozenset[int]],
    weights: Mapping[str, float],
    costs: Mapping[int, float],
    pinned: frozenset[int] = frozenset(),
) -> list[Move]:
    """Plans the moves that give each node a share of the total cost proportional to its weight. A slot's
    cost is its keys, memory or load. The `pinned` slots count, but stay.

    Slots cannot be split, so the result is approximate. Only a node of weight 0 loses its last slot. Raises
    AdminError if all weights are 0.
    """
    if sum(weights.values()) <= 0:
        raise AdminError("no node is left to own slots: all weights are 0")
    if not any(costs.values()):
        movable = {node_id: slots - pinned for node_id, slots in owned.items()}
        return balance(movable, weights) if not all(weights.values()) else []
    balancer = _CostBalancer(owned, weights, costs, pinned)
    balancer.place_heavy_slots()
    for node_id in sorted(owned, key=lambda node_id: (weights[node_id] > 0, node_id)):
        balancer.shed_light_slots(node_id)
    return sorted(balancer.moves, key=lambda move: (move.source_id, move.target_id, move.slot))


class _CostBalancer:
    """Moves the few heavy slots one by one, then evens out the rest with runs of neighboring light slots,
    which keeps the slot map from fragmenting.
    """

    def __init__(
        self,
        owned: Mapping[str, frozenset[int]],
        weights: Mapping[str, float],
        costs: Mapping[int, float],
        pinned: frozenset[int],
    ) -> None:
        self.moves: list[Move] = []
        self._costs = {slot: costs.get(slot, 0.0) for slots in owned.values() for slot in slots}
        self._left = {node_id: set(slots - pinned) for node_id, slots in owned.items()}
        self._receivers = sorted(node_id for node_id in owned if weights[node_id] > 0)
        total = sum(self._costs.values())
        self._heavy_cost = _HEAVY_SHARE * total / len(self._receivers)
        self._excess = {
            node_id: sum(self._costs[slot] for slot in slots)
            - total * weights[node_id] / sum(weights.values())
            for node_id, slots in owned.items()
        }
        """How much more than its share each node has, after the moves so far."""

    def place_heavy_slots(self) -> None:
        costs, excess = self._costs, self._excess
        light = {
            node_id: sum(costs[slot] for slot in slots if costs[slot] <= self._heavy_cost)
            for node_id, slots in self._left.items()
        }
        heavy = [
            (-costs[slot], slot, node_id)
            for node_id, slots in self._left.items()
            for slot in slots
            if costs[slot] > self._heavy_cost
        ]
        for _, slot, source in sorted(heavy):
            target = self._emptiest()
            fits = costs[slot] <= min(excess[source], -excess[target])
            # A slot that overshoots moves only if light slots cannot do the job, and the gap still narrows.
            helps = excess[source] > light[source] and costs[slot] < 0.9 * (excess[source] - excess[target])
            if source not in self._receivers or ((fits or helps) and len(self._left[source]) > 1):
                self._move(slot, source, target)

    def shed_light_slots(self, source: str) -> None:
        excess, is_drained = self._excess, source not in self._receivers
        target = self._emptiest()
        free: list[int] = []  # Slots without cost move only if a slot behind them does.
        for slot in sorted(self._left[source], reverse=True)[: None if is_drained else -1]:
            cost = self._costs[slot]
            if cost / 2 >= -excess[target]:
                target = self._emptiest()
            if not cost and not is_drained:
                free.append(slot)
            elif is_drained or (cost <= self._heavy_cost and cost / 2 < min(excess[source], -excess[target])):
                for each in (*free, slot):
                    self._move(each, source, target)
                free = []
            elif cost <= self._heavy_cost:
                return

    def _emptiest(self) -> str:
        return min(self._receivers, key=self._excess.__getitem__)

    def _move(self, slot: int, source: str, target: str) -> None:
        self.moves.append(Move(slot, source, target))
        self._left[source].remove(slot)
        self._excess[source] -= self._costs[slot]
        self._excess[target] += self._costs[slot]


@dataclass
class Assignment:
    """A node's role in a new cluster: a primary has a range of `slots`, and a replica has a `primary`."""

    address: Address
    slots: tuple[int, int] | None = None
    primary: Address | None = None


def assign_roles(addresses: Sequence[Address], replicas: int, primaries_min: int = 3) -> list[Assignment]:
    """Assigns a role to each node of a new cluster, keeping replicas off their primary's host if possible.

    Raises AdminError if there are too few nodes for `primaries_min` primaries.
    """
    if len(set(addresses)) != len(addresses):
        raise AdminError("an address is given twice")
    count = len(addresses) // (replicas + 1)
    if count < primaries_min:
        raise AdminError(
            f"a cluster needs at least {primaries_min} primaries: with {replicas} replicas each that is "
            f"{primaries_min * (replicas + 1)} nodes, and {len(addresses)} are given"
        )
    ordered = _interleave_hosts(addresses)
    assignments = [
        Assignment(address, slots=share)
        for address, share in zip(ordered[:count], even_shares(count), strict=True)
    ]
    replicas_of: dict[Address, list[Address]] = {address: [] for address in ordered[:count]}
    primary_of: dict[Address, Address] = {}
    for address in ordered[count:]:
        primary_of[address] = _best_primary(address, replicas_of)
        replicas_of[primary_of[address]].append(address)
    _separate_from_primaries(primary_of)
    return [*assignments, *(Assignment(address, primary=primary) for address, primary in primary_of.items())]


def _interleave_hosts(addresses: Sequence[Address]) -> list[Address]:
    """Orders the addresses round-robin by host, so that adjacent entries are on different hosts."""
    by_host: dict[str, list[Address]] = {}
    for address in addresses:
        by_host.setdefault(address[0], []).append(address)
    rounds = max(len(of_host) for of_host in by_host.values())
    return [of_host[index] for index in range(rounds) for of_host in by_host.values() if index < len(of_host)]


def _separate_from_primaries(primary_of: dict[Address, Address]) -> None:
    """Reduces the number of replicas that run on the same host as their primary, by letting pairs of replicas
    swap primaries.
    """

    def shared(replica: Address, primary: Address) -> bool:
        return replica[0] == primary[0]

    for one in primary_of:
        if not shared(one, primary_of[one]):
            continue
        for other in primary_of:
            before = shared(one, primary_of[one]) + shared(other, primary_of[other])
            if shared(one, primary_of[other]) + shared(other, primary_of[one]) < before:
                primary_of[one], primary_of[other] = primary_of[other], primary_of[one]


def _best_primary(address: Address, replicas_of: Mapping[Address, list[Address]]) -> Address:
    """Chooses the primary for a new replica.

    It prefers the primary with the fewest replicas, then a shard with no node on the replica's host, then the
    order in which the addresses were given.
    """
    return min(
        replicas_of,
        key=lambda primary: (
            len(replicas_of[primary]),
            address[0] == primary[0],
            sum(address[0] == other[0] for other in replicas_of[primary]),
        ),
    )
