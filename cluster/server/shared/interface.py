"""How commands reach the shared state (cluster/node/shared), and what a node stores for itself (access)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple, Protocol

from starling.cluster.core.data.shared_content import Key
from starling.cluster.server.shared.draft import Plan
from starling.cluster.session.acl.users import Users
from starling.cluster.session.session import Session
from starling.cluster.spec.command import CommandSpec
from starling.cluster.spec.options import ServerOptions
from starling.protocol.resp.types import Reply


class Difference(NamedTuple):
    """How a node differs from a shared entry. `state` is edited, failed or overridden, and for a directive
    also local or unstored.
    """

    key: Key
    state: str
    detail: str = ""


class Sharing(Protocol):
    def check_request(self, session: Session, spec: CommandSpec, argv: list[bytes]) -> Reply:
        """Returns None, LATER or an error, as a pre-execution check does."""

    def submit(self, session: Session, plan: Plan, done: Callable[[Reply], None]) -> None:
        """Makes a change on all members. `done` gets the plan's reply or an error, possibly at once."""

    def differences(self) -> Iterator[Difference]: ...

    def has_stated(self, key: Key) -> bool:
        """Whether this node remembers a line for the entry, also from before a restart."""

    def replaced_passwords(self, key: Key) -> list[str]:
        """Returns the start of the SHA-256 of each `#hash` that a change of a user has replaced."""

    def hold_libraries(self, session: Session, keys: Iterable[Key]) -> None:
        """Keeps the shared versions from replacing libraries that a client has just changed on this node."""

    def release_libraries(self, session: Session) -> None:
        """Ends that, once the client's change is shared or has failed to be."""

    def claim(self, key: Key) -> bool:
        """Whether a library's last change or a user's deletion has come through another node, and no client
        has repeated it here yet. A cluster client sends it to each node, and expects the same reply from all.
        """

    def take_own_users(self, loaded: Users, text: str) -> Plan:
        """Takes the users of ACL LOAD as this node's own. Returns the plan that shares what was edited."""

    def reapply_users(self) -> None:
        """Lets the shared users replace those that were not edited, as a restart does."""

    def before_saving(self) -> ServerOptions:
        """Must precede a write of the node's files. Returns the directives, without shared passwords."""

    def after_saving(self, *, directives: bool, users: bool) -> None:
        """Records that of the values just written, only the local changes are edits."""


class LocalChanges(Protocol):
    """The changes of users and of ACCESS_DIRECTIVES that commands have made on this node alone."""

    @property
    def is_lasting(self) -> bool:
        """False on a standalone node that writes no data files."""

    def has(self, key: Key) -> bool: ...

    def values(self) -> dict[Key, bytes | None]:
        """Returns the value in force for each change."""

    def users_changed(self, names: Iterable[bytes], rules: Sequence[bytes] = ()) -> None:
        """Records that a command has applied these rules to the users, or has deleted them."""

    def directives_changed(self, names: Iterable[str]) -> None: ...

    def drop_replaced(self) -> None:
        """Ends the changes whose entries the shared state has changed since."""

    def when_stored(self, done: Callable[[str], None]) -> None:
        """Calls `done`, possibly at once, with "" or with the reason why a restart may undo a change."""
