"""Implements `starling undo`.

It replays the archive up to both ends of the period, and compares the results. So it needs to understand no
command, and slot moves and failovers make no difference. It keeps no state between runs: a key that has its
earlier state needs nothing, so an interrupted run can be repeated.
"""

from __future__ import annotations

import shlex
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from starling.protocol.search_definitions import Definitions
from starling.tools.lib.archiver.connections import recognize
from starling.tools.lib.archiver.opening import is_archive_of
from starling.tools.lib.archives.catalog import Catalog, now_ms, open_catalog, show_time
from starling.tools.lib.archives.download import download_chosen
from starling.tools.lib.archives.points import choose_shares
from starling.tools.lib.archives.replay import restore_files
from starling.tools.lib.archives.writes import writes_after
from starling.tools.lib.bulk.indexes import definitions as indexes
from starling.tools.lib.bulk.indexes.builds import await_builds
from starling.tools.lib.bulk.reading.inputs import InputFile, Inputs, Key
from starling.tools.lib.bulk.writing.router import Router
from starling.tools.lib.bulk.writing.target import Target
from starling.tools.lib.client.connection import show
from starling.tools.lib.console.output import out, say
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import sqlite_space, temporary_space
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.preflight import require_commands
from starling.tools.lib.nodes.retry import await_target
from starling.tools.lib.storage.locations import Location
from starling.tools.undo.changes import Action, Changes
from starling.tools.undo.key_list import create_list, read_list, write_list
from starling.tools.undo.live import COMMANDS, LiveKeys
from starling.tools.undo.period import boundary, current_point, require_no_gap

_ROUNDS = 4
_BUILD_S = 600


@dataclass
class UndoOptions:
    """The flags of `starling undo`."""

    from_ms: int
    to_ms: int
    patterns: Sequence[bytes] = ()
    keys_path: Path | None = None
    list_path: Path | None = None
    overwrite: bool = False
    only_deleted: bool = False


