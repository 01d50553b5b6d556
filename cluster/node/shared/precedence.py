"""Decides between a shared value and the node's own, which comes from its files, flags or environment.

The later one wins. To recognize an edit, the node keeps a fingerprint of each own value in a private file.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from hashlib import sha256
from typing import Final, NamedTuple

from starling.cluster.core.shared.content import Content, Key, Kind
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Files, World
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    directive_value,
    label,
    password_rule,
    shared_entries,
    shared_entry,
    user_value,
    user_values,
    with_credentials,
)
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import DIRECTIVES, ServerOptions


class Edited(NamedTuple):
    """An own value is newer than this `version` of the shared entry.

    A node that joins later cannot be sure of that, so its value does not win until all members have it.
    """

    version: int = 0
    is_certain: bool = False


_UNEDITED: Final = Edited()


def replaced_key(key: Key) -> Key:
    """Returns the key under which the author of a shared value stores the fingerprint of its own."""
    return Kind.INTERNAL, b"replaced %d %b" % key


def _version(content: Content, key: Key) -> int:
    """`requirepass` competes with the passwords of the default user, however those were set."""
    entry = shared_entry(content, DEFAULT_USER if key == REQUIREPASS else key)
    return 0 if entry is None else entry.version


def _disagrees(content: Content, key: Key, value: bytes) -> bool:
    if not _version(content, key):
        return False
    if key == REQUIREPASS:
        # During a rotation, a node that restarts with the new password must still accept the old one.
        return password_rule(value) not in credentials(content.get(*DEFAULT_USER).value)
    return value != content.get(*key).value


def _edited_now(content: Content, key: Key, value: bytes, *, is_certain: bool = True) -> Edited:
    """No file brings a deleted user back."""
    is_deleted = key[0] == Kind.USER and content.get(*key).value is None
    if is_deleted or not _disagrees(content, key, value):
        return _UNEDITED
    return Edited(_version(content, key), is_certain)


def _fingerprint(key: Key, values: Mapping[Key, bytes]) -> str:
    value = values[key]
    if key == DEFAULT_USER:  # A new requirepass is no edit of the default user's permissions.
        implied = password_rule(values[REQUIREPASS])
        value = with_credentials(value, [rule for rule in credentials(value) if rule != implied])
    return sha256(b"%d %b %b" % (*key, value)).hexdigest()[:24]


def directive_values(options: ServerOptions) -> dict[Key, bytes]:
    names = (name for name, option in DIRECTIVES.items() if option.shared)
    return {(Kind.DIRECTIVE, name.encode()): directive_value(options, name) for name in names}


class Precedence:
    """`own` has the node's own values, defaults included. `fingerprints` covers only the explicit ones."""

    def __init__(self, files: Files, log: Log, options: ServerOptions, content: Content) -> None:
        self._files = files
        self._log = log
        self._path = f"{options.cluster_config_file}.own"
        self.own = directive_values(options)
        self.fingerprints: dict[Key, str] = {}
        self.outdated_aof: int | None = None
        """The sequence number of the AOF's base file when the AOF was last seen switched off."""
        self._known: dict[str, Edited] = {}
        self._stored: dict[str, Edited] | None = None
        self._saved = b""
        self.is_saving = False
        self._labels: list[str] = []
        try:
            self._read()
        except (OSError, ValueError, TypeError, KeyError, AttributeError) as error:
            log("warning", f"Ignoring {self._path}, so the shared values override all edits: {error}")
        self.has_history = self._stored is not None
        for key, value in self.own.items():
            name = key[1].decode()
            # An empty password is a template's placeholder, and must not open a protected cluster.
            if (name in options.given or options.is_external(name)) and (
                value or not DIRECTIVES[name].secret
            ):
                self._add(content, key)

    def _read(self) -> None:
        if data := self._files.read(self._path):
            stored = json.loads(data)
            self.outdated_aof = stored["outdated-aof"]
            self._stored = {name: Edited(*fields[:2]) for name, fields in stored["values"].items()}
            self._saved, self._labels = data, list(stored["names"])

    @property
    def has_file(self) -> bool:
        """The file exists only while the cluster has shared state."""
        return bool(self._saved)

    def remove_file(self) -> None:
        if self._saved and not self.is_saving:
            with suppress(OSError):
                self._files.remove(self._path)
                self._saved = b""

    def save(self, world: World, done: Callable[[Exception | None], None]) -> None:
        """Writes the file in the background and calls `done`, unless it is up to date or being written."""
        stored = {"outdated-aof": self.outdated_aof, "names": self._labels, "values": self._known}
        data = json.dumps(stored).encode()

        def written(error: Exception | None) -> None:
            self.is_saving = False
            if error is None:
                self._saved = data
            done(error)

        if data != self._saved and not self.is_saving:
            world.in_background(lambda: self._files.write_atomically(self._path, data, private=True), written)
            self.is_saving = True

    def _add(self, content: Content, key: Key) -> None:
        fingerprint = self.fingerprints[key] = _fingerprint(key, self.own)
        edited = _UNEDITED if self._stored is None else self._stored.get(fingerprint)
        edited = edited or _edited_now(content, key, self.own[key])
        self._known[fingerprint] = edited if edited.version == _version(content, key) else _UNEDITED

    def take_users(self, content: Content, users: Users) -> None:
        """Takes the node's own users, at startup and after ACL LOAD."""
        if DEFAULT_USER in self.own:
            self._stored = dict(self._known)
        for key in [key for key in self.own if key[0] == Kind.USER]:
            del self.own[key]
            self._known.pop(self.fingerprints.pop(key, ""), None)
        values = user_values(users)
        self.own |= values
        unchanged = user_value(Users().default) or b""
        implied = with_credentials(unchanged, [password_rule(self.own[REQUIREPASS])])
        for key, value in values.items():
            if key != DEFAULT_USER or value not in (unchanged, implied):
                self._add(content, key)
        self._log_removed(content)

    def _log_removed(self, content: Content) -> None:
        before, self._labels = self._labels, [*map(label, self.fingerprints)]
        shared = {label(key) for key, entry in shared_entries(content).items() if entry.value is not None}
        for name in sorted(shared.intersection(before).difference(self._labels)):
            self._log(
                "warning", f"The {name} was removed from this node's configuration, but is still shared."
            )

    def caught_up(self, content: Content) -> None:
        """On a node without a history, finds the values that differ from those that the shared ones replaced.
        That is how an edit shows where nodes keep no disk.
        """
        if self.has_history:
            return
        self.has_history = True
        for key, fingerprint in self.fingerprints.items():
            if content.get(*replaced_key(key)).value != fingerprint.encode():
                self._known[fingerprint] = _edited_now(content, key, self.own[key], is_certain=False)

    def will_write(self, content: Content, values: Mapping[Key, bytes]) -> None:
        """Records values that the node writes to its own files. Only local changes among them are edits."""
        for key, value in values.items():
            if value != self.own.get(key) or key == DEFAULT_USER:
                self._known[_fingerprint(key, values)] = _edited_now(content, key, value)

    def _edited(self, content: Content, key: Key) -> Edited:
        edited = self._known.get(self.fingerprints.get(key, ""), _UNEDITED)
        return edited if edited.version == _version(content, key) else _UNEDITED

    def edits(self, content: Content) -> dict[Key, int]:
        """Returns the own values that should replace the shared ones, with the versions of those."""
        return {key: version for key in self.fingerprints if (version := self._edited(content, key).version)}

    def wanted(self, content: Content, key: Key) -> bytes | None:
        """Returns the value that the node should use, or None for a user that should not exist."""
        entry = shared_entry(content, key)
        value = self.own.get(key) if entry is None or self._edited(content, key).is_certain else entry.value
        if key == DEFAULT_USER and value and self._edited(content, REQUIREPASS).is_certain:
            return with_credentials(value, [password_rule(self.own[REQUIREPASS])])
        return value

    def conflicts(self, content: Content) -> Iterator[tuple[Key, bool]]:
        """Yields each explicit own value that differs from the shared one, and whether it wins."""
        for key in self.fingerprints:
            if _disagrees(content, key, self.own[key]):
                yield key, self._edited(content, key).is_certain
