"""Implements `starling undo`. docs/internals/undo.md has the design.

It keeps no state between runs. Its own writes are marked in the archive, so a run can be repeated.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from starling.protocol.search_definitions import Definitions
from starling.tools.lib.archiver.connections import recognize
from starling.tools.lib.archiver.opening import is_archive_of
from starling.tools.lib.archives.catalog import Catalog, now_ms, open_catalog, show_time
from starling.tools.lib.archives.selection import CommandFilter, period
from starling.tools.lib.bulk.indexes import definitions as indexes
from starling.tools.lib.bulk.indexes.builds import await_builds
from starling.tools.lib.bulk.writing.router import Router
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.client.connection import show
from starling.tools.lib.console.output import out, say
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.console.units import counted, first_few
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import sqlite_space
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.preflight import require_commands
from starling.tools.lib.nodes.retry import await_target
from starling.tools.lib.storage.locations import Location
from starling.tools.undo.following import Follower
from starling.tools.undo.key_list import Action, create_list, write_list
from starling.tools.undo.live import COMMANDS, LiveKeys
from starling.tools.undo.naming import FLUSHES, Naming
from starling.tools.undo.period import checked_period, current_point, last_flush
from starling.tools.undo.plan import Plan, Totals
from starling.tools.undo.replay import DEPENDENT, Dependents, Replay
from starling.tools.undo.rounds import Rounds
from starling.tools.undo.start import Start
from starling.tools.undo.store import KeyStore
from starling.tools.undo.survey import Survey, show_progress

_BUILD_S = 600
_SHOWN = 5
_HEADINGS = {
    Action.RESTORE: "To restore",
    Action.DELETE: "To delete, since they were new or would have expired",
    Action.CONFLICT: "Left alone, as conflicts",
    Action.NONE: "Already as without the writes",
}


@dataclass
class UndoOptions:
    """The flags of `starling undo`. The run gives `naming` its period."""

    naming: Naming
    from_ms: int | None = None
    to_ms: int | None = None
    last_flush: bool = False
    list_path: Path | None = None
    dependents: Dependents = Dependents.CONFLICT


class Undo:
    """One run. `has_written` says whether the cluster may have been changed."""

    def __init__(self, nodes: Nodes, location: Location, options: UndoOptions) -> None:
        self.has_written = False
        self._nodes, self._location, self._options = nodes, location, options
        self._target = await_target(partial(Target, nodes))

    def run(self, confirm: Callable[[str], None]) -> None:
        """Raises AdminError, or OSError for the storage and the lists."""
        options = self._options
        with ExitStack() as stack:
            stack.enter_context(sqlite_space("the changed keys"))
            catalog = self._checked_catalog()
            self._path = create_list(options.list_path)
            stack.callback(_remove_if_empty, self._path)
            if not (survey := self._survey(catalog)).counts:
                times = f"from {show_time(options.naming.from_ms)} to {show_time(options.naming.to_ms)}"
                say(
                    f"There is nothing to undo: no write {times} fits. `starling archive log` shows them all."
                )
                return
            start, follower = self._replay_archive(catalog, survey, stack)
            totals, requests = self._list(), self._dropped_indexes(start)
            count = self._announce(totals, requests)
            if not (count or requests):
                left = totals.keys[Action.CONFLICT].count
                damaged = f"Nothing was undone: {counted(left, 'key')} may still be damaged."
                say(damaged if left else "There is nothing to undo.")
                return
            await_target(lambda: self._target.require_memory(self._nodes.layout(), totals.growth, adds=True))
            confirm(f"Change {counted(count, 'key')} of {show(self._nodes.entry)}?")
            self._write(
                follower, stack.enter_context(closing(await_target(partial(Router, self._nodes, say))))
            )
        self._create_indexes(requests)

    def _checked_catalog(self) -> Catalog:
        """It also sets the period."""
        options, naming = self._options, self._options.naming
        newest = open_catalog(self._location).newest()
        if newest is not None and not is_archive_of(await_target(partial(recognize, self._nodes)), newest):
            raise AdminError(
                f"{self._location} is the archive of another cluster or server. Use `starling restore` there"
            )
        for primary in await_target(self._target.primaries):
            require_commands(primary, COMMANDS)
        times_ms = options.from_ms, options.to_ms
        if (latest_ms := max(each or 0 for each in times_ms)) > now_ms():
            raise AdminError(f"{show_time(latest_ms)} is in the future")
        point, catalog = current_point(self._location, self._target), open_catalog(self._location)
        if point is None:
            say("warning: the archive lacks the latest writes, so the keys that they changed are conflicts")
        else:  # An idle cluster gets few points.
            times_ms = (
                times_ms[0] and min(times_ms[0], point.time_ms),
                times_ms[1] and min(times_ms[1], point.time_ms),
            )
        if options.last_flush:
            naming.from_ms, naming.to_ms = period(catalog, *last_flush(catalog))
        elif options.from_ms is not None or naming.commands.names:
            naming.from_ms, naming.to_ms = checked_period(catalog, *times_ms)
        if naming.ids:
            period(catalog, *naming.span_ms)  # It warns of gaps.
        return catalog

    def _survey(self, catalog: Catalog) -> Survey:
        naming = self._options.naming
        links_writes = self._options.dependents is Dependents.DISCARD
        survey = Survey(naming, catalog, links_writes=links_writes)
        is_period = not (naming.commands.names or naming.only_deleted)
        if is_period and {naming.from_ms, naming.to_ms} <= survey.flushes_ms:
            say("Both times are those of flushes, so the other writes of the period stay.")
            naming.commands = CommandFilter(FLUSHES, naming.commands.patterns)
            survey = Survey(naming, catalog, links_writes=links_writes)
        if missing := sorted({*naming.ids} - survey.found_ids):
            raise AdminError(f"the archive has no write with the id {first_few(missing, _SHOWN)}")
        if survey.counts:
            kinds = [f"{count:,} {name.decode('latin-1')}" for name, count in survey.counts.most_common()]
            times = f"from {show_time(survey.first_ms)} to {show_time(survey.last_ms)}"
            say(f"The bad writes, {times}: {first_few(kinds, _SHOWN)}.")
        return survey

    def _replay_archive(self, catalog: Catalog, survey: Survey, stack: ExitStack) -> tuple[Start, Follower]:
        """Only the values show which keys compaction rules link, so it starts again if it lacks any."""
        options, access = self._options, self._nodes.access
        while True:
            with ExitStack() as attempt:
                start = Start(catalog, survey, attempt.enter_context(closing(KeyStore())))
                self._keys = start.workspace
                self._replay = replay = Replay(options.naming, survey, start, options.dependents)
                follower = Follower(self._location, self._target, access, replay, start.point)
                attempt.callback(follower.close)
                _read_archive(follower)
                replay.join_partners()
                if not replay.lacking:
                    stack.push(attempt.pop_all())
                    return start, follower
            say(f"Reading again, with {counted(len(replay.lacking), 'more key')} of compaction rules.")
            survey.link(replay.lacking)

    def _plan(self) -> Plan:
        self._replay.join_partners()
        self._keys.save()
        return Plan(self._keys.store, self._replay.together, self._options.naming, self._target.now_ms())

    def _list(self) -> Totals:
        write_list(self._path, self._plan().lines(totals := Totals(self._target.spread)))
        return totals

    def _dropped_indexes(self, start: Start) -> indexes.Requests:
        if start.indexes is None or not start.indexes.requests([]):
            return []
        return start.indexes.requests(await_target(lambda: self._target.primaries()[0].call("FT._LIST")))

    def _announce(self, totals: Totals, requests: indexes.Requests) -> int:
        """Returns the number of keys to write."""
        for action, heading in _HEADINGS.items():
            if (found := totals.keys[action]).count:
                say(f"{heading}: {counted(found.count, 'key')}: {found}.")
        _explain_conflicts(totals)
        if count := self._replay.discarded:
            say(f"warning: this discards {counted(count, 'later write')} that depended on the bad ones.")
        if count := self._replay.expirations:
            say(f"This leaves out {counted(count, 'expiration')}. To undo a wrong TTL, name what set it.")
        if count := len(Definitions(requests).indexes):
            say(f"To create again: {counted(count, 'search index', 'search indexes')}.")
        if self._path.stat().st_size:
            say(f"The whole list is in {self._path}.")
        return totals.keys[Action.RESTORE].count + totals.keys[Action.DELETE].count

    def _write(self, follower: Follower, router: Router) -> None:
        current_point(self._location, self._target)
        follower.read_archive()
        began_ms, histories = follower.point.time_ms, await_target(self._target.histories)
        say(f"The undo begins at {show_time(began_ms)}.")
        live = LiveKeys(self._keys, self._target, router)
        self.has_written = True
        try:
            with Stage(out, "undoing") as stage:
                stage.detail = lambda: counted(live.written, "key")
                Rounds(self._keys, follower, live, router, self._plan).run()
        finally:
            follower.close()
            totals = self._list()
        restored, deleted = (totals.keys[each].count for each in (Action.RESTORE, Action.DELETE))
        say(f"Restored {counted(restored, 'key')}, and deleted {deleted:,}.")
        if (conflicts := totals.keys[Action.CONFLICT]).count:
            say(f"Left {counted(conflicts.count, 'key')} alone: {conflicts}.")
            _explain_conflicts(totals)
        if not histories <= await_target(partial(self._target.histories, with_spares=True)):
            say("warning: a primary has failed over or restarted. Without write acks, it may have lost this")
        if restored or deleted:
            self._advise_reversal(began_ms)

    def _advise_reversal(self, began_ms: int) -> None:
        if (point := current_point(self._location, self._target)) is None:
            say("warning: the archiver has not recorded this undo, so it may not be reversible")
            return
        places = shlex.join((show(self._nodes.entry), str(self._location)))
        times = f"--from {show_time(began_ms)} --to {show_time(point.time_ms)}"
        say(f"To reverse this, run `starling undo {places} --command UNDO {times}`")

    def _create_indexes(self, requests: indexes.Requests) -> None:
        if requests:
            count = await_target(lambda: indexes.create(self._target.primaries()[0], requests, skips=False))
            say(f"Created {counted(count, 'search index', 'search indexes')}.")
            with suppress(AdminError):  # The builds end without the tool.
                await_builds(self._target.primaries, _BUILD_S)


def _read_archive(follower: Follower) -> None:
    with Stage(out, "replaying") as stage:
        stage.detail = lambda: show_progress(follower.point)
        follower.read_archive()


def _explain_conflicts(totals: Totals) -> None:
    if totals.first_conflict:
        advice = " --merge keeps such writes, and --overwrite discards them."
        say(f"The first conflict is {totals.first_conflict}.{advice * (DEPENDENT in totals.first_conflict)}")


def _remove_if_empty(path: Path) -> None:
    with suppress(OSError):
        if not path.stat().st_size:
            path.unlink()
