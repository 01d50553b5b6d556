"""CONFIG REWRITE and ACL SAVE, which never undo an edit that the node has not loaded.

Such an edit may revoke a password. A save goes ahead only if the files are as the node has loaded or last
saved them, or if commands have put each edit in force as well.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress

from starling.cluster.core.data.shared_content import Key
from starling.cluster.node.access.stored_changes import StoredChanges
from starling.cluster.node.config import file as config_file
from starling.cluster.node.config.acl_file import is_empty, read_text, would_lose_password
from starling.cluster.node.config.comparison import is_same
from starling.cluster.node.config.sources import ConfigSources
from starling.cluster.node.shared.own_values import parsed_users
from starling.cluster.node.world import Files
from starling.cluster.server.server import Server
from starling.cluster.server.shared.entries import label, user_value, user_values
from starling.cluster.server.shared.files import EditedError
from starling.cluster.session.acl.users import UserError, Users
from starling.cluster.spec.options import DIRECTIVES, ServerOptions

_Users = Mapping[Key, bytes]


def _edited_users(old: _Users, new: _Users, in_force: _Users) -> Iterator[str]:
    edited = {key for key, _ in old.items() ^ new.items()}
    return (label(key) for key in sorted(edited) if new.get(key) != in_force.get(key))


def _comments(acl_text: str) -> set[str]:
    return {line for line in map(str.strip, acl_text.split("\n")) if line.startswith("#")}


class ConfigSaver:
    """`acl_text` is the ACL file as the node has loaded it."""

    def __init__(
        self,
        files: Files,
        server: Server,
        stored: StoredChanges,
        sources: ConfigSources | None,
        acl_text: str,
    ) -> None:
        self._files, self._server, self._stored = files, server, stored
        self._sources = sources.for_another_reader() if sources and server.host.config_path else None
        self._acl_text = acl_text
        self._loaded: ServerOptions | None = None
        """The directives of the config file and its includes, when they were last loaded or saved."""
        self._note_config()

    def _note_config(self) -> None:
        if self._sources is not None:
            with suppress(OSError):
                self._loaded = self._sources.file_options()

    def users_loaded(self, text: str) -> None:
        self._acl_text = text
        self._stored.users_loaded(text)

    def save_users(self) -> None:
        """Raises OSError."""
        server, path = self._server, self._server.options.aclfile
        text = "".join(f"user {line}\n" for line in server.users.saved_lines())
        with suppress(FileNotFoundError):
            if (found := read_text(self._files, path)) != self._acl_text and not is_empty(found):
                old, new, in_force = (self._users((), each) for each in (self._acl_text, found, text))
                if new == in_force:
                    text = ""
                elif any(_edited_users(old, new, in_force)) or _comments(found) - _comments(self._acl_text):
                    raise EditedError(f"{path} has an edit that is not loaded. Run ACL LOAD, or undo it")
        edits: list[str] = []
        with suppress(OSError):
            edits += self._edits()
        if "requirepass" in edits:  # The saved line of the default user would override it.
            raise self._refusal("requirepass")
        self._stored.before_saving()
        if server.sharing is not None:
            server.sharing.before_saving()
        if text:
            self._files.write_atomically(path, text.encode(errors="surrogateescape"), private=False)
        self._acl_text = text or found
        self._stored.after_saving(self._acl_text)
        if server.sharing is not None:
            server.sharing.after_saving(directives=False, users=True)

    def rewrite_config(self, *, include_defaults: bool) -> str | None:
        """Returns an error message on failure."""
        server, path = self._server, self._server.host.config_path
        if not path:
            return "The server is running without a config file"
        # Users from an ACL file are saved by ACL SAVE instead.
        lines = () if server.options.aclfile else server.users.saved_lines()
        server.options.user = tuple(tuple(line.split(" ")) for line in lines)
        try:
            for name in self._edits():
                raise self._refusal(name)
        except OSError as error:
            # Sentinel, for one, ignores the reply.
            server.host.log("warning", f"CONFIG REWRITE failed: {error.strerror}")
            return f"Rewriting config file: {error.strerror}"
        options = server.options.snapshot() if server.sharing is None else server.sharing.before_saving()
        if would_lose_password(server.users, self._files, options):
            return "The ACL file lacks the new requirepass, and would override it. Run ACL SAVE first"
        if self._is_default_implied(options):
            options.user = tuple(line for line in options.user if line[0] != "default")
        self._stored.before_saving()
        if reason := config_file.rewrite(self._files, path, options, include_defaults=include_defaults):
            return reason
        self._note_config()
        self._stored.after_saving()
        if server.sharing is not None:
            server.sharing.after_saving(directives=True, users=not options.aclfile)
        return None

    def _is_default_implied(self, options: ServerOptions) -> bool:
        """Whether a `user default` line would add nothing, except that it overrides edits of requirepass."""
        implied = Users(all_channels=self._server.users.all_channels)
        implied.require_password(options.requirepass)
        has_line = self._loaded is None or any(line[0] == "default" for line in self._loaded.user)
        return not has_line and user_value(implied.default) == user_value(self._server.users.default)

    def _refusal(self, name: str) -> EditedError:
        return EditedError(
            f"{name} was edited in {self._server.host.config_path} or a file that it includes, and is not in "
            "force. Apply the edit with a command or a restart, or undo it"
        )

    def _edits(self) -> Iterator[str]:
        """Names the edits of the config files that are not in force. Raises OSError."""
        sources, loaded, live = self._sources, self._loaded, self._server.options
        if sources is None or loaded is None or self._files.size_bytes(self._server.host.config_path) is None:
            return
        now = sources.file_options()
        for name in DIRECTIVES:
            if name != "user" and not (is_same(name, now, loaded) or is_same(name, now, live)):
                yield name
        if now.user != loaded.user:
            yield from _edited_users(*(self._users(each.user, "") for each in (loaded, now, live)))

    def _users(self, directives: tuple[tuple[str, ...], ...], acl_text: str) -> _Users:
        try:
            return user_values(
                parsed_users(directives, acl_text, all_channels=self._server.users.all_channels)
            )
        except UserError:
            raise EditedError("the users in the files were edited, and are invalid") from None
