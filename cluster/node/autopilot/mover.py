"""Carries out a MOVE step on its source: chooses the slots, migrates them and reports the outcome."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from dataclasses import replace

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.core import Core
from starling.cluster.core.data.autopilot_io import MoveEnded
from starling.cluster.node.autopilot.slot_choice import ShardSlots, choose_slots
from starling.cluster.node.autopilot.usage import UsageMeter
from starling.cluster.node.migration.atomic.admission import evictable_share, index_bytes_per_key
from starling.cluster.node.migration.atomic.manager import Migrations
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.world import World
from starling.cluster.server.migration.tasks import MigrationTask
from starling.cluster.server.server import Server
from starling.protocol.error_texts import is_out_of_memory
from starling.protocol.gossip import slotset
from starling.protocol.gossip.autopilot_state import Step
from starling.protocol.gossip.usage import CACHE_MOVES, Metric, Move
from starling.protocol.values import mutable

CANCELED = "The move was canceled"
_LOGIN_ERRORS = ("NOAUTH", "WRONGPASS", "NOPERM", "AUTH ")


@mutable
class _Run:
    """A step in progress. Its slots are being chosen until it has a `task` or an `error`."""

    step: Step
    task: MigrationTask | None = None
    error: str = ""


class Mover:
    """Runs MOVE steps, and executes MoveEnded on the core once for each, from tick()."""

    def __init__(
        self,
        world: World,
        server: Server,
        core: Core,
        migrations: Migrations,
        background: Background,
        meter: UsageMeter,
    ) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._migrations = migrations
        self._background = background
        self._meter = meter
        self._runs: dict[int, _Run] = {}
        self._limits: dict[str, int] = {}
        """The most bytes to offer each target that has refused a move for lack of memory."""

    def start(self, step: Step) -> None:
        """Starts a step, unless it is running. Any other step is outdated, and is canceled."""
        if step.number not in self._runs:
            for number in self._runs:
                self.cancel(number)
            run = self._runs[step.number] = _Run(step)
            self._background.add(self._begin(run))

    def cancel(self, number: int) -> None:
        """Cancels a step. A migration whose hand-over has been committed still completes."""
        if (run := self._runs.get(number)) is not None:
            run.error = run.error or CANCELED

    def tick(self) -> None:
        if not self._runs:
            return
        for number, run in list(self._runs.items()):
            task = run.task
            if task is not None and task.is_running and run.error:
                self._migrations.cancel(task.id)
            if run.error if task is None else not task.is_running:
                del self._runs[number]
                if task is not None:
                    self._adjust_limit(task)
                error = run.error if task is None else task.error and (run.error or _explained(task.error))
                self._core.execute(self._world.now_ms(), MoveEnded(number, error))

    def _adjust_limit(self, task: MigrationTask) -> None:
        if is_out_of_memory(task.error):
            self._limits[task.target_id] = task.memory_bytes // 2
        elif not task.error and task.target_id in self._limits:
            self._limits[task.target_id] += task.memory_bytes // 8

    def _begin(self, run: _Run) -> Iterator[None]:
        try:
            slots = yield from self._choose(run)
            if not run.error:
                run.task = self._migrations.start_export(slotset.from_slots(slots), run.step.peer_id)
        except CommandRefused as refusal:
            run.error = str(refusal).removeprefix("ERR ")
        except Exception as error:
            run.error = f"Internal error: {error_text(error)}"
            raise

    def _choose(self, run: _Run) -> Generator[None, None, list[int]]:
        """Returns slots whose sizes have just been measured and fit. Raises CommandRefused.

        Only candidates are measured, so the work depends on the size of the move and not of the shard. A new
        size can change the choice, which is therefore repeated until it has no unmeasured slot.
        """
        meter, move = self._meter, run.step.move
        if move.metric not in (Metric.SLOTS, meter.usage().metric):
            raise CommandRefused("The source's cluster-balance has changed")
        measured: set[int] = set()
        while not run.error:
            target = self._core.members.get(run.step.peer_id)
            if target is None:
                raise CommandRefused("The target has left the cluster")
            slots = self._slots()
            chosen = choose_slots(slots, target.owned, self._limited(run.step))
            chosen = chosen or choose_slots(slots, target.owned, move)
            # If nothing fits, the slots that were too large may have shrunk since they were measured.
            candidates = chosen or [slot for slot, size in slots.sizes.items() if size > move.max_bytes]
            unmeasured = [slot for slot in meter.with_keys(candidates) if slot not in measured]
            if not unmeasured:
                return chosen or self._give_up(run.step, slots)
            total_bytes = 0
            for slot in unmeasured:
                measured.add(slot)
                total_bytes += yield from meter.measure(slot)
                if run.error or (chosen and total_bytes > move.max_bytes):
                    break
        return []

    def _slots(self) -> ShardSlots:
        """A slot needs room for its share of the search indexes too. The weights leave that out, or a shard
        that is still building its indexes would look light and attract slots.
        """
        slots, count = self._meter.slots(), self._server.databases[0].slot_count
        per_key = index_bytes_per_key(self._server) if self._server.is_spread(0) else 0
        sizes = {
            slot: size + (per_key and per_key * count(slot))
            for slot, size in slots.sizes.items()
            if not slots.is_pinned(slot)
        }
        return slots._replace(sizes=sizes)

    def _limited(self, step: Step) -> Move:
        """Shrinks a move for what the coordinator cannot know: a cache reports no memory limit."""
        server, move = self._server, step.move
        limits = [move.max_bytes, self._limits.get(step.peer_id, move.max_bytes)]
        if evictable_share(server):
            limits.append(server.options.maxmemory // CACHE_MOVES)
        return replace(move, max_bytes=min(limits))

    def _give_up(self, step: Step, slots: ShardSlots) -> list[int]:
        room_bytes = max(step.move.max_bytes, step.move.max_slot_bytes)
        too_large = [(size, slot) for slot, size in slots.sizes.items() if size > room_bytes]
        if not too_large:
            raise CommandRefused("The source has no slot whose move would even out the shards")
        size_bytes, slot = min(too_large)
        self._meter.record_misfit(size_bytes)
        raise CommandRefused(
            f"Slot {slot} holds {size_bytes} bytes, but the move may take only {room_bytes} bytes"
        )


def _explained(error: str) -> str:
    if error.startswith(_LOGIN_ERRORS):
        return f"The primaries cannot log in to each other; check masteruser and masterauth on both: {error}"
    if "max number of clients" in error:
        return f"The primaries cannot connect to each other; raise maxclients: {error}"
    if error.startswith("unknown command"):
        return "The primaries need AUTH and REPLCONF; check rename-command on both"
    return error
