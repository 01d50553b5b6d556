"""Indexes of a node's peers: by id, in id order, by slot, and by primary.

In a simulation all nodes start from one immutable list of members (SharedView). Each index is copy-on-write
over it, so a node pays only for the members that it has touched. That lets one process simulate ten thousand
nodes that all know each other.
"""

from __future__ import annotations

import copy
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, MutableMapping, Sequence
from functools import cached_property
from typing import TypeVar, overload

from starling.cluster.core.data.view_hash import ViewHash
from starling.cluster.core.peers import Peer
from starling.protocol.gossip import slotset
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES
from starling.protocol.gossip.messages import COUNTER_MAX

_T = TypeVar("_T")


class SharedView:
    """An immutable cluster view that all nodes of a simulation start from. A real node uses an empty one."""

    def __init__(self, peers: Iterable[Peer] = (), current_epoch: int = 0) -> None:
        self.peers: Mapping[str, Peer] = {peer.node_id: peer for peer in peers}
        self.current_epoch = current_epoch
        for peer in self.peers.values():
            peer.record_hash = peer.digest()
            if peer.capabilities is None:
                peer.capabilities, peer.capabilities_valid_until = ALL_CAPABILITIES, COUNTER_MAX
        for primary_id in self.replica_ids:
            self.peers[primary_id].wants_replicas = True

    @cached_property
    def ids(self) -> tuple[str, ...]:
        """The sorted ids of all members."""
        return tuple(sorted(self.peers))

    @cached_property
    def primary_ids(self) -> tuple[str, ...]:
        """The sorted ids of the members that own slots."""
        return tuple(node_id for node_id in self.ids if self.peers[node_id].owned)

    @cached_property
    def failing_ids(self) -> tuple[str, ...]:
        """The sorted ids of the members that are PFAIL or FAIL."""
        return tuple(node_id for node_id in self.ids if self.peers[node_id].failing)

    @cached_property
    def stale_ids(self) -> tuple[str, ...]:
        """The sorted ids of the members that claim slots they do not own."""
        return tuple(node_id for node_id in self.ids if self.peers[node_id].stale())

    @cached_property
    def replica_ids(self) -> dict[str, tuple[str, ...]]:
        """The sorted ids of each primary's replicas, by primary id."""
        found: dict[str, list[str]] = {}
        for node_id in self.ids:
            found.setdefault(self.peers[node_id].primary_id or "", []).append(node_id)
        found.pop("", None)
        return {primary_id: tuple(ids) for primary_id, ids in found.items()}

    @cached_property
    def owner_ids(self) -> list[str]:
        """The id of each slot's owner, or "" for an unassigned slot."""
        owner_ids = [""] * slotset.SLOTS
        for peer in self.peers.values():
            for first, last in slotset.to_ranges(peer.owned):
                owner_ids[first : last + 1] = [peer.node_id] * (last - first + 1)
        return owner_ids

    @cached_property
    def view(self) -> ViewHash:
        """The hash of this membership and slot map, which nodes compare to detect that their views differ."""
        found = ViewHash()
        for peer in self.peers.values():
            found.change(peer.node_id, 0, peer.record_hash)
        return found


class PeerTable(MutableMapping[str, Peer]):
    """A node's peers by id.

    Simulated nodes share one initial view (SharedView), from which a peer is copied on first access. values()
    therefore copies all peers.
    """

    __slots__ = ("_base", "_gone", "_own")

    def __init__(self, base: SharedView) -> None:
        self.start_from(base)

    def start_from(self, base: SharedView) -> None:
        self._base = base.peers
        self._gone: set[str] = set()
        self._own: dict[str, Peer] = {}

    def __getitem__(self, node_id: str) -> Peer:
        own = self._own.get(node_id)
        if own is None:
            if node_id in self._gone:
                raise KeyError(node_id)
            own = self._own[node_id] = copy.copy(self._base[node_id])
        return own

    @overload
    def get(self, node_id: str, /) -> Peer | None: ...

    @overload
    def get(self, node_id: str, /, default: Peer | _T) -> Peer | _T: ...

    def get(self, node_id: str, /, default: _T | None = None) -> Peer | _T | None:
        """Overrides Mapping.get(), which is slow because it catches a KeyError for each missing id."""
        own = self._own.get(node_id)
        if own is None and node_id in self:
            own = self[node_id]
        return default if own is None else own

    def peek(self, node_id: str) -> Peer:
        """Returns a peer for reading only, since simulated nodes may share it. Raises KeyError."""
        own = self._own.get(node_id)
        return self._base[node_id] if own is None and node_id not in self._gone else self[node_id]

    def __setitem__(self, node_id: str, peer: Peer) -> None:
        self._own[node_id] = peer

    def __delitem__(self, node_id: str) -> None:
        if node_id not in self:
            raise KeyError(node_id)
        self._own.pop(node_id, None)
        if node_id in self._base:
            self._gone.add(node_id)

    def __contains__(self, node_id: object) -> bool:
        return node_id in self._own or (node_id in self._base and node_id not in self._gone)

    def __iter__(self) -> Iterator[str]:
        yield from list(self._own)
        for node_id in self._base:
            if node_id not in self._own and node_id not in self._gone:
                yield node_id

    def __len__(self) -> int:
        base_only = len(self._base) - sum(node_id in self._base for node_id in {*self._own, *self._gone})
        return len(self._own) + base_only


