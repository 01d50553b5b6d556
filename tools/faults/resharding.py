"""Runs reshard and `starling fix` in the background of a chaos run, and counts the slots with test keys that
moved while faults were active.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from starling.tools.faults.background import Background
from starling.tools.faults.workload import MOVING_SLOTS
from starling.tools.lib.client.connection import show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.migrations import running_migrations
from starling.tools.lib.nodes.replicas import missing
from starling.tools.lib.nodes.topology import Member, own_view, view
from starling.tools.testing.node import Node
from starling.tools.testing.running import RunningCluster

_KEYS_PER_MIGRATE = "1"
"""Reshards move one key per MIGRATE, so that each slot migration lasts long enough for faults to hit it."""
_SLOTS_PER_MIGRATION = "1"
"""An atomic migration takes milliseconds, so each slot gets its own, and a fault finds one running."""
_OPEN_S = 20.0


@dataclass
class _Reshard:
    source: Node
    target: Node
    target_shard: list[Node]
    slots: list[int]
    """The slots that this reshard moves and that hold keys of the test clients."""
    pending: set[int] | None = None
    """The slots that this reshard had not moved yet when the first fault began, or None before any fault."""
    exposed: set[int] = field(default_factory=set)
    """The slots of this reshard that were in migration at some time while faults were active."""

    def progress(self) -> tuple[set[int], set[int]]:
        """Returns this reshard's slots that the target shard already owns, and those it is importing."""
        owned: set[int] = set()
        importing: set[int] = set()
        for node in self.target_shard:
            with suppress(AdminError):
                if node.is_running:
                    me = view(node.admin)[0]
                    owned |= me.slots.intersection(self.slots)
                    importing |= _importing(node, me).intersection(self.slots)
        return owned, importing


def _importing(node: Node, me: Member) -> set[int]:
    """Returns the slots that a node is importing, key by key or atomically."""
    imports = [each.slots for each in running_migrations(node.admin) if each.target_id == me.id]
    return set(me.importing).union(*imports)


class Resharding:
    def __init__(self, cluster: RunningCluster, log: Callable[[str], None]) -> None:
        self.tool = Background(cluster.access, log)
        self.moved = 0
        self.moved_during_faults = 0
        self._cluster = cluster
        self._reshards: list[_Reshard] = []
        """The reshards started since the cluster was last healed."""
        self._has_faults = False

    def moving_slots(self) -> list[int]:
        return [slot for reshard in self._reshards for slot in reshard.slots]

    def end_of(self, name: str) -> Node:
        """Returns the last reshard's "source" or "target" node, as `name` says."""
        if not self._reshards:
            raise AdminError("no reshard was started since the last heal")
        return self._reshards[-1].source if name == "source" else self._reshards[-1].target

    def start(self, count: int, source: Node, target: Node | None, action: str) -> None:
        """Starts a background reshard of up to `count` slots from `source` to `target`, which defaults to the
        primary with the fewest slots. `action` is one of the scenario's RESHARDS.

        Raises AdminError if another reshard is running or no primary can receive the slots.
        """
        self.tool.require_idle()
        target = target or self._smallest_primary(source)
        source_view, target_view = own_view(source.admin), own_view(target.admin)
        workload_slots = sorted(source_view.slots.intersection(MOVING_SLOTS))[:count]
        # Move only the workload's slots. Both tools take a node's lowest slots, which any other moved slot
        # could become.
        count = len(workload_slots) or count
        where = show(source.admin.address)
        program = shutil.which("redis-cli") if action == "redis-cli-reshard" else None
        if program:
            name, prefix = "redis-cli --cluster reshard", "--cluster-"
            command = ["--cluster", "reshard", where]
        else:
            name, prefix = "starling reshard", "--"
            command = ["reshard", where]
        options = {
            "from": source_view.id,
            "to": target_view.id,
            "slots": str(count),
            "pipeline": _KEYS_PER_MIGRATE,
        }
        if action == "reshard":
            options["slots-at-once"] = _SLOTS_PER_MIGRATION
        elif not program:
            options["method"] = "keys"
        command += [each for option, value in options.items() for each in (prefix + option, value)]
        shard = self._cluster.shard_of(target)
        self._cluster.event_log.note(f"{name}: {count} slots from {source} to {target}")
        self.tool.start(name, [*command, f"{prefix}yes"], program)
        self._reshards.append(
            _Reshard(source, target, shard, workload_slots, set(workload_slots) if self._has_faults else None)
        )

    def _smallest_primary(self, source: Node) -> Node:
        views = {node: own_view(node.admin) for node in self._cluster.nodes if node.is_running}
        writable = [node for node, me in views.items() if me.is_primary and not missing(node.admin)]
        unfit = [source, *self._cluster.autopilot.spares()]
        if others := [node for node in writable if node not in unfit]:
            return min(others, key=lambda node: len(views[node].slots))
        raise AdminError("no other primary accepts writes")

    def fix(self) -> None:
        self.tool.start("starling fix", ["fix", show(self._cluster.entry().admin.address)])

    def wait_open(self) -> None:
        """Waits until the last reshard has moved a key. Raises AdminError if it exits without moving one."""
        target, slots = self.end_of("target"), self._reshards[-1].slots

        def none_moved() -> str:
            is_running = self.tool.is_running
            if any(target.admin.call_all([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots])):
                return ""
            # Keys that arrive in an atomic migration are not counted until it completes.
            if any(
                each.sent_keys and not each.slots.isdisjoint(slots)
                for each in running_migrations(target.admin)
            ):
                return ""
            if not is_running:
                raise AdminError("the reshard has ended without moving a key of the workload")
            return "no key has reached the target"

        wait_until("the reshard to move a key", none_moved, _OPEN_S)

    def fault_begins(self) -> None:
        self._has_faults = True
        for reshard in self._reshards:
            if reshard.pending is None:
                owned, reshard.exposed = reshard.progress()
                reshard.pending = set(reshard.slots) - owned

    def faults_end(self) -> None:
        self._has_faults = False
        for reshard in self._reshards:
            reshard.exposed |= set().union(*reshard.progress()) & (reshard.pending or set())

    def round_ends(self) -> None:
        """Adds the slots that the recent reshards moved to the totals `moved` and `moved_during_faults`.

        Call this when the cluster is healthy again and no slot is migrating.
        """
        for reshard in self._reshards:
            owned, _ = reshard.progress()
            self.moved += len(owned)
            self.moved_during_faults += len(owned & reshard.exposed)
        self._reshards = []
