"""Decides which unreachable primaries `starling fix` waits for, and which it may give up.

The slots of a primary that is down appear to have no owner. If they are reassigned, every node of its shard
deletes its keys, even a replica that was about to take over.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from itertools import compress

from starling.protocol.spread import HOME_SLOT
from starling.tools.lib.client.connection import (
    Client,
    ServerError,
    UnreachableError,
    checked,
    info,
    key_count,
    show,
)
from starling.tools.lib.console.units import counted
from starling.tools.lib.migration.transfer import set_slots
from starling.tools.lib.nodes.keyspace import count_in_database, database_sizes, in_database, keys_in_slot
from starling.tools.lib.nodes.migrations import cluster_migrations
from starling.tools.lib.nodes.slots import show_ranges
from starling.tools.lib.nodes.spread import spread_of
from starling.tools.lib.nodes.topology import Cluster, Member

Report = Callable[[str], None]
_HAND_OVER_STATES = ("handoff", "committed")
_DELETED_AT_ONCE = 1000


def unreachable(cluster: Cluster) -> list[Member]:
    """Returns the unreachable nodes as each reachable node lists them, because the views can differ."""
    return [each for members in cluster.views.values() for each in members if each.id not in cluster.views]


def find_lost(cluster: Cluster, report: Report) -> set[str]:
    """Returns the ids of the unreachable nodes whose shard has no running node with data."""
    down = {each.id: each for each in unreachable(cluster)} | cluster.absent
    lost = set(down)
    for member in (*cluster.members, *down.values()):
        primary_id = member.primary_id or member.id
        if primary_id in down and _may_have_data(cluster, member):
            report(f"{member.title} is running and may have keys, so its shard is not given up")
            lost -= {primary_id, member.id}
    return lost


def describe_loss(cluster: Cluster, given_up: set[str]) -> list[str]:
    """Returns a line for each of these nodes that may have the only copy of some keys."""
    down = {each.id: each for each in unreachable(cluster)} | cluster.absent
    slots: dict[str, set[int]] = defaultdict(set)
    for member in (*unreachable(cluster), *cluster.absent.values()):
        slots[member.id] |= member.slots
    for owner in cluster.primaries:
        for slot, target_id in owner.migrating.items():
            slots[target_id].add(slot)
    for each in cluster_migrations(cluster):
        if each.state in _HAND_OVER_STATES:
            slots[each.source_id] |= each.slots
            slots[each.target_id] |= each.slots
    whole = ", with all whole databases" * spread_of(cluster.client(cluster.members[0])).has_whole
    return [
        f"{down[node_id].title} does not answer, and may only be paused or cut off. All its keys in "
        f"{counted(len(slots[node_id]), 'slot')} {show_ranges(slots[node_id])} would be lost"
        f"{whole * (HOME_SLOT in slots[node_id])}. Their number is unknown."
        for node_id in sorted(given_up)
        if slots[node_id]
    ]


def describe_returned(cluster: Cluster) -> list[str]:
    """Returns a line for each primary that was given up, and has returned with the keys of its former slots.

    A repair merges those keys into the cluster, which is wrong if the slots have been restored since.
    """
    moving = {slot for each in cluster.primaries for slot in each.migrating}
    return [
        f"{each.title} has old keys of slots that were reassigned. If those slots have been restored since, "
        "this brings deleted keys back: stop the nodes of its shard instead, and empty their directories."
        for each in cluster.primaries
        if each.importing and not each.slots and moving.isdisjoint(each.importing)
        if key_count(info(cluster.client(each)))
    ]


def _may_have_data(cluster: Cluster, member: Member) -> bool:
    """Asks the node itself, because a primary keeps its FAIL flag for a while after it has returned."""
    if not all(member.address):
        return False
    try:
        client = cluster.client(member)
        if client.text("CLUSTER", "MYID") != member.id:
            return False
        fields = info(client)
    except UnreachableError:
        return False
    except ServerError:  # For example LOADING or BUSY.
        return True
    return fields.get("loading") == "1" or key_count(fields) > 0


def owner_down(cluster: Cluster, down: Iterable[Member], given_up: set[str]) -> str:
    """Returns an error message if one of these nodes owns slots and is not given up, or else ""."""
    for member in down:
        if member.slots and member.id not in given_up:
            return f"{member.title} owns slots and can't be reached: {advice(cluster)}"
    return ""


def advice(cluster: Cluster) -> str:
    """Names no replica to promote, because only the health checks know which one has the newest data."""
    return (
        "wait for its replica to take over, or start it and wait for it to rejoin. "
        f"`starling check {show(cluster.entry)}` shows the remedies. To give up its keys, stop all nodes of "
        f"its shard, and then run fix with --with-unreachable-primaries. {restore_advice(cluster)}"
    )


def restore_advice(cluster: Cluster) -> str:
    command = f"starling restore {show(cluster.entry)} LOCATION --lost-shards"
    return f"If you have an archive or a backup, run `{command}` instead, which brings the keys back"


def restoring(member: Member) -> list[int]:
    """Returns the slots that a primary imports from itself, as `restore --lost-shards` has it do."""
    return [slot for slot, source_id in member.importing.items() if source_id == member.id]


def cancel_needless_restores(cluster: Cluster, report: Report) -> bool:
    """Deletes the restored keys of slots whose owner has returned, and returns whether it found such slots.

    Moving those keys to the owner would bring back the ones that it has deleted since the restore point.
    """
    has_cancelled = False
    for member in cluster.primaries:
        # The keys that the owner had already migrated here are the only copy.
        slots = [
            slot
            for slot in restoring(member)
            if (owner := cluster.owner(slot)) and owner.id != member.id and slot not in owner.migrating
        ]
        if slots:
            report(
                f"slots {show_ranges(slots)}: their owner is back, so {member.title} drops its restored keys"
            )
            delete_restored(cluster.client(member), slots)
            set_slots(cluster.client(member), slots, "STABLE")
            has_cancelled = True
    return has_cancelled


def delete_restored(primary: Client, slots: Sequence[int]) -> None:
    """Empties slots that the primary is restoring."""
    for database in reversed(database_sizes(primary)):  # Database 0 may list the keys of the others.
        for slot in compress(slots, count_in_database(primary, database, slots)):
            while keys := keys_in_slot(primary, database, slot, _DELETED_AT_ONCE):
                checked(in_database(primary, database, [("ASKING",), ("UNLINK", *keys)]))


def in_hand_over(cluster: Cluster) -> frozenset[int]:
    """Returns the slots of which both sides of an atomic migration have a complete copy."""
    found = (each.slots for each in cluster_migrations(cluster) if each.state in _HAND_OVER_STATES)
    return frozenset().union(*found)


def forget_lost_partners(cluster: Cluster, given_up: set[str], report: Report) -> None:
    """Ends each hand-over whose source or target is lost with all its replicas.

    The surviving side has a complete copy of the slots, but it must not serve them while the other side might
    return. CLUSTER FORGET tells it that this will not happen.
    """
    ends = {
        node_id
        for each in cluster_migrations(cluster)
        if each.state in _HAND_OVER_STATES
        for node_id in (each.source_id, each.target_id)
    }
    for node_id in sorted(ends & given_up & cluster.absent.keys()):
        lost = cluster.absent[node_id]
        if "fail" in lost.flags and not cluster.replicas_of(lost):
            report(f"{lost.title} was lost during a hand-over of slots, and is removed from the cluster")
            for member in cluster.members:
                with suppress(ServerError):  # It may have heard of the removal already.
                    cluster.client(member).call("CLUSTER", "FORGET", node_id)
            cluster.reload()
