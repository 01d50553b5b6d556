"""Cleans up keys that a node holds in slots that it does not own. They are deleted, or, if they may be the
only copy, their slot is marked as IMPORTING so that cluster tools can find them. If a slot was taken away
with its keys still here, they are first set aside in a snapshot.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import product

from starling.cluster.core.server_reports import KeysLoaded
from starling.cluster.engine.engine import Engine
from starling.cluster.node.persistence.snapshots.set_aside import RETRY_MS, SetAsideSnapshots
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Timer, World
from starling.cluster.server.migration.slot_keys import slot_counter, used_databases
from starling.cluster.server.server import Server
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.archiving import MOVED_DEL
from starling.protocol.gossip import slotset
from starling.protocol.spread import HOME_SLOT

GRACE_MS = 1000
"""The delay before the keys of a lost slot are deleted.

`redis-cli --cluster fix` first assigns a slot to one node, and then migrates the slot's keys there from the
other nodes. Starling spreads the new ownership faster than Redis does. Without the delay, the other nodes
could delete their keys before the tool has migrated them.
"""

_DROP_BATCH = 128
_REASSIGNED = "its slots were reassigned without their keys"


class StrayKeys:
    """Deletes keys in slots that this node does not own. Keys that may exist nowhere else are kept instead,
    and their slot is marked as IMPORTING so that `redis-cli --cluster fix` can find them.

    `fix` cannot move the home slot, so a former home shard sets its keys aside for a restore. They include
    the whole databases.
    """

    def __init__(
        self, world: World, log: Log, server: Server, engine: Engine, set_aside: SetAsideSnapshots
    ) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._engine = engine
        self._set_aside = set_aside
        self._lost: set[int] = set()
        """The lost slots whose keys wait for `_timer`."""
        self._timer: Timer | None = None
        self._leaves_home = False

    def promoted(self) -> None:
        """Called when this replica has become a primary. If it holds keys in a slot that another node owns,
        marks that slot as IMPORTING so that cluster tools can find the keys.

        A replica normally inherits the IMPORTING state from its primary, but the primary may have failed
        before it replicated that state, or the deletion of such keys.
        """
        core = self._server.core
        if core is not None and self._server.is_sharded:
            owned = filter(core.owners.id_of, self._server.filled_slots(whole=False))
            core.execute(self._world.now_ms(), KeysLoaded(tuple(owned)))

    def drop(self, slots: tuple[int, ...], migrating: tuple[int, ...]) -> None:
        """Deletes the keys of slots that this node has lost, and propagates the deletion.

        Deletion waits until no such slot has been lost for GRACE_MS, so that one snapshot covers them all.
        Keys that may be the only copy are kept, and their slot is marked as IMPORTING.
        """
        core = self._server.core
        if core is None or not self._server.is_sharded:
            return
        filled = list(filter(slot_counter(self._server.spread_databases()), slots))
        if not filled:
            return
        wanted = core.owners.id_of if core.settings.write_acks else core.was_taken_back
        # A tool that knows only database 0 may have ended a migration too early.
        others = [each for each in self._server.spread_databases() if each.index]
        unmoved = set(filter(slot_counter(others), migrating))
        kept = tuple(slot for slot in filled if wanted(slot) or slot in unmoved)
        core.execute(self._world.now_ms(), KeysLoaded(kept))
        self._drop_later(filled, GRACE_MS)

    def check_home(self) -> None:
        """Called when the owners of slots may have changed."""
        if self._server.spread.has_whole and not self._leaves_home and self._home_strays():
            self._leaves_home = True
            self._later(self._save_home, GRACE_MS)

    def _later(self, call: Callable[[], None], delay_ms: int) -> Timer:
        return self._world.call_at(self._world.now_ms() + delay_ms, partial(self._engine.when_idle, call))

    def _home_strays(self) -> list[Keyspace]:
        """Returns the databases in which this primary has keys of the home slot, which is another shard's."""
        server, core = self._server, self._server.core
        home = None if core is None else core.owners[HOME_SLOT]
        if core is None or home is None or not (server.is_sharded and core.is_ok) or server.loading:
            return []
        if core.me.is_replica or core.members.same_shard(home, core.me) or HOME_SLOT in core.importing:
            return []
        used = filter(len, server.databases)
        return [each for each in used if not server.is_spread(each.index) or each.slot_count(HOME_SLOT)]

    def _save_home(self) -> None:
        server, strays = self._server, self._home_strays()
        self._leaves_home = bool(strays)
        if strays and (server.options.appendonly or server.options.save):
            self._set_aside.save(f"slot {HOME_SLOT} and the whole databases were given up", self._drop_home)
        elif strays:
            whole = ", ".join(str(each.index) for each in strays if not server.is_spread(each.index))
            self._log(
                "warning",
                f"This node keeps its old keys of slot {HOME_SLOT} and of the whole databases. To return "
                "them, run BGSAVE here, and `starling restore --skip-existing` with that file. Then delete "
                f"them on this node's own port, with CLUSTER FLUSHSLOT {HOME_SLOT}"
                + f", and FLUSHDB in the databases {whole}"
                * bool(whole),
            )

    def _drop_home(self, failure: str) -> None:
        if failure:
            self._later(self._save_home, RETRY_MS)
            return
        self._leaves_home = False
        for each in self._home_strays():
            self._delete([HOME_SLOT] if self._server.is_spread(each.index) else each.filled_slots(), [each])

    def orphaned(self, migrated: int) -> None:
        """Sets the keys aside before a sync with another shard, unless all are in the `migrated` slots."""
        if slotset.without(slotset.from_slots(self._server.filled_slots()), migrated):
            self._set_aside.save("its shard was given up")

    def _drop_later(self, slots: list[int], delay_ms: int) -> None:
        self._lost.update(slots)
        if self._timer is not None:
            self._timer.cancel()
        self._timer = self._later(self._save_lost, delay_ms)

    def _strays(self, slots: list[int]) -> list[int]:
        """Returns those of the slots in which this primary still has keys that it does not own."""
        core = self._server.core
        if core is None or core.me.is_replica:
            return []
        # An atomic migration trims its own slots, and may have started to import one again.
        wanted = core.me.owned | core.slot_map.migration_slots
        wanted |= self._server.spread.has_whole << HOME_SLOT  # check_home() takes care of it.
        filled = filter(slot_counter(self._server.spread_databases()), slots)
        return [slot for slot in filled if not slotset.contains(wanted, slot)]

    def _save_lost(self) -> None:
        core, slots, self._lost = self._server.core, self._strays(sorted(self._lost)), set()
        # A slot that its source has taken back stays IMPORTING, as part of an unfinished migration.
        if core is not None and not all(
            each in core.importing and core.was_taken_back(each) for each in slots
        ):
            self._set_aside.save(_REASSIGNED, partial(self._drop_saved, slots))

    def _drop_saved(self, slots: list[int], failure: str) -> None:
        core = self._server.core
        assert core is not None
        if failure:
            self._drop_later(slots, RETRY_MS)
            return
        strays = self._strays(slots)
        self._delete([slot for slot in strays if slot not in core.importing], self._server.spread_databases())
        if kept := sum(slot in core.importing for slot in strays):
            fix = f"`starling fix {core.me.client_address}`"
            fix += ", which returns the keys to the cluster and closes the slots"
            advice = f"So instead of the restore, run {fix}"
            if self._server.spread.has_whole:
                rest = "Only the last restore in this log returns slot 0 and the whole databases"
                advice = f"So first run {fix}. {rest}"
            text = (
                f"This node keeps its keys of {kept} slots that others now own, and shows them as importing"
            )
            self._log("warning", f"{text}. {advice}")

    def _delete(self, slots: Sequence[int], databases: list[Keyspace]) -> None:
        server = self._server
        for slot, database in product(slots, used_databases(databases)):
            if not (count := database.slot_count(slot)):
                continue
            self._log("verbose", f"Deleting {count} keys of hash slot {slot}, which this node no longer owns")
            if server.replication.feeds_anyone() or server.aof_buffer.is_open:
                keys = database.slot_keys(slot, count)
                for start in range(0, count, _DROP_BATCH):
                    self._engine.propagate(database.index, [MOVED_DEL, *keys[start : start + _DROP_BATCH]])
            database.drop_slot(slot)
            server.dirty += count
