"""Lazy and active expiry of one database's keys and hash fields."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.store.clock import Clock
from starling.cluster.store.field_expiry import FIELDS_PER_VISIT
from starling.cluster.store.key_entry import KeyEntry, expiry_of
from starling.cluster.store.slot_tables import SlotTables
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.protocol.keyslot import key_slot

SCANNED_PER_DELETED = 16
"""Scanning this many hash fields takes no longer than deleting one."""


class ExpiringTables(SlotTables):
    """A database's tables with the rules for when an expired key or field is hidden or deleted.

    Expiry flags:
    - `deletes_expired` is False on a replica, where an expired key reads as missing but stays until the
      primary sends DEL.
    - `owns_expiry` is True on a writable replica. The primary sends no DEL for a key whose TTL a client of
      the replica has set, so such keys are indexed separately and expire_local() deletes them.
    - `hides_expired` is False while the replication stream is applied, because the primary's clock decides
      which keys were alive. If a replica used its own clock, an INCR sent just before a key expired would
      find no key, create one without a TTL, and the nodes would diverge permanently.

    Callbacks:
    - `on_expired(key)` runs for each key deleted by expiry, so that the engine can propagate a DEL.
    - `on_fields_expired(key, fields, emptied)` runs for expired hash fields. `emptied` is True if the key was
      deleted with its last field.
    - `on_hash_expired(key, count)` runs instead if a large hash is deleted whole, with `count` fields.
    - `on_slow_expiry(spent_ns)` runs if deleting an expired key took a millisecond or more.

    `expired` counts the expired keys since startup or its last reset.
    """

    def __init__(self, clock: Clock) -> None:
        SlotTables.__init__(self, clock)
        self.deletes_expired = True
        self.owns_expiry = False
        self.hides_expired = True
        self.on_expired: Callable[[bytes], None] = lambda _key: None
        self.on_fields_expired: Callable[[bytes, list[bytes], bool], None] = lambda *_: None
        self.on_hash_expired: Callable[[bytes, int], None] = lambda *_: None
        self.on_slow_expiry: Callable[[int], None] = lambda _spent_ns: None
        self.expired = 0

    def peek(self, key: bytes) -> KeyEntry | None:
        """Returns the key's entry, or None if missing or expired, without counting an access or a hit."""
        slot = self.slots[key_slot(key)]
        entry = slot.get(key)
        if entry is None or (0 < expiry_of(entry) < self.clock.now_ms and self._expire_if_needed(key)):
            return None
        return entry

    def exists(self, key: bytes) -> bool:
        """Returns whether the key exists and has not expired. It never deletes an expired key."""
        entry = self.stored(key)
        return entry is not None and not (self.hides_expired and 0 < expiry_of(entry) < self.clock.now_ms)

    def delete(self, key: bytes) -> bool:
        """Deletes a key. Returns whether it existed and had not expired."""
        if self.peek(key) is None:
            return False
        self.delete_stored(key)
        return True

    def set_expire(self, key: bytes, at_ms: int) -> None:
        """Sets the expiry of an existing key in unix milliseconds. 0 removes the TTL."""
        if self.ledger is not None:
            self.ledger.report(self.slots, key)
        number = key_slot(key)
        slot = self.slots[number]
        entry = slot.get(key)
        if entry is None:
            raise KeyError(key)
        earliest_ms = slot.earliest_ms
        change = slot.set_expiry(key, entry, at_ms)
        if change or slot.earliest_ms < earliest_ms:
            self.expiry.update(number, slot, change)
        if self.owns_expiry or self.expiry.local is not None:
            self._track_local_expiry(key, at_ms)

    def _track_local_expiry(self, key: bytes, at_ms: int) -> None:
        """Records whether this replica must expire a key by itself, after the key's TTL has changed."""
        if at_ms and self.owns_expiry and self.hides_expired:
            self.expiry.set_local(key, at_ms)
        elif self.expiry.local is not None:
            self.expiry.set_local(key, 0)

    def _expire_if_needed(self, key: bytes) -> bool:
        """Returns whether a key past its TTL must be hidden. On a primary it also deletes the key."""
        if not self.hides_expired:
            return False
        if self._may_expire(key):
            self._remove_expired(key)
        return True

    def _may_expire(self, key: bytes) -> bool:
        """Returns whether this node decides when the key and its fields expire."""
        slot = self.slots[key_slot(key)]
        return self.deletes_expired and not slot.is_hidden

    def _remove_expired(self, key: bytes) -> None:
        began_ns = self.clock.stopwatch_ns()
        self.delete_stored(key)
        spent_ns = self.clock.stopwatch_ns() - began_ns
        if spent_ns >= 1_000_000:
            self.on_slow_expiry(spent_ns)
        self.expired += 1
        self.on_expired(key)

    def without_expired_fields(
        self, key: bytes, value: ExpiringHash, fields: list[bytes] | None, writes: bool
    ) -> Hash | None:
        """Returns the hash without its expired fields, or None if no fields remain.

        Unless `fields` is None, the work is bounded, and the result is right only for those fields. With an
        empty list, it has all live fields, and the caller must skip the expired ones of a large hash.

        As with keys, a replica hides expired fields from its clients but does not delete them. While the
        replication stream is applied, every field that the primary has not deleted is visible.
        """
        now_ms = self.clock.now_ms
        if not self.hides_expired or not value.is_due(now_ms):
            return value
        table = value.table()
        if self._may_expire(key):
            if table is None or table.count_expired(now_ms, FIELDS_PER_VISIT) < FIELDS_PER_VISIT:
                fields = None
            elif not table.has_live(now_ms):
                count = len(value)
                self.delete(key)
                self.on_hash_expired(key, count)
                return None
            self._purge(key, value, -1, fields)
            return value if len(value) else None
        if writes:
            return value
        if table is None or fields is None:
            remaining = value.copy()
        elif fields:
            remaining = value.copy_named(fields)
        else:
            return value
        remaining.purge(now_ms)
        return remaining if len(remaining) else None

    def expire_before_scan(self, key: bytes, value: Hash) -> None:
        """Deletes a share of a hash's expired fields, so that repeated scans take linear time in all."""
        if type(value) is ExpiringHash and self._may_expire(key):
            self._purge(key, value, len(value) // SCANNED_PER_DELETED)

    def _purge(self, key: bytes, value: ExpiringHash, limit: int, fields: list[bytes] | None = None) -> None:
        if self.ledger is not None:
            self.ledger.report(self.slots, key)
        now_ms = self.clock.now_ms
        expired_fields = value.purge(now_ms, limit) if fields is None else value.purge_named(now_ms, fields)
        emptied = not len(value) and self.delete(key)
        self.track_field_expiry(key, value)
        if expired_fields:
            self.on_fields_expired(key, expired_fields, emptied)

    def has_expired(self) -> bool:
        """Returns whether active expiry may have keys or hash fields to delete now.

        On a replica, only keys whose TTL was set by the replica's own clients count.
        """
        now_ms = self.clock.now_ms
        if not self.deletes_expired:
            return self.expiry.local is not None and self.expiry.local.earliest_ms < now_ms
        return self.expiry.is_due(now_ms) or self.field_expiry.is_due(now_ms)

    def expire_some(self, budget: int) -> int:
        """Deletes up to `budget` expired keys and returns how many. It does nothing on a replica."""
        if not self.deletes_expired:
            return 0
        removed = 0
        for key in self.expiry.due(self.slots, self.clock.now_ms, budget):
            if self.stored(key) is not None:
                self._remove_expired(key)
                removed += 1
        return removed

    def expire_local(self, budget: int) -> None:
        """Runs active expiry on a writable replica, for the keys whose TTL its own clients have set."""
        if self.expiry.local is not None:
            found: list[bytes] = []
            self.expiry.local.due(self.clock.now_ms, budget, found)
            for key in found:
                self._remove_expired(key)

    def expire_fields(self, budget: int) -> None:
        """Runs active expiry of hash fields on up to `budget` hashes."""
        if self.deletes_expired and self.field_expiry:
            for key, value in self.field_expiry.due(self._stored_value, self.clock.now_ms, budget):
                if self._may_expire(key):
                    self._purge(key, value, FIELDS_PER_VISIT)
                else:
                    self._postponed_hashes.setdefault(key_slot(key), set()).add(key)
