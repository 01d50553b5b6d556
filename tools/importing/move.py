"""The steps of `starling import` where the source cannot become the target's replica, as with shards.

In this order, the two sides never both accept writes:

1. Each target shard starts an import, and so refuses writes. It gets the snapshots, and then the streams.
2. All nodes of the source are closed for writes (write_limit.py).
3. The target gets the rest of the streams. Each shard is marked complete, on its replicas and disks too.
4. Only then does the import end on any shard.

If the source has stayed closed (proof.py) and no shard is copying, a run continues with step 3.
Otherwise it starts again, and reopens the source once all shards are copying for this run. A shard that has
opened is never emptied, so without a proof the operator decides about the others.
"""

from __future__ import annotations

import select
import sys
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from starling.tools.admin.client import AdminError, info, key_count, show
from starling.tools.admin.common.slots import show_ranges
from starling.tools.admin.common.units import counted
from starling.tools.admin.common.waiting import wait_until
from starling.tools.admin.migration import retry
from starling.tools.admin.settings.state import DIRECTIVE, USER
from starling.tools.backup.snapshot import Position
from starling.tools.importing import checks
from starling.tools.importing.copying import Copy, timed
from starling.tools.importing.proof import COPYING_AGAIN, Proof
from starling.tools.importing.settings import SettingsCopy
from starling.tools.importing.source import (
    Source,
    SourceUnavailableError,
)
from starling.tools.importing.source_shards import SourceShards
from starling.tools.importing.target import ImportTarget
from starling.tools.importing.write_limit import WriteLimit
from starling.tools.importing.writer import ReplicaLagError, Writers
from starling.tools.output import say

_T = TypeVar("_T")
_SOURCE_FAILURES_MAX = 10
_FOLLOW_S = 0.1
_ASK_EVERY_S = 30.0
_STALL_S = 1.0


@dataclass
class MoveOptions:
    """The flags of `starling import`."""

    database: int | None
    rehearse: bool
    with_settings: bool
    yes: bool
    timeout_s: int


