"""Who follows whom: the replicas of each primary, without going through all members."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from starling.cluster.core.member_list import SharedView, with_id, without_id
from starling.cluster.core.peers import Peer


class ReplicaIndex:
    """Maps each primary to the sorted ids of its replicas. Only differences from the SharedView are
    stored.
    """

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
        """Moves a replica from the primary `before` to the primary `after`. None means that it has no
        primary.
        """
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
