"""Reports a primary's saved writes while a replica does not get them (see missed_writes.py)."""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.server_reports import WritesSaved
from starling.cluster.node.world import World
from starling.cluster.server.server import Server


class SavedWrites:
    """A primary without files reports nothing, because even a replica that is behind has more to offer."""

    def __init__(self, world: World, core: Core, server: Server) -> None:
        self._world = world
        self._core = core
        self._replication, self._replicas = server.replication, server.primary_side.replicas
        self._reported_links = -1

    def written(self) -> None:
        """Called before writes are answered. After the first that a replica misses, the cron will do."""
        if self._reported_links != (links := len(self._replicas)):
            self.report()
            self._reported_links = links

    def report(self) -> None:
        core, replication = self._core, self._replication
        self._reported_links = -1
        if core.me.is_replica or core.settings.write_acks or core.local_copy.is_comparing_data:
            return
        online = {each.node_id for each in self._replicas if each.is_online}
        if unlinked := tuple(
            each for each in core.members.replica_index.of(core.me.node_id) if each not in online
        ):
            core.execute(self._world.now_ms(), WritesSaved(replication.data_offset, unlinked))
