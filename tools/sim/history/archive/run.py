"""The steps that `--archive` adds to a history."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from starling.tools.lib.archiver.clock import SETTLE_MS, TOLERANCE_MS
from starling.tools.lib.archives import names
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.objects import BadObjectError
from starling.tools.lib.archives.points import Point
from starling.tools.lib.errors import AdminError
from starling.tools.lib.histories.linearizability import Operation, by_key
from starling.tools.lib.histories.recording import tag_of
from starling.tools.sim.history.archive.archiver import Archiver, asked_us, identity_of
from starling.tools.sim.history.archive.comparing import effective_writes, objection
from starling.tools.sim.history.archive.faults import ArchiveFaults
from starling.tools.sim.history.archive.restoring import Restored, Restorer, offered_points
from starling.tools.sim.history.archive.storage import Storage
from starling.tools.sim.history.clients import HistoryClient, keys_of, retry
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.state import POLL_MS, RunState
from starling.tools.sim.nodes.process import SimProcess

_BLOCKS = (4, 16)
_IDLE_KEYS = 2
_HEAD_START_MS = 500
_SWEEP_MS = 1000
"""It is below the shortest retention, so that no point expires unseen."""
_RECOVERY_MS = SETTLE_MS + 30_000
_LAG_MS = 1000


class Archiving:
    """Call start() in a formed cluster, and check() once it has recovered."""

    def __init__(self, state: RunState, faults: Faults) -> None:
        self._state = state
        self._storage = storage = Storage()
        self._archiver = Archiver(state, storage)
        self._faults = ArchiveFaults(state, faults, self._archiver, storage)
        self._restorer = Restorer(storage, state.slots)
        self._restored: dict[tuple[int, int, int], list[Restored]] = {}
        self._idle = [f"{tag_of(slot)}register:idle{at}" for slot in state.slots for at in range(_IDLE_KEYS)]
        self._keys = [*self._idle, *(key for slot in state.slots for key in keys_of(slot))]
        self._keys += state.setup.equal_counters

    @contextmanager
    def running(self) -> Iterator[None]:
        """Small blocks let a run of a few seconds merge segments at both levels."""
        blocks, names.BLOCKS = names.BLOCKS, _BLOCKS
        try:
            yield
        finally:
            names.BLOCKS = blocks
            self._archiver.close()

    def start(self) -> None:
        def write_idle_keys(process: SimProcess) -> None:
            for key in self._idle:
                retry(client.write, key, POLL_MS, process)

        client = HistoryClient(self._state)
        self._state.spawn(write_idle_keys)
        self._archiver.start()
        self._state.run_for(_HEAD_START_MS)
        self._sweep_regularly()
        self._faults.start()

    def check(self) -> None:
        """No client may be writing. Raises NotRecovered."""
        state = self._state
        since_us = state.cluster.simulation.now_us
        try:
            state.run_for(max(0, self._faults.end_ms - state.now_ms))
            state.wait("archive does not recover", lambda: self._lag() or self._age(since_us), _RECOVERY_MS)
        finally:
            self._sweep(is_last=True)
            self._compare_all()
            self._archiver.close()

    def _lag(self) -> str:
        for host in self._state.members():
            fields = host.node.server.primary_side.archive.info_fields(self._state.now_ms)
            if fields.get("archive_status") != "ok" or int(fields["archive_lag_ms"]) > _LAG_MS:
                return f"{host.host} reports {fields}. The archiver said: {self._archiver.last_message}"
        return ""

    def _age(self, since_us: int) -> str:
        """Says why the newest point lacks a write that was acknowledged before a time, or returns ""."""
        if (catalog := self._restorer.catalog()) is None:
            return "there is no archive"
        try:
            restored = self._restorer.restore(catalog, catalog.point_at(None))
        except AdminError as error:
            return str(error)
        if any(each.shard.is_stale for each in restored.shares):
            return "the newest point has a stale shard"
        return self._objection(restored, self._writes(), self._state.cluster.simulation.now_us, since_us)

    def _sweep_regularly(self) -> None:
        self._sweep(is_last=False)
        self._state.later(_SWEEP_MS, self._sweep_regularly)

    def _sweep(self, *, is_last: bool) -> None:
        """Restores the new points. At the end it restores all again, since their objects have been merged."""
        if (catalog := self._restorer.catalog()) is None:
            return
        for span in reversed(catalog.spans()):
            if span.obstacle:
                self._excuse(span.last, span.obstacle)
            elif is_last or identity_of(span.last) not in self._restored:
                with self._excusing(span.last):
                    for point in [*offered_points(catalog, span.first, span.last)]:
                        if is_last or identity_of(point) not in self._restored:
                            self._restore(catalog, point)

    def _restore(self, catalog: Catalog, point: Point) -> None:
        with self._excusing(point):
            with suppress(AdminError) if self._storage.has_lost_data else self._excusing(point):
                found = catalog.point_at(point.time_ms)
                if identity_of(found) == identity_of(point):
                    point = found
                elif not any(each.may_be_misdated for each in self._archiver.taken.values()):
                    self._excuse(point, f"its time leads to the point {found.serial}")
            restored = self._restorer.restore(catalog, point)
            self._restored.setdefault(identity_of(point), []).append(restored)

    @contextmanager
    def _excusing(self, point: Point) -> Iterator[None]:
        try:
            yield
        except BadObjectError as error:
            self._excuse(point, str(error))
        except AdminError as error:
            self._state.failures.append(f"point cannot be restored: {point.serial}: {error}")

    def _excuse(self, point: Point, obstacle: str) -> None:
        """While the storage fails, retention deletes old points before it can announce their expiry."""
        age_ms = self._state.now_ms - self._archiver.taken[identity_of(point)].time_us // 1000
        if not (
            self._storage.has_lost_data or (self._storage.has_failed and age_ms > self._archiver.keep_ms)
        ):
            self._state.failures.append(f"point cannot be restored: {point.serial}: {obstacle}")

    def _writes(self) -> dict[str, list[Operation]]:
        return by_key(effective_writes(self._state.operations))

    def _compare_all(self) -> None:
        state, writes, wrong = self._state, self._writes(), []
        for identity, results in self._restored.items():
            point, shares, taken = results[0].point, results[0].shares, self._archiver.taken[identity]
            state.hits["archive: points restored"] += 1
            state.hits["archive: points with a stale shard"] += any(each.shard.is_stale for each in shares)
            state.hits["archive: points with a moving slot"] += any(each.arriving for each in shares)
            if state.setup.layout.spreads:
                state.hits["archive: points with only whole databases"] += not shares[0].spread
                has_both = len(shares) > 1 and shares[0].spread.has_whole
                state.hits["archive: points with shards and whole databases"] += has_both
            error_ms = point.time_ms - taken.time_us // 1000
            tolerance_ms = TOLERANCE_MS if state.hits["archive: clock step"] else 1
            if abs(error_ms) > tolerance_ms and not taken.may_be_misdated:
                wrong.append(f"{point.serial}: its time is off by {error_ms} ms")
            if any(asked_us(each.shard) < taken.time_us for each in shares if not each.shard.is_stale):
                wrong.append(f"{point.serial}: a shard was read before its time")
            if any(each.values != results[0].values for each in results):
                wrong.append(f"{point.serial}: two restores differ")
            if text := self._objection(results[0], writes, taken.last_us):
                wrong.append(f"{point.serial}: {text}")
        if wrong:
            state.failures.append(f"wrong point: {wrong[0]} ({len(wrong)} in all)")

    def _objection(
        self, restored: Restored, writes: dict[str, list[Operation]], last_us: int, first_us: int = 0
    ) -> str:
        """By default, the period of each key begins with the first reading of a shard that has its slot."""
        if restored.doubled:
            return f"two shards have {restored.doubled[0]}"
        locate = self._state.setup.layout.locate
        if misplaced := [each for each in restored.values.keys() - map(locate, self._keys) if each[0]]:
            return f"no client has written {min(misplaced)}"
        if len({restored.values.get(locate(key)) for key in self._state.setup.equal_counters}) > 1:
            return "it has part of a transaction"
        for key in self._keys:
            slot, value = restored.shares[0].spread.slot(*locate(key)), restored.values.get(locate(key))
            owner = next(each.shard for each in restored.shares if slot in each.owned)
            targets = (each.shard for each in restored.shares if slot in each.arriving)
            start_us = first_us or min(map(asked_us, (owner, *targets)))
            if text := objection(writes.get(key, ()), value, start_us, last_us):
                return f"{key} = {value} from {owner.address}{' (stale)' * owner.is_stale} {text}"
        return ""
