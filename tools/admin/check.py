"""Runs the checks of `redis-cli --cluster check`.

All nodes must agree on who owns each slot, every slot must have an owner, and no slot may be MIGRATING or
IMPORTING.
"""

from __future__ import annotations

from dataclasses import dataclass

from starling.tools.admin.slots import SLOT_COUNT, show_ranges
from starling.tools.admin.topology import Cluster, Member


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
        found = [
            "[OK] All nodes agree about slots configuration."
            if self.agreed
            else "[ERR] Nodes don't agree about configuration!"
        ]
        found += [f"[WARNING] {reason}" for reason in (self.lost | self.failed).values()]
        found += [f"[WARNING] {text}" for texts in self.open_slots.values() for text in texts]
        if self.open_slots:
            slots = ",".join(str(slot) for slot in sorted(self.open_slots))
            found.append(f"[WARNING] The following slots are open: {slots}.")
        if self.uncovered:
            found.append(
                f"[ERR] Not all {SLOT_COUNT} slots are covered by nodes: {show_ranges(self.uncovered)}."
            )
        else:
            found.append(f"[OK] All {SLOT_COUNT} slots covered.")
        return found


def check(cluster: Cluster) -> Health:
    """Checks slot agreement, unfinished migrations, unowned slots and unreachable nodes, using the CLUSTER
    NODES replies that `cluster` has already read.
    """
    covered: set[int] = set().union(*(member.slots for member in cluster.primaries))
    signatures = {_signature(view) for view in cluster.views.values()}
    # A node that is marked FAIL does not make the cluster unhealthy, but the operator must be warned of it.
    marks = {
        node_id: member.flags & {"fail", "noaddr", "handshake"} for node_id, member in cluster.absent.items()
    }
    return Health(
        agreed=len(signatures) == 1,
        open_slots=_open_slots(cluster),
        uncovered=set(range(SLOT_COUNT)) - covered,
        lost={node_id: reason for node_id, reason in cluster.lost.items() if not marks[node_id]},
        failed={node_id: reason for node_id, reason in cluster.lost.items() if "fail" in marks[node_id]},
    )


def _signature(view: list[Member]) -> str:
    return "|".join(sorted(f"{member.id}:{show_ranges(member.slots)}" for member in view if member.slots))


def _open_slots(cluster: Cluster) -> dict[int, list[str]]:
    found: dict[int, list[str]] = {}
    for member in cluster.members:
        for state, slots in (("migrating", member.migrating), ("importing", member.importing)):
            for slot in slots:
                text = f"Node {member.title} has slot {slot} in {state} state."
                found.setdefault(slot, []).append(text)
    return found
