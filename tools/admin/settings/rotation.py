"""The two steps of a password rotation. Each can be repeated, and neither closes a connection."""

from __future__ import annotations

from starling.cluster.session.acl.user import hash_of
from starling.tools.admin.client import AdminError, ServerError
from starling.tools.admin.settings.change import Changes
from starling.tools.admin.settings.state import DIRECTIVE, USER, NodeSettings, read_settings
from starling.tools.admin.settings.values import printable


class Rotation:
    """Gives a user a new password. Its methods raise AdminError."""

    def __init__(self, changes: Changes, user: str, password: str) -> None:
        self._changes, self._user, self._password = changes, user, password
        self._rule = "#" + hash_of(password.encode(errors="surrogateescape")).decode()
        if changes.unshared and changes.servers.lost:
            # That node would return with a password that the others no longer send or accept.
            raise AdminError(f"without shared state, all nodes must be up: {changes.servers.lost[0]}")
        self._nodes = [*map(read_settings, changes.servers.clients if changes.unshared else [changes.client])]

    def add(self) -> None:
        """Makes the password valid beside the user's others."""
        if any("nopass" in self._rules(node) for node in self._nodes):
            raise AdminError(
                f"the user {printable(self._user)} has no password, so setting one locks out its clients; "
                "if you want that, use `starling acl setuser`"
            )
        self._changes.apply("ACL", "SETUSER", self._user, self._rule)
        # Until its file has the new password, CONFIG SET would detach masterauth from that file.
        if not (self._changes.unshared and any(_directive(one, "masterauth-file") for one in self._nodes)):
            self._switch_replicas()

    def retire_others(self) -> None:
        """Makes it the only password. It must be valid already, so that a typing error locks no one out."""
        for node in self._nodes:
            if self._rule not in self._rules(node):
                raise AdminError(f"{node.node} does not have this password; add it first, without --retire")
        self._switch_replicas()
        if self._user == "default" and any(_directive(node, "requirepass") for node in self._nodes):
            self._changes.apply("CONFIG", "SET", "requirepass", self._password)
        self._changes.apply("ACL", "SETUSER", self._user, "resetpass", self._rule)

    def _rules(self, node: NodeSettings) -> list[str]:
        for kind in (USER, DIRECTIVE) if self._changes.unshared else (USER,):
            if kind in node.errors:
                raise AdminError(node.errors[kind])
        if self._user not in node.values[USER]:
            raise AdminError(f"{node.node} has no user {printable(self._user)}")
        return node.values[USER][self._user].split(" ")

    def _switch_replicas(self) -> None:
        """Members log in to each other with masterauth. With shared state, it is only their fallback."""
        users = {
            _directive(one, "masteruser") or "default" for one in self._nodes if _directive(one, "masterauth")
        }
        if self._user not in users:
            return
        if len(users) > 1:
            raise AdminError("masteruser differs between the nodes; make it the same first")
        try:
            self._changes.apply("CONFIG", "SET", "masterauth", self._password)
        except ServerError as error:
            if self._changes.unshared or error.code != "NOPERM":
                raise


def _directive(node: NodeSettings, name: str) -> str:
    return node.values.get(DIRECTIVE, {}).get(name, "")
