"""The archiver's state machine: takes a point each interval, and stores it with the streams.

It keeps no state outside the archive, so after a crash it goes on from the last point.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Future
from typing import NamedTuple

from starling.protocol.archiving import NodeState
from starling.tools.lib.archiver.audit import Audit, Needs
from starling.tools.lib.archiver.clock import Clock
from starling.tools.lib.archiver.context import Context, failure_of
from starling.tools.lib.archiver.opening import Opened
from starling.tools.lib.archiver.outside import Now, Outside, View
from starling.tools.lib.archiver.shards import Readings, Shards
from starling.tools.lib.archiver.snapshots import Snapshots
from starling.tools.lib.archiver.timeline import Timeline
from starling.tools.lib.archiver.upkeep import Upkeep
from starling.tools.lib.archiver.uploads import Uploads
from starling.tools.lib.archiver.warning_log import WarningLog
from starling.tools.lib.archives.catalog import show_time
from starling.tools.lib.archives.points import (
    NotRestorableError,
    Point,
    ShardPoint,
    choose_shares,
    stale_slots,
)
from starling.tools.lib.client.connection import Address, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.spool import Spool
from starling.tools.lib.nodes.slots import show_slots

type _Steps[T] = Generator[None, None, T]
"""Yields to wait for the next tick."""

_POINT_BYTES = 32 << 20
"""So much data ends an interval early."""
_READINGS_MAX = 6
_ANSWER_MS = 500
"""A node that takes longer is left out, so that a hung one does not delay the points of the others."""
_SPREAD_MS = 50
"""If the answers for a point take longer, the nodes are read once more."""
_SILENCE_MS = 1000
_CLOSE_MS = 10_000
_DAY_MS = 86_400_000


class _Finding(NamedTuple):
    shards: list[ShardPoint]
    problem: str = ""
    """Why they are no restore point."""
    lacks_snapshot: bool = False
    is_partial: bool = False


class Recorder:
    """Update `now` and call tick() whenever a request has ended, and at least every 20 ms.

    `server` is the name of a server outside a cluster.
    """

    def __init__(
        self,
        outside: Outside,
        now: Now,
        spool: Spool,
        opened: Opened,
        view: View,
        server: str,
        interval_ms: int,
    ) -> None:
        self.is_stopping = self.is_finished = False
        last = opened.last
        self._outside, self._now, self._view, self._server = outside, now, view, server
        self._interval_ms, self._clock = interval_ms, Clock(now, last)
        self._warnings = WarningLog(outside.say, self._clock)
        context = Context(outside, opened.objects, now, self._clock, self._warnings)
        self._shards, self._snapshots = Shards(context, last), Snapshots(context)
        self._uploads = Uploads(context, spool, opened.number, opened.previous)
        self._audit = Audit(context, interval_ms, opened.keep_ms, last.damaged if last else {})
        self._upkeep = Upkeep(context, self._audit)
        self._timeline = Timeline(context, self._shards, self._uploads, last, interval_ms)
        self._reading = max((each.reading for each in last.shards), default=0) if last else 0
        self._answered_ms = 0
        self._calls: dict[Address, Future[NodeState]] = {}
        self._errors: dict[Address, str] = {}
        self._discovery: Future[View] | None = None
        self._location = opened.objects.location
        self._steps = self._run()

    @property
    def last_point(self) -> Point | None:
        """It may not be stored yet."""
        return self._timeline.last

    @property
    def last_point_ms(self) -> int:
        """The time of that point on the monotonic clock."""
        return self._timeline.last_ms

    def tick(self) -> None:
        """Raises AdminError if another archiver takes over, or OSError if the spool is full."""
        self._shards.poll()
        self._snapshots.poll(self._shards.streams.values())
        if self._discovery is not None and self._discovery.done():
            if not failure_of(self._discovery):
                self._view = self._discovery.result()
            self._discovery = None
        next(self._steps, None)
        uploads = self._uploads
        uploads.poll()
        snapshots = [each.snapshot for each in self._shards.streams.values() if each.snapshot]
        self._audit.poll(Needs(snapshots, self._timeline.stored_shared, uploads.stored), uploads.number)
        self._upkeep.poll(uploads.stored, is_failing=uploads.is_failing)

    def close(self) -> None:
        self._shards.stop()
        self._snapshots.stop()

    def _run(self) -> _Steps[None]:
        while True:
            is_final, end_ms = self.is_stopping, self._now.monotonic_ms + self._interval_ms
            yield from self._take_point(is_final=is_final)
            if is_final:
                break
            offered = self._first_snapshots()
            yield from self._wait(
                lambda: self.is_stopping or self._has_much_data() or self._first_snapshots() > offered,  # noqa: B023
                end_ms - self._now.monotonic_ms,
            )
        self.close()
        yield from self._wait(lambda: self._uploads.is_idle, _CLOSE_MS)
        if not self._uploads.is_idle:
            raise AdminError(f"the last segments could not be written to {self._location}")
        self.is_finished = True

    def _wait(self, is_over: Callable[[], bool], timeout_ms: int) -> _Steps[None]:
        end_ms = self._now.monotonic_ms + timeout_ms
        while not is_over() and self._now.monotonic_ms < end_ms:
            yield

    def _first_snapshots(self) -> int:
        """Counts those without which there may be no restore points."""
        return sum(bool(each.offered) and not each.snapshot for each in self._shards.streams.values())

    def _has_much_data(self) -> bool:
        return self._shards.buffered_bytes > _POINT_BYTES and not self._uploads.is_full

    def _take_point(self, *, is_final: bool) -> _Steps[None]:
        self._drop_lost()
        readings = yield from self._begin_point(self._view.addresses)
        self._errors = {each: text for each, text in self._errors.items() if each in self._view.addresses}
        if self._discovery is None:
            versions = (each.state.shared_version for each in readings.values())
            self._discovery = self._outside.read_cluster(max(versions, default=None))
        full = "the storage is too far behind, so the streams are disconnected" * self._uploads.is_full
        self._warnings.report("spool", full)
        if full:
            self._shards.stop()
            return
        members = (
            [self._server] if self._server else sorted({each.state.node_id for each in readings.values()})
        )
        self._timeline.members = members or self._timeline.members
        found = yield from self._find_shards(readings)
        if not found.problem and self._answered_ms - self._clock.point_ms > _SPREAD_MS:
            # A late answer can cover writes from after the point's time. Stalled shards would delay it again.
            live = {each.address for each in found.shards if not each.is_stale}
            again = [each for each in self._view.addresses if show(each) in live]
            found = yield from self._find_shards((yield from self._begin_point(again)))
        if not (found.problem or self._clock.is_sure):
            found = _Finding(found.shards, "the clocks of the archiver and the nodes differ, or have jumped")
        stale = frozenset() if found.problem else stale_slots(choose_shares(found.shards))
        self._explain(found, stale)
        age_ms = min(self._audit.keep_ms, _DAY_MS)
        if self._view.shared is not None:
            self._timeline.share(self._view.shared, age_ms)
        self._add(found, stale, is_due=is_final or self._has_much_data(), is_final=is_final)
        self._snapshots.begin(self._shards.streams.values(), readings, self._uploads.number, age_ms)

    def _add(self, found: _Finding, stale: frozenset[int], *, is_due: bool, is_final: bool = False) -> None:
        points = self._timeline
        points.floor, points.damaged = max(points.floor, self._upkeep.floor), self._audit.damaged
        needs = self._snapshots.needs(self._shards.streams.values(), self._uploads.number)
        shards, problem, _, is_partial = found
        points.add(shards, problem, stale, needs, is_due=is_due, is_final=is_final, is_partial=is_partial)

    def _drop_lost(self) -> None:
        lost = self._audit.lost
        for each in self._shards.streams.values():
            if each.snapshot is not None and each.snapshot.name in lost:
                self._warnings.warn(
                    f"{lost[each.snapshot.name]}, so {each.last.address} needs a new snapshot"
                )
                each.drop_snapshots()
                self._uploads.forget_points()
        if self._timeline.stored_shared in lost:
            self._timeline.forget_shared()

    def _begin_point(self, addresses: Iterable[Address]) -> _Steps[Readings]:
        """The point's time is now, so each answer covers all writes that were acknowledged before it."""
        self._clock.point_ms = self._now.monotonic_ms
        self._shards.begin_point()
        return (yield from self._read(addresses))

    def _read(self, addresses: Iterable[Address]) -> _Steps[Readings]:
        """Asks the nodes at once. A late answer is never used, since it may describe an earlier moment."""
        complete_ms, sent_ms = self._uploads.complete_ms, self._now.monotonic_ms
        lag_ms = -1 if complete_ms is None else sent_ms - complete_ms
        free = [each for each in addresses if each not in self._calls or self._calls[each].done()]
        calls = {each: self._outside.read_node(each, lag_ms) for each in free}
        self._calls |= calls
        pending = {*calls.values()}
        while True:
            if done := {each for each in pending if each.done()}:
                pending, self._answered_ms = pending - done, self._now.monotonic_ms
            if not pending or self._now.monotonic_ms >= sent_ms + _ANSWER_MS:
                break
            yield
        states = {}
        for address, call in calls.items():
            if failure := f"{show(address)} does not answer" if call in pending else failure_of(call):
                self._errors[address] = failure
            else:
                states[address] = call.result()
                self._errors.pop(address, None)
        yield  # An answer may have come after the start of this tick.
        if states:
            self._clock.compare([each.clock_ms for each in states.values() if each.clock_ms], sent_ms)
        self._reading += 1
        time_ms = self._clock.time_ms
        return {at: ShardPoint("", show(at), state, time_ms, self._reading) for at, state in states.items()}

    def _find_shards(self, readings: Readings) -> _Steps[_Finding]:
        """A slot that is moving needs more readings."""
        for attempt in range(_READINGS_MAX):
            live = yield from self._await_streams(readings)
            shards = self._shards.complete(live.values(), self._view.members)
            try:
                shares = choose_shares(shards)
            except NotRestorableError as error:
                problem, unread = str(error), {each.stream for each in error.unread}
                again = [address for address, each in live.items() if each.stream in unread]
                if attempt == _READINGS_MAX - 1 or (attempt and not again):
                    break
                if again:
                    kept = {address: each for address, each in live.items() if address not in again}
                    readings = kept | (yield from self._read(again))
                else:
                    readings = yield from self._begin_point(self._view.addresses)
            else:
                waiting = [each.shard.address for each in shares if each.shard.snapshot is None]
                problem = f"the snapshot of {waiting[0]} is not stored yet" if waiting else ""
                return _Finding(shards, problem, bool(waiting))
        return _Finding(shards, problem)

    def _await_streams(self, readings: Readings) -> _Steps[Readings]:
        """Returns the primaries, without those whose streams break or stall before they reach the point."""
        shards, wanted = self._shards, readings
        for _ in range(2):  # If a node cannot continue a stream, it gets a new one.
            shards.follow(wanted, connects=True)
            yield from self._wait(lambda: not shards.is_connecting, _SILENCE_MS)
            refusing = {each.refused_by for each in shards.streams.values()}
            wanted = {at: each for at, each in readings.items() if each.state.replication_id in refusing}
        live, received, progress_ms = shards.follow(readings, connects=False), -1, 0
        while behind := shards.behind(live):
            if received != (received := sum(each.received for each in behind.values())):
                progress_ms = self._now.monotonic_ms
            for address, stream in behind.items():
                if stream.address is None or self._now.monotonic_ms - progress_ms > _SILENCE_MS:
                    del live[address]
            if self._has_much_data():
                problem = "the streams are on their way to a restore point"
                self._add(_Finding(shards.as_stale(), problem, is_partial=True), frozenset(), is_due=True)
            yield
        return live

    def _explain(self, found: _Finding, stale: frozenset[int]) -> None:
        is_starting = not self._timeline.current_until_ms
        if is_starting and found.lacks_snapshot:
            return
        cause = next((f" ({each})" for each in self._errors.values()), "")
        text = f"the slots {show_slots(stale)} keep their last state{cause}" if stale else ""
        self._warnings.report("point", f"no restore point: {found.problem}{cause}" if found.problem else text)
        if is_starting and not found.problem:
            self._outside.say(f"Restore points begin at {show_time(self._clock.time_ms)}.")
