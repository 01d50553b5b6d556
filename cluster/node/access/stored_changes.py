"""Makes a command's change of a user, password or access rule outlast a restart of this node.

A change holds until the node's configuration is edited (merging.py), or a shared change replaces it. In a
self-managing cluster, most commands change the shared state instead, and never get here.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final

from starling.cluster.core.data.shared_content import EMPTY, Key, Kind
from starling.cluster.durability.owners import ACCESS_SUFFIX
from starling.cluster.node.access.change_file import ChangeFile, decode
from starling.cluster.node.access.merging import Change, base_of, merged, with_rules
from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config.comparison import Configured, evaluate
from starling.cluster.node.config.sources import ConfigSources, Configuration
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.own_state import version_of
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    directive_value,
    label,
    password_rule,
    user_value,
    with_credentials,
)
from starling.cluster.session.acl.rules import as_text
from starling.cluster.session.acl.users import DEFAULT, UserError
from starling.cluster.spec.options import ACCESS_DIRECTIVES

_READ_WAIT_MS: Final = 250
"""A disk that hangs must not stop the event loop."""
_WRITE_WAIT_MS: Final = 1000
_NAMES_LOGGED: Final = 10


def _differs(key: Key, change: Change) -> bool:
    """False for a record that only watches the configuration."""
    return bool(change.version) or change.base != base_of(key, change.value)


class StoredChanges:
    """The `LocalChanges` protocol documents the methods that commands call.

    `own` is the configuration that the node has started with. `may_write` says whether the name of the RDB
    file, after which a standalone node names its `.access` file, is not another server's.
    """

    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        own: Configuration,
        sources: ConfigSources | None,
        may_write: Callable[[], bool],
    ) -> None:
        """Raises StartError."""
        self._world, self._log, self._server, self._may_write = world, log, server, may_write
        self._sources = sources.for_another_reader() if sources is not None else None
        self._configuration = own
        """What the files had when they were last readable."""
        self._evaluated: tuple[Configuration, Configured] | None = None
        self._is_reading = False
        self._first = server.options.dir, self._name()
        self._has_data_files = False
        """It stays true when CONFIG SET turns the files off, because a restart may still load them."""
        self.snapshot_written()
        self._file = ChangeFile(world, log, self._load(), self._paths)

    # The file

    def _name(self) -> str:
        options = self._server.options
        return (
            options.cluster_config_file if options.cluster_enabled else options.dbfilename
        ) + ACCESS_SUFFIX

    def _paths(self) -> list[str]:
        """After CONFIG SET of `dir` or `dbfilename`, the next start may use either place."""
        options, (first_dir, first_name) = self._server.options, self._first
        self._has_data_files |= bool(options.cluster_enabled or options.appendonly or options.save)
        if not self._has_data_files:
            return []
        is_relative = options.dir != first_dir and not first_name.startswith("/")
        return [*dict.fromkeys((f"{first_dir}/{first_name}" if is_relative else first_name, self._name()))]

    def paths_with(self, suffix: str) -> list[str]:
        """Returns the paths for another file that the next start must find together with the data."""
        return [each.removesuffix(ACCESS_SUFFIX) + suffix for each in self._paths()]

    def _load(self) -> dict[Key, Change]:
        files, options, name = self._world.files, self._server.options, self._name()
        try:
            data = files.read(name) if self._paths() or files.size_bytes(options.dbfilename) else None
            if data is None and options.cluster_enabled:  # It may have been standalone, with the same keys.
                data = files.read(name := options.dbfilename + ACCESS_SUFFIX)
            return decode(data or b"")
        except (OSError, ValueError) as error:
            raise StartError(
                f"Can't load the users and passwords that commands have set, from {name}: "
                f"{error_text(error)}. To start with only those of the configuration, delete that file."
            ) from error

    def snapshot_written(self) -> None:
        """Keys that will come back at the next start must find their passwords, even with `save ""`."""
        if not self._paths():
            with suppress(OSError):
                exists = self._world.files.size_bytes(self._server.options.dbfilename) is not None
                self._has_data_files = exists and self._may_write()

    # Called by the node

    def start(self) -> None:
        """Applies the stored changes, after the configuration and the shared state."""
        server, changes = self._server, self._file.changes
        self.drop_replaced()
        self._take_edits()
        if self._seems_saved():
            self._watch_requirepass()
        for key, change in sorted(changes.items()):
            if not _differs(key, change):
                continue
            if key[0] == Kind.DIRECTIVE:
                server.options.change({as_text(key[1]): as_text(change.value or b"")})
            elif change.value is None:
                server.users.remove(key[1])
            elif error := server.users.define(key[1], change.value):
                self._log("warning", f"A stored rule of the {label(key)} is skipped: {error}")
            if key == REQUIREPASS:  # The default user has a change of its own, unless an edit has ended it.
                default = user_value(server.users.default) or b""
                server.users.require_password(server.options.requirepass)
                server.users.define(DEFAULT, default)
        if keys := sorted(self.values()):
            server.options_changed()
            names = ", ".join(map(label, keys[:_NAMES_LOGGED]))
            self._log("warning", f"{len(keys)} changes in {self._name()} override the configuration: {names}")
        self._file.wait(_WRITE_WAIT_MS)

    def tick(self) -> None:
        if self._file.is_used:
            self._file.tick()

    def flush(self) -> None:
        """Called after SAVE, and when the node stops."""
        self.snapshot_written()
        self._file.wait(_WRITE_WAIT_MS)

    def before_saving(self) -> None:
        """Must precede a write of the config or ACL file, which would look like an edit."""
        self._read_files()
        self._take_edits()

    def after_saving(self, acl_text: str | None = None) -> None:
        """Ends the changes that the files now have, so that an edit back to the old value counts."""
        self._note_files(acl_text)
        for key, change in [*self._file.changes.items()]:
            self._put(key, change.value)
        self._watch_requirepass()
        self._file.wait(_WRITE_WAIT_MS)

    # Called by commands and the shared state

    @property
    def is_lasting(self) -> bool:
        return bool(self._paths())

    def values(self) -> dict[Key, bytes | None]:
        return {key: self._in_force(key) for key, each in self._file.changes.items() if _differs(key, each)}

    def has(self, key: Key) -> bool:
        return key in self._file.changes

    def users_changed(self, names: Iterable[bytes], rules: Sequence[bytes] = ()) -> None:
        self._read_files()
        for name in names:
            self._change_user((Kind.USER, name), rules)

    def directives_changed(self, names: Iterable[str]) -> None:
        if keys := [(Kind.DIRECTIVE, name.encode()) for name in names if name in ACCESS_DIRECTIVES]:
            self._read_files()
        for key in keys:
            self._put(key, value := self._in_force(key))
            if key == REQUIREPASS:
                self._change_user(DEFAULT_USER, (b"resetpass", password_rule(value or b"")))

    def users_loaded(self, acl_text: str) -> None:
        self._note_files(acl_text)
        changes = self._file.changes
        default = changes.get(DEFAULT_USER)
        is_changed = any(_differs(key, changes[key]) for key in (DEFAULT_USER, REQUIREPASS) if key in changes)
        if is_changed or self._relies_on_requirepass():
            self._keep_default_passwords()
        elif REQUIREPASS in changes and (default is None or not self._is_line_unedited(default)):
            # The line is loaded after any edit of requirepass, and so is the later change.
            self._put(REQUIREPASS, self._configured(REQUIREPASS))
        for key in [key for key in changes if key[0] == Kind.USER]:
            # Without a record, the shared entry that a change has replaced would return.
            if changes[key].version:
                self._put(key, self._in_force(key))
            else:
                self._file.put(key, None)
        if default is not None or REQUIREPASS in changes:
            self._put(DEFAULT_USER, self._in_force(DEFAULT_USER))

    def _relies_on_requirepass(self) -> bool:
        """The requirepass in force may be older than that of the files, which a command has already set."""
        is_stated_elsewhere = self._version(DEFAULT_USER) or self._evaluation().has_default_line
        return bool(self._configured(REQUIREPASS)) and not is_stated_elsewhere

    def _keep_default_passwords(self) -> None:
        """Gives the default user the passwords that a restart would, so that ACL LOAD revives none. As in
        Redis, it still undoes commands that have only let more clients in.
        """
        self._take_edits()
        stated, change = credentials(self._configured(DEFAULT_USER)), self._file.changes.get(DEFAULT_USER)
        kept = stated if change is None else credentials(change.value)
        if kept == [b"nopass"] or set(stated) <= set(kept):
            kept = stated
        self._server.users.define(DEFAULT, with_credentials(self._in_force(DEFAULT_USER) or b"", kept))

    def drop_replaced(self) -> None:
        for key, change in [*self._file.changes.items()]:
            if self._version(key) not in (0, change.version):
                self._file.put(key, None)

    def when_stored(self, done: Callable[[str], None]) -> None:
        self._file.when_saved(done)

    # Changes

    def _change_user(self, key: Key, rules: Sequence[bytes]) -> None:
        """The files may have an edit that is not loaded yet, such as a revoked password. Storing the user in
        force would undo it, so the rules are applied to the user that a restart would have had.
        """
        if key == DEFAULT_USER:  # An edit of requirepass is older than this command.
            self._take_edits()
        value, configured = self._in_force(key), self._configured(key)
        if change := self._file.changes.get(key):
            at_restart = merged(key, change, configured)
        else:
            at_restart = None if self._version(key) else configured
        if value is not None and at_restart is not None:
            value = with_rules(key[1], at_restart, rules, all_channels=self._server.users.all_channels)
        self._put(key, value)
        if key == DEFAULT_USER:
            self._watch_requirepass()

    def _take_edits(self) -> None:
        changes = self._file.changes
        values = {key: self._merged(key, change) for key, change in changes.items()}
        if DEFAULT_USER in changes and REQUIREPASS in changes:
            configured, user = self._configured(REQUIREPASS) or b"", values[DEFAULT_USER] or b""
            is_edited = base_of(REQUIREPASS, configured) != changes[REQUIREPASS].base
            if self._is_line_unedited(changes[DEFAULT_USER]):
                applies = is_edited and bool(configured)
            else:  # Removing the line returns to requirepass, which a command may have replaced.
                applies = not self._evaluation().has_default_line
            rule = password_rule(values[REQUIREPASS] or b"")
            if applies and rule not in credentials(user):
                values[DEFAULT_USER] = with_credentials(user, [rule])
        for key, value in values.items():
            self._put(key, value)

    def _merged(self, key: Key, change: Change) -> bytes | None:
        is_unedited = change.base is None and self._is_implied(key)
        return change.value if is_unedited else merged(key, change, self._configured(key))

    def _is_implied(self, key: Key) -> bool:
        """Whether a directive has a value without being stated. A line with that value is then an edit."""
        options, name = self._configuration.options, as_text(key[1])
        if key[0] != Kind.DIRECTIVE or name in options.given or options.is_external(name):
            return False
        return bool(self._configured(key))

    def _is_line_unedited(self, default: Change) -> bool:
        return credentials(self._configured(DEFAULT_USER)) == credentials(default.base)

    def _seems_saved(self) -> bool:
        """Whether a `user default` line only repeats requirepass, as after a save by Redis or release 2.0."""
        options = self._configuration.options
        if not (options.aclfile or options.user):
            return False  # That spares most starts a second evaluation of the users.
        rule = password_rule(self._configured(REQUIREPASS) or b"")
        return credentials(self._configured(DEFAULT_USER)) == [rule]

    def _watch_requirepass(self) -> None:
        """A `user default` line overrides requirepass, and a save writes one unasked. So both are recorded
        even where they equal the files, and a later edit of requirepass still wins.
        """
        for key in (DEFAULT_USER, REQUIREPASS):
            if not (self.has(key) or self._version(key)):
                self._put(key, self._configured(key))

    def _put(self, key: Key, value: bytes | None) -> None:
        configured, version = self._configured(key), self._version(key)
        is_watched = key in (DEFAULT_USER, REQUIREPASS) and self._may_hide_requirepass()
        is_needed = version or value != configured or is_watched
        base = None if self._is_implied(key) else base_of(key, configured)
        self._file.put(key, Change(value, base, version) if is_needed else None)

    def _may_hide_requirepass(self) -> bool:
        is_external = self._configuration.options.is_external("requirepass")  # No save writes its hash.
        return self._evaluation().has_default_line and not is_external

    def _in_force(self, key: Key) -> bytes | None:
        if key[0] == Kind.USER:
            return user_value(self._server.users.get(key[1]))
        return directive_value(self._server.options, as_text(key[1]))

    def _version(self, key: Key) -> int:
        core = self._server.core
        return version_of(EMPTY if core is None else core.shared.content, key)

    # The configuration

    def _configured(self, key: Key) -> bytes | None:
        if key[0] == Kind.DIRECTIVE:
            return directive_value(self._configuration.options, as_text(key[1]))
        return self._evaluation().users.get(key)

    def _evaluation(self) -> Configured:
        self._take(self._configuration)
        assert self._evaluated is not None
        return self._evaluated[1]

    def _take(self, found: Configuration) -> None:
        """Raises UserError, and then keeps the last configuration."""
        if self._evaluated is None or self._evaluated[0] is not found:
            self._evaluated = found, evaluate(*found)
            self._configuration = found

    def _note_files(self, acl_text: str | None) -> None:
        if acl_text is not None:  # This much is known even if another file is unreadable.
            self._configuration = self._configuration._replace(acl_text=acl_text)
        self._read_files(_WRITE_WAIT_MS)

    def _read_files(self, wait_ms: int = _READ_WAIT_MS) -> None:
        sources = self._sources
        if sources is None or self._is_reading:
            return
        found: list[Configuration] = []

        def ended(_error: Exception | None) -> None:
            self._is_reading = False

        wait = self._world.in_background(lambda: found.append(sources.read()), ended)
        self._is_reading = True
        wait(wait_ms)
        with suppress(UserError, IndexError):
            self._take(found[0])
