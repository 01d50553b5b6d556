"""Repairs what an interrupted move of slots leaves behind: open slots, and slots without an owner."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import islice

from starling.tools.admin.check import check
from starling.tools.admin.client import AdminError, ServerError
from starling.tools.admin.exclusion import undisturbed
from starling.tools.admin.move import BATCH_KEYS, drain, hand_over, migrate
from starling.tools.admin.progress import MoveProgress
from starling.tools.admin.replicas import shortage
from starling.tools.admin.slots import show_ranges
from starling.tools.admin.topology import Cluster, Member

Report = Callable[[str], None]


def fix(
    cluster: Cluster, progress: MoveProgress, report: Report, *, with_unreachable_primaries: bool = False
) -> None:
    """Closes every open slot and finds an owner for every uncovered one. Raises AdminError, also where the
    owner of slots can't be reached, unless it is to lose them, and while another tool moves slots.
    """
    with undisturbed(cluster, "repair"):
        for step in (_close_open_slots, _cover):
            cluster.load()
            if not with_unreachable_primaries:
                _refuse_if_an_owner_is_down(cluster)
            step(cluster, progress, report)


def _close_open_slots(cluster: Cluster, progress: MoveProgress, report: Report) -> None:
    health = check(cluster)
    begun: dict[tuple[str, str], list[int]] = {}
    for slot in sorted(health.open_slots):
        way = _begun_move(cluster, slot)
        if way is None:
            owner = cluster.owner(slot) or _takers(cluster, [slot])[0][0]
            report(f"slot {slot}: it stays with {owner.title}")
            settle(cluster, [slot], owner, progress)
        else:
            begun.setdefault(way, []).append(slot)
    for (source_id, target_id), slots in begun.items():
        source, target = cluster.find(source_id), cluster.find(target_id)
        shown = show_ranges(slots)
        report(f"slots {shown}: going on with the move from {source.title} to {target.title}")
        drain(cluster, slots, source, target, progress)
        hand_over(cluster, slots, source, target, progress)


def _cover(cluster: Cluster, progress: MoveProgress, report: Report) -> None:
    for owner, slots in _takers(cluster, sorted(check(cluster).uncovered)):
        report(f"slots {show_ranges(slots)}: nobody owned them, now {owner.title} does")
        settle(cluster, slots, owner, progress)


def _refuse_if_an_owner_is_down(cluster: Cluster) -> None:
    """A primary that is down looks as if nobody owned its slots. To give them to others would lose the data
    that it has, and its replicas', which may be about to take over."""
    known = next(iter(cluster.views.values()))
    for member in known:
        if member.slots and member.id in cluster.lost:
            raise AdminError(
                f"{member.title} owns slots and can't be reached: wait for its replica to take over, or "
                "start it. --with-unreachable-primaries gives its slots to others, and their keys are lost"
            )


def _begun_move(cluster: Cluster, slot: int) -> tuple[str, str] | None:
    """From whom to whom a slot is on its way, if both ends have begun: then the move goes on, since part of
    the keys are there already.

    Else the owner stays the owner, and who has keys of the slot without owning it hands them over.
    """
    owner = cluster.owner(slot)
    target_id = owner.migrating.get(slot) if owner is not None else None
    if owner is None or target_id is None:
        return None
    knows = any(member.id == target_id and slot in member.importing for member in cluster.primaries)
    return (owner.id, target_id) if knows else None


def _takers(cluster: Cluster, slots: Sequence[int]) -> list[tuple[Member, list[int]]]:
    """Who is to have slots that nobody owns: the primary with most of a slot's keys. Empty ones are dealt so
    that all that take writes come to have as many slots, and neighbours stay together."""
    primaries = cluster.primaries
    if not primaries:
        raise AdminError("no primary can be reached")
    requests = [("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots]
    counts = zip(*(cluster.client(member).call_all(requests) for member in primaries), strict=True)
    taken: list[list[int]] = [[] for _ in primaries]
    empty: list[int] = []
    for slot, held in zip(slots, counts, strict=True):
        (taken[held.index(max(held))] if any(held) else empty).append(slot)
    sizes = [len(member.slots) + len(some) for member, some in zip(primaries, taken, strict=True)]
    shares = [0] * len(primaries)
    unfit = [bool(shortage(cluster.client(one), len(cluster.replicas_of(one)))) for one in primaries]
    for _ in empty:
        poorest = min(range(len(sizes)), key=lambda number: (unfit[number], sizes[number] + shares[number]))
        shares[poorest] += 1
    left = iter(empty)
    for some, share in zip(taken, shares, strict=True):
        some += islice(left, share)
    return [(member, sorted(some)) for member, some in zip(primaries, taken, strict=True) if some]


def settle(cluster: Cluster, slots: Sequence[int], owner: Member, progress: MoveProgress) -> None:
    """Makes `owner` the one owner, with all keys of the slots that any primary has, and closes the slots
    everywhere.

    A new config epoch makes the claim win everywhere, whatever claims to the slots are still on their way.
    """
    closed = [("CLUSTER", "SETSLOT", slot, "STABLE") for slot in slots]
    given = [("CLUSTER", "SETSLOT", slot, "NODE", owner.id) for slot in slots]
    cluster.client(owner).call_all([*closed, *given, ("CLUSTER", "BUMPEPOCH")])
    for member in cluster.primaries:
        if member.id != owner.id:
            client = cluster.client(member)
            counts = client.call_all([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots])
            for slot, count in zip(slots, counts, strict=True):
                if count:
                    _gather(cluster, slot, member, owner, progress)
            client.call_all([*given, *closed])
    progress.add(slots=len(slots))


def _gather(cluster: Cluster, slot: int, holder: Member, owner: Member, progress: MoveProgress) -> None:
    """Moves the keys that a node has of a slot to the slot's owner; where both have a key, the owner's value
    stays.

    Such a key is a leftover of a MIGRATE whose reply was lost: the owner has gone on serving it since.
    """
    client = cluster.client(holder)
    if slot not in holder.slots and slot not in holder.importing:
        # A node lets MIGRATE touch a slot that is not its own only while it is importing it.
        client.call("CLUSTER", "SETSLOT", slot, "IMPORTING", owner.id)
    while keys := client.call("CLUSTER", "GETKEYSINSLOT", slot, BATCH_KEYS):
        for key in keys:
            try:
                migrate(cluster, holder, owner, [key])
            except ServerError as error:
                if "BUSYKEY" not in error.reply:
                    raise
                client.pipeline([("ASKING",), ("DEL", key)])
        progress.add(keys=len(keys))
