"""Implements `starling fix`, which repairs slots that were left MIGRATING, IMPORTING or without an owner.

Clients may be writing during the repair. They can reach a slot's keys on two nodes only: the owner and,
through ASK, the owner's migration target. A key on any other node looks deleted, so clients may recreate it.
If another node has keys, `fix` therefore migrates the slot from the owner to that node. That node becomes the
migration target, which makes its keys reachable at once. SETSLOT STABLE is sent only when no node except the
owner has keys.

The repair runs in rounds. Each round reads the cluster's state and takes one step for every affected slot,
until a round finds nothing to do. Atomic migrations need no repair, and are left running.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from functools import cache
from itertools import combinations, islice

from starling.tools.lib.autopilot.manual_changes import AutopilotInfo
from starling.tools.lib.console.progress import MoveProgress
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.check import check
from starling.tools.lib.migration import lost_shards
from starling.tools.lib.migration.conflicts import ConflictError, OnConflict
from starling.tools.lib.migration.exclusion import exclusive_operation
from starling.tools.lib.migration.lost_shards import Report
from starling.tools.lib.migration.transfer import SLOTS_AT_ONCE_MAX, Transfer, set_slots
from starling.tools.lib.nodes.keyspace import count_in_slots
from starling.tools.lib.nodes.migrations import cluster_migrations
from starling.tools.lib.nodes.replicas import shortage
from starling.tools.lib.nodes.retry import UnstableClusterError, require_serving, retry
from starling.tools.lib.nodes.slots import show_ranges
from starling.tools.lib.nodes.topology import Cluster, Member, view

Holders = dict[int, list[Member]]
"""Maps each slot to the primaries that have keys in it, ordered from most keys to fewest."""

_ROUNDS_MIN = 8
"""The repair gives up after `_ROUNDS_MIN` + (number of primaries) passes over the slots. The limit grows with
the cluster because a slot needs one pass for each node that has keys in it.
"""


def fix(
    cluster: Cluster,
    progress: MoveProgress,
    report: Report,
    *,
    may_give_up: Set[str] = frozenset(),
    on_conflict: OnConflict = OnConflict.KEEP_BOTH,
) -> None:
    """Finishes or cancels every interrupted slot migration and assigns every unowned slot, tolerating
    failovers during the repair.

    Raises ConflictError, after repairing all other slots, if a key has different values on two nodes. Raises
    AdminError if another `starling` process is moving slots, or if a slot owner is unreachable.

    `may_give_up` has the ids of the nodes that the operator has agreed to lose. A shard that has returned
    since keeps its slots.
    """
    with exclusive_operation(cluster, "repair"):
        cluster.reload()
        lost = lost_shards.find_lost(cluster, report) if may_give_up else set()
        given_up = lost.intersection(may_give_up)
        if reason := lost_shards.owner_down(cluster, cluster.absent.values(), given_up):
            raise AdminError(reason)
        if given_up:
            lost_shards.forget_lost_partners(cluster, given_up, report)
        transfer = Transfer(cluster, progress, on_conflict=on_conflict)
        repair = _Repair(cluster, transfer, progress, report, given_up)
        retry(cluster, repair.run, lambda: transfer.work_done + len(repair.assigned))
        if transfer.conflicts:
            raise ConflictError(list(transfer.conflicts.values()), cluster.entry)


class _Repair:
    def __init__(
        self, cluster: Cluster, transfer: Transfer, progress: MoveProgress, report: Report, given_up: set[str]
    ) -> None:
        self._cluster = cluster
        self._transfer = transfer
        self._progress = progress
        self._report_once = cache(report)  # Rounds and retries repeat their steps.
        self._given_up = given_up
        self._watched: set[int] = set()
        """Every slot that this repair has seen MIGRATING or IMPORTING, or unowned with keys on several nodes.
        Slots stay in this set because a node can lose its IMPORTING state and still hold keys of the slot.
        """
        self.assigned: set[int] = set()
        """The unowned slots that this repair has given an owner."""
        self._successors: dict[str, str] = {}

    def run(self) -> None:
        for _ in range(_ROUNDS_MIN + len(self._cluster.primaries)):
            if not self._round():
                return
            self._cluster.reload()
        raise UnstableClusterError("slots keep being opened: is another tool moving slots?")

    def _round(self) -> bool:
        """Runs one pass of the repair, and returns whether there was anything to repair.

        A pass takes only the first of these steps that applies: assign unowned slots, resume migrations, or
        cancel migrations that moved no keys.
        """
        cluster = self._cluster
        self._require_stable()
        if lost_shards.cancel_needless_restores(cluster, self._report_once):
            return True
        health = check(cluster)
        self._watched.update(health.open_slots)
        if health.uncovered:
            # Cover the slots first, because MIGRATE is refused while the cluster is down.
            self._cover(sorted(health.uncovered))
            return True
        blocked = {conflict.slot for conflict in self._transfer.conflicts.values()}
        holders = _holders(cluster, sorted(self._watched - blocked))
        self._find_successors(holders)
        moves: dict[tuple[str, str], list[int]] = {}
        idle = []
        for slot, holding in holders.items():
            if route := self._route(slot, holding):
                moves.setdefault(route, []).append(slot)
            elif slot in health.open_slots:
                idle.append(slot)
        self._move(moves)
        if idle and not moves:
            self._close(idle)
        return bool(moves or idle)

    def _require_stable(self) -> None:
        """Raises UnstableClusterError if a slot owner is unreachable or two primaries claim the same slot.

        After a failover, the old primary may still claim its slots, although its keys are stale. The repair
        could give that node a new config epoch, and its stale claim would then win over the new primary's.
        """
        cluster = self._cluster
        if reason := lost_shards.owner_down(cluster, lost_shards.unreachable(cluster), self._given_up):
            raise UnstableClusterError(reason)
        for one, other in combinations(cluster.primaries, 2):
            for slot in one.slots & other.slots:
                if one.migrating.get(slot) != other.id and other.migrating.get(slot) != one.id:
                    raise UnstableClusterError(f"{one.title} and {other.title} both claim slot {slot}")

    def _find_successors(self, holders: Holders) -> None:
        """Finds the node that replaced each failed migration target.

        On Redis, the source's MIGRATING state keeps naming the failed node after one of its replicas is
        promoted. That replica is recognised by its data: it is a primary that has keys in the slot but does
        not own the slot.
        """
        cluster = self._cluster
        for owner in cluster.primaries:
            for slot, target_id in owner.migrating.items():
                others = [one for one in holders.get(slot, ()) if one.id != owner.id]
                gone = cluster.absent.get(target_id)
                if others and gone and "fail" in gone.flags and not cluster.replicas_of(gone):
                    self._successors.setdefault(target_id, others[0].id)

    def _route(self, slot: int, holding: Sequence[Member]) -> tuple[str, str] | None:
        """Returns the node ids (source, target) of the migration that repairs the slot, or None if the slot
        can stay with its owner. `holding` lists the primaries that have keys in the slot.
        """
        claiming = [member for member in self._cluster.primaries if slot in member.slots]
        owner = max(claiming, key=lambda member: (slot in member.migrating, member.epoch))
        others = [member.id for member in holding if member.id != owner.id]
        target = self._target(slot, owner)
        if target and (slot in target.slots or target.id in others):
            return owner.id, target.id
        # Starling refuses to change the target of an open slot, so finish this migration before collecting
        # keys from other nodes.
        if target and (others or slot in target.importing) and self._accepts_writes(target):
            return owner.id, target.id
        return (owner.id, others[0]) if others else None

    def _accepts_writes(self, member: Member) -> bool:
        """Whether a primary has enough replicas for its `min-replicas-to-write` and `cluster-write-acks`.

        Replicas that are down count too. One may return at any moment, so the repair must assume that clients
        can write to this primary.
        """
        cluster = self._cluster
        down = [one for one in cluster.absent.values() if one.primary_id == member.id]
        return not shortage(cluster.client(member), len(cluster.replicas_of(member)) + len(down))

    def _target(self, slot: int, owner: Member) -> Member | None:
        """Returns the current primary of the shard to which `owner` is migrating the slot, or None if there
        is no such migration. Raises UnstableClusterError if that shard is unreachable or failing over.
        """
        cluster = self._cluster
        named = owner.migrating.get(slot, "")
        by_id = {member.id: member for member in cluster.members}
        node_id = named if named in by_id else self._successors.get(named, named)
        if node_id in by_id:
            node_id = by_id[node_id].primary_id or node_id
        if (gone := cluster.absent.get(node_id)) and node_id not in self._given_up:
            raise UnstableClusterError(
                f"slot {slot} is migrating to {gone.title}, which can't be reached and may have some of its "
                f"keys: {lost_shards.advice(cluster)}"
            )
        target = by_id.get(node_id)
        if target and not target.is_primary:
            raise UnstableClusterError(f"the shard of {target.title} is failing over")
        return target if target and target.id != owner.id else None

    def _move(self, moves: dict[tuple[str, str], list[int]]) -> None:
        cluster = self._cluster
        routes = [
            (cluster.find(source), cluster.find(target), some) for (source, target), some in moves.items()
        ]
        for source, target, slots in routes:
            self._report_once(
                f"slots {show_ranges(slots)}: resuming the migration from {source.title} to {target.title}"
            )
            # Open all slots before draining any, because clients cannot see the target's keys until then.
            self._transfer.open(slots, source, target)
        for source, target, slots in routes:
            if target.epoch <= source.epoch and not target.slots.isdisjoint(slots):
                # The target already claims one of the slots. Make its claim win, or it would delete its keys.
                require_serving(cluster, target)
                cluster.client(target).call("CLUSTER", "BUMPEPOCH")
            for start in range(0, len(slots), SLOTS_AT_ONCE_MAX):
                self._transfer.run(slots[start : start + SLOTS_AT_ONCE_MAX], source, target)

    def _close(self, slots: list[int]) -> None:
        """Cancels, with SETSLOT STABLE, the migration of slots whose keys are all still at their owner.

        One call clears the owner's MIGRATING state, and a later call clears IMPORTING on the other nodes. In
        the opposite order, an interruption would leave the owner and the target redirecting clients to each
        other.

        No key can appear on the target in the meantime, because a migration is cancelled only if its target
        rejects writes to the slot.
        """
        cluster = self._cluster
        # The nodes were read one after the other, so a migration or a failover may have begun in between.
        self._require_unchanged()
        migrating = {slot for one in cluster.primaries for slot in one.migrating if slot in one.slots}
        for member in cluster.primaries:
            marked = [slot for slot in slots if slot in member.migrating or slot in member.importing]
            if marked := [slot for slot in marked if slot in member.slots or slot not in migrating]:
                # A target that has restarted without its data looks empty until its replica takes over.
                for target in filter(None, (self._target(slot, member) for slot in marked)):
                    require_serving(cluster, target)
                require_serving(cluster, member)
                set_slots(cluster.client(member), marked, "STABLE")
        for member in cluster.primaries:
            if closed := member.slots.intersection(slots):
                self._report_once(f"slots {show_ranges(closed)}: closed, still owned by {member.title}")

    def _require_unchanged(self) -> None:
        for member in self._cluster.members:
            if view(self._cluster.client(member))[0] != member:
                raise UnstableClusterError(f"the role or the slots of {member.title} are changing")

    def _cover(self, slots: list[int]) -> None:
        cluster = self._cluster
        self._require_no_hand_over(set(slots))
        self._require_abandoned(set(slots))
        holders = _holders(cluster, slots)
        # No migration has put keys of a restored slot on other nodes, so they need not be counted again.
        self._watched.difference_update(*map(lost_shards.restoring, cluster.primaries))
        self._watched.update(slot for slot in slots if len(holders[slot]) > 1)
        for owner, taken in _choose_owners(cluster, holders):
            self._report_once(f"slots {show_ranges(taken)}: uncovered, assigning them to {owner.title}")
            self._assign(taken, owner, holders)

    def _assign(self, slots: list[int], owner: Member, holders: Holders) -> None:
        cluster, client = self._cluster, self._cluster.client(owner)
        # The new epoch makes the claim win over older ones. It comes first, or an interruption could leave
        # the slots with a claim that loses to a returning node's.
        client.call("CLUSTER", "BUMPEPOCH")
        shared = [slot for slot in slots if len(holders[slot]) > 1]
        for target in cluster.primaries:
            moving = [slot for slot in shared if holders[slot][0].id == target.id]
            set_slots(cluster.client(target), moving, "IMPORTING", owner.id)
            set_slots(client, moving, "NODE", owner.id, then=("MIGRATING", target.id))
        set_slots(client, [slot for slot in slots if len(holders[slot]) < 2], "NODE", owner.id)
        # Now that the lost nodes have no slots, this lets the owner give up a list of voters that needs them.
        client.call("CLUSTER", "BUMPEPOCH")
        self.assigned.update(slots)
        for member in cluster.primaries:
            if member.id != owner.id:
                set_slots(cluster.client(member), slots, "NODE", owner.id)
        self._progress.add(slots=len(slots))

    def _require_no_hand_over(self, slots: set[int]) -> None:
        """Raises UnstableClusterError if an atomic migration is handing one of the slots over.

        The source has then given the slot up, and the target has not claimed it yet. Its copy is invisible,
        so the slot looks empty, and assigning it to a third node would lose all its keys.
        """
        for each in cluster_migrations(self._cluster):
            if common := each.slots & slots:
                raise UnstableClusterError(f"an atomic migration is handing over slots {show_ranges(common)}")

    def _require_abandoned(self, slots: set[int]) -> None:
        """Raises UnstableClusterError if the slots only appear to have no owner because a failover is in
        progress.

        The nodes are queried one at a time. If we query the new primary before the failover and the old
        primary after it, both answer that they are replicas, and neither claims the slots. Assigning those
        slots to other nodes would make the shard delete all its keys.
        """
        cluster = self._cluster
        replicas = {member.id for member in cluster.members if not member.is_primary}
        for members in cluster.views.values():
            for member in members:
                if member.id in replicas and member.slots & slots:
                    raise UnstableClusterError(f"the shard of {member.title} is failing over")
        self._require_unchanged()


def _holders(cluster: Cluster, slots: Sequence[int]) -> Holders:
    primaries = cluster.primaries
    if not primaries:
        raise AdminError("no primary can be reached")
    counts = [count_in_slots(cluster.client(member), slots) for member in primaries]
    holders: Holders = {}
    for slot, of_slot in zip(slots, zip(*counts, strict=True), strict=True):
        ranked = sorted(zip(of_slot, primaries, strict=True), key=lambda pair: -pair[0])
        holders[slot] = [member for count, member in ranked if count]
    return holders


def _choose_owners(cluster: Cluster, holders: Holders) -> list[tuple[Member, list[int]]]:
    """Chooses an owner for each unowned slot, and returns each new owner with its slots.

    - If one node has keys in the slot, that node gets the slot.
    - If several do, the node with the second most keys gets the slot, and later migrates it to the node with
      the most. During that migration, clients can reach the keys on both nodes.
    - An empty slot that a node is restoring goes to that node, which has the slots around it.
    - Other empty slots go in contiguous ranges to the primaries that accept writes, evening out their slot
      counts. The spares of a self-managing cluster are passed over, because each would become a shard.
    """
    primaries, spares = cluster.primaries, AutopilotInfo(cluster).spares()
    taken: dict[str, list[int]] = {member.id: [] for member in primaries}
    empty: list[int] = []
    restoring = {slot: [each] for each in primaries for slot in lost_shards.restoring(each)}
    for slot, holding in holders.items():
        chosen = holding or restoring.get(slot)
        (taken[chosen[:2][-1].id] if chosen else empty).append(slot)
    sizes = [len(member.slots) + len(taken[member.id]) for member in primaries]
    shares = [0] * len(primaries)
    unfit = [
        (one in spares, bool(shortage(cluster.client(one), len(cluster.replicas_of(one)))))
        for one in primaries
    ]
    for _ in empty:
        smallest = min(range(len(sizes)), key=lambda number: (unfit[number], sizes[number] + shares[number]))
        shares[smallest] += 1
    left = iter(empty)
    for some, share in zip(taken.values(), shares, strict=True):
        some += islice(left, share)
    return [(member, sorted(taken[member.id])) for member in primaries if taken[member.id]]
