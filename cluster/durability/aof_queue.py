"""Decides what happens next to the AOF buffer, and what follows from each outcome.

One job at a time is with the disk. Each outcome is an event, which moves the buffer's marks, changes the
state (aof_states.py), and returns the effects to carry out, in order.
"""

from __future__ import annotations

from enum import StrEnum, auto
from typing import Final

from starling.cluster.durability.aof_states import (
    ALWAYS,
    EVERYSEC,
    FAILING,
    OFF,
    PAUSED,
    SUSPECT,
    TRANSITIONS,
    WITH_BASE,
    WITH_ERROR,
    Event,
    Policy,
    delays_replies,
)
from starling.cluster.server.aof_buffer import AofBuffer
from starling.protocol.aof_primitives import clear
from starling.protocol.resp.primitives import new_buffer

POSTPONED_MS_MAX: Final = 2000
SYNC_INTERVAL_MS: Final = 1000
RETRY_MS: Final = 1000
"""Each attempt may write most of a large buffer before it fails, so not every batch makes one."""
UNWRITTEN_BYTES_MAX: Final = 32 << 20
"""How much the buffer may grow after a write has failed. A replica cannot refuse its primary's writes."""
WAITING_BYTES_MAX: Final = 32 << 20
"""With this much in the buffer behind a running batch, the node takes no further write."""
_REUSED_BYTES_MAX = 4096


class Job(StrEnum):
    IDLE = auto()
    WRITE = auto()
    """The event loop writes the buffer, or discards it if there is no file. This may pass a running job."""
    STORE = auto()
    """A thread writes the buffer and fsyncs the file."""
    SYNC = auto()
    """A thread fsyncs the file."""
    CUT = auto()
    """A thread completes the files of a rewrite, and replaces the manifest."""
    ABANDON = auto()
    """The files must be given up."""


class Effect(StrEnum):
    CLOSE_FILES = auto()
    """This also ends a running rewrite."""
    PUBLISH_ERROR = auto()
    RECORD = auto()
    """Shows the stored mark to WAITAOF and in this replica's acks."""
    RELEASE = auto()
    """Ends the waits for the writes up to the event's mark, or for all after an error."""
    CONFIRM = auto()
    """Reports to those who have asked for an fsync."""


IDLE, WRITE, STORE, SYNC, CUT, ABANDON = Job
CLOSE_FILES, PUBLISH_ERROR, RECORD, RELEASE, CONFIRM = Effect
_SUCCESS: Final = {STORE: Event.STORE, SYNC: Event.SYNC, CUT: Event.CUT}
_IDLE, _WRITE, _STORE, _SYNC, _CUT = IDLE, WRITE, STORE, SYNC, CUT
_RECORD, _RELEASE, _WRITTEN = RECORD, RELEASE, Event.WRITE
"""C variables in the compiled build, which spares each batch dozens of lookups."""


class Mark:
    """A position in the AOF buffer, with the replication offset that it stands for. `position_offset` is that
    of the last annotation before it, and `id_changes` shows under which replication ids that was made.
    """

    def __init__(self, end_bytes: int, offset: int, position_offset: int, id_changes: int) -> None:
        self.end_bytes, self.offset = end_bytes, offset
        self.position_offset, self.id_changes = position_offset, id_changes


NO_MARK: Final = Mark(0, 0, -1, 0)


