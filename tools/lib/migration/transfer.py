"""Migrates slots key by key between two primaries, resuming from any state that an earlier attempt left.

The order is IMPORTING at the target, MIGRATING at the source, MIGRATE until the source is empty, then SETSLOT
NODE at the target, the source and the other primaries. Each step can be repeated, and none is ever undone: as
soon as the source answers ASK, clients create keys at the target, and cancelling the migration would hide
those keys.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from starling.protocol.gossip.slotset import ranges_text
from starling.tools.lib.client.connection import Arg, Client, ServerError, checked, info
from starling.tools.lib.client.refusals import Refusal, ignoring
from starling.tools.lib.client.waiting import clock_s
from starling.tools.lib.console.progress import MoveProgress
from starling.tools.lib.errors import AdminError
from starling.tools.lib.migration.conflicts import Conflict, OnConflict, read_copy
from starling.tools.lib.migration.migrate_pool import MigratePool, connections_for, is_busy_key
from starling.tools.lib.nodes.keyspace import count_in_slots, databases, in_database
from starling.tools.lib.nodes.retry import UnstableClusterError, require_serving
from starling.tools.lib.nodes.saving import await_save
from starling.tools.lib.nodes.slot_usage import Volume
from starling.tools.lib.nodes.slots import ranges
from starling.tools.lib.nodes.topology import Cluster, Member, view

BATCH_KEYS = 100
SLOTS_AT_ONCE = 32
"""The number of slots migrated together. They share round trips and the nodes' writes to nodes.conf."""
SLOTS_AT_ONCE_MAX = 256
TIMEOUT_MS = 60_000
REPLY_TIMEOUT_S = TIMEOUT_MS / 1000 + 5


def set_slots(client: Client, slots: Sequence[int], *arguments: str, then: Sequence[str] = ()) -> None:
    """Runs CLUSTER SETSLOT for these slots. Raises ServerError or UnreachableError.

    `then` has the arguments of a second SETSLOT, which follows without a round trip.
    """

    def send(names: Sequence[int | str]) -> None:
        actions = [arguments, then] if then else [arguments]
        client.call_all([("CLUSTER", "SETSLOT", name, *action) for name in names for action in actions])

    if len(slots) > SLOTS_AT_ONCE:
        # A node saves, replicates and announces a list of slots once. Redis and release 2.0 refuse a list.
        with ignoring(Refusal.INVALID_SLOT):
            send([ranges_text(ranges(slots), ",", is_short=True)])
            return
    # The node saves each change, so one pipeline for thousands of slots could outlast our timeout.
    for start in range(0, len(slots), SLOTS_AT_ONCE_MAX):
        send(slots[start : start + SLOTS_AT_ONCE_MAX])


def migrate_command(cluster: Cluster, database: int, source: Member, target: Member) -> list[Arg]:
    """Returns a MIGRATE command without its keys."""
    # Use the target's address as the source knows it; `localhost` means a different host there.
    members = cluster.views[source.id]
    known = [one.address for one in members if one.id == target.id and one.address[0]]
    login = cluster.access.login
    auth = (("AUTH", "AUTH2")[len(login) - 1], *login) if login else ()
    return ["MIGRATE", *(known or [target.address])[0], "", database, TIMEOUT_MS, *auth]


