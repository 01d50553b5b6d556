"""Restricts clients while the node may have missed a shared change, such as the deletion of their user.

Catching up normally takes a few round trips, so requests just wait. Without a majority it never ends. The
node then lets administrators log in as the users that it last knew, so that they can repair the cluster.
Health probes may log in too, and so may everyone while the node loads its data. None of these logins can
reach data until the node has caught up.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.session.acl.member import MEMBER
from starling.cluster.session.acl.user import User
from starling.cluster.session.acl.users import DEFAULT
from starling.cluster.session.session import Kind, Session
from starling.cluster.session.waiters import Waiter
from starling.cluster.spec.command import CommandSpec
from starling.cluster.spec.errors import LOADING
from starling.protocol.resp.types import LATER, ErrorReply, Reply

JOIN_WAIT_MS: Final = 500
"""How long a blank node holds requests after its start, in case its seeds already have a cluster."""
ADMIN_WAIT_MS: Final = 1000
CLIENT_WAIT_MS: Final = 5000

_HARMLESS: Final = frozenset(
    ("ping", "info", "quit", "reset", "hello", "select", "client", "cluster", "command", "dbsize")
)
"""These commands never wait, except for their admin subcommands."""
_FOR_REPAIRS: Final = ("cluster|", "shutdown", "script|kill", "function|kill")
_FOR_KNOWN_ADMINS: Final = ("config|", "acl|", "client|", "save", "bgsave", "bgrewriteaof")
"""These commands run only if the node has a stored copy of the shared users. Neither this list nor
_FOR_REPAIRS has a command that reveals data.
"""
_FOR_PROBES: Final = (
    *("ping", "info", "role", "quit", "reset", "hello", "select", "command"),
    *("client|setname", "client|setinfo", "client|id", "client|info", "client|getname"),
    *("client|capa", "client|maint_notifications", "client|no-touch"),
    *("cluster|info", "cluster|myid", "cluster|nodes", "cluster|slots", "cluster|shards"),
)
"""The only commands that a non-administrator can run while its password may have been retired."""
_ADMIN_COMMANDS: Final = ("cluster|failover", "cluster|autopilot")


def _login(spec: CommandSpec, argv: list[bytes]) -> tuple[bytes | None, bytes]:
    """Returns the user that the request logs in as, if any, and the password."""
    if spec.name == "auth":
        return argv[1] if len(argv) > 2 else DEFAULT, argv[-1]
    if spec.name == "hello":
        # As in HELLO itself, the last AUTH counts, and a client name is not an option.
        found: tuple[bytes | None, bytes] = None, b""
        args = iter(argv[2:])
        for option in args:
            value = next(args, b"")
            if option.lower() == b"auth":
                found = value, next(args, b"")
        return found
    return None, b""


def _is_probe(user: User) -> bool:
    """Whether the user may run INFO, or has a list of commands that includes PING."""
    return any(
        each.permits("info") or (each.permits("ping") and not each.by_default) for each in user.selectors
    )


class ClientAdmission:
    def __init__(self, world: World, server: Server, core: Core, precedence: Precedence) -> None:
        self._precedence = precedence
        self._world = world
        self._server = server
        self._core = core
        self._since_ms = self._started_ms = world.now_ms()
        self._trusted_id = 0
        """The highest ID of the clients that connected while the node was up to date."""
        self._logins: dict[int, dict[bytes, bytes]] = {}
        """By client ID and user, the passwords that were accepted since then."""

    def begin(self) -> None:
        if not self._server.lacks_shared_state:
            self._server.lacks_shared_state, self._since_ms = True, self._world.now_ms()
            had_state = self._core.members.others and self._core.shared.content.version
            self._trusted_id = max(self._server.sessions, default=0) if had_state else 0

    def restart_wait(self) -> None:
        """Called while the node cannot ask the others yet."""
        self._since_ms = self._world.now_ms()

    def end(self) -> None:
        if self._server.lacks_shared_state:
            self._server.lacks_shared_state = False
            self._logins.clear()
            self._server.runner.retry_soon()

    def log_out(self, names: Collection[str]) -> None:
        """Ends the logins that were made with outdated passwords of these users, or without one."""
        if not self._server.lacks_shared_state:
            return
        if DEFAULT.decode() in names:  # Its passwords have admitted members while this node had no secrets.
            names = (*names, MEMBER.decode())
        for session in list(self._server.sessions.values()):
            if session.user in names and session.origin.stream is None and not self._is_still_valid(session):
                self._server.authenticate_as_default(session)
                if session.kind is not Kind.NORMAL or session.monitors or isinstance(session.waiting, Waiter):
                    self._server.runner.close_client(session)

    def _is_still_valid(self, session: Session) -> bool:
        name = session.user.encode(errors="surrogateescape")
        password = self._logins.get(session.id, {}).get(name)
        if password is None:
            return session.id <= self._trusted_id
        return self._server.users.log_in(name, password) is not None

    def _is_provisional(self, session: Session) -> bool:
        name = session.user.encode(errors="surrogateescape")
        is_client = session.id in self._logins and session.kind is Kind.NORMAL and name != MEMBER
        return is_client and self.knows_of_shared_state() and not self._is_admin(name)

    def check(self, session: Session, spec: CommandSpec, argv: list[bytes]) -> Reply:
        login, password = _login(spec, argv)
        user = None if login is None else self._server.users.log_in(login, password)
        # A password that this node does not know may be a new one, so its client is asked to retry.
        may_log_in = user is not None and (self._server.loading or _is_probe(user))
        reply = self._decide(session, spec, argv, login, may_log_in=may_log_in)
        if reply is None and user is not None:
            sessions = self._server.sessions
            if len(self._logins) > 2 * len(sessions):
                self._logins = {key: each for key, each in self._logins.items() if key in sessions}
            self._logins.setdefault(session.id, {})[user.name] = password
        return reply

    def _decide(
        self, session: Session, spec: CommandSpec, argv: list[bytes], login: bytes | None, *, may_log_in: bool
    ) -> Reply:
        core = self._core
        is_barred = login is None and spec.name not in _FOR_PROBES and self._is_provisional(session)
        if login == MEMBER or (login is None and not is_barred and self._never_waits(session, spec)):
            return None
        if not core.members.others and not core.shared.content.version:
            # Tools that start a cluster log in to each node before they start the next.
            is_early = self._world.now_ms() - self._started_ms < JOIN_WAIT_MS
            return LATER if is_early and login != DEFAULT else None
        is_loading, waited_ms = self._server.loading, self._world.now_ms() - self._since_ms
        is_repair = self._is_repair(session, spec, argv) if login is None else self._is_admin(login)
        is_repair = may_log_in or (is_repair and not is_barred)
        is_sharing = self.knows_of_shared_state()
        is_admin = is_repair or (not is_sharing and "admin" in spec.categories)
        wait_ms = CLIENT_WAIT_MS if core.is_ok and not is_admin else ADMIN_WAIT_MS
        if core.members.others and not is_loading and waited_ms < wait_ms:
            return LATER
        if is_repair or not is_sharing:
            return None
        code = "MASTERDOWN" if session.origin.is_standalone else "CLUSTERDOWN"
        text = f"{code} This node may lack shared changes, and waits for {core.shared.waits_for}"
        return ErrorReply((LOADING if is_loading else text).encode())

    def knows_of_shared_state(self) -> bool:
        """Whether there is any sign that the cluster shares something, even if this node has no copy."""
        shared, recorded = self._core.shared, self._core.management.saved.record.shared
        signs = (shared.content, shared.store.staged, shared.catch_up.needed, recorded)
        return self._precedence.file.exists or any(each is not None and each.version for each in signs)

    def _never_waits(self, session: Session, spec: CommandSpec) -> bool:
        if session.origin.is_sentinel:
            needs_user = spec.name in ("sentinel|failover", "client|list", "client|kill")
            return not (needs_user or self._server.options.sentinel_require_auth)
        if session.kind in (Kind.REPLICA, Kind.MIGRATION) or spec.name in ("replconf", "role"):
            return True
        if session.restricted_user is self._server.users.member.user:
            return True
        return spec.name.partition("|")[0] in _HARMLESS and "admin" not in spec.categories

    def _is_repair(self, session: Session, spec: CommandSpec, argv: list[bytes]) -> bool:
        if spec.name == "cluster|shared":
            return argv[2].upper() in (b"STATUS", b"LIST", b"FILES")
        if session.origin.is_standalone:
            return False
        if spec.name == "psync":
            # PSYNC reveals no data while this restarted primary compares its data with its replicas'. That
            # comparison must end before this node can become the coordinator.
            return self._core.local_copy.is_comparing_data
        if session.origin.is_sentinel or spec.name.startswith(_FOR_REPAIRS):
            return True
        return spec.name.startswith(_FOR_KNOWN_ADMINS) and bool(self._core.shared.content.version)

    def _is_admin(self, name: bytes) -> bool:
        user = self._server.users.get(name)
        selectors = user.selectors if user is not None else ()
        return any(selector.permits(command) for selector in selectors for command in _ADMIN_COMMANDS)