class AofQueue:
    """`job` is the running one, and `target` what it will have stored. If it has taken the buffer, `batch`
    has those bytes, and no write may pass it.
    """

    def __init__(self, aof_buffer: AofBuffer, now_ms: int) -> None:
        self._aof_buffer = aof_buffer
        self.state, self.job, self.has_base = OFF, _IDLE, False
        self.target = self.written = self.stored = NO_MARK
        self.batch: bytearray | None = None
        self.is_sync_wanted = self.is_cut_wanted = False
        self.lacks_acknowledged = False
        """Whether a write has failed whose reply had not waited for it. The policy may have changed since."""
        self.last_failure = ""
        self.limit_bytes = -1
        """Writes beyond this position could use up the disk space for a rewrite (disk_space.py)."""
        self._is_backing_off = False
        self._retry_ms = self._failed_bytes = 0
        self._synced_ms = now_ms
        self._postponed_ms: int | None = None

    @property
    def lacks_base(self) -> bool:
        return self.state is not OFF and not self.has_base

    # Jobs

    def next_job(self, policy: Policy, has_file: bool, force: bool) -> Job:
        """`force` ends the waits after an error and behind an fsync."""
        aof_buffer, is_idle = self._aof_buffer, self.job is _IDLE
        if self.batch is not None:
            return _IDLE
        if not has_file:
            return _WRITE if aof_buffer.pending else _IDLE
        if aof_buffer.error and self.has_base and self._is_hopeless(policy):
            return ABANDON
        if is_idle and self.is_cut_wanted:
            return _CUT
        is_unsynced = self.has_base and aof_buffer.stored_bytes < aof_buffer.submitted_bytes
        has_writes = bool(aof_buffer.pending) or self.state is FAILING
        if self._is_backing_off and not force:
            # On a full disk, the earlier writes still need their fsync.
            is_unsynced, has_writes = is_unsynced and self.state is FAILING and policy is not ALWAYS, False
        if is_idle and policy is ALWAYS:
            return _STORE if has_writes or is_unsynced else _IDLE
        # A write would block behind the fsync, and stall all clients.
        if has_writes and (force or not (policy is ALWAYS or (policy is EVERYSEC and self.job is _SYNC))):
            return _WRITE
        return _SYNC if is_idle and is_unsynced and self.is_sync_wanted else _IDLE

    def _is_hopeless(self, policy: Policy) -> bool:
        """Whether the buffer has grown too large, or `always` can no longer rely on the file."""
        is_too_large = len(self._aof_buffer.pending) - self._failed_bytes > UNWRITTEN_BYTES_MAX
        return (is_too_large and self._is_backing_off) or (self.state is SUSPECT and delays_replies(policy))

    def begin(self, job: Job, target: Mark, takes_buffer: bool) -> None:
        aof_buffer = self._aof_buffer
        self.job, self.target = job, target
        self.is_cut_wanted = self.is_cut_wanted and job is not _CUT
        if takes_buffer:
            self.batch, aof_buffer.pending = aof_buffer.pending, new_buffer(0)
            aof_buffer.storing_bytes, aof_buffer.submitted_bytes = len(self.batch), target.end_bytes

    def is_full(self) -> bool:
        """Whether the node must postpone further writes."""
        is_waiting = self.batch is not None and len(self._aof_buffer.pending) > WAITING_BYTES_MAX
        return is_waiting or self.is_at_limit()

    def is_at_limit(self) -> bool:
        aof_buffer = self._aof_buffer
        return 0 <= self.limit_bytes < aof_buffer.submitted_bytes + len(aof_buffer.pending)

    def tick(self, policy: Policy, now_ms: int) -> bool:
        """Ends the waits that are over. Returns whether a write must no longer wait for a slow fsync."""
        if self._is_backing_off and now_ms >= self._retry_ms:
            self._is_backing_off = False
        is_periodic = policy is EVERYSEC or self.state is SUSPECT
        if is_periodic and self.job is _IDLE and now_ms - self._synced_ms >= SYNC_INTERVAL_MS:
            self.is_sync_wanted |= self._aof_buffer.stored_bytes < self._aof_buffer.submitted_bytes
            self._synced_ms = now_ms if self.is_sync_wanted else self._synced_ms
        if not (policy is EVERYSEC and self.job is _SYNC and self._aof_buffer.pending):
            self._postponed_ms = None
        elif self._postponed_ms is None:
            self._postponed_ms = now_ms
        elif now_ms - self._postponed_ms >= POSTPONED_MS_MAX:
            self._postponed_ms = None
            return True
        return False

    def rewind(self, offset: int) -> None:
        """Called when the later offsets of the stream come to stand for other commands."""
        for mark in (self.written, self.target):
            mark.offset = min(mark.offset, offset)

    # Events

    def wrote(self, mark: Mark, policy: Policy) -> tuple[Effect, ...]:
        """The event loop has written or discarded the whole buffer."""
        aof_buffer = self._aof_buffer
        if len(aof_buffer.pending) <= _REUSED_BYTES_MAX:
            clear(aof_buffer.pending)
        else:  # A cleared buffer would keep a mapping of its own, and fault in new pages for each batch.
            aof_buffer.pending = new_buffer(0)
        aof_buffer.submitted_bytes, self.written, self._is_backing_off = mark.end_bytes, mark, False
        if self._enter(_WRITTEN, ""):
            return PUBLISH_ERROR, _RELEASE
        return (_RELEASE,) if policy is PAUSED or (policy is ALWAYS and not self.has_base) else ()

    def succeeded(self) -> tuple[Effect, ...]:
        """The running job has stored its target."""
        event, mark = _SUCCESS[self.job], self.target
        if self.batch is not None or self.job is _CUT:
            self._is_backing_off = False
        self._end_job()
        return self.synced(event, mark)

    def synced(self, event: Event, mark: Mark) -> tuple[Effect, ...]:
        """The files have all up to `mark`. Without a base file, a restart would still not load it."""
        aof_buffer, has_changed = self._aof_buffer, self._enter(event, "")
        if mark.end_bytes >= self.written.end_bytes:
            self.written = mark
        effects: tuple[Effect, ...] = (_RELEASE,)
        if self.has_base and mark.end_bytes >= aof_buffer.stored_bytes:
            self.stored, aof_buffer.stored_bytes, effects = mark, mark.end_bytes, (_RECORD, _RELEASE)
        if self.is_sync_wanted:
            self.is_sync_wanted, effects = False, (*effects, CONFIRM)
        return (PUBLISH_ERROR, *effects) if has_changed else effects

    def interrupted(self) -> None:
        """The running job has stored nothing, so its bytes return to the buffer."""
        if self.batch is not None:
            self._aof_buffer.submitted_bytes -= len(self.batch)
            self._aof_buffer.pending[:0] = self.batch
        self._end_job()

    def is_gap(self, *, in_fsync: bool) -> bool:
        """Whether a failure concerns bytes that have left the buffer."""
        aof_buffer = self._aof_buffer
        return in_fsync and self.has_base and aof_buffer.stored_bytes < aof_buffer.submitted_bytes

    def failed(self, reason: str, policy: Policy, now_ms: int, *, in_fsync: bool) -> tuple[Effect, ...]:
        """Without a base file, any fault ends the rewrite, which starts again with all the data."""
        aof_buffer = self._aof_buffer
        if self.is_gap(in_fsync=in_fsync):
            aof_buffer.gaps += 1
            self.is_sync_wanted, self._synced_ms = False, now_ms
            self._enter(Event.SYNC_FAIL, reason)
            return PUBLISH_ERROR, _RELEASE
        if not aof_buffer.error:
            self._failed_bytes = len(aof_buffer.pending)
        self._enter(Event.WRITE_FAIL, reason)
        if not self.has_base:
            return self._close()
        self._is_backing_off, self._retry_ms = True, now_ms + RETRY_MS
        self.lacks_acknowledged |= not delays_replies(policy)
        return PUBLISH_ERROR, _RELEASE

    def restart(self, event: Event, reason: str = "") -> tuple[Effect, ...]:
        """ENABLE, GIVE_UP or CLOSE, after which the present files take no more writes."""
        self._enter(event, reason)
        return self._close()

    def policy_changed(self) -> tuple[Effect, ...]:
        return PUBLISH_ERROR, _RELEASE

    def skip_to(self, end_bytes: int) -> None:
        """Discards the writes that a new base file, or the file after it, has already."""
        aof_buffer = self._aof_buffer
        del aof_buffer.pending[: end_bytes - aof_buffer.submitted_bytes]
        aof_buffer.submitted_bytes = end_bytes
        if self.written.end_bytes < end_bytes:
            self.written = Mark(end_bytes, 0, -1, 0)

    def _close(self) -> tuple[Effect, ...]:
        self._end_job()
        self._aof_buffer.submitted_bytes = self._aof_buffer.appended_bytes
        self._aof_buffer.pending.clear()
        self.is_cut_wanted, self._is_backing_off, self.limit_bytes = False, False, -1
        return CLOSE_FILES, PUBLISH_ERROR, _RELEASE

    def _end_job(self) -> None:
        self.job, self.target, self.batch, self._aof_buffer.storing_bytes = _IDLE, NO_MARK, None, 0

    def _enter(self, event: Event, reason: str) -> bool:
        """Returns whether the state has changed."""
        aof_buffer, state = self._aof_buffer, TRANSITIONS[self.state][event]
        if state is self.state and not reason:
            return False
        self.state, self.has_base, aof_buffer.is_open = state, state in WITH_BASE, state is not OFF
        self.last_failure = reason
        aof_buffer.error = (reason or aof_buffer.error) if state in WITH_ERROR else ""
        self.lacks_acknowledged &= bool(aof_buffer.error)
        return True
