"""Runs `starling import`, with one method for each phase in phases.py."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from functools import partial

from starling.tools.importing import checks
from starling.tools.importing.copying import Copy, Snapshots, timed
from starling.tools.importing.options import ImportOptions
from starling.tools.importing.phases import TRANSITIONS, Effect, Event, Phase
from starling.tools.importing.proof import COPYING_AGAIN, Proof
from starling.tools.importing.question import await_operator
from starling.tools.importing.settings import SettingsCopy
from starling.tools.importing.source import Source, SourceUnavailableError
from starling.tools.importing.switch import Switch
from starling.tools.importing.target import ImportTarget
from starling.tools.importing.writer import ReplicaLagError, Writers
from starling.tools.lib.bulk.indexes.builds import await_builds, describe_builds, running_builds
from starling.tools.lib.bulk.reading.snapshot import Position
from starling.tools.lib.bulk.writing import functions
from starling.tools.lib.client.connection import info, key_count, show
from starling.tools.lib.client.waiting import await_result, wait_until
from starling.tools.lib.console.output import say
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes import retry
from starling.tools.lib.settings.state import DIRECTIVE, USER

_SOURCE_FAILURES_MAX = 10
_ATTEMPTS = 5
_BACKOFF_S = 0.1


class Import:
    """One run of `starling import`. `confirm` asks a question, and raises AdminError at a no."""

    _copy: Copy
    _writers: Writers
    _snapshots: Snapshots | None
    _proof: Proof

    def __init__(
        self,
        source: Source,
        switch: Switch,
        target: ImportTarget,
        options: ImportOptions,
        confirm: Callable[[str], None],
    ) -> None:
        self._source, self._switch, self._target = source, switch, target
        self._options, self._confirm = options, confirm
        self._settings = SettingsCopy(target.nodes.access, say, is_wanted=options.with_settings)
        self._effect, self._attempt = Effect.NONE, ExitStack()
        self._source_failures = self._target_failures = self._keys = 0
        self._build_s = self._closed_at_s = 0.0
        self._unshared_libraries: functions.Libraries = {}
        """Those that the target's shared state may contradict."""
        self._started: Writers | None = None
        """The connections on which this attempt has started the target's import."""
        self._may_be_demoted = False
        """Whether a REPLICAOF of any run may yet reach the source, which an empty target would then wipe."""
        target.is_source_open = lambda: not (switch.may_be_closed or self._effect is Effect.OPENING)

    def outcome(self) -> str:
        """Describes the state after a failure, or returns "" if nothing was changed."""
        if self._effect not in (Effect.COPYING, Effect.EMPTIED):
            return self._effect
        is_closed = self._switch.may_be_closed
        source = "The source may refuse writes" if is_closed else "This run has not closed the source"
        return f"{source}. {self._effect}"

    def run(self) -> None:
        """Raises AdminError unless only the target accepts writes, or it is empty after a rehearsal."""
        phase = Phase.CHECK
        with self._attempt:
            try:
                while phase is not Phase.DONE:
                    phase = self._run_phase(phase)
            except BaseException:
                if phase is not Phase.CHECK:
                    self._give_up()
                raise

    def _run_phase(self, phase: Phase) -> Phase:
        transitions = TRANSITIONS[phase]
        try:
            return transitions[getattr(self, f"_{phase.name.lower()}")() or Event.NEXT]
        except AdminError as error:
            if isinstance(error, SourceUnavailableError) and Event.SOURCE_FAILED in transitions:
                self._source_failures += 1
                if self._source_failures > _SOURCE_FAILURES_MAX:
                    raise
                say(f"Waiting for the source: {error}")
                time.sleep(self._source_failures * _BACKOFF_S)
                self._await_source(self._source.recover)
                return transitions[Event.SOURCE_FAILED]
            is_lag = isinstance(error, ReplicaLagError) and self._target.is_source_open()
            if is_lag and Event.TARGET_LAGS in transitions:
                say(f"The source accepts writes again, and the switch is postponed: {error}")
                return transitions[Event.TARGET_LAGS]
            if not (retry.is_transient(error) and Event.TARGET_FAILED in transitions):
                raise
            self._started, self._target_failures = None, self._target_failures + 1
            if self._target_failures == _ATTEMPTS:
                raise AdminError(f"gave up after {_ATTEMPTS} failures of the target: {error}") from error
            say(f"Trying again, because the target has failed: {error}")
            return transitions[Event.TARGET_FAILED]

    def _give_up(self) -> None:
        if self._switch.makes_replica:
            with suppress(AdminError):
                self._switch.refresh()  # The source may have restarted as a primary.
        if not (self._options.rehearse or self._switch.may_be_closed):
            self._switch.reopen()  # A run that was killed may have prepared the switch.
        if self._started and not (self._switch.may_be_closed or self._may_be_demoted):
            with suppress(AdminError):
                if not self._options.rehearse:
                    self._source.read()  # If the source has died, the target may hold the only copy.
                self._started.step("ABORT")
                self._effect = Effect.EMPTIED

    # The phases

    def _check(self) -> None:
        source, target, switch, options = self._source, self._target, self._switch, self._options
        self._await_source(source.refresh)
        switch.check()
        if options.rehearse:
            checks.require_no_import(source, target, switch)
        if not (is_copied := checks.keeps_copy(source, target, switch, options.database)):
            if checks.is_unopened_copy(target):
                say(COPYING_AGAIN)
            self._await_source(source.check_libraries)
            if options.yes and not options.rehearse and switch.obstacle(before_copy=True):
                wait_until("the source", switch.obstacle, options.timeout_s, say)
            checks.check_sides(source, target, switch, options.database)
        self._settings.compare(source.primary_clients, target.primaries()[0])
        held = sum(key_count(info(each)) for each in target.primaries())
        discarding = f", discarding the {counted(held, 'key')} of an unfinished import" if held else ""
        if options.rehearse:
            self._settings.pending.clear()
            if held:
                self._confirm(f"Rehearse{discarding}?")
        elif is_copied:
            wanted = checks.selected_keys(source.read().values(), options.database)
            say("An earlier run has made the copy, so this one copies and verifies nothing.")
            say(f"The target has {counted(held, 'key')}, and the source {wanted:,}.")
            if self._settings.pending:
                self._confirm("The data is already imported. Copy these users and settings?")
        else:
            sides = f"{show(next(iter(source.primaries.values())))} into {show(target.nodes.entry)}"
            then = ", and then make the source read-only" if switch.makes_replica else ""
            self._confirm(f"Copy {sides}{discarding}{then}?")
            self._settings.copy_before_switch(target.shards()[0].primary, USER)

    def _resume(self) -> Event:
        source, target, database = self._source, self._target, self._options.database
        self._attempt.close()
        self._closed_at_s, self._writers = 0.0, self._attempt.enter_context(closing(Writers(target)))
        self._await_source(source.refresh)
        if checks.keeps_copy(source, target, self._switch, database):
            self._accept_copy()
            return Event.KEEP_COPY
        target.require_empty()
        if self._switch.may_be_closed:
            source.read()
            self._start()  # The source must not wait for the snapshots.
        self._copy = self._attempt.enter_context(closing(Copy(source, target, self._options)))
        return Event.NEXT

    def _receive(self) -> None:
        if self._started:
            self._reopen(self._started)
        self._await_source(partial(self._source.connect, self._copy.feeds))
        self._snapshots = self._copy.receive()

    def _write(self) -> None:
        if self._started is None:
            if self._options.rehearse and self._effect is Effect.NONE:
                checks.require_no_import(self._source, self._target, self._switch)
            self._target.require_empty()  # It has accepted writes while the snapshots came in.
            self._writers = self._started = self._attempt.enter_context(closing(Writers(self._target)))
            self._start()
        if self._snapshots is not None:
            self._copy.write(self._snapshots, self._writers)

    def _follow(self) -> None:
        self._copy.catch_up(self._drain)
        # Only now is it known whether the data fits into the source's maxmemory.
        self._settings.copy_before_switch(self._writers.clients[0].address, DIRECTIVE)
        self._settle(self._drain)  # A save during the pause then has little left to write.
        self._verify()

    def _build(self) -> Event:
        for _ in range(2):  # A replica that restarts during the first wait builds again after its sync.
            self._writers.wait_for_replicas(self._drain)
            self._build_s += await_builds(self._target.members, math.inf, self._drain)
        self._copy.catch_up(self._drain)
        return Event.REHEARSE if self._options.rehearse else Event.NEXT

    def _wait(self) -> None:
        def obstacle() -> str:
            found = self._switch.obstacle()
            self._drain()
            return found

        def any_obstacle() -> str:
            builds = describe_builds(running_builds(self._target.members()))
            return obstacle() or self._writers.replica_lag() or builds

        if self._options.yes or self._switch.makes_replica:  # There, the first answer has allowed the switch.
            wait_until("the source", obstacle, self._options.timeout_s, say)
            self._writers.wait_for_replicas(self._drain)
        else:
            self._source_failures = self._target_failures = 0  # The wait may last through many restarts.
            await_operator(self._drain, self._copy.describe_lag, any_obstacle)

    def _close(self) -> None:
        switch, writers = self._switch, self._writers
        try:
            switch.prepare()
            self._drain()
            self._closed_at_s, self._may_be_demoted = time.monotonic(), switch.makes_replica
            switch.stop_writes(self._drain)
            self._proof = Proof(self._source)
            self._verify(is_closed=True)
            self._copy.report_skipped(is_source_replaced=switch.makes_replica)
            writers.require_same_shards()
            switch.require_closed(writers.clients[0])
            self._share_libraries()  # It comes last, because an aborted import cannot undo it.
        except BaseException:
            if not switch.may_be_closed or writers.holds_import():
                switch.reopen()
            raise

    def _open(self) -> None:
        """The first shard decides between two runs: it starts and ends first, and completes last."""
        writers = self._writers
        if unopened := [number for number, stage in enumerate(writers.stages()) if stage]:
            self._effect = Effect.OPENING
            self._proof.record()
            writers.step("COMPLETE", reversed(unopened))
            self._settle()  # A replica that took over as `copying` would let the next run reopen the source.
            writers.step("END", unopened)
            paused_ms = 1000 * (time.monotonic() - self._closed_at_s)
            self._settle()
            if self._closed_at_s:
                keys = counted(self._keys, "key")
                say(f"Imported and verified {keys}. Writes were paused for {paused_ms:.0f} ms.")
        self._effect = Effect.OPEN
        self._proof.discard()
        self._attempt.close()

    def _finish(self) -> None:
        primary = self._target.primaries()[0]
        functions.load_again(primary, self._unshared_libraries)
        has_new_login = self._settings.finish(primary.address)
        say("The target accepts writes, and the source only reads. Point the clients at the target.")
        self._switch.finish(primary, has_new_login=has_new_login)

    def _undo(self) -> None:
        writers = self._writers
        pause_s = timed(self._source.refresh) + timed(self._verify)
        pause_s += timed(writers.require_same_shards) + timed(self._settle)
        self._copy.report_skipped(is_source_replaced=False)
        writers.step("ABORT")
        self._effect = Effect.EMPTIED
        writers.wait_for_replicas()
        writers.save()
        if self._build_s:
            say(f"Building the search indexes took {self._build_s:.1f} s, before the switch.")
        keys, pause_ms = counted(self._keys, "key"), 1000 * pause_s
        say(f"Copied and verified {keys}. A switch would pause writes for about {pause_ms:.0f} ms.")
        say("The source's settings are unchanged, and the target is empty again.")

    # Their steps

    def _accept_copy(self) -> None:
        """A shard that has opened is never emptied, so only the operator can settle a doubt about it."""
        source, switch, target = self._source, self._switch, self._target
        if not switch.makes_replica and (lack := checks.shortfall(source, target, self._options.database)):
            self._ask(lack, "the rest has expired, or was evicted or deleted by clients")
        self._settings.copy_before_switch(target.shards()[0].primary, USER)
        self._proof = Proof(source)
        if any(self._writers.stages()):
            if not self._proof.is_recorded():
                doubt = "the source may have taken writes since a part of the target was opened"
                self._ask(doubt, "it has not")
            self._effect = Effect.OPENING
            switch.prepare(is_resumed=True)

    def _share_libraries(self) -> None:
        primary = self._target.primaries()[0]
        held = functions.installed(primary)
        self._unshared_libraries = {name: held[name] for name in functions.update_shared(primary, held)}

    def _ask(self, doubt: str, assurance: str) -> None:
        if self._options.yes:
            raise AdminError(f"{doubt}. If {assurance}, run this without --yes. {checks.BY_HAND}")
        self._confirm(f"{doubt.capitalize()}. Are you sure that {assurance}?")

    def _start(self) -> None:
        """Empties the target, so that no other run can end its import. Only then may the source reopen."""
        writers = self._writers
        if self._switch.makes_replica and not self._options.rehearse and any(writers.stages()):
            self._may_be_demoted = True
        self._effect = self._effect or Effect.COPYING
        writers.begin()
        self._effect = Effect.COPYING
        # A replica that took over as `complete` would let a later run open the target with old data.
        writers.wait_for_replicas()
        writers.save()
        self._reopen(writers)

    def _reopen(self, writers: Writers) -> None:
        self._switch.refresh()
        if self._switch.may_be_closed and writers.holds_import():
            self._switch.reopen()

    def _await_source(self, step: Callable[[], object]) -> None:
        timeout_s = self._options.timeout_s
        await_result(
            "the source", step, lambda each: isinstance(each, SourceUnavailableError), timeout_s, say
        )

    def _drain(self, *, is_last: bool = False) -> list[dict[str, str]]:
        """Applies the streams up to the sources' current offsets, and returns their INFO at those."""
        self._source.require_no_reshard()
        sources, writers = self._source.read(), self._writers
        ends = {
            slots: Position(each["master_replid"], int(each["master_repl_offset"]))
            for slots, each in sources.items()
        }
        self._copy.drain(ends, writers, is_last=is_last)
        writers.require_import()
        if not self._target.is_source_open():
            writers.wait_for_replicas()
        return [*sources.values()]

    def _verify(self, *, is_closed: bool = False) -> None:
        self._keys = self._copy.verify_totals(self._drain(is_last=is_closed), self._writers)
        if not self._source.streams_functions:
            self._writers.set_libraries(self._source.libraries())

    def _settle(self, follow: Callable[[], object] = lambda: None) -> None:
        """A source that becomes a replica keeps its data until the target has opened, so no save is due."""
        self._writers.wait_for_replicas(follow)
        if not self._switch.makes_replica:
            self._writers.save()
