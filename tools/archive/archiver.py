"""Implements `starling archive run`: takes a restore point each interval, and stores it with the streams.

It keeps no state outside the archive, so after a crash it goes on from the last segment.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from threading import Condition

from starling.protocol.archiving import NodeState
from starling.tools.archive.maintenance import Maintenance
from starling.tools.archive.opening import open_archive
from starling.tools.archive.shards import Shards
from starling.tools.archive.survey import Survey
from starling.tools.archive.uploads import Uploads
from starling.tools.archive.warning_log import WarningLog
from starling.tools.lib.archives import segments
from starling.tools.lib.archives.catalog import IDLE_MS, now_ms, show_time
from starling.tools.lib.archives.points import (
    NotRestorableError,
    ShardPoint,
    choose_shares,
    stale_slots,
)
from starling.tools.lib.archives.segments import Header
from starling.tools.lib.bulk.reading import shared_state
from starling.tools.lib.client.connection import Address
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import show_slots
from starling.tools.lib.storage.locations import Location

_SEGMENT_BYTES = 32 << 20
"""So much data ends an interval early."""
_READINGS_MAX = 6
_SILENCE_S = 1.0
_POLL_S = 0.02
_CLOSE_S = 10.0
_NOT_STORED = "is not stored yet"
_ON_THE_WAY = "the streams are on their way to a restore point"


class Archiver:
    def __init__(self, survey: Survey, location: Location, keep_ms: int, interval_ms: int) -> None:
        self._survey, self._location, self._interval_ms = survey, location, interval_ms
        self._changed, self._warnings = Condition(), WarningLog()
        states = survey.read(None)
        opened = open_archive(location, states.values(), survey.members(states))
        self._identity, self._number, self._previous, last = opened
        self._shards = Shards(self._identity, survey.access, self._changed, self._warnings, last)
        self._maintenance = Maintenance(location, self._identity, survey.access, keep_ms, self._warnings)
        self._uploads = Uploads(location, self._warnings.report)
        self._last, self._members = last, last.members if last else []
        self._run, self._is_last = last.run if last else 0, False
        self._run_traits: tuple[object, ...] = ()
        self._current_until_ms = self._complete_ms = 0
        """When the newest restore point last had all writes, and when that was so without a stale shard."""
        self._shared, self._shared_data = (last.shared if last else ""), b""
        self._shared_ms = 0

    def run(self, should_stop: Callable[[], bool]) -> None:
        """Raises AdminError if another archiver takes over, or the temporary folder is full."""
        say(f"Archiving to {self._location}. Restore points begin once each shard has a snapshot.")
        try:
            while True:
                self._is_last, end_s = should_stop(), time.monotonic() + self._interval_ms / 1000
                self._step()
                if self._uploads.error is not None:
                    raise self._uploads.error
                if self._is_last:
                    break
                while time.monotonic() < end_s and not (
                    should_stop() or self._has_much_data() or self._maintenance.has_first_snapshot
                ):
                    time.sleep(_POLL_S)
        finally:
            self._shards.stop()
            self._maintenance.close()
            is_stored = self._uploads.close(_CLOSE_S)
        if not is_stored:
            raise self._uploads.error or AdminError(
                f"the last segments could not be written to {self._location}"
            )

    def _has_much_data(self) -> bool:
        return self._shards.buffered_bytes > _SEGMENT_BYTES and not self._uploads.is_full

    def _lag_ms(self) -> int:
        if not self._uploads.waiting:  # An idle cluster's last point is still current.
            self._uploads.point_ms = self._complete_ms
        point_ms = self._uploads.point_ms
        return max(0, now_ms() - point_ms) if point_ms else -1

    def _step(self) -> None:
        self._maintenance.collect(self._shards.streams)
        self._maintenance.begin_cleaning(
            self._shards.streams, self._number - self._uploads.waiting, is_failing=self._uploads.is_failing
        )
        self._shards.mark()
        states = self._survey.read(self._lag_ms())
        full = "the storage is too far behind, so the streams are disconnected" * self._uploads.is_full
        self._warnings.report("spool", full)
        if full:
            self._shards.stop()
            return
        self._members = self._survey.members(states) or self._members
        shards, problem = self._read_point(states)
        time_ms = self._next_time_ms()
        stale = frozenset() if problem else stale_slots(choose_shares(shards))
        self._explain(problem, stale)
        self._store_shared()
        is_due = self._last is None or time_ms - self._last.time_ms >= IDLE_MS or self._is_last
        if problem:
            if is_due or self._has_much_data():
                self._store(shards, time_ms, problem)
        else:
            if is_due or not self._is_unchanged(shards, time_ms, stale):
                self._store(shards, time_ms, "", stale)
            self._current_until_ms, self._complete_ms = time_ms, self._complete_ms if stale else time_ms
        self._maintenance.begin_snapshot(self._shards.streams, states, self._number)

    def _read_point(self, states: dict[Address, NodeState]) -> tuple[list[ShardPoint], str]:
        """Returns the shards, and why they are no restore point. A moving slot needs more readings."""
        live: dict[Address, ShardPoint] = {}
        for reading in range(_READINGS_MAX):
            live |= self._shards.connect(states, reading)
            self._await_streams(live)
            shards = self._shards.complete(live)
            try:
                shares = choose_shares(shards)
            except NotRestorableError as error:
                problem = str(error)
                again = [address for address, each in live.items() if each in error.unread]
                if not again and reading:
                    break
                for address in again or list(live):
                    del live[address]
                states = self._survey.read(self._lag_ms(), again or None)
            else:
                waiting = [each.shard.address for each in shares if each.shard.snapshot is None]
                return shards, f"the snapshot of {waiting[0]} {_NOT_STORED}" if waiting else ""
        return shards, problem

    def _await_streams(self, live: dict[Address, ShardPoint]) -> None:
        """Leaves out the shards whose streams break or stall before they reach the point."""
        received, progress_s = -1, 0.0
        while behind := self._shards.behind(live):
            if received != (received := sum(each.received for each in behind.values())):
                progress_s = time.monotonic()
            for address, stream in behind.items():
                if stream.address is None or time.monotonic() - progress_s > _SILENCE_S:
                    del live[address]
            if self._has_much_data():
                self._shards.mark()
                self._store(self._shards.complete({}), self._next_time_ms(), _ON_THE_WAY)
            with self._changed:
                self._changed.wait(_POLL_S)

    def _next_time_ms(self) -> int:
        """Times must ascend with the segments, even if the clock is set back."""
        return max(now_ms(), self._last.time_ms + 1 if self._last else 0)

    def _explain(self, problem: str, stale: frozenset[int]) -> None:
        cause = next((f" ({each})" for each in self._survey.errors.values()), "")
        text = f"the slots {show_slots(stale)} keep their last state{cause}" if stale else ""
        if self._is_starting(problem):
            return
        self._warnings.report("point", f"no restore point: {problem}{cause}" if problem else text)
        if not (problem or self._current_until_ms):
            say(f"Restore points begin at {show_time(now_ms())}.")

    def _is_starting(self, problem: str) -> bool:
        return problem.endswith(_NOT_STORED) and not self._current_until_ms

    def _store_shared(self) -> None:
        if self._survey.shared is None:
            return
        data = shared_state.encode(self._survey.shared) if self._survey.shared else b""
        # Like a snapshot, it is renewed before a bucket's lifecycle rule can delete it.
        if data != self._shared_data or now_ms() - self._shared_ms > self._maintenance.renewal_ms:
            self._shared_ms = now_ms()
            self._shared, self._shared_data = segments.shared_name(self._number, data) if data else "", data
            if data:
                self._uploads.add(self._shared, data)

    def _traits(self, shards: list[ShardPoint], problem: str, stale: frozenset[int]) -> tuple[object, ...]:
        return bool(problem), stale, self._shared, {each.snapshot for each in shards} - {None}

    def _follows(self, time_ms: int) -> bool:
        return self._last is not None and time_ms - self._current_until_ms <= self._last.tolerance_ms

    def _is_unchanged(self, shards: list[ShardPoint], time_ms: int, stale: frozenset[int]) -> bool:
        """Slots change hands and keys move only with writes to a stream."""
        if self._last is None or not self._follows(time_ms):
            return False
        claims = [{each.stream: each.state.slots for each in one} for one in (shards, self._last.shards)]
        is_same = self._run_traits == self._traits(shards, "", stale) and claims[0] == claims[1]
        is_same &= all(each.stream_end <= each.state.offset for each in self._last.shards)
        return is_same and all(each.is_idle() for each in self._shards.streams)

    def _store(
        self, shards: list[ShardPoint], time_ms: int, problem: str, stale: frozenset[int] = frozenset()
    ) -> None:
        """Adds a segment with the streams up to the shards' offsets."""
        (shards, pieces), last = self._shards.take(shards), self._last
        header = Header(
            archive=self._identity,
            number=self._number,
            previous=self._previous,
            time_ms=time_ms,
            interval_ms=self._interval_ms,
            current_until_ms=self._current_until_ms,
            shards=shards,
            members=self._members,
            shared=self._shared,
            problem=problem,
            floor=max(self._maintenance.floor, last.floor if last else 0),
            is_final=self._is_last,
        )
        traits = self._traits(shards, problem, stale)
        has_dropped = last is not None and segments.is_sharp_drop(last, header)
        if traits != self._run_traits or has_dropped or not (problem or self._follows(time_ms)):
            self._run, self._run_traits = self._run + 1, traits
        header.run, header.needs = self._run, min(header.first, self._maintenance.needs(self._number))
        data = segments.encode(header, pieces)
        self._uploads.add(segments.segment_name(self._number), data, 0 if problem or stale else time_ms)
        self._last, self._number, self._previous = header, self._number + 1, segments.checksum_of(data)
