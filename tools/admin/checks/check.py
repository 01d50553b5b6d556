"""Runs the checks of `redis-cli --cluster check`.

All nodes must agree on who owns each slot, every slot must have an owner, and no slot may be MIGRATING or
IMPORTING. An atomic migration is no fault, since the nodes finish or undo it by themselves.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from starling.tools.admin.common.slots import SLOT_COUNT, show_ranges
from starling.tools.admin.common.units import show_bytes
from starling.tools.admin.migration.migrations import Outcome, SlotMigration
from starling.tools.admin.nodes.topology import Cluster, Member

AGREEMENT = "[OK] All nodes agree about slots configuration."
COVERAGE = f"[OK] All {SLOT_COUNT} slots covered."
DISAGREEMENT = "Nodes don't agree about configuration!"


class Views(NamedTuple):
    """The part of a `Cluster` that the check reads."""

    members: list[Member]
    views: dict[str, list[Member]]
    absent: dict[str, Member]
    lost: dict[str, str]


@dataclass
class Health:
    """The result of a cluster check.

    `failed` holds the nodes that are marked FAIL, and `lost` the other nodes that should respond but do not.
    Both map a node id to a message.
    """

    agreed: bool
    open_slots: dict[int, list[str]]
    uncovered: set[int]
    lost: dict[str, str]
    failed: dict[str, str]
    migrations: list[str] = field(default_factory=list)
    """A line for each running atomic migration."""

    @property
    def is_healthy(self) -> bool:
        """Whether the nodes agree on the slot owners, every slot has an owner and is not being migrated, and
        every node responds, except those already flagged `fail`, `noaddr` or `handshake`.
        """
        return self.agreed and not self.open_slots and not self.uncovered and not self.lost

    def lines(self) -> list[str]:
        """Returns the check's result as the [OK], [WARNING] and [ERR] lines that `redis-cli --cluster check`
        prints.
        """
        found = [AGREEMENT if self.agreed else f"[ERR] {DISAGREEMENT}"]
        found += [f"[WARNING] {reason}" for reason in (self.lost | self.failed).values()]
        found += [f"[WARNING] {text}" for texts in self.open_slots.values() for text in texts]
        found += self.migrations
        if self.open_slots:
            found.append(describe_open(self.open_slots))
        return [*found, f"[ERR] {describe_uncovered(self.uncovered)}." if self.uncovered else COVERAGE]


def describe_open(slots: Iterable[int]) -> str:
    return f"[WARNING] The following slots are open: {','.join(map(str, sorted(slots)))}."


def describe_uncovered(slots: set[int]) -> str:
    return f"Not all {SLOT_COUNT} slots are covered by nodes: {show_ranges(slots)}"


def check(cluster: Cluster | Views, migrations: Sequence[SlotMigration] = ()) -> Health:
    """Checks slot agreement, unfinished migrations, unowned slots and unreachable nodes, using the CLUSTER
    NODES replies that `cluster` has already read.

    While slots change hands in one of the running `migrations`, the nodes need not agree on their owner, as
    long as both ends are reachable.
    """
    moving: set[int] = set().union(
        *(each.slots for each in migrations if {each.source_id, each.target_id} <= cluster.views.keys())
    )
    covered = moving.union(*(member.slots for member in cluster.members if member.is_primary))
    slot_maps = (_slot_map(view, moving) for view in cluster.views.values())
    first = next(slot_maps, None)
    # A node that is marked FAIL does not make the cluster unhealthy, but the operator must be warned of it.
    marks = {
        node_id: member.flags & {"fail", "noaddr", "handshake"} for node_id, member in cluster.absent.items()
    }
    return Health(
        agreed=first is not None and all(each == first for each in slot_maps),
        open_slots=_open_slots(cluster),
        uncovered=set(range(SLOT_COUNT)) - covered,
        lost={node_id: reason for node_id, reason in cluster.lost.items() if not marks[node_id]},
        failed={node_id: reason for node_id, reason in cluster.lost.items() if "fail" in marks[node_id]},
        migrations=[describe_migration(cluster, each) for each in migrations],
    )


def describe_migration(cluster: Cluster | Views, migration: SlotMigration) -> str:
    """Returns a line about a running atomic migration."""
    titles = {member.id: member.title for member in (*cluster.members, *cluster.absent.values())}
    source, target = (titles.get(each, each) for each in (migration.source_id, migration.target_id))
    text = f"Slots {show_ranges(migration.slots)} are migrating atomically from {source} to {target}"
    if migration.outcome is Outcome.RETRYING:
        return f"[WARNING] {text}, which keeps failing: {migration.error}. `starling fix` cancels it."
    if gone := [
        titles[each] for each in (migration.source_id, migration.target_id) if each in cluster.absent
    ]:
        return (
            f"[WARNING] {text} ({migration.state}), but {gone[0]} does not answer. If its whole shard is "
            "lost, `starling fix --with-unreachable-primaries` gives the slots to the other side."
        )
    sent = f", {show_bytes(migration.sent_bytes)} of {show_bytes(migration.total_bytes)}"
    return f"[INFO] {text} ({migration.state}{sent if migration.total_bytes else ''})."


def _slot_map(view: list[Member], ignored: set[int]) -> dict[str, set[int]]:
    owned = {member.id: member.slots - ignored if ignored else member.slots for member in view}
    return {node_id: slots for node_id, slots in owned.items() if slots}


def _open_slots(cluster: Cluster | Views) -> dict[int, list[str]]:
    found: dict[int, list[str]] = {}
    for member in cluster.members:
        for state, slots in (("migrating", member.migrating), ("importing", member.importing)):
            for slot in slots:
                text = f"Node {member.title} has slot {slot} in {state} state."
                found.setdefault(slot, []).append(text)
    return found
