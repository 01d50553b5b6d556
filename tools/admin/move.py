"""Moves slots and their keys between primaries while clients keep using them."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import groupby

from starling.tools.admin.client import AdminError, show
from starling.tools.admin.conflicts import ConflictError
from starling.tools.admin.exclusion import exclusive_operation
from starling.tools.admin.form import view
from starling.tools.admin.keyspace import count_in_slots
from starling.tools.admin.plan import Move
from starling.tools.admin.progress import MoveProgress
from starling.tools.admin.retry import UnstableClusterError, retry
from starling.tools.admin.slots import show_ranges
from starling.tools.admin.topology import Cluster, Member
from starling.tools.admin.transfer import BATCH_KEYS, SLOTS_AT_ONCE, Transfer, set_slots


class MoveError(AdminError):
    """A slot migration failed, and may have left slots in the MIGRATING or IMPORTING state."""


class _SlotTakenError(AdminError):
    """Another process is migrating, or has migrated, a slot that this reshard planned to move. The reshard
    stops without leaving any slot half migrated.
    """


def count_keys(cluster: Cluster, moves: Sequence[Move]) -> int:
    """Returns the number of keys that the source nodes hold in the slots to be moved."""
    total = 0
    for source_id in {move.source_id for move in moves}:
        slots = [move.slot for move in moves if move.source_id == source_id]
        total += sum(count_in_slots(cluster.client(cluster.find(source_id)), slots))
    return total


def move_slots(
    cluster: Cluster, moves: Sequence[Move], progress: MoveProgress, batch: int = BATCH_KEYS
) -> None:
    """Migrates the planned slots, several at a time, and continues if a source or target primary fails over.

    Raises MoveError on failure; its message names the half-migrated slots and how to continue. Raises
    AdminError if `starling fix` is running.
    """
    with exclusive_operation(cluster, "move"):
        _Mover(cluster, Transfer(cluster, progress, batch), moves).run()


class _Mover:
    def __init__(self, cluster: Cluster, transfer: Transfer, moves: Sequence[Move]) -> None:
        self._cluster = cluster
        self._transfer = transfer
        self._moves = moves
        self._planned = {member.id: member for member in cluster.members}
        self._shards = {node_id: {node_id} for move in moves for node_id in (move.source_id, move.target_id)}
        """Maps the id of each source and target primary to the ids of all nodes in its shard, any of which
        may replace it in a failover.
        """
        self._moved: set[int] = set()
        self._opened: set[int] = set()

    def run(self) -> None:
        for (source_id, target_id), route_moves in groupby(
            self._moves, lambda one: (one.source_id, one.target_id)
        ):
            slots = [move.slot for move in route_moves]
            while slots:
                # Redis does not fail over a primary without slots, so move a single slot to such a target
                # first.
                count = SLOTS_AT_ONCE if self._has_slots(target_id) else 1
                self._move(slots[:count], source_id, target_id)
                slots = slots[count:]

    def _has_slots(self, target_id: str) -> bool:
        return any(one.slots for one in self._cluster.primaries if one.id in self._shards[target_id])

    def _move(self, slots: list[int], source_id: str, target_id: str) -> None:
        cluster, transfer = self._cluster, self._transfer
        try:
            retry(cluster, partial(self._attempt, slots, source_id, target_id), lambda: transfer.work_done)
        except _SlotTakenError as error:
            raise MoveError(
                f"{error}. Is another tool moving slots? {len(self._moved)} of {len(self._moves)} have "
                "moved, and the others are unchanged."
            ) from error
        except AdminError as error:
            source, target = self._planned[source_id], self._planned[target_id]
            left = show_ranges(set(slots) - self._moved)
            first = "" if isinstance(error, ConflictError) else f"`starling fix {show(cluster.entry)}`, "
            raise MoveError(
                f"slots {left} stopped migrating from {source.title} to {target.title}: "
                f"{str(error).rstrip('.')}. {len(self._moved)} of {len(self._moves)} slots have moved. "
                f"To continue: {first or 'resolve the conflicts, '}then move the rest."
            ) from error

    def _attempt(self, slots: list[int], source_id: str, target_id: str) -> None:
        target = self._primary(target_id)
        slots = [slot for slot in slots if slot not in self._moved]
        if self._opened.issuperset(slots) and self._have_arrived(slots, target):
            # Do not look up the source: after giving away its last slot, it may have become a replica.
            self._moved.update(slots)
            return
        source = self._primary(source_id)
        taken = {slot: reason for slot in slots if (reason := self._taken(slot, source, target, target_id))}
        if taken and self._opened.isdisjoint(slots):
            raise _SlotTakenError(next(iter(taken.values())))
        self._opened.update(slots)
        ours = [slot for slot in slots if slot not in taken]
        self._transfer.run(ours, source, target)
        conflicts = list(self._transfer.conflicts.values())
        self._moved.update(set(ours) - {conflict.slot for conflict in conflicts})
        if conflicts:
            raise ConflictError(conflicts, self._cluster.entry)
        if taken:
            self._withdraw([slot for slot in taken if slot in target.importing], target)
            raise _SlotTakenError(next(iter(taken.values())))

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
