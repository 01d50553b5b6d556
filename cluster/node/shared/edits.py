"""Reads a node's configuration files, and records the dates that dating.py and outdating.py give them.

A node reads its files before it applies a shared change, before and after `CONFIG REWRITE` and `ACL SAVE`,
and when it shuts down. It waits up to 250 ms for the disk, or 2 s after such a save. If it cannot read the
saved files back, it assumes that they have the local changes that it wrote.

Reading the files only records when an edit was made. The edit applies at the next start or `ACL LOAD`.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping
from typing import Final

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.config.sources import ConfigSources, Configuration
from starling.cluster.node.shared import dating, default_user, earlier_rules, outdating
from starling.cluster.node.shared.own_file import OwnFile
from starling.cluster.node.shared.own_state import (
    OUTDATED,
    Dated,
    OwnState,
    PartDates,
    shared_parts,
    version_of,
)
from starling.cluster.node.shared.own_values import (
    OFF,
    Fingerprints,
    Part,
    directive_values,
    fingerprints,
    rival,
    stated_directives,
    stated_users,
)
from starling.cluster.node.world import Wait, World
from starling.cluster.server.shared.entries import DEFAULT_USER, REQUIREPASS
from starling.cluster.session.acl.users import UserError
from starling.cluster.spec.options import ServerOptions

_CHECK_INTERVAL_MS: Final = 20
_OVERWRITTEN_MAX: Final = 16
_OVERWRITTEN_PARTS_MAX: Final = 10_000
_READ_WAIT_MS: Final = 250
"""A disk that hangs must not stop the event loop."""
_READ_BACK_WAIT_MS: Final = 1000
"""The wait after a save is longer, because the save has just blocked on the same disk anyway, and only
reading it back shows which lines it has overwritten.
"""


def _name(key: Key, part: Part) -> str:
    return f"{key[0]} {key[1].hex()} {part}"


class EditTracker:
    """Maintains the dates in `file`. `configuration` is what the files had when they were last readable."""

    def __init__(
        self,
        world: World,
        file: OwnFile,
        sources: ConfigSources | None,
        content: Content,
        values: Mapping[Key, bytes],
    ) -> None:
        self._world = world
        self._file = file
        self._sources = sources
        self._content = content
        self._values = values
        self.has_history = file.exists
        self.configuration: Configuration | None = None
        self._stated: dict[Key, Fingerprints] = {}
        self._lines: Mapping[Key, bytes] = {}
        """The users from which the latest fingerprints were computed."""
        self._saved_users: dict[Key, Fingerprints] = {}
        self._wait: Wait | None = None
        """Waits for the read that is in progress."""
        self._checked_ms: int | None = None

    @property
    def state(self) -> OwnState:
        """The input of the rules. It is not a copy, so get it again after any change."""
        file, lacks_line = self._file, self.configuration is not None and DEFAULT_USER not in self._stated
        return OwnState(self._values, file.loaded, file.written, self._content, self._saved_users, lacks_line)

    def parse_users(self, options: ServerOptions, acl_text: str) -> Mapping[Key, Fingerprints]:
        """Returns the parts that the users' lines state. Raises UserError."""
        self._lines, stated = stated_users(options.user, acl_text, all_channels=self._file.all_channels)
        return stated

    def _date(self, key: Key, part: Part, items: list[str], last: Dated | None, *, is_seen: bool) -> Dated:
        """Dates the `items` of a part whose previous state was `last`. `is_seen` says that the node knows
        them to have appeared after the shared value.
        """
        if last is not None and last.fingerprints == items:
            return last
        aliases = earlier_rules.earlier_aliases(key, self._lines.get(key), self._content.get(*key).value)
        earlier = [alias for each in items for alias in reversed(aliases.get(each, []))]
        if last is not None and not is_seen and set(last.fingerprints).intersection(earlier):
            return last._replace(fingerprints=items)
        versions = self._file.overwritten.pop(_name(key, part), {})
        overwritten = next((versions[each] for each in (" ".join(items), *earlier) if each in versions), None)
        if overwritten is not None:
            self._saved_users.get(key, {}).pop(part, None)
        line = default_user.loaded_line(self.state) if key == REQUIREPASS and self._file.was_readable else ()
        return dating.date(
            self._content, dating.ChangedPart(key, part, items, last, is_seen, overwritten, line, aliases)
        )

    def _keys(self, kind: Kind) -> list[Key]:
        return [key for key in {**self._file.loaded, **self._file.written} if key[0] == kind]

    def _load(self, key: Key, dates: PartDates) -> None:
        self._file.loaded[key], self._file.written[key] = dates, dict(dates)

    def _note_line(self, old: Mapping[Part, Dated], new: Fingerprints) -> None:
        """Handles a `user default` line that goes back to passwords which an edit of requirepass had
        replaced. The line is then later than that edit.
        """
        if old.get(Part.PASSWORDS, Dated([])).fingerprints != new.get(Part.PASSWORDS):
            earlier = default_user.requirepass_after(self.state, new)
            for dates in (self._file.loaded.get(REQUIREPASS, {}), self._file.written.get(REQUIREPASS, {})):
                dates |= {part: each._replace(replaces=()) for part, each in dates.items() if each in earlier}

    # At the start

    def start(self, kind: Kind, stated: Mapping[Key, Fingerprints]) -> list[Key]:
        """Dates the directives or the users that the node starts with. Returns those that have been removed
        from its configuration since the last run.
        """
        missing = [key for key in self._keys(kind) if key not in stated and self._start_without(key)]
        file, are_files_old = self._file, self._are_files_old()
        for key, found in stated.items():
            dates = {part: self._date_at_start(key, part, items) for part, items in found.items()}
            if file.is_from_1_0:
                known = file.whole.get(earlier_rules.whole_fingerprint(key, self._values))
                is_old = are_files_old and self._is_in_files(key)
                dates = earlier_rules.after_upgrade(self._content, key, dates, known, is_file_old=is_old)
            self._load(key, dates)
        if kind == Kind.USER:
            file.was_readable = self._sources is not None
            self._note_version()
        return missing

    def _start_without(self, key: Key) -> bool:
        """Dates the removal of a value that is no longer stated. Returns whether it has just gone missing."""
        written, loaded = self._file.written.pop(key, {}), self._file.loaded.pop(key, {})
        removal, is_missing = written.pop(Part.ABSENT, None), bool(loaded) and Part.ABSENT not in loaded
        if is_missing and removal is None:
            removal = Dated([], version_of(self._content, key), is_certain=False)
        if removal is None or removal.version <= 0:
            return is_missing
        is_user = key[0] == Kind.USER and key != DEFAULT_USER
        if is_user and (written or is_missing):
            # A line that only a save has written also goes missing when the old file is put back.
            is_saved = all(
                each.version == OUTDATED and each.is_certain for each in (written or loaded).values()
            )
            self._load(key, {Part.ABSENT: removal._replace(is_certain=not is_saved)})
        elif removal.is_certain or (is_user and loaded):
            self._load(key, {Part.ABSENT: removal})
        elif is_user:
            self._file.written[key] = {Part.ABSENT: removal}  # ACL LOAD deletes the user.
        return is_missing and not removal.is_certain

    def _note_version(self) -> None:
        versions = (each.version for key, each in self._content.entries.items() if key[0] == Kind.DIRECTIVE)
        self._file.version = max(versions, default=0)

    def _is_in_files(self, key: Key) -> bool:
        name = "user" if key[0] == Kind.USER else key[1].decode()
        return self._sources is not None and self._sources.is_in_files(name)

    def _date_at_start(self, key: Key, part: Part, items: list[str]) -> Dated:
        if not self.has_history:
            return Dated(items, is_certain=False)
        written, loaded = (dates.get(key, {}).get(part) for dates in (self._file.written, self._file.loaded))
        # A start script may write the files from a template, which says nothing about the template's age.
        for known in (written, loaded):
            if known is not None and known.fingerprints == items:
                return known
        is_seen = self._file.was_readable and self._is_in_files(key) and rival(key)[0] != Kind.USER
        is_seen &= version_of(self._content, key) <= self._file.version
        # A user's `off` always counts as an edit. Even if it comes from an old template, it lets nobody in.
        return self._date(key, part, items, written, is_seen=is_seen or items == OFF)

    def _are_files_old(self) -> bool:
        """Release 1.0 did not watch its files, so their modification times are all that is known."""
        sources = self._sources
        if sources is None or not self._file.is_from_1_0:
            return False
        return sources.are_older_than(f"{sources.started.cluster_config_file}.shared")

    def caught_up(self) -> None:
        """Dates the values of a node with an empty disk, which has only the cluster's history to go by."""
        self.has_history, content = True, self._content
        for key, dates in self._file.loaded.items() if content.version else ():
            shared = shared_parts(content, key)
            for part, each in dates.items():
                dated = each
                if dating.can_date_when_blank(self.state, key, part):
                    dated = self._date(key, part, each.fingerprints, None, is_seen=False)
                dates[part] = dated._replace(is_certain=each.fingerprints == shared.get(part))
                if self._file.written.get(key, {}).get(part) == each:
                    self._file.written[key][part] = dates[part]

    # While the node runs

    def read_files(self, wait_ms: int = _READ_WAIT_MS) -> bool:
        """Dates what is new in the files. Returns whether they were readable."""
        sources, last = self._sources, self.configuration
        found: list[Configuration] = []
        if sources is not None and self._wait is None:
            self._wait = self._world.in_background(lambda: found.append(sources.read()), self._has_read)
            self._wait(wait_ms)
        is_readable = bool(found)
        if is_readable and found[0] is not last:
            options, acl_text = found[0]
            try:
                self._stated = {**stated_directives(options), **self.parse_users(options, acl_text)}
                self.configuration = found[0]
                self._see(self._stated)
            except UserError:
                is_readable = False
        self._file.was_readable = is_readable
        return is_readable

    def check_files(self, interval_ms: int) -> None:
        """Reads the files at most once per `interval_ms`, for requests that may come very often."""
        if self._checked_ms is None or self._world.now_ms() >= self._checked_ms + interval_ms:
            self.read_files()
            self._checked_ms = self._world.now_ms()

    def is_edited(self, key: Key) -> bool:
        self.check_files(_CHECK_INTERVAL_MS)
        return self.state.is_edited(key)

    def _has_read(self, _error: Exception | None) -> None:
        self._wait = None

    def _see(self, stated: Mapping[Key, Fingerprints]) -> None:
        written, self._file.has_new_dates = self._file.written, True
        for key, found in stated.items():
            dates = written.setdefault(key, {})
            dates.pop(Part.ABSENT, None)
            for part, items in found.items():
                dates[part] = self._date(key, part, items, dates.get(part), is_seen=self._file.was_readable)
        # The dates of a missing line are kept, since the file may be only half written.
        for key in written.keys() - stated.keys() - {DEFAULT_USER}:
            if key[0] == Kind.USER:
                written[key].setdefault(
                    Part.ABSENT, Dated([], version_of(self._content, key), is_certain=False)
                )

    def load_users(self, stated: Mapping[Key, Fingerprints]) -> None:
        """Takes the users of ACL LOAD."""
        if DEFAULT_USER in stated:
            self.read_files()  # An earlier edit of requirepass must not seem to follow this line.
            self._note_line(self._file.loaded.get(DEFAULT_USER, {}), stated[DEFAULT_USER])
        file, self.configuration = self._file, None
        self._saved_users = {}
        self._see(stated)
        for key in self._keys(Kind.USER):
            file.loaded.pop(key, None)
            written = file.written.pop(key, {})
            if dates := dating.after_acl_load(written, stated.get(key), version_of(self._content, key)):
                self._load(key, dates)

    def follow(self, content: Content, node_id: str, in_force: Callable[[Key], bytes | None]) -> None:
        """Outdates the parts of the configuration that a new version of the shared state replaces. `in_force`
        returns the node's values before that version.
        """
        file, before = self._file, self._content
        if content is before:
            return
        if keys := outdating.changed_keys(before, content):
            self.read_files()
        # The `user default` line comes first, because the decision on requirepass depends on its new dates.
        for key in (key for key in keys if key in file.loaded or key in file.written):
            value = in_force(rival(key))
            kept = outdating.survivors(self.state, content, key, value, node_id)
            for dates in (file.loaded.get(key, {}), file.written.get(key, {})):
                if new := outdating.redated(dates, before, content, key, kept):
                    dates |= new
                    file.has_new_dates = True
        self._content = content
        self._note_version()

    # After CONFIG REWRITE and ACL SAVE

    def saved(self, kinds: Container[Kind], changed: Mapping[Key, bytes | None]) -> list[Key]:
        """Called when the node has written its files. Returns the `changed` values that are now edits."""
        if self._wait is not None:
            self._wait(_READ_BACK_WAIT_MS)
        written = self._file.written
        before = {key: dict(dates) for key, dates in written.items()}
        overwritten, self._file.overwritten = self._file.overwritten, {}
        is_readable, self._file.overwritten = self.read_files(_READ_BACK_WAIT_MS), overwritten
        if not is_readable:
            # requirepass is left out, because a save does not always write it, and the default user's line
            # has the same password.
            values = [each for each in changed.items() if each[0] != REQUIREPASS]
            return [key for key, value in values if self._load_saved(key, value, self._as_saved(key, value))]
        for key in list(written):
            if key[0] in kinds and key not in self._stated:
                written[key] = {}
            self._note_overwritten(key, before.get(key, {}))
        if Kind.USER in kinds:
            self._note_saved_users()
            self._note_line(before.get(DEFAULT_USER, {}), self._stated.get(DEFAULT_USER, {}))
        return [key for key, value in changed.items() if self._load_saved(key, value, self._stated.get(key))]

    def _note_overwritten(self, key: Key, old: PartDates) -> None:
        """Marks the parts that a save has changed as outdated, because the operator did not edit them. Also
        remembers the `old` parts, so that restoring the old file does not count as an edit either.
        """
        dates, overwritten = self._file.written[key], self._file.overwritten
        dates |= {part: Dated(each.fingerprints) for part, each in dates.items() if each != old.get(part)}
        if not dates:
            del self._file.written[key]
        if key not in self._file.loaded and len(overwritten) >= _OVERWRITTEN_PARTS_MAX:
            return
        for part, each in old.items():
            if each != dates.get(part) and part != Part.ABSENT:
                name, version = _name(key, part), OUTDATED if each.needs_acl_load else each.version
                found = [*overwritten.get(name, {}).items(), (" ".join(each.fingerprints), version)]
                overwritten[name] = dict(found[:1] + found[-_OVERWRITTEN_MAX:])

    def _note_saved_users(self) -> None:
        """Outdates the loaded parts of unshared users that a save has replaced."""
        self._saved_users = {key: dict(found) for key, found in self._stated.items() if key[0] == Kind.USER}
        for key, saved in self._saved_users.items():
            dates = self._file.loaded.get(key, {})
            for part, each in dates.items():
                if each.version == 0 and each.fingerprints != saved.get(part):
                    dates[part] = Dated(each.fingerprints)

    def _as_saved(self, key: Key, value: bytes | None) -> Fingerprints | None:
        """Returns what a save writes. It adds no line for a deleted user, or for a directive's default."""
        needs_line = key[0] == Kind.USER or self._file.written.get(key, {}).get(Part.VALUE)
        if value is None or not (needs_line or value != directive_values(ServerOptions()).get(key)):
            return None
        return fingerprints(key, value) if key[0] == Kind.USER or self._is_in_files(key) else {}

    def _load_saved(self, key: Key, value: bytes | None, stated: Fingerprints | None) -> bool:
        shared = shared_parts(self._content, key)
        if stated is None:
            edited: Fingerprints = {} if key == REQUIREPASS else {Part.ABSENT: []}
        else:
            found = fingerprints(key, value).items()
            edited = {part: items for part, items in found if stated.get(part) == items != shared.get(part)}
        if edited:
            old = self._file.written.get(key, {}).items()
            dates = {part: each for part, each in old if part in (stated or ())}
            dates |= {part: Dated(items, version_of(self._content, key)) for part, items in edited.items()}
            self._load(key, dates)
        return bool(edited)
