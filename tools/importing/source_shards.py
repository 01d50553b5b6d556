"""Follows the primaries of the source's shards through failovers, and notices a reshard."""

from __future__ import annotations

from contextlib import suppress
from threading import Event, Lock, Thread

from starling.tools.importing.routing import ReshardError
from starling.tools.importing.source import Source, SourceUnavailableError
from starling.tools.lib.bulk.reading.feed import Feed
from starling.tools.lib.client.connection import Access, Address, UnreachableError, info, show
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.replicas import primary_of
from starling.tools.lib.nodes.slots import ALL_SLOTS, show_ranges
from starling.tools.lib.nodes.topology import known_ids

RULES = "+info +psync +replconf +config +cluster|nodes +cluster|shards +function|list +acl|list"
_WATCH_S = 0.2
_QUIET_TICKS = 10
"""While all streams flow, the layout is read only on every tenth tick, because that is costly."""


class SourceShards(Source):
    """A standalone server and its replicas count as one shard. `without_address` has the ids of the nodes
    that `node_ids` lacks. A thread keeps the primaries current, because a stream must resume before the new
    primary's backlog overflows.
    """

    rules = RULES

    def __init__(self, entry: Address, access: Access) -> None:
        with self.blamed():
            self._nodes = Nodes(entry, access, say)
        super().__init__(entry, self._nodes.access)
        self.without_address: list[str] = []
        self.is_cluster, self.is_managed = self._nodes.is_cluster, self._nodes.is_managed
        self._reshard: ReshardError | None = None
        self._listed_primaries: set[Address] = set()
        self._feeds: dict[frozenset[int], Feed] = {}
        self._lock, self._is_closed = Lock(), Event()
        self._thread = Thread(target=self._watch, daemon=True)
        self._thread.start()

    def close(self) -> None:
        self._is_closed.set()
        self._thread.join()
        self._nodes.close()
        super().close()

    def _new_feed(self, slots: frozenset[int]) -> Feed:
        feed = super()._new_feed(slots)
        self._feeds = self._feeds | {slots: feed}
        return feed

    def _watch(self) -> None:
        ticks = 0
        while not self._is_closed.wait(_WATCH_S):
            ticks += 1
            if ticks % _QUIET_TICKS == 0 or not all(feed.is_streaming for feed in self._feeds.values()):
                with suppress(AdminError):
                    self.refresh()

    def refresh(self) -> None:
        """Raises AdminError after a reshard."""
        with self._lock, self.blamed():
            if self._reshard is None:
                (self._read_cluster if self.is_cluster else self._read_servers)()
        self.require_no_reshard()

    def require_no_reshard(self) -> None:
        if self._reshard is not None:
            raise self._reshard

    def _read_cluster(self) -> None:
        layout = self._nodes.layout()
        self.without_address = sorted(known_ids(layout.members) - {*self._nodes.identity.ids.values()})
        self.node_ids = self._nodes.identity.ids
        self._listed_primaries = {shard.primary for shard in layout.shards}
        found = {shard.slots: shard.primary for shard in layout.serving}
        for shard in layout.shards:
            if shard.open_slots:
                self._reshard = ReshardError(
                    f"{show(shard.primary)} has the open slots {show_ranges(shard.open_slots)}"
                )
            elif shard.slots and self.primaries and shard.slots not in self.primaries:
                self._reshard = ReshardError(f"the slots of {show(shard.primary)} have changed")
        if self._reshard is not None:
            return
        layout.require_disjoint()
        if not self.primaries:  # A later change matters only once slots move, which ends the import.
            self.spread = self._nodes.spread(layout)
        if self.primaries or not layout.uncovered:
            self.primaries = self.primaries | found
        if layout.uncovered:
            raise UnreachableError(layout.describe_uncovered())

    def _read_servers(self) -> None:
        found = self._nodes.servers(self.node_ids)
        primaries: list[Address] = []
        for address, answer in found.items():
            if isinstance(answer, AdminError):
                if not isinstance(answer, UnreachableError):
                    raise answer
            elif answer["role"] == "master":
                primaries.append(address)
            elif not self.primaries and not primaries:
                raise AdminError(f"the source is a replica; import its primary, {show(primary_of(answer))}")
        self.node_ids = dict.fromkeys(found, "")
        if len(primaries) != 1:
            raise UnreachableError(
                f"{len(primaries)} of the servers {', '.join(map(show, found))} answer as a primary"
            )
        self.primaries = {ALL_SLOTS: primaries[0]}

    def require_same_primaries(
        self, expected: dict[frozenset[int], Address], addresses: list[Address]
    ) -> None:
        """Asks these nodes too, because a replica that has just won an election knows that first."""
        self.refresh()
        with self.blamed():
            replicas = set(addresses) - self._listed_primaries if self.is_cluster else ()
            is_promoted = any(
                info(self.clients[each], "replication")["role"] == "master" for each in replicas
            )
        if is_promoted or self.primaries != expected:
            raise SourceUnavailableError("the source has failed over")
