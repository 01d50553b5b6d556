"""Plans slot moves and the layout of a new cluster. These are pure functions that contact no node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from starling.tools.admin.client import Address, AdminError
from starling.tools.admin.slots import even_shares


@dataclass(frozen=True)
class Move:
    """The planned move of one slot, with the node ids of its source and target."""

    slot: int
    source_id: str
    target_id: str


def take(sources: Mapping[str, set[int]], target_id: str, count: int) -> list[Move]:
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


def balance(owned: Mapping[str, set[int]], weights: Mapping[str, float]) -> list[Move]:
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


@dataclass
class Assignment:
    """A node's role in a new cluster: a primary has a range of `slots`, and a replica has a `primary`."""

    address: Address
    slots: tuple[int, int] | None = None
    primary: Address | None = None


def assign_roles(addresses: Sequence[Address], replicas: int) -> list[Assignment]:
    """Assigns a role to each node of a new cluster, keeping replicas off their primary's host if possible.

    Raises AdminError if there are too few nodes for three primaries.
    """
    if len(set(addresses)) != len(addresses):
        raise AdminError("an address is given twice")
    count = len(addresses) // (replicas + 1)
    if count < 3:
        raise AdminError(
            f"a cluster needs at least 3 primaries: with {replicas} replicas each that is "
            f"{3 * (replicas + 1)} nodes, and {len(addresses)} are given"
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
