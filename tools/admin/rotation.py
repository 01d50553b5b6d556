"""The two steps of a password rotation. Each can be repeated, and neither closes a connection."""

from __future__ import annotations

from contextlib import suppress

from starling.cluster.session.acl.user import hash_of
from starling.tools.lib.client.connection import Client, ServerError, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.settings.change import Changes
from starling.tools.lib.settings.state import DIRECTIVE, USER, FileEntry, NodeSettings, read_settings
from starling.tools.lib.settings.values import allowed_commands, passwords, printable


class Rotation:
    """Gives a user a new password. Its methods raise AdminError."""

    def __init__(self, changes: Changes, user: str, password: str) -> None:
        self._changes, self._user, self._password = changes, user, password
        self._rule = "#" + hash_of(password.encode(errors="surrogateescape")).decode()
        self._addition = ">" + password  # With only its hash, the members could not admit a node that has it.
        if changes.unshared and changes.servers.lost:
            # That node would return with a password that the others no longer send or accept.
            raise AdminError(f"without shared state, all nodes must be up: {changes.servers.lost[0]}")
        self._nodes = [*map(read_settings, changes.servers.clients if changes.unshared else [changes.client])]
        self._clients = [changes.client]

    def add(self) -> None:
        """Makes the password valid beside the user's others."""
        if any("nopass" in self._rules(node) for node in self._nodes):
            raise AdminError(
                f"the user {printable(self._user)} has no password, so setting one locks out its clients; "
                "if you want that, use `starling acl setuser`"
            )
        self._changes.apply("ACL", "SETUSER", self._user, self._addition)
        # Until its file has the new password, CONFIG SET would detach masterauth from that file.
        if not self._has_masterauth_file:
            self._switch_replicas()

    def retire_others(self) -> None:
        """Makes it the only password. It must be valid already, so that a typing error locks no one out."""
        for node in self._nodes:
            if self._rule not in self._rules(node):
                raise AdminError(f"{node.node} does not have this password; add it first, without --retire")
        with suppress(AdminError):  # Connect now, since this step may retire the tool's own password.
            self._clients = self._changes.servers.clients
        self._switch_replicas()
        if self._sets_requirepass:
            self._changes.apply("CONFIG", "SET", "requirepass", self._password)
        self._changes.apply("ACL", "SETUSER", self._user, "resetpass", self._addition)

    def outdated_nodes(self) -> list[str]:
        """Returns the nodes whose files give the user another password, after retire_others()."""

        def is_outdated(entry: FileEntry) -> bool:
            if entry[:2] == (DIRECTIVE, "requirepass"):
                return self._user == "default" and bool(entry.configured)
            return entry[:2] == (USER, self._user) and "#configured" in passwords(entry.configured)

        return [show(each.address) for each in self._clients if any(map(is_outdated, _unapplied(each)))]

    @property
    def _sets_requirepass(self) -> bool:
        return self._user == "default" and any(_is_set(node, "requirepass") for node in self._nodes)

    @property
    def _has_masterauth_file(self) -> bool:
        return any(_directive(node, "masterauth-file") for node in self._nodes)

    def _rules(self, node: NodeSettings) -> list[str]:
        for kind in (USER, DIRECTIVE) if self._changes.unshared else (USER,):
            if kind in node.errors:
                raise AdminError(node.errors[kind])
        if self._user not in node.values[USER]:
            raise AdminError(f"{node.node} has no user {printable(self._user)}")
        return node.values[USER][self._user].split(" ")

    def _switch_replicas(self) -> None:
        """Members log in to each other with masterauth. With shared state, it is only their fallback."""
        users = {self._masteruser(node) for node in self._nodes if _is_set(node, "masterauth")}
        if self._user not in users:
            return
        if len(users) > 1:
            raise AdminError("masteruser differs between the nodes; make it the same first")
        try:
            if self._changes.unshared or self._sets_requirepass or not self._has_masterauth_file:
                self._changes.apply("CONFIG", "SET", "masterauth", self._password)
            else:
                self._follow_masterauth_files()
        except ServerError as error:
            if self._changes.unshared or error.code != "NOPERM":
                raise

    def _masteruser(self, node: NodeSettings) -> str:
        """If the name is hidden from us, it may be that of any user who can sync."""
        if "masteruser" in node.hidden:
            return self._user if "psync" in allowed_commands(node.values[USER][self._user]) else ""
        return _directive(node, "masteruser") or "default"

    def _follow_masterauth_files(self) -> None:
        """Updates the nodes whose file has changed. Sharing the password would store it in clear text."""
        command = "CONFIG", "SET", "masterauth", self._password
        for client in self._clients:
            for entry in _unapplied(client):
                if entry[:2] == (DIRECTIVE, "masterauth"):
                    (self._changes.apply if entry.shared else client.call)(*command)


def _unapplied(client: Client) -> list[FileEntry]:
    files = read_settings(client).files
    return [each for each in files.differences if each.source == "file"] if files else []


def _is_set(node: NodeSettings, secret: str) -> bool:
    return secret in node.hidden or bool(_directive(node, secret))


def _directive(node: NodeSettings, name: str) -> str:
    return node.values.get(DIRECTIVE, {}).get(name, "")
