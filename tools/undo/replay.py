"""Replays the writes after the start on the actual values, and all but the bad ones on the wanted values."""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum, auto
from itertools import groupby
from typing import NamedTuple

from starling.protocol.archiving import RULE, UNDO
from starling.tools.lib.archiver.clock import TOLERANCE_MS
from starling.tools.lib.archives.points import Point, ShardPoint
from starling.tools.lib.archives.writes import (
    OF_ALL_KEYS,
    UNKNOWN_DATABASE,
    Command,
    Writes,
    only_key,
    uses_links,
)
from starling.tools.lib.bulk.writing.large_values import is_temporary
from starling.tools.lib.console.units import first_few
from starling.tools.undo import dependence, notes
from starling.tools.undo.groups import Groups
from starling.tools.undo.naming import Naming
from starling.tools.undo.start import Start
from starling.tools.undo.store import Row, Scope
from starling.tools.undo.survey import Survey

DEPENDENT = "later writes depend on a bad one:"
_SHOWN_MAX = 5
_FILL_LISTS = (b"LPUSH", b"RPUSH", *dependence.MOVES)


class Dependents(Enum):
    """What becomes of a good write that depends on a bad one."""

    CONFLICT = auto()
    DISCARD = auto()
    KEEP = auto()


class _Step(NamedTuple):
    """A command with the rows of its keys, and their uses. A key that is not replayed has no row."""

    database: int
    name: bytes
    argv: list[bytes]
    rows: list[Row]
    uses: list[str]
    is_whole: bool
    is_named: bool


