"""Cleans up keys that a node holds in slots that it does not own. They are deleted, or, if they may be the
only copy, their slot is marked as IMPORTING so that cluster tools can find them.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from starling.cluster.core.server_reports import KeysLoaded
from starling.cluster.engine.engine import Engine
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.gossip import slotset

GRACE_MS = 1000
"""The delay before the keys of a lost slot are deleted.

`redis-cli --cluster fix` first assigns a slot to one node, and then migrates the slot's keys there from the
other nodes. Starling spreads the new ownership faster than Redis does. Without the delay, the other nodes
could delete their keys before the tool has migrated them.
"""

_DROP_BATCH = 128


class StrayKeys:
    """Deletes keys in slots that this node does not own. Keys that may exist nowhere else are kept instead,
    and their slot is marked as IMPORTING so that `redis-cli --cluster fix` can find them.

    An unsharded cluster has no other shard to hold the keys, so none are deleted there.
    """

    def __init__(self, world: World, log: Log, server: Server, engine: Engine) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._engine = engine

    def promoted(self) -> None:
        """Called when this replica has become a primary. If it holds keys in a slot that another node owns,
        marks that slot as IMPORTING so that cluster tools can find the keys.

        A replica normally inherits the IMPORTING state from its primary, but the primary may have failed
        before it replicated that state, or the deletion of such keys.
        """
        core = self._server.core
        if core is not None and self._server.is_sharded:
            owned = filter(core.owners.id_of, self._server.databases[0].filled_slots())
            core.execute(self._world.now_ms(), KeysLoaded(tuple(owned)))

    def drop(self, slots: tuple[int, ...]) -> None:
        """Deletes the keys of slots that this node has lost, and propagates the deletion.

        If another node now owns a slot, deletion waits for GRACE_MS. Keys that may be the only copy are kept,
        and their slot is marked as IMPORTING.
        """
        core = self._server.core
        if core is None or not self._server.is_sharded:
            return
        filled = list(filter(self._server.databases[0].slot_count, slots))
        if not filled:
            return
        wanted = core.owners.id_of if core.settings.write_acks else core.was_taken_back
        core.execute(self._world.now_ms(), KeysLoaded(tuple(filter(wanted, filled))))
        if any(map(core.owners.id_of, filled)):
            later = partial(self._engine.when_idle, partial(self._drop_unwanted, filled))
            self._world.call_at(self._world.now_ms() + GRACE_MS, later)
        else:
            self._delete(filled)

    def _drop_unwanted(self, slots: list[int]) -> None:
        core = self._server.core
        if core is not None and not core.me.is_replica:
            self._delete(
                slot for slot in slots if slot not in core.importing and core.owners[slot] is not core.me
            )

    def _delete(self, slots: Iterable[int]) -> None:
        server = self._server
        database = server.databases[0]
        # An atomic migration trims its own slots, and may have started to import one again.
        migrating = server.core.slot_map.migration_slots if server.core is not None else 0
        for slot in filter(database.slot_count, slots):
            if slotset.contains(migrating, slot):
                continue
            count = database.slot_count(slot)
            self._log("verbose", f"Deleting {count} keys of hash slot {slot}, which this node no longer owns")
            if server.replication.feeds_anyone() or server.aof_buffer.is_open:
                keys = database.slot_keys(slot, count)
                for start in range(0, count, _DROP_BATCH):
                    self._engine.propagate(0, [b"DEL", *keys[start : start + _DROP_BATCH]])
            database.drop_slot(slot)
            server.dirty += count
