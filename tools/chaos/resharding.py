"""Reshards and repairs in the background, and counts the workload's slots that moved while faults lasted."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from starling.tools.admin.client import AdminError, show
from starling.tools.admin.form import view
from starling.tools.admin.replicas import missing
from starling.tools.admin.waiting import wait_until
from starling.tools.chaos.background import Background
from starling.tools.chaos.workload import MOVING_SLOTS
from starling.tools.testing.node import Node
from starling.tools.testing.running import RunningCluster

_KEYS_PER_MIGRATE = "1"
"""Keeps the slots open for long enough to be hit."""
_OPEN_S = 20.0


@dataclass
class _Reshard:
    source: Node
    target: Node
    target_shard: list[Node]
    slots: list[int]
    """Those of the workload."""
    pending: set[int] | None = None
    """The slots that had not arrived when the first fault began."""
    exposed: set[int] = field(default_factory=set)
    """Those of them that were open at some time before the faults were undone."""

    def progress(self) -> tuple[set[int], set[int]]:
        """The slots that the target's shard owns, and those that it imports."""
        owned: set[int] = set()
        importing: set[int] = set()
        for node in self.target_shard:
            with suppress(AdminError):
                if node.is_running:
                    me = view(node.admin)[0]
                    owned |= me.slots.intersection(self.slots)
                    importing |= me.importing.keys() & self.slots
        return owned, importing


class Resharding:
    def __init__(self, cluster: RunningCluster, tell: Callable[[str], None]) -> None:
        self.tool = Background(cluster.access, tell)
        self.moved = 0
        self.moved_during_faults = 0
        self._cluster = cluster
        self._reshards: list[_Reshard] = []
        """Those of this round."""
        self._has_faults = False

    def moving_slots(self) -> list[int]:
        return [slot for reshard in self._reshards for slot in reshard.slots]

    def end_of(self, name: str) -> Node:
        """The node that was the `source` or the `target` when the last reshard began."""
        if not self._reshards:
            raise AdminError("no reshard was started since the last heal")
        return self._reshards[-1].source if name == "source" else self._reshards[-1].target

    def start(self, count: int, source: Node, target: Node | None, *, by_redis_cli: bool) -> None:
        """Moves up to `count` slots, by default to the primary with the fewest. Raises AdminError."""
        self.tool.require_idle()
        target = target or self._poorest(source)
        giver, taker = view(source.admin)[0], view(target.admin)[0]
        ours = sorted(giver.slots.intersection(MOVING_SLOTS))[:count]
        # Other slots stay where they are, or they would become some node's lowest.
        count = len(ours) or count
        where = show(source.admin.address)
        program = shutil.which("redis-cli") if by_redis_cli else None
        if program:
            name, prefix = "redis-cli --cluster reshard", "--cluster-"
            command = ["--cluster", "reshard", where]
        else:
            name, prefix = "starling reshard", "--"
            command = ["reshard", where]
        options = {"from": giver.id, "to": taker.id, "slots": str(count), "pipeline": _KEYS_PER_MIGRATE}
        command += [each for option, value in options.items() for each in (prefix + option, value)]
        shard = self._cluster.shard_of(target)
        self._cluster.journal.note(f"{name}: {count} slots from {source} to {target}")
        self.tool.start(name, [*command, f"{prefix}yes"], program)
        self._reshards.append(_Reshard(source, target, shard, ours, set(ours) if self._has_faults else None))

    def _poorest(self, source: Node) -> Node:
        views = {node: view(node.admin)[0] for node in self._cluster.nodes if node.is_running}
        fit = [node for node, me in views.items() if me.is_primary and not missing(node.admin)]
        if others := [node for node in fit if node is not source]:
            return min(others, key=lambda node: len(views[node].slots))
        raise AdminError("no other primary takes writes")

    def fix(self) -> None:
        self.tool.start("starling fix", ["fix", show(self._cluster.entry().admin.address)])

    def wait_open(self) -> None:
        """Waits until the last reshard has moved a key. Raises AdminError if it ends without."""
        target, slots = self.end_of("target"), self._reshards[-1].slots

        def none_moved() -> str:
            is_running = self.tool.is_running
            if any(target.admin.call_all([("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots])):
                return ""
            if not is_running:
                raise AdminError("the reshard has ended without moving a key of the workload")
            return "none has arrived"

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
        """Counts the slots that have arrived. The cluster is healthy and no slot is open."""
        for reshard in self._reshards:
            owned, _ = reshard.progress()
            self.moved += len(owned)
            self.moved_during_faults += len(owned & reshard.exposed)
        self._reshards = []