class Move:
    """One run of `starling import`."""

    _source: SourceShards
    _limit: WriteLimit

    def __init__(self, entry: Source, target: ImportTarget, options: MoveOptions) -> None:
        self._entry, self._target, self._options = entry, target, options
        self._settings = SettingsCopy(target.nodes.access, say, is_wanted=options.with_settings)
        self._failures = 0
        self._has_begun = self._is_undone = self._may_be_open = self._has_ended = False

    def outcome(self) -> str:
        """Describes the state after a failure, or returns "" if nothing was changed."""
        if self._has_ended:
            return "The target has all the data and accepts writes"
        if self._may_be_open:
            return "The source refuses writes, and the target may too. Run the import again to finish"
        if not self._has_begun:
            return ""
        source = "This run has not closed the source"
        if self._limit.may_be_closed:
            source = "Some nodes of the source may refuse writes"
        target = "is empty again" if self._is_undone else "keeps its partial copy and refuses writes"
        return f"{source}, and the target {target}. The import can be run again"

    def run(self, confirm: Callable[[str], None]) -> None:
        """Raises AdminError unless only the target accepts writes, or it is empty after a rehearsal."""
        self._source = SourceShards(self._entry.client.address, self._entry.access)
        with closing(self._source):
            self._await_source(self._source.refresh)
            checks.check_access(self._source, self._target)
            shard_ids = [each.call("CLUSTER", "MYSHARDID") for each in self._target.primaries()]
            self._limit = WriteLimit(
                self._source, shard_ids, self._options.database, forces_rewrite=self._entry.forces_rewrite
            )
            self._target.is_source_open = lambda: not (self._limit.may_be_closed or self._may_be_open)
            self._prepare(confirm)
            self._target.despite_failovers(partial(self._attempt, confirm))
        if not self._options.rehearse:
            self._has_ended = True
            self._settings.finish(self._target.shards()[0].primary)
            say("The target accepts writes, and the source only reads. Point the clients at the target.")
            if warning := self._limit.unsaved_warning():
                say(warning)
            say("To go back without the target's new writes, stop those first, and reopen the source with:")
            if self._source.access.login or self._source.access.tls:
                say("  # Add the source's login and TLS flags.")
            for command in self._limit.reopen_commands():
                say(f"  {command}")

    # Before the copy

    def _prepare(self, confirm: Callable[[str], None]) -> None:
        source, target, limit = self._source, self._target, self._limit
        shards = [info(each) for each in target.primaries()]
        if self._options.rehearse:
            checks.require_no_import(target, limit)
        if not (is_copied := self._keeps_copy()):
            if checks.is_unopened_copy(target):
                say(COPYING_AGAIN)
            self._await_source(source.libraries)
            if self._options.yes and not self._options.rehearse and limit.without_address():
                # Such a node rarely returns, so the copy would be wasted.
                wait_until("the source", limit.obstacle, self._options.timeout_s, say)
            checks.check_sides(source, target, limit, self._options.database)
        limit.warn_of_unsaved_nodes()
        self._settings.compare(source.primary_clients, target.primaries()[0])
        held = sum(map(key_count, shards))
        discarding = f", discarding the {counted(held, 'key')} of an unfinished import" if held else ""
        if self._options.rehearse:
            self._settings.pending.clear()
            if held:
                confirm(f"Rehearse{discarding}?")
            return
        if is_copied:
            wanted = checks.selected_keys(source.read().values(), self._options.database)
            say("An earlier run has made the copy, so this one copies and verifies nothing.")
            say(f"The target has {counted(held, 'key')}, and the source {wanted:,}.")
            if self._settings.pending:
                confirm("The data is already imported. Copy these users and settings?")
        else:
            confirm(f"Copy {show(self._entry.client.address)} into {show(target.nodes.entry)}{discarding}?")
            self._copy_users()

    def _proof(self) -> Proof:
        with self._source.blamed():
            return Proof(self._source.primary_clients)

    def _keeps_copy(self) -> bool:
        """Returns False if the target needs a new copy. Raises AdminError if no step is safe."""
        is_copied = checks.is_copied(self._target, self._limit)
        if not checks.is_unopened_copy(self._target) or (is_copied and self._proof().is_recorded()):
            return is_copied
        keys = checks.selected_keys(self._source.read().values(), self._options.database)
        checks.require_replaceable(self._target, keys)
        return False

    def _accept_unproven_copy(self, confirm: Callable[[str], None]) -> None:
        doubt = "the source may have taken writes since a part of the target was opened"
        if self._options.yes:
            raise AdminError(f"{doubt}. If it has not, run this without --yes. {checks.BY_HAND}")
        confirm(f"Open the other shards too, although {doubt}?")

    def _copy_users(self) -> None:
        self._settings.copy_before_switch(self._target.shards()[0].primary, USER)

    def _accept_earlier_copy(self, confirm: Callable[[str], None]) -> None:
        if lack := checks.shortfall(self._source, self._target, self._options.database):
            if self._options.yes:
                raise AdminError(
                    f"{lack}. If the rest has expired, or was evicted or deleted by clients, "
                    f"run this without --yes. {checks.BY_HAND}"
                )
            confirm(f"Have keys expired, or been evicted or deleted by clients, so that {lack}?")
        self._copy_users()

    # The copy

    def _attempt(self, confirm: Callable[[str], None]) -> None:
        with closing(Writers(self._target)) as writers:
            self._await_source(self._source.refresh)
            if self._keeps_copy():
                self._accept_earlier_copy(confirm)
                if any(writers.stages()):
                    if not (proof := self._proof()).is_recorded():
                        self._accept_unproven_copy(confirm)
                    self._may_be_open = True
                    self._limit.close_replicas(where_reachable=True)
                    self._open(writers, proof)
                return
            self._target.require_empty()
            if self._limit.may_be_closed:
                self._source.read()
                self._begin(writers)  # The source must not wait for the snapshots.
        with closing(Copy(self._target, self._options.database, blame=self._source.blamed)) as copy:
            snapshots = self._despite_source(copy, copy.receive)
            if self._options.rehearse and not self._has_begun:
                checks.require_no_import(self._target, self._limit)
            with closing(Writers(self._target)) as writers:
                try:
                    self._begin(writers)
                    copy.write(snapshots, writers)
                    self._despite_source(copy, partial(self._finish, copy, writers))
                except BaseException as error:
                    if not (isinstance(error, AdminError) and retry.is_transient(error)):
                        self._undo(writers)
                    raise

    def _begin(self, writers: Writers) -> None:
        self._has_begun = True
        writers.begin()
        self._may_be_open = False
        # A replica that took over as `complete` would let a later run open the target with old data.
        writers.wait_for_replicas()
        writers.save()
        self._limit.refresh()
        if self._limit.may_be_closed:
            self._limit.reopen()

    def _undo(self, writers: Writers) -> None:
        if self._limit.may_be_closed:
            return
        with suppress(AdminError):
            if not self._options.rehearse:
                self._source.read()  # If the source has died, the target may hold the only copy.
            writers.step("ABORT")
            self._is_undone = True

    def _await_source(self, step: Callable[[], object]) -> None:
        def failure() -> str:
            try:
                step()
            except SourceUnavailableError as error:
                return str(error)
            return ""

        wait_until("the source", failure, self._options.timeout_s, say)

    def _despite_source(self, copy: Copy, step: Callable[[], _T]) -> _T:
        """Repeats a step after each failure of the source, once all its streams flow again."""
        while True:
            self._await_source(partial(self._connect, copy))
            try:
                return step()
            except SourceUnavailableError as error:
                self._failures += 1
                if self._failures > _SOURCE_FAILURES_MAX:
                    raise
                say(f"Waiting for the source: {error}")
                time.sleep(self._failures * _FOLLOW_S)
            except ReplicaLagError as error:
                if not self._target.is_source_open():
                    raise
                say(f"The source accepts writes again, and the switch is postponed: {error}")

    def _connect(self, copy: Copy) -> None:
        """Gives each source shard a feed. Raises SourceUnavailableError while one is about to resume."""
        self._source.refresh()
        self._source.libraries()
        for slots, fields in self._source.read().items():
            feed = copy.feeds.get(slots)
            if feed is not None and feed.error is None:
                if feed.is_copied and (not feed.is_streaming or feed.id != fields["master_replid"]):
                    raise SourceUnavailableError(f"the stream from {show(feed.address)} has not resumed")
                continue
            if feed is not None and feed.error is not None:
                with suppress(SourceUnavailableError), self._source.blamed():
                    raise feed.error
                say(f"Copying the slots {show_ranges(slots)} again: {feed.error}")
                feed.close()
            copy.feeds[slots] = self._source.new_feed(slots)

    def _drain(self, copy: Copy, writers: Writers) -> list[dict[str, str]]:
        """Applies the streams up to the sources' current offsets, and returns their INFO at those."""
        self._source.require_no_reshard()
        sources = self._source.read()
        ends = {
            slots: Position(each["master_replid"], int(each["master_repl_offset"]))
            for slots, each in sources.items()
        }
        copy.drain(ends, writers)
        writers.require_import()
        if not self._target.is_source_open():
            writers.wait_for_replicas()
        return [*sources.values()]

    def _verify(self, copy: Copy, writers: Writers) -> int:
        keys = copy.verify_totals(self._drain(copy, writers), writers)
        writers.set_libraries(self._source.libraries())
        return keys

    def _finish(self, copy: Copy, writers: Writers) -> None:
        if self._limit.may_be_closed and writers.holds_import():
            self._limit.reopen()
        if not all(feed.is_copied for feed in copy.feeds.values()):
            copy.write(copy.receive(), writers)
        drain = partial(self._drain, copy, writers)
        copy.catch_up(drain)
        # Only now is it known whether the data fits into the source's maxmemory.
        self._settings.copy_before_switch(writers.clients[0].address, DIRECTIVE)
        writers.wait_for_replicas(drain)
        writers.save()  # The save during the pause then has little left to write, if there is an AOF.
        keys = self._verify(copy, writers)
        copy.catch_up(drain)
        if self._options.rehearse:
            self._end_rehearsal(copy, writers, keys)
            return

        def obstacle() -> str:
            found = self._limit.obstacle()
            drain()
            return found

        if self._options.yes:
            wait_until("the source", obstacle, self._options.timeout_s, say)
            writers.wait_for_replicas(drain)
        else:
            self._await_operator(copy, drain, lambda: obstacle() or writers.replica_lag())
        self._switch(copy, writers)

    def _await_operator(self, copy: Copy, drain: Callable[[], object], obstacle: Callable[[], str]) -> None:
        self._failures = self._target.failures = 0  # The wait may last through many routine restarts.
        while True:
            say(f"Following the source: {copy.describe_lag()}. Ctrl-C cancels the import.")
            say("Stop the source's writes and switch to the target now? [y/N]")
            if not _follow_until_input(drain):
                continue
            if not (answer := sys.stdin.readline()):
                raise AdminError("the input has ended before the switch was confirmed")
            if answer.strip().lower() in ("y", "yes"):
                if not (reason := obstacle()):
                    return
                say(f"Cannot switch yet: {reason}.")

    # The switch

    def _last_checks(self, copy: Copy, writers: Writers) -> int:
        """Applies the rest of the streams, and checks that they were those of all primaries."""
        primaries = self._source.primaries
        keys = self._verify(copy, writers)
        self._source.require_same_primaries(primaries, self._limit.needed_nodes())
        writers.require_same_shards()
        return keys

    def _end_rehearsal(self, copy: Copy, writers: Writers, keys: int) -> None:
        pause_s = timed(self._source.refresh) + timed(partial(self._verify, copy, writers))
        pause_s += timed(writers.require_same_shards) + timed(writers.replica_lag) + timed(writers.save)
        writers.step("ABORT")
        writers.wait_for_replicas()
        writers.save()
        say(
            f"Copied and verified {counted(keys, 'key')}. "
            f"A switch would pause writes for about {1000 * pause_s:.0f} ms."
        )
        say("The source's settings are unchanged, and the target is empty again.")

    def _switch(self, copy: Copy, writers: Writers) -> None:
        limit = self._limit
        try:
            limit.close_replicas()
            self._drain(copy, writers)
            began_s = time.monotonic()
            limit.close()
            proof = self._proof()
            keys = self._last_checks(copy, writers)
            limit.require_closed()
        except BaseException:
            if writers.holds_import():
                limit.reopen()
            raise
        paused_ms = 1000 * (self._open(writers, proof) - began_s)
        say(f"Imported and verified {counted(keys, 'key')}. Writes were paused for {paused_ms:.0f} ms.")

    def _open(self, writers: Writers, proof: Proof) -> float:
        """Ends the import on the shards that still have it, and returns when the last one opened.

        The first shard decides between two runs: it starts and ends first, and completes last.
        """
        self._may_be_open = True
        proof.record()
        unopened = [number for number, stage in enumerate(writers.stages()) if stage]
        writers.step("COMPLETE", reversed(unopened))
        writers.wait_for_replicas()
        writers.save()
        writers.step("END", unopened)
        opened_s = time.monotonic()
        writers.wait_for_replicas()
        writers.save()
        proof.discard()
        return opened_s


def _follow_until_input(drain: Callable[[], object]) -> bool:
    """Returns False if the question is due again: its lag is old, or a stall has printed messages."""
    ends_s = time.monotonic() + _ASK_EVERY_S
    while not select.select([sys.stdin], [], [], _FOLLOW_S)[0]:
        if timed(drain) > _STALL_S or time.monotonic() > ends_s:
            return False
    return True
