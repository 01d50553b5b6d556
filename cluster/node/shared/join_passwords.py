"""Chooses the passwords with which nodes join over an open cluster bus, and warns of such a bus."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.admission import CLIENT_WAIT_MS
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.server.server import Server
from starling.cluster.server.shared.entries import REQUIREPASS
from starling.cluster.session.acl.user import User, hash_of
from starling.cluster.spec.options import ServerOptions

_CHECK_INTERVAL_MS: Final = 1000
_OPEN_BUS: Final = (
    "WARNING: This node has a password, but its cluster bus has neither cluster-secret nor tls-cluster. Any "
    "host that reaches the bus port can forge messages, and so obtain the data and passwords. "
    "docs/security.md shows how to add cluster-secret without downtime."
)


def password_hashes(options: ServerOptions) -> list[bytes]:
    passwords = filter(None, (options.masterauth, options.requirepass))
    return [hash_of(each.encode(errors="surrogateescape")) for each in passwords]


def _may_run(user: User, *commands: str) -> bool:
    return user.enabled and any(each.permits(command) for each in user.selectors for command in commands)


class JoinPasswords:
    """The `Passwords` protocol documents the methods that the core calls.

    Create it before the shared users are applied, with the hashes of the `configured` directives. A node that
    must join again may have retired passwords in its copy of the shared state, and valid ones in its files.
    """

    def __init__(
        self, log: Log, server: Server, core: Core, precedence: Precedence, configured: Iterable[bytes]
    ) -> None:
        self._log = log
        self._server = server
        self._core = core
        self._precedence = precedence
        self._configured = [*configured, *self._privileged()]
        self._stale_since_ms: int | None = None
        self._has_warned = False

    @property
    def _is_bus_open(self) -> bool:
        return not (self._server.options.cluster_secret or self._server.options.tls_cluster)

    def _privileged(self) -> list[bytes]:
        """Returns the hashes of the users that can copy all data anyway, or else the next best."""
        users = self._server.users
        able = (user for user in (users.default, *users) if _may_run(user, "psync", "acl|setuser"))
        groups = (able, [users.default], (user for user in users if user.enabled))
        return next(
            filter(None, ([each for user in group for each in user.passwords] for group in groups)), []
        )

    def known(self) -> list[bytes]:
        hashes = (*password_hashes(self._server.options), *self._configured, *self._privileged())
        return list(dict.fromkeys(hashes))

    def accepted(self) -> list[bytes] | None:
        core, default = self._core, self._server.users.default
        if not self._is_bus_open or not (core.management.is_managed or core.shared.content.version):
            return []
        hashes = [] if default.is_open and _may_run(default, "acl|setuser") else self._privileged()
        if self._may_be_outdated(has_password=bool(hashes)):
            return None
        return hashes + self._next_password() if set(hashes).intersection(default.passwords) else hashes

    def _next_password(self) -> list[bytes]:
        """Returns the hash of a requirepass that this member's next restart would make valid.

        Nodes without disks return blank with it. If they were refused, a rolling restart would leave no copy.
        """
        tracker = self._precedence.tracker
        tracker.check_files(_CHECK_INTERVAL_MS)
        password = "" if tracker.configuration is None else tracker.configuration.options.requirepass
        is_edit = password and tracker.unloaded(REQUIREPASS)
        return [hash_of(password.encode(errors="surrogateescape"))] if is_edit else []

    def _may_be_outdated(self, *, has_password: bool) -> bool:
        """Whether this member may have missed a new password. Without a sign of that, it waits only as long
        as its clients do, so that nodes can still join a cluster that has lost its majority.
        """
        core, sharing = self._core, self._server.sharing
        if sharing is None or not (sharing.is_stale and core.management.cluster_id):
            self._stale_since_ms = None
            return False
        if self._stale_since_ms is None:
            self._stale_since_ms = core.now_ms
        has_sign = has_password if core.shared.content.version else self._precedence.has_file
        is_early = core.now_ms - self._stale_since_ms < CLIENT_WAIT_MS
        return is_early or has_sign or core.shared.catch_up.needed is not None

    def tick(self) -> None:
        if self._core.shared.is_current:
            self._stale_since_ms = None
        is_exposed = self._is_bus_open and not self._server.users.default.is_open
        if is_exposed and not self._has_warned:
            self._log("warning", _OPEN_BUS)
        self._has_warned = is_exposed
