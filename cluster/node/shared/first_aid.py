"""Puts a change of directives into force without storing it, if failing disks keep it from being agreed."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from starling.cluster.core.coordination.timing import REPEAT_MS
from starling.cluster.core.core import Core
from starling.cluster.core.data.shared_content import Entry, Key
from starling.cluster.core.data.shared_io import SpreadUnstored
from starling.cluster.core.shared.editor import APPLY_TIMEOUT_MS
from starling.cluster.core.shared.store import SLOW_SAVE_MS
from starling.cluster.core.shared.unstored import MAY_BE_UNSTORED, serial_key
from starling.cluster.node.shared.directives import APPENDONLY
from starling.cluster.node.shared.submitter import Change, Submitter, describe_failures
from starling.cluster.node.world import World
from starling.cluster.server.shared.draft import Draft
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.resp.types import Reply
from starling.protocol.values import mutable

_UNCONFIRMED: Final = Uncertain.UNCONFIRMED_CHANGE.error(b"No majority has confirmed it")


@mutable
class _Spreading:
    keys: list[Key]
    reply: Reply
    done: Callable[[Reply], None]
    deadline_ms: int


def _plan_storing(core: Core, draft: Draft) -> None:
    for key, entry in core.shared.unstored.entries.items():
        draft.written |= {key: entry.value, serial_key(key): entry.version.to_bytes(8)}


class FirstAid:
    """`failures` is the manager's record of what this node could not apply."""

    def __init__(self, world: World, core: Core, submitter: Submitter, failures: dict[Key, str]) -> None:
        self._world = world
        self._core = core
        self._submitter = submitter
        self._failures = failures
        self._spreading: list[_Spreading] = []
        self._ask_at_ms = 0

    def store(self) -> None:
        """Tries to store the unstored values. Every member has them, so only the coordinator submits them."""
        core, store = self._core, self._core.shared.store
        is_due = core.shared.unstored.entries and core.autopilot.is_coordinator
        if is_due and not (store.is_saving or store.save_error):
            self._submitter.submit(None, partial(_plan_storing, core), lambda _reply: None)

    def tick(self) -> None:
        if not (self._spreading or self._submitter.queue):
            return
        now_ms, shared = self._world.now_ms(), self._core.shared
        if self._spreading:
            self._answer()
        if now_ms < self._ask_at_ms:
            return
        late = [
            each for each in self._submitter.queue if each.session and now_ms >= each.since_ms + REPEAT_MS
        ]
        is_waiting = [self._consider(each) for each in late] if shared.is_current else []
        if any(is_waiting) or self._spreading:
            self._ask_at_ms = now_ms + REPEAT_MS
            self._core.execute(now_ms, SpreadUnstored())

    def _consider(self, change: Change) -> bool:
        """Spreads a change that a disk delays. Returns whether it is of a kind that may be spread."""
        now_ms, unstored = self._world.now_ms(), self._core.shared.unstored
        draft = self._submitter.new_draft()
        try:
            reply = change.plan(draft)
        except CommandError:
            return False
        if not draft.written or not MAY_BE_UNSTORED.issuperset(draft.written):
            return False
        if draft.written.get(APPENDONLY, b"no") != b"no":
            return False  # A restart would forget the unstored `appendonly yes`, and ignore the new AOF.
        # On healthy disks, an answer means that the change is stored, however long an election delays it.
        has_failed = unstored.disk_failed_ms is not None and unstored.disk_failed_ms >= change.since_ms
        if has_failed and now_ms >= change.since_ms + SLOW_SAVE_MS:
            self._spreading.append(
                _Spreading([*draft.written], reply, change.done, now_ms + APPLY_TIMEOUT_MS)
            )
            change.withdraw()
            serial = partial(unstored.next_serial, unix_ms=self._world.unix_ms())
            entries = tuple((key, Entry(value, serial(key))) for key, value in draft.written.items())
            self._core.execute(now_ms, SpreadUnstored(entries))
        return True

    def _answer(self) -> None:
        core, lacking = self._core, self._core.shared.unstored.lacking
        has_majority = len(set(core.voters.ids) - lacking) >= core.voters.quorum
        is_complete = has_majority and all(each in core.members.failing for each in lacking)
        while self._spreading and (is_complete or self._world.now_ms() >= self._spreading[0].deadline_ms):
            change = self._spreading.pop(0)
            if failed := {key: self._failures[key] for key in change.keys if key in self._failures}:
                who = f"{core.me.client_address} ({describe_failures(failed)})"
                change.reply = CommandError(
                    f"PARTIAL The change is not stored yet, and not applied by {who}"
                ).reply
            change.done(change.reply if has_majority else _UNCONFIRMED)
