"""The interface through which commands reach the shared state. cluster/node/shared implements it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple, Protocol

from starling.cluster.core.data.shared_content import Entry, Key
from starling.cluster.server.shared.draft import Plan
from starling.cluster.session.acl.users import Users
from starling.cluster.session.session import Session
from starling.cluster.spec.command import CommandSpec
from starling.cluster.spec.options import ServerOptions
from starling.protocol.resp.types import Reply


class Difference(NamedTuple):
    """How a node differs from a shared entry. `state` is local, edited, failed, overridden or unstored."""

    key: Key
    state: str
    detail: str = ""


class Sharing(Protocol):
    def check_request(self, session: Session, spec: CommandSpec, argv: list[bytes]) -> Reply:
        """Returns None, LATER or an error, as a pre-execution check does."""

    def submit(self, session: Session, plan: Plan, done: Callable[[Reply], None]) -> None:
        """Makes a change on all members. `done` gets the plan's reply or an error, possibly at once."""

    def applied_entry(self, key: Key) -> Entry | None:
        """Returns the shared entry that this node's value is based on."""

    def differences(self) -> Iterator[Difference]: ...

    def has_stated(self, key: Key) -> bool:
        """Whether this node remembers a line for the entry, also from before a restart."""

    def keep_libraries(self, keys: Iterable[Key]) -> None:
        """Exempts libraries that a client has changed on this node from being matched to the shared ones."""

    def take_own_users(self, loaded: Users, text: str) -> Plan:
        """Takes the users of ACL LOAD as this node's own. Returns the plan that shares what was edited."""

    def reapply_users(self) -> None:
        """Lets the shared users replace those that were not edited, as a restart does."""

    def before_saving(self) -> ServerOptions:
        """Must precede a write of the node's files. Returns the directives, without shared passwords."""

    def after_saving(self, *, directives: bool, users: bool) -> None:
        """Records that of the values just written, only the local changes are edits."""