class Replay:
    """`together` has the ids of the rows that must be undone together, or not at all.

    A key's *partners* are the other ends of its compaction rules. `lacking` has those that are not replayed.
    """

    def __init__(self, naming: Naming, survey: Survey, start: Start, dependents: Dependents) -> None:
        self.together: Groups[int] = Groups()
        self.lacking: set[bytes] = set()
        self._joined: set[int] = set()
        self.discarded = self.expirations = 0
        self._naming, self._survey, self._start, self._dependents = naming, survey, start, dependents
        self._keys = keys = start.workspace
        self._actual, self._wanted = keys.actual, keys.wanted
        self._skipped_ids: set[str] = set()
        self._before: dict[str, ShardPoint] = {}
        self._time_ms, self._id_prefix, self._number = 0, "", 0
        self._is_past_bad_writes = self._lacks_keys = False

    def reach(self, point: Point) -> None:
        self._before = {each.stream: each for each in point.shards}
        self._is_past_bad_writes = point.time_ms > self._survey.last_ms

    def apply(self, batch: Writes, *, is_archived: bool = True) -> None:
        self._time_ms, self._id_prefix = batch.time_ms, batch.id_prefix * is_archived
        self._keys.set_time(batch.time_ms)
        may_be_named = is_archived and self._time_ms <= self._survey.last_ms
        is_splittable = self._dependents is not Dependents.DISCARD
        for self._number, write in enumerate(batch.writes, batch.first):
            if write[0][0] == UNKNOWN_DATABASE:
                known = self._start.databases.get(batch.shard.stream, 0)
                write[:] = [(known if at == UNKNOWN_DATABASE else at, name, argv) for at, name, argv in write]
            named = self._naming.named(batch, self._number, write) if may_be_named else []
            if named or not is_splittable or write[-1][1] == UNDO:
                self._apply_write(batch.shard, write, named)
                continue
            for command in write:
                if not self._repeat_quickly(*command):
                    self._apply_write(batch.shard, [command], [])
        self._keys.make_room(batch.size_bytes)

    def join_partners(self) -> None:
        """Partners are written in one step, or a bucket that closes in between would be lost."""
        keys = self._keys
        keys.save()
        for found in keys.store.pending_with_links():
            if found.id not in self._joined:
                self._joined.add(found.id)
                row = keys.open(found.database, found.key)
                self.together.join([row.id, *(each.id for each in self._partners(row))])
                keys.make_room(0)

    def _partners(self, row: Row) -> Iterator[Row]:
        """Loads them. A link has no effect unless both keys name each other."""
        for key in self._keys.links(row):
            if (other := self._open(row.database, key, RULE)) is None:
                self.lacking.add(key)
                row.reason = (
                    row.reason or "a new compaction rule links it with another key. Run the undo again"
                )
            elif row.key in self._keys.links(other):
                yield other

    def _partners_in(self, step: _Step) -> list[Row]:
        rows = step.rows if dependence.follows_links(step.argv) else ()
        return [each for row in rows for each in self._partners(row)]

    def _repeat_quickly(self, database: int, name: bytes, argv: list[bytes]) -> bool:
        """Returns False unless it is a common good command. The replay must be faster than the clients."""
        if not (at := only_key(argv[0])) or name in (UNDO, b"MOVE"):
            return False
        if (
            row := self._keys.recent.get((database, argv[at])) or self._open(database, argv[at], name)
        ) is None:
            return True
        if uses_links(argv[0]) and (name == RULE or self._keys.links(row)):
            return False
        if not row.differs:
            self._actual.run(database, argv)
        elif not (dependence.overwrites_nothing(name, argv) or self._sets_same_part(database, name, argv)):
            return False
        elif not dependence.run_on_both(self._actual, self._wanted, database, name, argv):
            self._depends(row, name)
        return True

    def _sets_same_part(self, database: int, name: bytes, argv: list[bytes]) -> bool:
        """An HDEL may be an expiry."""
        return (
            name != b"HDEL"
            and dependence.has_parts(name, argv)
            and dependence.has_same_part(self._actual, self._wanted, database, argv[1], argv)
        )

    def _apply_write(self, shard: ShardPoint, write: list[Command], named: list[Command]) -> None:
        if self._start.indexes is not None:
            self._start.indexes.apply(write, self._time_ms, is_bad=bool(named))
        for is_of_all, commands in groupby(write, lambda each: each[1] in OF_ALL_KEYS):
            if is_of_all:
                for database, _, argv in commands:
                    self._apply_to_all(shard, database, argv, is_bad=bool(named))
            else:
                self._apply_to_keys([*commands], named)

    def _apply_to_all(self, shard: ShardPoint, database: int, argv: list[bytes], *, is_bad: bool) -> None:
        """One conflict must not keep a whole database from coming back, so each key counts by itself. A good
        flush is never discarded, since that would apply it to only some keys.
        """
        self._keys.clear()
        store, covers = self._keys.store, self._naming.covers
        if argv[0] == b"SWAPDB":
            one, other = map(int, argv[1:3])
            return store.skip_swap(one, other, self._skipping(), covers) if is_bad else store.swap(one, other)
        databases = range(shard.state.databases) if argv[0] == b"FLUSHALL" else [database]
        ends = self._before.get(shard.stream, shard), shard
        slots = {*ends[0].claim, *shard.claim, *(int(slot) for each in ends for slot in each.state.importing)}
        scope = Scope(databases, slots, shard.spread or ends[0].spread)
        if is_bad:
            entry = self._skipping(is_flush=True)
            return store.skip_flush(scope, entry, None if self._naming.has_all_keys else covers)
        is_kept = self._dependents is Dependents.KEEP
        return store.flush(scope, "" if is_kept else f"{DEPENDENT} {self._show(argv[0])}")

    def _skipping(self, *, is_flush: bool = False) -> bytes:
        """Records that the wanted values lack the current write. One that is not archived has no id."""
        if not self._id_prefix:
            return b""
        self._skipped_ids.add(write_id := f"{self._id_prefix}{self._number}")
        return notes.entry(write_id, is_flush=is_flush)

    def _apply_to_keys(self, write: list[Command], named: list[Command]) -> None:
        if not (steps := [*self._steps(write, named)]):
            return
        if named and self._naming.is_by_key(write):
            for step in steps:
                self._apply_steps([step], may_be_bad=self._naming.covers(step.database, step.argv[1]))
        else:
            self._apply_steps(steps, may_be_bad=bool(named), undone=notes.decode(write))

    def _steps(self, write: list[Command], named: list[Command]) -> Iterator[_Step]:
        self._lacks_keys, named_ids = False, {*map(id, named)}
        for command in write:
            database, name, whole = command
            for argv in dependence.split(whole):
                found = [
                    (self._open(index, key, name), use)
                    for index, key, use in dependence.used_keys(database, argv)
                ]
                rows = [row for row, _ in found if row]
                self._lacks_keys |= len(rows) < len(found)
                for row, use in found:
                    if row:
                        row.reason = row.reason or dependence.unknown_result(argv, use)
                if rows:
                    uses = [use for row, use in found if row]
                    own_name = argv[0] if name == whole[0] else name
                    is_named = id(command) in named_ids
                    yield _Step(database, own_name, argv, rows, uses, len(rows) == len(found), is_named)

    def _open(self, database: int, key: bytes, name: bytes) -> Row | None:
        """After the last bad write, a new key matters only if it may pass data to an affected one. Any list
        may yet do that. A key that this run has written already has the value of that write.
        """
        keys, survey = self._keys, self._survey
        if not (found := keys.loaded.get((database, key))):
            if not survey.is_needed(key):
                return None
            found = keys.store.find(database, key)
            if self._is_past_bad_writes and not (found or name in _FILL_LISTS or survey.is_linked(key)):
                return None
        if name == UNDO and found and found.outcome:
            return None
        row = keys.open(database, key, found)
        if row.differs:
            self._expire_wanted(row)
        return row

    def _expire_wanted(self, row: Row) -> None:
        """The stream has no deletion for what expires only in the wanted value."""
        name, time_ms = (row.database, row.key), self._time_ms
        if 0 < (expire_ms := self._wanted.expire_ms(*name)) <= time_ms:
            if expire_ms != self._actual.expire_ms(*name):
                self._wanted.put(*name, None)
        elif (due := self._wanted.due_fields(*name, time_ms)) and (
            only_here := due.items() - self._actual.due_fields(*name, time_ms).items()
        ):
            self._wanted.run(row.database, [b"HDEL", row.key, *(field for field, _ in only_here)])

    def _apply_steps(self, steps: list[_Step], *, may_be_bad: bool, undone: list[str] | None = None) -> None:
        """An expiry is no write of a client. It comes as a deletion, before the write that has found it."""
        if not may_be_bad and not any(
            row.differs or step.name == UNDO or dependence.follows_links(step.argv)
            for step in steps
            for row in step.rows
        ):
            for step in steps:
                self._run_shared(step)
            return
        firsts = {row.id: step for step in reversed(steps) for row in step.rows}
        count, steps = (
            len(steps),
            [it for it in steps if not (firsts[it.rows[0].id] is it and self._expires(it))],
        )
        self.expirations += (count - len(steps)) * may_be_bad
        if may_be_bad and (len(steps) == count or any(step.is_named for step in steps)):
            self._skip(steps)
        elif steps and steps[-1].name == UNDO:
            self._apply_undo(steps, undone)
        else:
            self._apply_good(steps)

    def _expires(self, step: _Step) -> bool:
        """Applies a step that is an expiry, and returns whether it is one."""
        if step.name not in (b"DEL", b"UNLINK", b"HDEL"):
            return False
        name, time_ms = (step.database, step.argv[1]), self._time_ms + TOLERANCE_MS
        if step.name == b"HDEL":
            if not self._actual.due_fields(*name, time_ms).keys() >= {*step.argv[2:]}:
                return False
            if fields := self._wanted.due_fields(*name, time_ms).keys() & step.argv[2:]:
                self._wanted.run(step.database, [*step.argv[:2], *fields])
        elif not 0 < self._actual.expire_ms(*name) <= time_ms:
            return False
        elif 0 < self._wanted.expire_ms(*name) <= time_ms:
            self._wanted.put(*name, None)
        self._actual.run(step.database, step.argv)
        return True

    def _skip(self, steps: list[_Step]) -> None:
        """Applies a write to the actual values alone. Its keys must then be undone together."""
        rows, entry = {row.id: row for row in _written(steps)}, self._skipping()
        for row in rows.values():
            self._keys.diverge(row)
            row.is_affected = True
            row.skipped += entry
        self.together.join([*rows])
        for step in steps:
            self._run_shared(step)

    def _run_shared(self, step: _Step) -> None:
        """Runs a step on the actual values. It fails only if the archive lacks writes, which shows later."""
        if step.is_whole:
            self._partners_in(step)
            self._actual.run(step.database, step.argv)
        else:
            self._run_partial(step)

    def _run_partial(self, step: _Step) -> None:
        """The survey has not seen this command, so only some of its keys are known."""
        if step.name in dependence.MOVES and step.rows[0].key == step.argv[1]:
            is_left = step.name == b"LMOVE" and step.argv[3].upper() == b"LEFT"
            argv = [b"LPOP" if is_left else b"RPOP", step.argv[1]]
            self._repeat(step._replace(name=argv[0], argv=argv, is_whole=True), may_discard=False)
            return
        for row in step.rows:
            if row.differs and not row.reason:
                row.reason = (
                    f"the write {self._show(step.name)} links it with another key. Run the undo again"
                )

    def _apply_undo(self, steps: list[_Step], ids: list[str] | None) -> None:
        """An earlier undo of some of the same writes is no part of the wanted values. One of other writes
        has computed its values with the bad ones, even if the two values are equal by now.
        """
        rows = _written(steps)
        if ids is None:
            foreign = [] if all(notes.has_flush(row.skipped) for row in rows) else ["a flush"]
        else:
            foreign = [each for each in ids if each not in self._skipped_ids]
        flag = (
            "--command FLUSHALL or FLUSHDB" if ids is None else "them by a longer period, --command or --id"
        )
        if not foreign:
            self._skip(steps)
            for row in rows:
                if self._keys.is_settled(row) and not row.differs:
                    row.reason = ""
            return
        for row in rows:
            if row.is_affected:
                row.reason = f"an earlier undo has taken back {first_few(foreign, _SHOWN_MAX)}. Add {flag}"
            self._keys.converge(row)
        for step in steps:
            self._run_shared(step)

    def _apply_good(self, steps: list[_Step]) -> None:
        dependent = [(step, row) for step in steps for row in self._overwritten(step)]
        if dependent and self._dependents is Dependents.DISCARD and not self._lacks_keys:
            self.discarded += 1
            self._skip(steps)
            return
        for step, row in dependent:
            is_overwrite = (
                dependence.has_parts(step.name, step.argv) or step.uses[step.rows.index(row)] == "OW"
            )
            if not (is_overwrite and self._dependents is Dependents.KEEP):
                self._depends(row, step.name)
        is_single = sum(step.name != RULE for step in steps) == 1
        for step in steps:
            self._repeat(step, may_discard=is_single and not self._lacks_keys)

    def _overwritten(self, step: _Step) -> Iterator[Row]:
        """Yields the keys in which the step overwrites something that the bad writes have changed."""
        if dependence.overwrites_nothing(step.name, step.argv):
            return
        for row, use in zip(step.rows, step.uses, strict=True):
            if not row.differs or use == "RO" or (use == "RW" and step.name in dependence.RENAMES):
                continue
            if dependence.has_parts(step.name, step.argv):
                if not dependence.has_same_part(self._actual, self._wanted, row.database, row.key, step.argv):
                    yield row
            elif row.reason.endswith("...") or not self._keys.is_settled(row):
                yield row

    def _repeat(self, step: _Step, *, may_discard: bool) -> None:
        """Runs a good step on both values. The wanted values' own rules have written their buckets."""
        partners = self._partners_in(step)
        rows = step.rows + partners
        if step.name == RULE or not (step.is_whole and any(row.differs for row in rows)):
            self._run_shared(step)
            return
        sources = [row for row, use in zip(step.rows, step.uses, strict=True) if row.differs and use != "OW"]
        sources += partners
        if not (sources or dependence.keeps_expiry(self._actual, step.database, step.argv)):
            self._run_shared(step)
            for row in rows:
                self._keys.converge(row)
            return
        for row in rows:
            self._keys.diverge(row)
        if not dependence.run_on_both(self._actual, self._wanted, step.database, step.name, step.argv):
            is_discarded = may_discard and self._dependents is Dependents.DISCARD
            self.discarded += is_discarded
            for row in () if is_discarded else _written([step]):
                self._depends(row, step.name)
        elif len(rows) == 1 or step.name in dependence.MOVES:
            return
        for row in (linked := [*sources, *_written([step])]):
            row.is_affected = True
        self.together.join([row.id for row in linked])

    def _depends(self, row: Row, name: bytes) -> None:
        write = self._show(name)
        if not row.reason:
            row.reason = f"{DEPENDENT} {write}"
        elif row.reason.startswith(DEPENDENT) and not row.reason.endswith(("...", write)):
            row.reason += f", {write if row.reason.count(',') < _SHOWN_MAX - 1 else '...'}"

    def _show(self, name: bytes) -> str:
        write = f"{self._id_prefix}{self._number}" if self._id_prefix else "made during the undo"
        return f"{write} ({name.decode('latin-1')})"


def _written(steps: list[_Step]) -> list[Row]:
    """A tool builds a large value under a temporary name, which must not come back."""
    pairs = (pair for step in steps for pair in zip(step.rows, step.uses, strict=True))
    return [row for row, use in pairs if use != "RO" and not is_temporary(row.key)]
