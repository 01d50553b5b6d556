"""Hides the keys of slots that are being imported or trimmed, on primaries and replicas alike."""

from __future__ import annotations

from itertools import product

from starling.cluster.core.core import Core
from starling.cluster.node.migration.atomic.trimming import delete_keys
from starling.cluster.server.migration.slot_keys import slot_counter, used_databases
from starling.cluster.server.server import Server
from starling.cluster.session.tracking import INVALIDATED_KEYS_MAX
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot


class Visibility:
    """Keeps the keyspace's hidden slots equal to those that the cluster core names."""

    def __init__(self, server: Server, core: Core) -> None:
        self._server = server
        self._core = core
        self._hidden = 0
        self._share_hidden_slots()

    def _share_hidden_slots(self) -> None:
        """With one set for all spread databases, none needs an update while it is unused."""
        self._spread, self._databases = self._server.spread, self._server.spread_databases()
        shared: set[int] = set()
        for database in self._server.databases:
            database.hidden_slots = shared if database.index in self._spread else set()

    def update(self) -> None:
        if self._server.spread != self._spread:
            self._hide(0)
            self._share_hidden_slots()
        self._hide(self._core.slot_map.hidden_slots)

    def _hide(self, hidden: int) -> None:
        if hidden == self._hidden:
            return
        added, removed = slotset.without(hidden, self._hidden), slotset.without(self._hidden, hidden)
        self._hidden = hidden
        for migration in self._core.slot_map.migrations.values():
            if migration.is_export and migration.slots & added:
                self._keys_left(set(slotset.to_slots(migration.slots & added)))
        databases = used_databases(self._databases) or self._databases[:1]
        for database, slot in product(databases, slotset.to_slots(added)):
            database.hide_slot(slot)
            self._server.scan_cursors.slot_moved(slot)
        # CLUSTER RESET ends all migrations, so nothing would trim their keys later.
        was_reset = not (self._core.members.others or self._core.me.owned or self._server.loading)
        for database, slot in product(databases, slotset.to_slots(removed)):
            while was_reset and database.slot_count(slot):
                delete_keys(self._server, database, slot)
            database.reveal_slot(slot)

    def _keys_left(self, slots: set[int]) -> None:
        """Fails the transactions that watch keys of these slots, and invalidates cached copies of the keys.
        This node will not learn when they change on their new owner.
        """
        server = self._server
        for db_key in server.watches.sessions:
            if db_key[0] in self._spread and key_slot(db_key[1]) in slots:
                server.watches.touch(db_key)
        tracking, count = server.tracking, slot_counter(self._databases)
        if not tracking.clients:
            return
        broadcast = list(filter(count, sorted(slots))) if tracking.prefix_count else []
        if tracking.key_count + sum(map(count, broadcast)) > INVALIDATED_KEYS_MAX:
            tracking.flushed()
            return
        keys = [key for key in tracking.tracked_keys() if key_slot(key) in slots]
        for database, slot in product(used_databases(self._databases), broadcast):
            keys += database.slot_keys(slot, database.slot_count(slot))
        for key in keys:
            tracking.changed(key, None)
        tracking.flush_invalidations()