class Ordered(Sequence[Peer]):
    """A read-only sequence of the peers with the sorted `ids`, skipping the id `without` if given."""

    __slots__ = ("_ids", "_peers", "_skip")

    def __init__(self, peers: Mapping[str, Peer], ids: tuple[str, ...], without: str = "") -> None:
        self._peers = peers
        self._ids = ids
        index = index_of(ids, without)
        self._skip = len(ids) if index is None else index

    def __len__(self) -> int:
        return len(self._ids) - (self._skip < len(self._ids))

    @overload
    def __getitem__(self, index: int) -> Peer: ...

    @overload
    def __getitem__(self, index: slice) -> list[Peer]: ...

    def __getitem__(self, index: int | slice) -> Peer | list[Peer]:
        if isinstance(index, slice):
            return [self[at] for at in range(*index.indices(len(self)))]
        if index < 0:
            index += len(self)
        if not 0 <= index < len(self):
            raise IndexError(index)
        return self._peers[self._ids[index + (index >= self._skip)]]

    def __iter__(self) -> Iterator[Peer]:
        for index, node_id in enumerate(self._ids):
            if index != self._skip:
                yield self._peers[node_id]


class Owners:
    """Maps each slot to its owner. Simulated nodes share one table until they first change it."""

    __slots__ = ("_ids", "_peers", "_shared", "last_snapshot")

    def __init__(self, peers: Mapping[str, Peer], base: SharedView) -> None:
        self._peers = peers
        self.start_from(base)

    def start_from(self, base: SharedView) -> None:
        self.last_snapshot: list[str] | None = None
        """The result of snapshot(), until an owner changes."""
        self._ids = base.owner_ids
        self._shared = True

    def __getitem__(self, slot: int) -> Peer | None:
        node_id = self._ids[slot]
        return self._peers.get(node_id) if node_id else None

    def id_of(self, slot: int) -> str:
        """Returns the id of a slot's owner, or "" if the slot is unassigned."""
        return self._ids[slot]

    def snapshot(self) -> list[str]:
        """Returns id_of() for all slots. The list never changes."""
        self._shared, self.last_snapshot = True, self._ids
        return self._ids

    def among(self, slots: int) -> set[str]:
        """Returns the ids of the nodes that own any of these slots."""
        found: set[str] = set()
        for first, last in slotset.to_ranges(slots):
            found.update(self._ids[first : last + 1])
        found.discard("")
        return found

    def assign(self, slots: int, node_id: str) -> None:
        """Assigns these slots to a node, or unassigns them if `node_id` is ""."""
        if self._shared and slots:
            self._ids, self.last_snapshot = list(self._ids), None
            self._shared = False
        for first, last in slotset.to_ranges(slots):
            self._ids[first : last + 1] = [node_id] * (last - first + 1)


class ReplicaIndex:
    """Maps primaries to their sorted replica ids. Simulated nodes store only changes to a shared map."""

    __slots__ = ("_base", "_count", "_own")

    def __init__(self, base: SharedView) -> None:
        self._base = base.replica_ids
        self._own: dict[str, tuple[str, ...]] = {}
        self._count = sum(map(len, self._base.values()))

    def __len__(self) -> int:
        """Returns the total number of replicas."""
        return self._count

    def of(self, primary_id: str) -> tuple[str, ...]:
        own = self._own.get(primary_id)
        return self._base.get(primary_id, ()) if own is None else own

    def primary_ids(self) -> Iterator[str]:
        """Yields the ids of the primaries that have replicas."""
        yield from (primary_id for primary_id, ids in self._own.items() if ids)
        yield from (primary_id for primary_id in self._base if primary_id not in self._own)

    def move(self, node_id: str, before: str | None, after: str | None) -> None:
        """Moves a replica from the primary `before` to the primary `after`. None means no primary."""
        if before is not None:
            self._put(before, without_id(self.of(before), node_id))
        if after is not None:
            self._put(after, with_id(self.of(after), node_id))

    def _put(self, primary_id: str, ids: tuple[str, ...]) -> None:
        self._count += len(ids) - len(self.of(primary_id))
        self._own[primary_id] = ids

    def rebuild(self, peers: Iterable[Peer]) -> None:
        """Rebuilds the index from the `primary_id` of each peer."""
        self._base, self._own, self._count = {}, {}, 0
        for peer in peers:
            self.move(peer.node_id, None, peer.primary_id)


def index_of(ids: Sequence[str], node_id: str) -> int | None:
    """Returns the index of `node_id` in the sorted `ids`, or None if it is absent."""
    index = bisect_left(ids, node_id)
    return index if index < len(ids) and ids[index] == node_id else None


def with_id(ids: tuple[str, ...], node_id: str) -> tuple[str, ...]:
    """Returns the sorted `ids` with `node_id` inserted, or the same tuple if it is already present."""
    index = bisect_left(ids, node_id)
    return ids if ids[index : index + 1] == (node_id,) else (*ids[:index], node_id, *ids[index:])


def without_id(ids: tuple[str, ...], node_id: str) -> tuple[str, ...]:
    """Returns the sorted `ids` without `node_id`, or the same tuple if it is absent."""
    index = index_of(ids, node_id)
    return ids if index is None else ids[:index] + ids[index + 1 :]
