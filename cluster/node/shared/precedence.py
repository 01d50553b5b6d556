"""Decides between a shared value and the node's own, which comes from its files, flags or environment.

The later one wins. edits.py finds out which that is.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import product

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.config.sources import ConfigSources
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.edits import EditTracker, version_of
from starling.cluster.node.shared.history import ADOPTED, record_former, replaced_key
from starling.cluster.node.shared.own_file import Dated, OwnFile
from starling.cluster.node.shared.own_values import (
    Part,
    directive_values,
    fingerprint,
    fingerprints,
    parts,
    rival,
    stated_directives,
    stated_users,
    user_of,
    whole_fingerprint,
)
from starling.cluster.node.world import World
from starling.cluster.server.shared.draft import Draft
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    label,
    password_rule,
    shared_entry,
    user_values,
    with_credentials,
)
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import ServerOptions


def _has_new_password(content: Content, rules: bytes | None) -> bool:
    """Whether these rules of the default user add a password, and so override requirepass, as in Redis."""
    return not {*credentials(rules)} <= {b"nopass", *credentials(content.get(*DEFAULT_USER).value)}


class Precedence:
    """`own` has the values that the node has loaded, defaults included."""

    def __init__(
        self, world: World, log: Log, options: ServerOptions, content: Content, sources: ConfigSources | None
    ) -> None:
        self._log = log
        self._options = options
        self.file = OwnFile(world, log, f"{options.cluster_config_file}.own")
        if not self.file.exists or self.file.is_from_1_0:
            self.file.all_channels = options.acl_pubsub_default == "allchannels"
        self.tracker = EditTracker(world, self.file, sources, content)
        self.own = directive_values(options)
        self._saved: dict[Key, str] = {}
        """The whole fingerprints of what the node has written to its files."""
        stated = stated_directives(options if sources is None else sources.started)
        self._log_missing(content, self.tracker.start(Kind.DIRECTIVE, stated, self.own))

    def take_users(self, content: Content, users: Users, acl_text: str) -> None:
        """Takes the node's own users, at startup and after ACL LOAD."""
        is_start, stated = (
            DEFAULT_USER not in self.own,
            stated_users(self._options.user, acl_text, all_channels=self.file.all_channels),
        )
        for key in [key for key in self.own if key[0] == Kind.USER]:
            del self.own[key]
        self.own |= user_values(users)
        if is_start:
            self._log_missing(content, self.tracker.start(Kind.USER, stated, self.own))
        else:
            self.tracker.load_users(stated)

    def _log_missing(self, content: Content, keys: list[Key]) -> None:
        for key in keys:
            if (entry := shared_entry(content, key)) is not None and entry.value is not None:
                text = f"The {label(key)} was removed from this node's configuration, but is still shared."
                self._log("warning", text)

    @property
    def has_file(self) -> bool:
        return self.file.exists

    def has_password(self) -> bool:
        self.tracker.read_files()
        written = (self.file.written.get(key, {}).get(Part.PASSWORDS) for key in (REQUIREPASS, DEFAULT_USER))
        nopass = [fingerprint(Part.PASSWORDS, b"nopass")]
        is_written = any(each is not None and each.fingerprints != nopass for each in written)
        return is_written or credentials(self.own[DEFAULT_USER]) != [b"nopass"]

    def save(self, content: Content, done: Callable[[Exception | None], None]) -> None:
        if self.file.has_new_dates and not self.file.is_saving:
            self._date_whole_values(content)
        self.file.save(done)

    def _date_whole_values(self, content: Content) -> None:
        edits = self.edits(content)
        self.file.whole = dict.fromkeys(self._saved.values(), (0, False)) | {
            whole_fingerprint(key, self.own): (version_of(content, key), True)
            if key in edits and self.wanted(content, key) == self.own.get(key)
            else (0, False)
            for key in self.file.loaded
        }

    def saved(self, kinds: list[Kind], changed: dict[Key, bytes | None], users: Users) -> None:
        """Called when the node has written its files. Its `changed` values become edits."""
        for key in self.tracker.saved(kinds, changed):
            if (value := changed[key]) is None:
                self.own.pop(key, None)
            else:
                self.own[key] = value
        found, self.file.has_new_dates = self.tracker.configuration, True
        values = directive_values(self._options if found is None else found.options) | user_values(users)
        self._saved = {key: each for key, each in self._saved.items() if key[0] not in kinds}
        self._saved |= {key: whole_fingerprint(key, values) for key in values if key[0] in kinds}

    def _later(self, content: Content, key: Key, *, only_certain: bool) -> dict[Part, Dated]:
        """Returns the loaded parts that were written after the shared value."""
        version, dates = version_of(content, key), self.file.loaded.get(key, {}).items()
        return {
            part: each
            for part, each in dates
            if each.version == version and not each.needs_acl_load and (each.is_certain or not only_certain)
        }

    def _merged(self, content: Content, key: Key, *, only_certain: bool) -> bytes | None:
        """Returns the shared value, with the later parts of the own one."""
        entry, own = shared_entry(content, key), self.own.get(key)
        later = self._later(content, key, only_certain=only_certain)
        if entry is not None and not later:
            return entry.value
        if entry is None or own is None or key[0] != Kind.USER:
            return own
        if entry.value is None and Part.PASSWORDS not in later:
            return None  # The deletion has retired the user's passwords.
        merged = parts(key, entry.value or own)
        for part, items in parts(key, own).items():
            if (
                entry.value
                and part in later
                and later[part][0] == [fingerprint(part, one) for one in merged[part]]
            ):
                continue  # The line agrees, whatever acl-pubsub-default has made of it.
            # An external password stands in for `nopass`, and is not part of that edit.
            if part in later and (
                (key, part) != (DEFAULT_USER, Part.PASSWORDS)
                or fingerprints(key, own)[part] == later[part][0]
            ):
                merged[part] = [each for each in items if fingerprint(part, each) not in later[part].retired]
        return user_of(merged)

    def _replaces_passwords(self, content: Content, rules: bytes | None, *, only_certain: bool) -> bool:
        """During a rotation, a node that restarts with the new requirepass must still accept the old one."""
        rule, shared = password_rule(self.own[REQUIREPASS]), content.get(*DEFAULT_USER).value
        is_later = Part.PASSWORDS in self._later(content, REQUIREPASS, only_certain=only_certain)
        return (
            bool(shared)
            and is_later
            and rule not in credentials(shared)
            and not _has_new_password(content, rules)
        )

    def wanted(self, content: Content, key: Key) -> bytes | None:
        """Returns the value that the node should use, or None for a user that should not exist."""
        value = self._merged(content, key, only_certain=True)
        if key == DEFAULT_USER and value and self._replaces_passwords(content, value, only_certain=True):
            return with_credentials(value, [password_rule(self.own[REQUIREPASS])])
        return value

    def edits(self, content: Content) -> dict[Key, bytes | None]:
        """Returns the values that should replace shared ones."""
        found: dict[Key, bytes | None] = {}
        for key in self.file.loaded:
            entry = shared_entry(content, key)
            if entry is not None and key != REQUIREPASS and entry.value != self.own.get(key):
                value = self._merged(content, key, only_certain=False)
                if value != entry.value:
                    found[key] = value
        if self._replaces_passwords(content, found.get(DEFAULT_USER), only_certain=False):
            found[REQUIREPASS] = self.own[REQUIREPASS]
        return found

    def has_new_requirepass(self, content: Content) -> bool:
        """Whether requirepass would be an edit without the user's line."""
        return self._replaces_passwords(content, None, only_certain=False)

    def undated(self, content: Content) -> Iterator[tuple[Key, bytes]]:
        """Yields the values that might be edits, if the node had been able to date their parts."""
        for key, dates in self.file.loaded.items():
            unsure = [part for part, each in dates.items() if not each.is_certain]
            if not unsure or (own := self.own.get(key)) is None or not version_of(content, key):
                continue
            if key == REQUIREPASS:
                line = self._merged(content, DEFAULT_USER, only_certain=False)
                if _has_new_password(content, line) and credentials(line) != [password_rule(own)]:
                    continue
            if key[0] != Kind.USER:
                yield key, own
                continue
            merged, stated = (
                parts(key, self._merged(content, key, only_certain=False) or own),
                parts(key, own),
            )
            for chosen in product(*((merged[part], stated[part]) for part in unsure)):
                yield key, user_of(merged | dict(zip(unsure, chosen, strict=True)))

    def loaded_users(self, content: Content, before: dict[Key, bytes]) -> dict[Key, bytes | None]:
        """Returns what ACL LOAD changes for the whole cluster, if this node had the users `before`.

        The other members do not load their files, so a node that began blank cannot wait for them to agree.
        """
        found = {}
        for key in {**before, **self.own, **self.file.loaded}:
            if key[0] == Kind.USER:
                entry, value = shared_entry(content, key), self._merged(content, key, only_certain=False)
                is_first_edit = entry is None and self._later(content, key, only_certain=False)
                if is_first_edit or value != (before.get(key) if entry is None else entry.value):
                    found[key] = value
        return found

    def conflicts(self, content: Content) -> Iterator[tuple[Key, bool]]:
        """Yields each stated own value that differs from the shared one, and whether any of it wins."""
        for key, dates in self.file.loaded.items():
            entry = shared_entry(content, rival(key))
            if entry is None or entry.value == self.own.get(key):
                continue
            if key != REQUIREPASS:
                wins = self._merged(content, key, only_certain=True) != entry.value
                own = self.own.get(key)
                if own and key == DEFAULT_USER and Part.PASSWORDS not in dates:
                    own = with_credentials(own, credentials(entry.value))
                if wins or (Part.ABSENT not in dates and own != entry.value):
                    yield key, wins
            elif Part.PASSWORDS in dates and password_rule(self.own[key]) not in credentials(entry.value):
                yield key, Part.PASSWORDS in self._later(content, key, only_certain=True)

    def record_replaced(self, draft: Draft, key: Key, in_force: bytes | None) -> None:
        """Adds to the history what the draft's value for `key` replaces."""
        content, new, own = draft.content, fingerprints(key, draft.written[key]), []
        for each in (key, REQUIREPASS) if key == DEFAULT_USER else (key,):
            is_stated = each in self.file.loaded and each in self.own
            whole = whole_fingerprint(each, self.own).encode() if is_stated else None
            if content.get(*replaced_key(each)).value != whole:
                draft.written[replaced_key(each)] = whole
            later = self.tracker.written_after(each, new) if ADOPTED in draft.written else []
            for dates in (self.file.written, self.file.loaded):
                own += [pair for pair in dates.get(each, {}).items() if pair[1] not in later]
            shadowed = self.tracker.shadowed(each, fingerprints(key, in_force), new)
            # A password that the edited line has too is the next one, not a replaced one.
            line = self.tracker.unloaded(DEFAULT_USER).get(Part.PASSWORDS, Dated([]))
            replaced = (one for one in shadowed if not {*one.fingerprints} <= {*line.fingerprints})
            own += [(Part.PASSWORDS, Dated(one.fingerprints)) for one in replaced]
        is_configured = key == DEFAULT_USER or (key in self.file.written and key in self.own)
        overridden = self.tracker.overridden(key, fingerprints(key, in_force))
        record_former(draft, key, in_force, own, overridden, is_stated=is_configured)
