"""Reads the directives, users and function libraries of one node, and those that its cluster shares."""

from __future__ import annotations

from collections.abc import Hashable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple, TypeAlias

from starling.cluster.spec.options import BY_NAME, DIRECTIVES
from starling.tools.lib.client.connection import Client, ServerError, as_dict, show
from starling.tools.lib.errors import AdminError

DIRECTIVE, USER, LIBRARY = KINDS = "directive", "user", "library"
REPLACED = "replaced"
"""The kind of a backup's entries that list the fingerprints of a user's earlier passwords."""
NOT_STORED = "is not stored until the disks recover, so a restart of all nodes would undo it"
_REQUESTS = {
    DIRECTIVE: ("CONFIG", "GET", "*"),
    USER: ("ACL", "LIST"),
    LIBRARY: ("FUNCTION", "LIST", "WITHCODE"),
}
_FILES = ("CLUSTER", "SHARED", "FILES")
_SECRETS = frozenset(name for name, option in DIRECTIVES.items() if option.secret)

Entries: TypeAlias = dict[tuple[str, str], str | None]
"""Maps a kind and a name to a directive's value, a user's rules or a library's code. None is a deletion."""


class Deviation(NamedTuple):
    """A node's own value for a shared entry. `state` is local, edited, failed, overridden or unstored."""

    kind: str
    name: str
    state: str
    detail: str


class SharedStatus(NamedTuple):
    """The reply to CLUSTER SHARED STATUS. `unavailable` says why changes cannot be shared, or is empty."""

    version: int = 0
    is_current: bool = True
    unavailable: str = "it has no shared state"
    deviations: tuple[Deviation, ...] = ()


class FileEntry(NamedTuple):
    """A value of a node's configuration that is not in force. See docs/reference/shared-state.md."""

    kind: str
    name: str
    configured: str | None
    in_force: str | None
    source: str
    edited: int
    shared: int
    stored: int = 0


class FileStatus(NamedTuple):
    """The reply to CLUSTER SHARED FILES."""

    error: str
    config_file: str
    acl_file: str
    has_includes: int
    lists_users: int
    differences: tuple[FileEntry, ...]
    free_bytes: int | None = None
    """None if the node cannot measure it."""
    stores_access: int = 0

    def covers(self, kind: str) -> bool:
        """Whether the node has read a file that could define entries of this kind."""
        return not self.error and bool(self.config_file or (kind == USER and self.acl_file))


@dataclass
class NodeSettings:
    """What is in force on a node, by kind and name. A kind that could not be read is in `errors` instead."""

    node: str
    values: dict[str, dict[str, str]] = field(default_factory=dict)
    errors: dict[str, str] = field(default_factory=dict)
    shared: SharedStatus = field(default_factory=SharedStatus)
    files: FileStatus | None = None
    """None for Redis, and without the permissions."""

    @property
    def release(self) -> Hashable:
        """Tells servers apart by their directives, since several report the same version."""
        return self.hidden.union(self.values.get(DIRECTIVE, ()))

    @property
    def hidden(self) -> frozenset[str]:
        """The secrets that are set, but that Starling shows only to a user who may run CONFIG SET."""
        directives = self.values.get(DIRECTIVE, {})
        return _SECRETS.difference(directives) if "requirepass-file" in directives else frozenset()


def read_settings(client: Client, *, with_libraries: bool = False) -> NodeSettings:
    """Reads as much as the node and the user's permissions allow."""
    found = NodeSettings(show(client.address))
    kinds = KINDS if with_libraries else (DIRECTIVE, USER)
    try:
        with suppress(ServerError):
            found.shared = read_shared_status(client)
        if not found.shared.is_current:  # It would hold our requests for seconds.
            raise AdminError(f"{found.node} is waiting for the cluster's shared state")
        *replies, files = client.pipeline([*(_REQUESTS[kind] for kind in kinds), _FILES])
        found.files = None if isinstance(files, AdminError) else _parse_files(files)
    except AdminError as error:
        replies = [error] * len(kinds)
    for kind, reply in zip(kinds, replies, strict=True):
        if isinstance(reply, AdminError):
            found.errors[kind] = str(reply)
        else:
            found.values[kind] = parse_values(kind, reply)
    return found


def read_directives(client: Client) -> NodeSettings:
    """Like read_settings() for a standalone node, which would count a CLUSTER request as an error."""
    found = NodeSettings(show(client.address))
    try:
        found.values[DIRECTIVE] = parse_values(DIRECTIVE, client.call(*_REQUESTS[DIRECTIVE]))
    except ServerError as error:
        found.errors[DIRECTIVE] = str(error)
    return found


def read_files(client: Client) -> FileStatus | None:
    """Returns None for Redis, and without the permissions."""
    with suppress(AdminError):
        return _parse_files(client.call(*_FILES))
    return None


def _parse_files(reply: list[Any]) -> FileStatus:
    def named(pairs: list[Any], names: tuple[str, ...]) -> dict[str, Any]:
        found = {name.replace("-", "_"): value for name, value in _fields(pairs).items()}
        return {name: found[name] for name in names if name in found}

    status = named(reply, FileStatus._fields)
    status["differences"] = tuple(
        FileEntry(**named(each, FileEntry._fields)) for each in status["differences"]
    )
    return FileStatus(**status)


def parse_values(kind: str, reply: list[Any]) -> dict[str, str]:
    """Parses the reply to CONFIG GET, ACL LIST or FUNCTION LIST."""
    if kind == DIRECTIVE:
        return {canonical_name(name): value for name, value in _fields(reply).items()}
    if kind == USER:
        return {name: rules for _, name, rules in (_decoded(line).split(" ", 2) for line in reply)}
    return {each["library_name"]: each.get("library_code") or "" for each in map(_fields, reply)}


def canonical_name(directive: str) -> str:
    name = directive.lower()
    return BY_NAME[name].name if name in BY_NAME else name


def is_secret(directive: str) -> bool:
    """A directive of a module or of a later server is judged by its name."""
    if directive in BY_NAME:
        return BY_NAME[directive].secret
    return any(part in directive for part in ("pass", "auth", "secret"))


def read_shared_status(client: Client) -> SharedStatus:
    found = _fields(client.call("CLUSTER", "SHARED", "STATUS"))
    listed = map(_fields, found["differences"])
    deviations = tuple(Deviation(*(each[name] for name in Deviation._fields)) for each in listed)
    return SharedStatus(found["version"], bool(found["current"]), found["unavailable"], deviations)


def read_unstored(client: Client) -> list[str]:
    """Returns the shared directives that are only in the nodes' memory."""
    with suppress(AdminError):
        return [each.name for each in read_shared_status(client).deviations if each.state == "unstored"]
    return []


def read_shared(client: Client, *kind: str) -> Entries:
    """Returns the node's copy of the shared state, passwords included."""
    listed = map(_fields, client.call("CLUSTER", "SHARED", "LIST", *kind))
    return {(each["kind"], each["name"]): each["value"] for each in listed}


def read_replaced(client: Client) -> Entries:
    """Returns the REPLACED entry of each shared user that has had other passwords. Release 2.0 lists none."""
    listed = map(_fields, client.call("CLUSTER", "SHARED", "LIST", "USER"))
    return {(REPLACED, each["name"]): each["replaced"] for each in listed if each.get("replaced")}


def _fields(pairs: list[Any]) -> dict[str, Any]:
    return as_dict([*map(_decoded, pairs)])


def _decoded(value: Any) -> Any:
    return value.decode(errors="surrogateescape") if isinstance(value, bytes) else value
