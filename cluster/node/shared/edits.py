"""Finds out which parts of a node's configuration were written after the shared values that they rival.

The node reads its files whenever the shared state changes, so what it finds new in them later is later. That
needs no clock. Where it could not watch, as with flags, a value is later unless the cluster has replaced it.

A modification time would not do: it covers a whole file, and clocks differ.

A directive is one *part*. A user has three: `on` or `off`, its passwords, and its permissions. `requirepass`
rivals the passwords of `default`. The *date* of a part is the version of the shared entry that it was written
after. It wins while the entry has that version.

A node reads its files before it applies a shared change, around `CONFIG REWRITE` and `ACL SAVE`, and when it
shuts down. It waits up to 250 ms for that, or 2 s after a save. If it cannot read a save back, it dates the
local changes that it wrote. What it finds is only dated, and applies at the next start or `ACL LOAD`.

A shared change outdates the parts that it alters or names. On a node that has missed versions, it outdates
all parts. The first change of a user starts from its author's definition, so it also outdates a loaded part
if the node's files have the author's by then, or if a command has replaced it on that node or on the author.
If that command was saved and the line edited afterwards, the edit stays.
Of `requirepass` and the `default` line, it outdates the one that the other overrides.

Sharing the passwords of that line does not make them newer: an edit of `requirepass` stays if it was written
after the node had loaded them.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping, Sequence
from typing import Final

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.config.sources import ConfigSources, Configuration
from starling.cluster.node.shared.history import (
    NO_PASSWORDS,
    former,
    is_listed,
    untouched_parts,
    was_adopted_from,
    was_replaced_whole,
)
from starling.cluster.node.shared.own_file import OUTDATED, Dated, OwnFile
from starling.cluster.node.shared.own_values import (
    Fingerprints,
    Part,
    directive_values,
    fingerprint,
    fingerprints,
    rival,
    stated_directives,
    stated_users,
    whole_fingerprint,
)
from starling.cluster.node.world import Wait, World
from starling.cluster.server.shared.entries import DEFAULT_USER, REQUIREPASS, shared_entry
from starling.cluster.session.acl.users import UserError
from starling.cluster.spec.options import ServerOptions

_CHECK_INTERVAL_MS: Final = 20
_OVERWRITTEN_MAX: Final = 16
_OVERWRITTEN_PARTS_MAX: Final = 10_000
_OFF: Final = [fingerprint(Part.ENABLED, b"off")]
_NOPASS: Final = [fingerprint(Part.PASSWORDS, b"nopass")]
_READ_WAIT_MS: Final = 250
"""A disk that hangs must not stop the event loop."""
_READ_BACK_WAIT_MS: Final = 1000
"""A save has just blocked on the same disk, and reading it back shows which lines it has overwritten."""


def version_of(content: Content, key: Key) -> int:
    """Returns the version of the shared entry that an own value rivals, or 0."""
    entry = shared_entry(content, rival(key))
    return 0 if entry is None else entry.version


def _name(key: Key, part: Part) -> str:
    return f"{key[0]} {key[1].hex()} {part}"


def _shared(content: Content, key: Key) -> Fingerprints:
    entry = shared_entry(content, rival(key))
    return {} if entry is None else fingerprints(rival(key), entry.value)


def _has_passwords(dates: Mapping[Part, Dated]) -> bool:
    return Part.PASSWORDS in dates and dates[Part.PASSWORDS].fingerprints != _NOPASS


class EditTracker:
    """Keeps the dates in `file` true. `configuration` is what the files had when they were last readable."""

    def __init__(self, world: World, file: OwnFile, sources: ConfigSources | None, content: Content) -> None:
        self._world = world
        self._file = file
        self._sources = sources
        self._content = content
        self.has_history = file.exists
        self.configuration: Configuration | None = None
        self._stated: dict[Key, Fingerprints] = {}
        self._saved_users: dict[Key, Fingerprints] = {}
        """What the node has saved since it last loaded its users, unless an edit has undone that."""
        self._wait: Wait | None = None
        """Waits for the read that is in progress."""
        self._checked_ms: int | None = None

    def _date(self, key: Key, part: Part, items: list[str], last: Dated | None, *, is_seen: bool) -> Dated:
        """Dates a part that follows `last`. It `is_seen` if it is known to be later than the shared value."""
        if last is not None and last.fingerprints == items:
            return last
        version, shared = version_of(self._content, key), _shared(self._content, key)
        kept = set(items).intersection(last.fingerprints if last else ())
        overwritten = self._file.overwritten.pop(_name(key, part), {})
        if " ".join(items) in overwritten:
            self._saved_users.get(key, {}).pop(part, None)
        line = self._loaded_line() if key == REQUIREPASS and self._file.was_readable else ()
        if items == shared.get(part) or not version:
            return Dated(items, version, replaces=() if version else line)
        if overwritten.get(" ".join(items), version) != version:
            # Config management may have undone a save. Not even ACL LOAD lets that restore a login.
            adds_login = part != Part.VALUE and items != _OFF and not set(items) <= set(shared.get(part, ()))
            is_loadable = is_seen and key[0] == Kind.USER and not adds_login
            return Dated(items, version, needs_acl_load=True) if is_loadable else Dated(items)
        if last is not None and last.version == version and last.is_certain:
            # The configuration had the last word. Of a user, only its own change can be rolled back.
            kept = set(last.retired)
            is_seen |= rival(key)[0] != Kind.USER or set(items) <= {*last.replaces, *shared.get(part, ())}
        replaced = set() if is_seen else set(former(self._content, rival(key)))
        retired = (kept | replaced).intersection(items).difference(shared.get(part, ()))
        is_old = retired.issuperset(items) or replaced.issuperset(set(items) - kept or items)
        is_old &= bool(items) or (NO_PASSWORDS in replaced and not last)
        if is_old or (Part.ABSENT in shared and not is_seen):
            return Dated(items, is_certain=is_seen)
        return Dated(items, version, retired=sorted(retired), replaces=line or shared.get(part, ()))

    def _loaded_line(self) -> Sequence[str]:
        """Returns the passwords of the default user's loaded line, unless the shared ones are later."""
        dates, version = self._file.loaded.get(DEFAULT_USER, {}), version_of(self._content, DEFAULT_USER)
        if not _has_passwords(dates) or version not in (0, (line := dates[Part.PASSWORDS]).version):
            return ()
        return [each for each in line.fingerprints if each not in line.retired]

    def _requirepass_after(self, new: Fingerprints) -> list[Dated]:
        """Returns the edits of requirepass that were written while the loaded line had these passwords."""
        shared = _shared(self._content, REQUIREPASS).get(Part.PASSWORDS, ())
        return [
            each
            for dates in (self._file.loaded, self._file.written)
            for each in dates.get(REQUIREPASS, {}).values()
            if [] != each.replaces == new.get(Part.PASSWORDS) and each.fingerprints[0] not in shared
        ]

    def _note_line(self, old: Mapping[Part, Dated], new: Fingerprints) -> None:
        """A line that goes back to the passwords which requirepass has replaced is the later one again."""
        if old.get(Part.PASSWORDS, Dated([])).fingerprints != new.get(Part.PASSWORDS):
            earlier = self._requirepass_after(new)
            for dates in (self._file.loaded.get(REQUIREPASS, {}), self._file.written.get(REQUIREPASS, {})):
                dates |= {part: each._replace(replaces=()) for part, each in dates.items() if each in earlier}

    # At the start

    def start(self, kind: Kind, stated: Mapping[Key, Fingerprints], own: Mapping[Key, bytes]) -> list[Key]:
        """Dates the directives or the users that the node starts with. Returns those that were taken out."""
        file, missing = self._file, []
        for key in [key for key in {**file.loaded, **file.written} if key[0] == kind and key not in stated]:
            removal = file.written.pop(key, {}).get(Part.ABSENT)
            was_loaded = file.loaded.pop(key, None)
            if removal is not None and removal.is_certain and removal.version > 0:
                file.loaded[key], file.written[key] = {Part.ABSENT: removal}, {Part.ABSENT: removal}
            elif was_loaded and Part.ABSENT not in was_loaded:
                missing.append(key)
                removal = removal or Dated([], version_of(self._content, key), is_certain=False)
            if kind == Kind.USER and key != DEFAULT_USER and removal is not None and removal.version > 0:
                file.written[key] = {Part.ABSENT: removal}  # ACL LOAD deletes the user.
        are_files_old = self._are_files_old()
        for key, found in stated.items():
            dates = {part: self._date_at_start(key, part, items) for part, items in found.items()}
            if file.is_from_1_0:
                dates = self._migrated(key, dates, whole_fingerprint(key, own), are_files_old=are_files_old)
            file.loaded[key], file.written[key] = dates, dict(dates)
        if kind == Kind.USER:
            file.was_readable = self._sources is not None
            self._note_version()
        return missing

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
        # Even if an old template has brought it back, `off` restores no login.
        return self._date(key, part, items, written, is_seen=is_seen or items == _OFF)

    def _are_files_old(self) -> bool:
        """Release 1.0 did not watch its files, so their modification times are all that is known."""
        sources = self._sources
        if sources is None or not self._file.is_from_1_0:
            return False
        return sources.are_older_than(f"{sources.started.cluster_config_file}.shared")

    def _migrated(
        self, key: Key, dates: dict[Part, Dated], whole: str, *, are_files_old: bool
    ) -> dict[Part, Dated]:
        if (known := self._file.whole.get(whole)) is not None:
            return {
                part: Dated(each.fingerprints, known[0] or OUTDATED, known[1]) for part, each in dates.items()
            }
        # The first upgraded node lists its edit, which makes the others' shared file the newer one.
        are_files_old &= not is_listed(self._content, version_of(self._content, key))
        # Release 1.0 kept no list of retired passwords, and does not say which part of a user has changed.
        is_user = rival(key)[0] == Kind.USER
        if is_user or (are_files_old and self._is_in_files(key)):
            # Any save makes the shared file newer, so another member may know better of a directive.
            return {part: Dated(each.fingerprints, is_certain=is_user) for part, each in dates.items()}
        return dates

    def caught_up(self, own: Mapping[Key, bytes]) -> None:
        """Dates the values of a node with an empty disk, which has only the cluster's history to go by."""
        self.has_history, content = True, self._content
        for key, dates in self._file.loaded.items() if content.version else ():
            is_replaced = was_replaced_whole(content, key, whole_fingerprint(key, own))
            knows_passwords = former(content, rival(key)) or not version_of(content, key)
            for part, each in dates.items():
                dated = each
                if not is_replaced and (part != Part.PASSWORDS or knows_passwords):
                    dated = self._date(key, part, each.fingerprints, None, is_seen=False)
                dates[part] = dated._replace(is_certain=each.fingerprints == _shared(content, key).get(part))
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
                self._stated = {
                    **stated_directives(options),
                    **stated_users(options.user, acl_text, all_channels=self._file.all_channels),
                }
                self.configuration = found[0]
                self._see(self._stated)
            except UserError:
                is_readable = False
        self._file.was_readable = is_readable
        return is_readable

    def check_files(self, interval_ms: int) -> None:
        """Reads the files for a request that may come very often."""
        if self._checked_ms is None or self._world.now_ms() >= self._checked_ms + interval_ms:
            self.read_files()
            self._checked_ms = self._world.now_ms()

    def is_edited(self, key: Key) -> bool:
        """Whether the files have a later value than the shared one."""
        self.check_files(_CHECK_INTERVAL_MS)
        version, shared = version_of(self._content, key), _shared(self._content, key)
        dates = self._file.written.get(key, {}).items()
        return any(each.version == version and each.fingerprints != shared.get(part) for part, each in dates)

    def unloaded(self, key: Key) -> dict[Part, Dated]:
        """Returns the edits that the node has seen in its files, but not loaded."""
        version, loaded = version_of(self._content, key), self._file.loaded.get(key, {})
        written = self._file.written.get(key, {}).items()
        return {part: each for part, each in written if each.version == version and each != loaded.get(part)}

    def written_after(self, key: Key, adopted: Fingerprints) -> list[Dated]:
        """Returns the edits that are known to follow an edit which all members have loaded."""
        found, new = self.unloaded(key), adopted.get(Part.PASSWORDS, [])
        loaded = self._file.loaded.get(key, {}).get(Part.PASSWORDS, Dated([]))
        if new != _shared(self._content, key).get(Part.PASSWORDS) and set(new) - set(loaded.fingerprints):
            found.pop(Part.PASSWORDS, None)
        return [*found.values(), *(self._requirepass_after(adopted) if key == REQUIREPASS else ())]

    def overridden(self, key: Key, current: Fingerprints) -> set[Part]:
        """Returns the parts of an unshared user in which a command has replaced the configuration."""
        if version_of(self._content, key):
            return set()
        loaded = self._file.loaded
        found = loaded.get(key, {})
        # Whether requirepass stands in for `nopass` depends on where it comes from.
        if key == DEFAULT_USER and not _has_passwords(found) and current.get(Part.PASSWORDS) != _NOPASS:
            found = found | loaded.get(REQUIREPASS, {})
        changed = {part for part, each in found.items() if each.fingerprints != current.get(part)}
        # An edit of what a save wrote is later than the command, unless it brings back what that replaced.
        saved = self._saved_users.get(key, {})
        return changed - {
            part
            for part, edit in self.unloaded(key).items()
            if part in changed
            and part in saved
            and saved[part] == current.get(part) != edit.fingerprints
            and {*edit.fingerprints} & {*found[part].fingerprints} <= {*saved[part]}
        }

    def shadowed(self, key: Key, current: Fingerprints, new: Fingerprints) -> list[Dated]:
        """Returns the passwords in one source of the unshared default user that the other one overrides:
        on this node, or in the `new` shared user.
        """
        if rival(key) != DEFAULT_USER or version_of(self._content, key):
            return []
        found, line = [self._file.loaded.get(key, {})], self._file.written.get(DEFAULT_USER, {})
        has_line = (self.configuration is None or DEFAULT_USER in self._stated) and _has_passwords(line)
        lines = filter(_has_passwords, (line, self._file.loaded.get(DEFAULT_USER, {})))
        is_shared = any(each[Part.PASSWORDS].fingerprints == new.get(Part.PASSWORDS) for each in lines)
        saved = self._saved_users.get(DEFAULT_USER, {}).get(Part.PASSWORDS, _NOPASS)
        is_shared |= _NOPASS != saved == new.get(Part.PASSWORDS)
        if key == REQUIREPASS and has_line and is_shared:
            if self.unloaded(key).get(Part.PASSWORDS) not in self._requirepass_after(new):
                found.append(self._file.written.get(key, {}))
            current = new
        dates = (each[Part.PASSWORDS] for each in found if Part.PASSWORDS in each)
        return [each for each in dates if each.fingerprints != current.get(Part.PASSWORDS)]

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
        """Takes the users of ACL LOAD, for which a removed line is an edit too."""
        if DEFAULT_USER in stated:
            self.read_files()  # An earlier edit of requirepass must not seem to follow this line.
            self._note_line(self._file.loaded.get(DEFAULT_USER, {}), stated[DEFAULT_USER])
        file, self.configuration = self._file, None
        self._saved_users = {}
        self._see(stated)
        for key in [key for key in {**file.loaded, **file.written} if key[0] == Kind.USER]:
            dates = file.written.pop(key, {})
            file.loaded.pop(key, None)
            dates = {
                part: dates[part]._replace(needs_acl_load=False)
                for part in stated.get(key, [Part.ABSENT])
                if part in dates
            }
            if (removal := dates.pop(Part.ABSENT, None)) and removal.version == version_of(
                self._content, key
            ):
                dates[Part.ABSENT] = removal._replace(is_certain=True)
            if dates:
                file.loaded[key], file.written[key] = dates, dict(dates)

    def saved(self, kinds: Container[Kind], changed: Mapping[Key, bytes | None]) -> list[Key]:
        """Called when the node has written its files. Returns the `changed` values that are now edits."""
        if self._wait is not None:
            self._wait(_READ_BACK_WAIT_MS)
        written = self._file.written
        before = {key: dict(dates) for key, dates in written.items()}
        overwritten, self._file.overwritten = self._file.overwritten, {}
        is_readable, self._file.overwritten = self.read_files(_READ_BACK_WAIT_MS), overwritten
        if not is_readable:
            # The line of the default user has the password too, and requirepass is not always written.
            values = [each for each in changed.items() if each[0] != REQUIREPASS]
            return [key for key, value in values if self._load_saved(key, value, self._as_saved(key, value))]
        for key in list(written):
            dates = written[key] = written[key] if key in self._stated or key[0] not in kinds else {}
            old = before.get(key, {})
            dates |= {part: Dated(each.fingerprints) for part, each in dates.items() if each != old.get(part)}
            has_room = key in self._file.loaded or len(overwritten) < _OVERWRITTEN_PARTS_MAX
            for part, each in old.items() if has_room else ():
                if each != dates.get(part) and part != Part.ABSENT:
                    found = [
                        *overwritten.get(_name(key, part), {}).items(),
                        (" ".join(each.fingerprints), OUTDATED if each.needs_acl_load else each.version),
                    ]
                    overwritten[_name(key, part)] = dict(found[:1] + found[-_OVERWRITTEN_MAX:])
            if not dates:
                del written[key]
        if Kind.USER in kinds:
            self._note_saved_users()
            self._note_line(before.get(DEFAULT_USER, {}), self._stated.get(DEFAULT_USER, {}))
        return [key for key, value in changed.items() if self._load_saved(key, value, self._stated.get(key))]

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
        shared = _shared(self._content, key)
        if stated is None:
            edited: Fingerprints = {} if key == REQUIREPASS else {Part.ABSENT: []}
        else:
            found = fingerprints(key, value).items()
            edited = {part: items for part, items in found if stated.get(part) == items != shared.get(part)}
        if edited:
            old = self._file.written.get(key, {}).items()
            dates = self._file.written[key] = {part: each for part, each in old if part in (stated or ())}
            dates |= {part: Dated(items, version_of(self._content, key)) for part, items in edited.items()}
            self._file.loaded[key] = dict(dates)
        return bool(edited)

    def follow(
        self, content: Content, node_id: str, in_force: Callable[[Key], bytes | None], *, keeps_parts: bool
    ) -> None:
        """Outdates what a new version replaces. `in_force` returns the node's values before that version."""
        before = self._content
        if content is before:
            return
        keys = {key for key, _ in before.entries.items() ^ content.entries.items()}
        keys = {key for key in keys if key[0] in (Kind.DIRECTIVE, Kind.USER) and key != REQUIREPASS}
        if keys:
            self.read_files()
        # Users come first, or an edited line could keep a requirepass that a command has replaced.
        for key in sorted(keys | {REQUIREPASS} if DEFAULT_USER in keys else keys, reverse=True):
            if key in self._file.loaded or key in self._file.written:
                version, current = version_of(before, key), fingerprints(rival(key), in_force(rival(key)))
                old = _shared(before, key) or current
                is_own = was_adopted_from(content, key, version, node_id)
                exempt = self._later_edits(key, old, current, _shared(content, key)) if is_own else []
                untouched = untouched_parts(before, content, rival(key), old) if keeps_parts else set()
                untouched -= self.overridden(rival(key), current)
                self._outdate(
                    key, content, untouched, exempt, self.shadowed(key, current, _shared(content, key))
                )
        self._content = content
        self._note_version()

    def _later_edits(
        self, key: Key, old: Fingerprints, current: Fingerprints, new: Fingerprints
    ) -> list[Dated]:
        """Returns the edits that are not loaded yet, and those that have made `old` into `current`."""
        return self.written_after(key, new) + [
            each
            for part, each in self._file.loaded.get(key, {}).items()
            if [] != each.fingerprints == current.get(part) != old.get(part)
        ]

    def _outdate(
        self, key: Key, content: Content, untouched: set[Part], exempt: list[Dated], shadowed: list[Dated]
    ) -> None:
        old_version = version_of(self._content, key)
        version, new = version_of(content, key), _shared(content, key)
        written = self._file.written.get(key, {})
        if not old_version:
            # A first change also shares the edits that its author has loaded. They replace earlier ones.
            untouched -= {part for part, each in written.items() if each.fingerprints == new.get(part)}
        for dates in (self._file.loaded.get(key, {}), written):
            for part, each in dates.items():
                if each.version != old_version:
                    continue
                self._file.has_new_dates = True
                if part != Part.ABSENT and each.fingerprints == new.get(part):
                    dates[part] = Dated(each.fingerprints, version, replaces=each.replaces)
                elif each in exempt or (part in untouched and each not in shadowed):
                    dates[part] = each._replace(version=version)
                else:  # A member that has missed no version may know better.
                    dates[part] = Dated(each.fingerprints, is_certain=False)