class Undo:
    """One run. `has_written` says whether the cluster may have been changed."""

    def __init__(self, nodes: Nodes, location: Location, options: UndoOptions) -> None:
        self.has_written = False
        self._nodes, self._location, self._options = nodes, location, options
        self._target = await_target(partial(Target, nodes))
        self._read_ms = 0
        """Up to when the writes after the period are known."""

    def run(self, confirm: Callable[[str], None]) -> None:
        """Raises AdminError, or OSError for the storage and the lists."""
        options = self._options
        with ExitStack() as stack:
            stack.enter_context(sqlite_space("the changed keys"))
            changes = stack.enter_context(closing(Changes(self._target.now_ms())))
            if options.keys_path is not None:
                changes.choose(read_list(options.keys_path))
            catalog = self._checked_catalog()
            path = create_list(options.list_path)
            stack.callback(_remove_if_empty, path)
            old, requests = self._compare(catalog, changes, stack)
            router = stack.enter_context(closing(await_target(partial(Router, self._nodes, say))))
            live = LiveKeys(changes, old, self._target, router, overwrite=options.overwrite)
            self._note_later_writes(changes)
            with Stage(out, "reading the live keys") as stage:
                live.decide(stage)
            write_list(path, changes.listed())
            count = self._announce(changes, requests, path)
            if not (count or requests):
                left = changes.findings(Action.CONFLICT).count
                damaged = f"Nothing was undone: {counted(left, 'key')} may still be damaged."
                say(damaged if left else "There is nothing to undo.")
                return
            await_target(
                lambda: self._target.require_memory(self._nodes.layout(), changes.growth(), adds=True)
            )
            confirm(f"Change {counted(count, 'key')} of {show(self._nodes.entry)}?")
            self._write(changes, live, path)
        self._create_indexes(requests)

    def _checked_catalog(self) -> Catalog:
        options = self._options
        newest = open_catalog(self._location).newest()
        if newest is not None and not is_archive_of(await_target(partial(recognize, self._nodes)), newest):
            raise AdminError(
                f"{self._location} is the archive of another cluster or server. Use `starling restore` there"
            )
        for primary in await_target(self._target.primaries):
            require_commands(primary, COMMANDS)
        if options.to_ms > now_ms():
            raise AdminError(f"{show_time(options.to_ms)} is in the future")
        if (point := current_point(self._location, self._target)) is None:
            say("warning: the archive lacks the latest writes, so only changed values show them")
        else:  # An idle cluster gets few points.
            options.from_ms, options.to_ms = (
                min(it, point.time_ms) for it in (options.from_ms, options.to_ms)
            )
        self._read_ms, catalog = options.to_ms, open_catalog(self._location)
        require_no_gap(catalog, options.from_ms, options.to_ms)
        boundary(catalog, options.to_ms, is_end=True)  # It may be refused, and a replay takes long.
        return catalog

    def _compare(
        self, catalog: Catalog, changes: Changes, stack: ExitStack
    ) -> tuple[Inputs, indexes.Requests]:
        """Returns the files of the period's start, and the indexes that the period has dropped."""
        old = self._add_keys(catalog, changes, stack, is_end=False)
        with ExitStack() as briefly:
            remaining = Definitions(self._add_keys(catalog, changes, briefly, is_end=True).index_requests())
        changes.compare(only_deleted=self._options.only_deleted)
        before = Definitions(old.index_requests() if self._options.keys_path is None else [])
        if dropped := before.indexes.keys() - remaining.indexes.keys():
            dropped -= {*await_target(lambda: self._target.primaries()[0].call("FT._LIST"))}
        return old, [each for each in before.requests if each[1 + (each[0] == b"FT.ALIASADD")] in dropped]

    def _add_keys(self, catalog: Catalog, changes: Changes, stack: ExitStack, *, is_end: bool) -> Inputs:
        time_ms, patterns = self._options.to_ms if is_end else self._options.from_ms, self._options.patterns
        with temporary_space("the restore point"):
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="starling-")))
        point = download_chosen(catalog, partial(boundary, catalog, time_ms, is_end=is_end), folder)
        if point.time_ms != time_ms:
            verb = "ends" if is_end else "begins"
            say(
                f"The period {verb} at the restore point {show_time(point.time_ms)}, since slots were moving."
            )
        shares = choose_shares(point.shards)
        inputs = Inputs(restore_files(shares, folder, patterns), None, patterns)

        def matching(file: InputFile) -> Iterator[tuple[int, tuple[int, Key]]]:
            for position, each in enumerate(inputs.keys(file), stage.keys):
                stage.keys = position + 1
                if not patterns or inputs.matches(each[1].key):
                    yield position, each

        with Stage(out, f"reading the keys of {show_time(point.time_ms)}", inputs.total_bytes) as stage:
            stage.done_bytes = lambda: inputs.done_bytes
            for share, file in zip(shares, inputs.files, strict=True):
                file.check()
                changes.add(share.shard.stream, matching(file), is_end=is_end)
        return inputs

    def _note_later_writes(self, changes: Changes) -> None:
        since_ms = self._read_ms
        with Stage(out, "reading the later writes") as stage:
            try:
                for point, batches in writes_after(open_catalog(self._location), since_ms):
                    for writes in batches:
                        changes.note_later(writes)
                        stage.keys += len(writes.commands)
                    self._read_ms = max(self._read_ms, point.time_ms)
            except AdminError as error:
                say(f"warning: after {show_time(self._read_ms)}, only changed values show a write: {error}")

    def _announce(self, changes: Changes, requests: indexes.Requests, path: Path) -> int:
        """Returns the number of keys to write."""
        texts = {
            Action.RESTORE: "To restore",
            Action.DELETE: "To delete, since they were new or would have expired",
            Action.CONFLICT: "Left alone, since they were written again after the period (see --overwrite)",
            Action.NONE: "Already as before the period",
        }
        found = {action: changes.findings(action) for action in texts}
        say(
            *(
                f"{texts[it]}: {counted(each.count, 'key')}: {each}."
                for it, each in found.items()
                if each.count
            )
        )
        for action in (Action.RESTORE, Action.DELETE):
            if (losing := changes.findings(action, rewritten=True)).count:
                say(f"warning: to {action} {counted(losing.count, 'key')} discards later writes: {losing}.")
        if count := len(Definitions(requests).indexes):
            say(f"To create again: {counted(count, 'search index', 'search indexes')}.")
        if path.stat().st_size:
            say(f"The whole list is in {path}.")
        return found[Action.RESTORE].count + found[Action.DELETE].count

    def _write(self, changes: Changes, live: LiveKeys, path: Path) -> None:
        current_point(self._location, self._target)
        self._note_later_writes(changes)
        began_ms, histories = self._read_ms + 1, await_target(self._target.histories)
        say(f"The undo begins at {show_time(began_ms)}.")
        try:
            with Stage(out, "undoing") as stage:
                live.decide(Stage(out, ""), rewritten=True)
                self.has_written = True
                for _ in range(_ROUNDS):
                    live.write(stage)
                    live.decide(Stage(out, ""))
            changes.give_up()
        finally:
            write_list(path, changes.listed())
        restored, deleted = (changes.findings(each).count for each in (Action.RESTORE, Action.DELETE))
        say(f"Restored {counted(restored, 'key')}, and deleted {deleted:,}.")
        if (conflicts := changes.findings(Action.CONFLICT)).count:
            say(f"Left {counted(conflicts.count, 'key')} alone: {conflicts}.")
        if not histories <= await_target(partial(self._target.histories, with_spares=True)):
            say("warning: a primary has failed over. Without write acks, it may have lost some of this")
        if restored or deleted:
            self._advise_reversal(began_ms, path)

    def _advise_reversal(self, began_ms: int, path: Path) -> None:
        if (point := current_point(self._location, self._target)) is None:
            say("warning: the archiver has not recorded this undo, so it may not be reversible")
            return
        places = shlex.join((show(self._nodes.entry), str(self._location)))
        period = f"--from {show_time(began_ms)} --to {show_time(point.time_ms)}"
        say(f"To reverse this, run `starling undo {places} {period} --keys {shlex.quote(str(path))}`")

    def _create_indexes(self, requests: indexes.Requests) -> None:
        if requests:
            count = await_target(lambda: indexes.create(self._target.primaries()[0], requests, skips=False))
            say(f"Created {counted(count, 'search index', 'search indexes')}.")
            with suppress(AdminError):  # The builds end without the tool.
                await_builds(self._target.primaries, _BUILD_S)


def _remove_if_empty(path: Path) -> None:
    with suppress(OSError):
        if not path.stat().st_size:
            path.unlink()
