"""Moves slots and their keys between primaries while clients keep using them."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial
from itertools import groupby

from starling.protocol.gossip.usage import CACHE_MOVES
from starling.tools.lib.client.connection import ServerError, info, show
from starling.tools.lib.client.waiting import clock_s, sleep_unless, wait_until
from starling.tools.lib.console.progress import MoveProgress
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.migration.atomic import (
    AtomicTransfer,
    SlotTakenError,
    StoppedError,
    TargetFullError,
    UnsupportedError,
)
from starling.tools.lib.migration.conflicts import ConflictError
from starling.tools.lib.migration.exclusion import exclusive_operation
from starling.tools.lib.migration.plan import Move
from starling.tools.lib.migration.rehearsal import rehearse, require_memory
from starling.tools.lib.migration.transfer import BATCH_KEYS, Transfer, set_slots
from starling.tools.lib.nodes.keyspace import count_in_slots
from starling.tools.lib.nodes.migrations import Dialect, dialect_of
from starling.tools.lib.nodes.retry import UnstableClusterError, retry
from starling.tools.lib.nodes.slot_usage import Volume, rough_volumes, total
from starling.tools.lib.nodes.slots import SLOT_COUNT, show_ranges
from starling.tools.lib.nodes.topology import Cluster, Member, view

BYTES_AT_ONCE = 512 * 2**20
"""The most data in one atomic migration. Each costs the source a fork, but a failed one starts over."""
_BURST_S = 2.0
"""Where the source cannot enforce a bandwidth limit, slots move in groups that hold this many seconds' worth
of data, with pauses in between.
"""
_GOSSIP_TIMEOUT_S = 5.0


class Method(StrEnum):
    """How slots move. AUTO is ATOMIC between nodes that can, and KEYS (key by key) between others."""

    AUTO = "auto"
    ATOMIC = "atomic"
    KEYS = "keys"


@dataclass(frozen=True)
class Pace:
    """Controls how much move_slots() moves at a time, and when it stops."""

    volumes: Mapping[int, Volume] = field(default_factory=dict)
    """The estimated contents of each slot. Slots without an entry count as empty."""
    max_bandwidth: int = 0
    """Bytes per second, or 0 for no limit."""
    slots_at_once: int | None = None
    should_stop: Callable[[], bool] = lambda: False


class MoveError(AdminError):
    """A slot migration failed. A key-by-key one may have left slots in the MIGRATING or IMPORTING state."""


class MoveStoppedError(MoveError):
    """The user stopped the migration, and every slot is whole on one shard."""


def estimate_volumes(cluster: Cluster, moves: Sequence[Move]) -> dict[int, Volume]:
    """Returns the number of keys in each slot to be moved, and their estimated size."""
    found: dict[int, Volume] = {}
    for source_id in {move.source_id for move in moves}:
        slots = [move.slot for move in moves if move.source_id == source_id]
        found |= rough_volumes(cluster.client(cluster.find(source_id)), slots)
    return found


def move_slots(
    cluster: Cluster,
    moves: Sequence[Move],
    progress: MoveProgress,
    batch: int = BATCH_KEYS,
    *,
    method: Method = Method.KEYS,
    pace: Pace | None = None,
    report: Callable[[str], None] = lambda _: None,
) -> None:
    """Migrates the planned slots, several at a time, and continues if a source or target primary fails over.

    `report` gets the reason for key-by-key moves when `method` is AUTO. Raises MoveError on failure; its
    message names the slots and how to continue. Raises AdminError if `starling fix` is running.
    """
    with exclusive_operation(cluster, "move"), closing(Transfer(cluster, progress, batch)) as transfer:
        mover = _Mover(cluster, progress, transfer, moves, pace or Pace())
        for route, route_moves in groupby(moves, lambda one: (one.source_id, one.target_id)):
            mover.move_route([move.slot for move in route_moves], *route, method, report)


class _Mover:
    def __init__(
        self, cluster: Cluster, progress: MoveProgress, transfer: Transfer, moves: Sequence[Move], pace: Pace
    ) -> None:
        self._cluster = cluster
        self._progress = progress
        self._transfer = transfer
        self._moves = moves
        self._pace = pace
        self._planned = {member.id: member for member in cluster.members}
        self._shards = {node_id: {node_id} for move in moves for node_id in (move.source_id, move.target_id)}
        """Maps the id of each source and target primary to the ids of all nodes in its shard, any of which
        may replace it in a failover.
        """
        self._next_start_s = 0.0
        self._cache_bytes = 0
        """The maxmemory of the current target if it evicts keys, and otherwise 0."""
        self._is_starling: dict[str, bool] = {}
        self._moved: set[int] = set()
        self._opened: set[int] = set()
        """The slots whose migration this process has begun, by either method."""

    def _limits_bandwidth(self, source_id: str) -> bool:
        """Returns whether a source enforces the bandwidth limit of its atomic migrations by itself."""
        with suppress(AdminError):  # If it has failed, pausing is right for any successor.
            return dialect_of(self._cluster.client(self._planned[source_id])) is Dialect.STARLING
        return False

    def _cache_size(self, target_id: str) -> int:
        with suppress(AdminError):  # The user may lack the permission for INFO.
            fields = info(self._cluster.client(self._planned[target_id]), "memory")
            if fields.get("maxmemory_policy", "noeviction") != "noeviction":
                return int(fields.get("maxmemory", 0))
        return 0

    def move_route(
        self, slots: list[int], source_id: str, target_id: str, method: Method, report: Callable[[str], None]
    ) -> None:
        is_atomic = method is not Method.KEYS
        source_limits = is_atomic and bool(self._pace.max_bandwidth) and self._limits_bandwidth(source_id)
        self._cache_bytes, count_max = self._cache_size(target_id) if is_atomic else 0, SLOT_COUNT
        while slots:
            rate = math.inf if is_atomic and source_limits else self._pace.max_bandwidth or math.inf
            sleep_unless(self._pace.should_stop, self._next_start_s - clock_s())
            group, started_s = self._next_group(slots[:count_max], target_id, is_atomic, rate), clock_s()
            try:
                size = self._move(group, source_id, target_id, is_atomic)
            except UnsupportedError as error:
                if method is Method.ATOMIC:
                    raise MoveError(f"cannot migrate atomically: {error}. {self._summary()}") from error
                report(f"Moving slots key by key: {error}")
                self._rehearse(slots, source_id, target_id)
                self._opened.difference_update(group)
                is_atomic = False
                continue
            except TargetFullError:
                self._opened.difference_update(group)
                count_max = len(group) // 2
                continue
            slots = slots[len(group) :]
            self._next_start_s = started_s + size / rate

    def _rehearse(self, slots: list[int], source_id: str, target_id: str) -> None:
        volumes = {slot: self._pace.volumes.get(slot, Volume()) for slot in slots}

        def attempt() -> None:
            target = self._primary(target_id)
            require_memory(self._cluster, target, total(volumes.values()).size)
            rehearse(self._cluster, self._primary(source_id), target, volumes)

        try:
            retry(self._cluster, attempt, lambda: 0)
        except AdminError as error:
            raise MoveError(f"{str(error).rstrip('.')}. {self._summary()}") from error

    def _next_group(self, slots: list[int], target_id: str, is_atomic: bool, rate: float) -> list[int]:
        """Returns the first of these slots, as many as should move together."""
        pace = self._pace
        count = pace.slots_at_once or (SLOT_COUNT if is_atomic else self._transfer.slots_at_once)
        if not is_atomic and not self._has_slots(target_id):
            # Redis does not fail over a primary without slots, so move a single slot to such a target first.
            count = 1
        room = min(BYTES_AT_ONCE, rate * _BURST_S, self._cache_bytes // CACHE_MOVES or math.inf)
        for index, slot in enumerate(slots[:count]):
            room -= pace.volumes.get(slot, Volume()).size
            if room < 0:
                return slots[: max(index, 1)]
        return slots[:count]

    def _has_slots(self, target_id: str) -> bool:
        return any(one.slots for one in self._cluster.primaries if one.id in self._shards[target_id])

    def _summary(self) -> str:
        return f"{len(self._moved)} of {len(self._moves)} slots have moved, and the others are unchanged."

    def _move(self, slots: list[int], source_id: str, target_id: str, is_atomic: bool) -> int:
        """Moves a group of slots, and returns their size in bytes."""
        cluster, transfer, pace = self._cluster, self._transfer, self._pace
        volume = total([pace.volumes.get(slot, Volume()) for slot in slots])
        try:
            if not is_atomic:
                attempt = partial(self._attempt_by_keys, slots, source_id, target_id)
                retry(cluster, attempt, lambda: transfer.work_done)
                return volume.size
            atomic = AtomicTransfer(cluster, self._progress, volume, pace.should_stop, pace.max_bandwidth)
            attempt = partial(self._attempt_atomically, atomic, slots, source_id, target_id)
            retry(cluster, attempt, lambda: atomic.failures)
        except UnsupportedError:
            raise
        except StoppedError as error:
            raise MoveStoppedError(f"stopped. {self._summary()}") from error
        except SlotTakenError as error:
            raise MoveError(
                f"{error}. Is another tool moving slots? {len(self._moved)} of {len(self._moves)} have "
                "moved, and the others are unchanged."
            ) from error
        except AdminError as error:
            if isinstance(error, TargetFullError) and self._cache_bytes and len(slots) > 1:
                raise  # The sizes are estimates. A cache can take the slots in smaller groups.
            source, target = self._planned[source_id], self._planned[target_id]
            first = f"`starling {'check' if is_atomic else 'fix'} {show(cluster.entry)}`"
            first = "resolve the conflicts" if isinstance(error, ConflictError) else first
            raise MoveError(
                f"slots {show_ranges(set(slots) - self._moved)} stopped migrating from {source.title} to "
                f"{target.title}: {str(error).rstrip('.')}. {len(self._moved)} of {len(self._moves)} slots "
                f"have moved. To continue: {first}, then move the rest."
            ) from error
        return atomic.volume.size

    def _attempt_atomically(
        self, atomic: AtomicTransfer, slots: list[int], source_id: str, target_id: str
    ) -> None:
        self._stop_if_asked(slots)
        target = self._primary(target_id)
        # Look up the source only if needed: after giving away its last slot, it may have become a replica.
        if left := [slot for slot in slots if slot not in target.slots]:
            source = self._primary(source_id)
            for slot in left:
                if reason := self._taken(slot, source, target, target_id):
                    raise SlotTakenError(reason)
            self._opened.update(left)
            atomic.run(left, source, target)
            target = self._primary(target_id)
            if not target.slots.issuperset(slots):
                raise UnstableClusterError(f"{target.title} does not own the migrated slots yet")
        self._moved.update(slots)
        atomic.finish(len(slots))
        self._wait_for_gossip(set(slots), target)

    def _stop_if_asked(self, slots: list[int]) -> None:
        if self._pace.should_stop() and self._opened.isdisjoint(slots):
            raise StoppedError

    def _wait_for_gossip(self, slots: set[int], target: Member) -> None:
        """Gives the other primaries a moment to learn the new owner, so that they redirect clients to it."""
        unaware = [member for member in self._cluster.primaries if member.id != target.id]

        def knows(member: Member) -> bool:
            with suppress(AdminError):
                members = view(self._cluster.client(member))
                member.slots = members[0].slots
                return any(one.id == target.id and one.slots >= slots for one in members)
            return True

        def waiting() -> str:
            unaware[:] = [member for member in unaware if not knows(member)]
            return ", ".join(member.title for member in unaware)

        with suppress(WaitTimeoutError):
            wait_until("the primaries to learn the new owner", waiting, _GOSSIP_TIMEOUT_S)

    def _attempt_by_keys(self, slots: list[int], source_id: str, target_id: str) -> None:
        self._stop_if_asked(slots)
        target = self._primary(target_id)
        slots = [slot for slot in slots if slot not in self._moved]
        if self._opened.issuperset(slots) and self._have_arrived(slots, target):
            # Do not look up the source: after giving away its last slot, it may have become a replica.
            self._moved.update(slots)
            return
        source = self._primary(source_id)
        taken = {slot: reason for slot in slots if (reason := self._taken(slot, source, target, target_id))}
        if taken and self._opened.isdisjoint(slots):
            raise SlotTakenError(next(iter(taken.values())))
        self._opened.update(slots)
        ours = [slot for slot in slots if slot not in taken]
        volumes = [self._pace.volumes.get(slot, Volume()) for slot in ours]
        self._transfer.run(ours, source, target, volumes if self._migrates_concurrently(source) else ())
        conflicts = list(self._transfer.conflicts.values())
        self._moved.update(set(ours) - {conflict.slot for conflict in conflicts})
        if conflicts:
            raise ConflictError(conflicts, self._cluster.entry)
        if taken:
            self._withdraw([slot for slot in taken if slot in target.importing], target)
            raise SlotTakenError(next(iter(taken.values())))

    def _migrates_concurrently(self, source: Member) -> bool:
        if source.id not in self._is_starling:
            with suppress(ServerError):
                fields = info(self._cluster.client(source), "server")
                self._is_starling[source.id] = "starling_version" in fields
        return self._is_starling.get(source.id, False)

    def _primary(self, planned_id: str) -> Member:
        """Returns the current primary of the given node's shard, with its slot state freshly read."""
        cluster, shard = self._cluster, self._shards[planned_id]
        primaries = [member for member in cluster.primaries if member.id in shard]
        if self._planned[planned_id].slots:
            # A replica that was reset also reports itself as a primary, but it has not taken over.
            primaries = [member for member in primaries if member.slots or member.id == planned_id]
        if not primaries:
            raise UnstableClusterError(
                f"the shard of {self._planned[planned_id].title} has no reachable primary"
            )
        primary = max(primaries, key=lambda member: member.epoch)
        known = (*cluster.members, *cluster.absent.values())
        others = set().union(*(ids for ids in self._shards.values() if ids is not shard))
        shard.update({member.id for member in known if member.primary_id == primary.id} - others)
        now = view(cluster.client(primary))[0]
        if now.id != primary.id or not now.is_primary:
            raise UnstableClusterError(f"{primary.title} is no longer a primary")
        primary.slots, primary.migrating, primary.importing = now.slots, now.migrating, now.importing
        return primary

    def _have_arrived(self, slots: list[int], target: Member) -> bool:
        others = [member for member in self._cluster.primaries if member.id != target.id]
        return target.slots.issuperset(slots) and not any(
            slot in member.slots or slot in member.migrating for member in others for slot in slots
        )

    def _taken(self, slot: int, source: Member, target: Member, target_id: str) -> str:
        """Returns an error message if this reshard can no longer move the slot, and "" otherwise.

        The slot cannot be moved if neither `source` nor `target` owns it, or if `source` is already migrating
        it to a node outside the target's shard.
        """
        if slot in target.slots:
            return ""
        if slot in source.slots:
            other = source.migrating.get(slot, target.id)
            is_ours = other in self._shards[target_id]
            return "" if is_ours else f"Hash slot {slot} is already migrating to {other}"
        if slot in self._opened and self._cluster.owner(slot) is None:
            raise UnstableClusterError(f"no reachable primary owns slot {slot}")
        return f"{source.title} is not the owner of hash slot {slot}"

    def _withdraw(self, slots: list[int], target: Member) -> None:
        """Clears the IMPORTING state that this reshard set on `target`, for slots that another process is
        moving elsewhere. Raises AdminError if `target` already has keys in them.
        """
        client = self._cluster.client(target)
        migrating_to_target = {
            slot for one in self._cluster.primaries for slot, to in one.migrating.items() if to == target.id
        }
        slots = [slot for slot in slots if slot not in migrating_to_target]
        if any(count_in_slots(client, slots)):
            raise AdminError(f"another tool is moving them, and {target.title} has some of their keys")
        set_slots(client, slots, "STABLE")