class Transfer:
    """Migrates slots for one `starling reshard`, `rebalance` or `fix`. Across retries, it remembers the keys
    that differ between source and target, and those whose MIGRATE had an unknown outcome.
    """

    def __init__(
        self,
        cluster: Cluster,
        progress: MoveProgress,
        batch: int = BATCH_KEYS,
        on_conflict: OnConflict = OnConflict.KEEP_BOTH,
    ) -> None:
        self.conflicts: dict[tuple[int, bytes], Conflict] = {}
        """The keys that have different values on the source and the target node and were left on both,
        indexed by database and key name.
        """
        self.work_done = 0
        """The number of keys and slots migrated so far. retry() keeps retrying as long as it grows."""
        self.slots_at_once = SLOTS_AT_ONCE
        """How many slots should move together. It grows while the target's saves take most of the time."""
        self._cluster = cluster
        self._progress = progress
        self._batch = batch
        self._on_conflict = on_conflict
        self._clean_since: dict[int, tuple[str, str]] = {}
        """Maps a slot to the source's (node id, replication id) at the start of the slot's migration. A later
        change in these ids reveals that the source has restarted or failed over. A slot is recorded only if
        the target node had no keys in it at the start.
        """
        self._in_doubt: set[tuple[int, bytes]] = set()
        """The (database, key) pairs sent in a MIGRATE whose outcome is unknown, which may now exist on both
        nodes.
        """
        self._emptied_at: dict[int, str] = {}
        self._pool = MigratePool(cluster.access)
        self._connections = 1

    def close(self) -> None:
        self._pool.close()

    def run(
        self, slots: Sequence[int], source: Member, target: Member, volumes: Sequence[Volume] = ()
    ) -> None:
        """Migrates the slots from `source` to `target`. A slot stays MIGRATING if one of its keys has
        different values on the two nodes. Given the slots' `volumes`, it runs several MIGRATE commands at
        once, and the caller must close() this object.

        `source.slots` and `target.slots` must be up to date. Raises ServerError, UnreachableError or
        UnstableClusterError.
        """
        self.conflicts = {name: one for name, one in self.conflicts.items() if one.slot not in slots}
        is_concurrent = volumes and not self._pool.has_failed
        self._connections = connections_for(volumes, self._batch) if is_concurrent else 1
        started_s = clock_s()
        self.open(slots, source, target)
        # If a slot was handed over and its source then failed over, the new source's keys are stale.
        held = [
            slot
            for slot in slots
            if slot in source.slots
            and (slot not in target.slots or self._emptied_at.get(slot, source.id) == source.id)
        ]
        # A migrating slot gets no new keys at the source, so this list of databases stays complete.
        # Database 0 comes last: once it is empty, Starling lists the keys of the others there.
        for database in reversed(databases(self._cluster.client(source))):
            self._drain(database, held, source, target)
        blocked = {conflict.slot for conflict in self.conflicts.values()}
        if empty := [slot for slot in slots if slot not in blocked]:
            drained_s = clock_s()
            # Until the slots change owner, a source that restarts from a snapshot still serves the keys.
            await_save(self._cluster.client(target))
            if clock_s() - drained_s > drained_s - started_s:
                self.slots_at_once = min(2 * self.slots_at_once, SLOTS_AT_ONCE_MAX)
            self._confirm([slot for slot in empty if slot not in target.slots], source, target)
            self._emptied_at.update({slot: source.id for slot in held if slot not in blocked})
            self._hand_over(empty, source, target)

    def open(self, slots: Sequence[int], source: Member, target: Member) -> None:
        """Sets the slots to IMPORTING at the target, and then to MIGRATING at the source.

        The target goes first, because it must accept redirected clients as soon as the source answers ASK.
        """
        source_client, target_client = self._cluster.client(source), self._cluster.client(target)
        slots = [slot for slot in slots if slot not in target.slots]
        set_slots(target_client, slots, "IMPORTING", source.id)
        if closed := [slot for slot in slots if slot not in source.migrating]:
            history = (source.id, _replication_id(source_client))
            for slot, count in zip(closed, count_in_slots(target_client, closed), strict=True):
                self._clean_since.pop(slot, None)
                if not count:
                    self._clean_since[slot] = history
        set_slots(source_client, slots, "MIGRATING", target.id)

    def _drain(self, database: int, slots: Sequence[int], source: Member, target: Member) -> None:
        """Migrates the slots' keys in one database, until the source has none left except those that were
        found to have a different value on the target.
        """
        client = self._cluster.client(source)
        while slots:
            # A few large slots also keep all connections busy.
            count = self._batch * max(self._connections // len(slots), 1)
            requests = [("CLUSTER", "GETKEYSINSLOT", slot, count + len(self.conflicts)) for slot in slots]
            blocked = {key for index, key in self.conflicts if database in (0, index)}
            found = {
                slot: keys
                for slot, listed in zip(slots, checked(in_database(client, database, requests)), strict=True)
                if (keys := [key for key in listed if key not in blocked][:count])
            }
            slots = list(found)
            batches = [
                (slot, keys[start : start + self._batch])
                for slot, keys in found.items()
                for start in range(0, len(keys), self._batch)
            ]
            busy = self._migrate(database, [keys for _, keys in batches], source, target)
            for (slot, keys), is_busy in zip(batches, busy, strict=True):
                if is_busy:
                    self._migrate_singly(slot, database, keys, source, target)

    def _migrate(
        self, database: int, batches: Sequence[Sequence[bytes]], source: Member, target: Member, *options: str
    ) -> list[bool]:
        """Sends one MIGRATE per batch, and returns for each batch whether it failed with BUSYKEY."""
        if not batches:
            return []
        if database:
            # Check that the target has this database. If not, MIGRATE would restore the keys into database 0.
            in_database(self._cluster.client(target), database, [])
        head = migrate_command(self._cluster, database, source, target)
        requests = [[*head, *options, "KEYS", *keys] for keys in batches]
        sent = [{(database, key) for key in keys} - self._in_doubt for keys in batches]
        self._in_doubt.update(*sent)
        client = self._cluster.client(source)
        if min(self._connections, len(requests)) > 1:
            replies = self._pool.run(client, database, requests, self._connections, REPLY_TIMEOUT_S)
        else:
            replies = in_database(client, database, requests, timeout_s=REPLY_TIMEOUT_S)
        busy = list(map(is_busy_key, replies))
        for keys, names, reply, is_busy in zip(batches, sent, replies, busy, strict=True):
            if is_busy:
                self._in_doubt -= names
            elif not isinstance(reply, ServerError):
                self._in_doubt -= {(database, key) for key in keys}
                self.work_done += len(keys)
                self._progress.add(keys=len(keys))
        checked([reply for reply, is_busy in zip(replies, busy, strict=True) if not is_busy])
        return busy

    def _migrate_singly(
        self, slot: int, database: int, keys: Sequence[bytes], source: Member, target: Member
    ) -> None:
        """Retries a MIGRATE that failed with BUSYKEY one key at a time, because the error does not say which
        key already exists on the target node.
        """
        busy = self._migrate(database, [[key] for key in keys], source, target)
        for key, is_busy in zip(keys, busy, strict=True):
            if is_busy:
                self._resolve(Conflict(slot, database, key, source.address, target.address), source, target)

    def _resolve(self, conflict: Conflict, source: Member, target: Member) -> None:
        """Decides which copy to keep of a key that exists on both the source and the target of a migration.

        The source's copy wins if the two values are equal, or if the target's copy is known to be older.
        Otherwise the `on_conflict` policy decides.

        The target's copy cannot change between the comparison and MIGRATE REPLACE, because the source
        redirects no client to the target while it still has the key.
        """
        _, database, key, _, _ = conflict
        source_client, target_client = self._cluster.client(source), self._cluster.client(target)
        if self._on_conflict is not OnConflict.KEEP_OWNER and not self._is_own_leftover(conflict, source):
            ours, theirs = read_copy(source_client, database, key), read_copy(target_client, database, key)
            if ours is None or theirs is None:
                raise UnstableClusterError(f"key {conflict} changed while its copies were compared")
            if ours != theirs:
                if self._on_conflict is OnConflict.KEEP_IMPORTER:
                    checked(in_database(source_client, database, [("DEL", key)]))
                else:
                    self.conflicts[database, key] = conflict
                return
        self._migrate(database, [[key]], source, target, "REPLACE")

    def _is_own_leftover(self, conflict: Conflict, source: Member) -> bool:
        """Whether the target node's copy of a key is only a leftover of this process's failed MIGRATE. Such a
        copy is never newer than the source's, so it is safe to overwrite.

        Three conditions must hold. This process sent the key in a MIGRATE with an unknown outcome. The target
        had no keys in the slot when the migration began. The source still has the same replication id, so it
        has served the key throughout, with no restart or failover.
        """
        if (conflict.database, conflict.key) not in self._in_doubt:
            return False
        history = (source.id, _replication_id(self._cluster.client(source)))
        return self._clean_since.get(conflict.slot) == history

    def _confirm(self, slots: Sequence[int], source: Member, target: Member) -> None:
        """Raises UnstableClusterError unless both nodes report cluster_state:ok, and `source` still owns the
        slots and is migrating them to `target`.

        An empty GETKEYSINSLOT reply does not prove that all keys have moved: a node that was demoted, or
        restarted without its data, also lists none. Reassigning the slots on that evidence would make the
        real owner delete its keys.
        """
        require_serving(self._cluster, source)
        require_serving(self._cluster, target)
        now = view(self._cluster.client(source))[0]
        for slot in slots:
            if now.id != source.id or slot not in now.slots or now.migrating.get(slot) != target.id:
                raise UnstableClusterError(f"{source.title} no longer migrates slot {slot} to {target.title}")

    def _hand_over(self, slots: Sequence[int], source: Member, target: Member) -> None:
        """Sends SETSLOT NODE to the target, then to the source, then to the other primaries.

        If the source went first and the target then failed, no node would own the slots. In this order there
        are at worst two owners for a moment, and the target's new epoch wins.
        """
        set_slots(self._cluster.client(target), slots, "NODE", target.id)
        try:
            set_slots(self._cluster.client(source), slots, "NODE", target.id)
        except ServerError as error:
            # A source that learns by gossip that its last slots are gone becomes a replica of their owner.
            if not Refusal.SETSLOT_ON_REPLICA.matches(error) or not source.slots.issubset(slots):
                raise
        target.slots = target.slots.union(slots)
        source.slots = source.slots.difference(slots)
        self.work_done += len(slots)
        self._progress.add(slots=len(slots))
        for member in self._cluster.primaries:
            if member.id not in (source.id, target.id):
                # This only saves clients a redirect: the others also learn the new owner by gossip.
                with suppress(AdminError):
                    set_slots(self._cluster.client(member), slots, "NODE", target.id)


def _replication_id(client: Client) -> str:
    return info(client, "replication").get("master_replid", "")
