"""Finds what a server's configuration forbids before a tool changes anything, and names the directive."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from starling.tools.lib.client.connection import Client, ServerError, UnreachableError, config, show
from starling.tools.lib.errors import AdminError

_ARGUMENT_COUNTS = {
    **dict.fromkeys(("CLIENT PAUSE", "CLUSTER IMPORT", "FUNCTION LIST", "PUBSUB NUMSUB", "REPLCONF"), 1),
    **dict.fromkeys(("CLUSTER MIGRATION", "CLUSTER SETSLOT", "CONFIG SET", "PSYNC", "REPLICAOF", "WAIT"), 2),
    **dict.fromkeys(("CLUSTER IMPORTAPPLY", "RESTORE", "SET"), 3),
}
"""With this many dashes as arguments, a command passes the arity check, which precedes the ACL check, and
then has no effect. Other commands are sent without arguments, which shows only whether they exist.
"""
_DISABLED = r"ERR (unknown (sub)?command|command .*not allowed)"
_ADVICE = {
    "ERR unknown command": "The command may be disabled by rename-command",
    "max number of clients": "Raise maxclients",
    "NOREPLICAS": "The primary needs more replicas for min-replicas-to-write or cluster-write-acks",
    "Not enough replicas have": "The primary needs more replicas for cluster-write-acks",
    "invalid bulk length": "Raise proto-max-bulk-len",
    "cannot be imported": "If the source has that name from rename-command, give it to the target too",
}
_LIMIT_BYTES_MIN = 1 << 20
_LARGE_TIMEOUT_S = 60.0
BULK_BYTES_DEFAULT = 512 << 20
_DEFAULT_BYTES = {"proto-max-bulk-len": BULK_BYTES_DEFAULT, "client-query-buffer-limit": 1 << 30}


class Denial(NamedTuple):
    """A command that a server will not run, because of the user's ACL or because it is disabled."""

    command: str
    by_acl: bool

    def __str__(self) -> str:
        cause = "NOPERM: the user's ACL" if self.by_acl else "disabled by rename-command or a hosted service"
        return f"does not allow {self.command} ({cause})"


class Limit(NamedTuple):
    size_bytes: int
    directive: str


def denials(client: Client, commands: Sequence[str]) -> list[Denial]:
    """Returns which of the commands the server will not run. Each must be one that needs arguments."""
    probes = [(*name.split(), *"-" * _ARGUMENT_COUNTS.get(name, 0)) for name in commands]
    return [
        Denial(name, reply.code == "NOPERM")
        for name, reply in zip(commands, client.pipeline(probes), strict=True)
        if isinstance(reply, ServerError) and re.match(f"{_DISABLED}|NOPERM .* to run ", reply.reply)
    ]


class DeniedError(AdminError):
    """A server will not run a command that the tool needs."""

    def __init__(self, client: Client, denial: Denial) -> None:
        super().__init__(f"{show(client.address)} {denial}")
        self.denial = denial


def require_commands(client: Client, commands: Sequence[str]) -> None:
    if denied := denials(client, commands):
        raise DeniedError(client, denied[0])


def request_limit(clients: Iterable[Client], names: Iterable[str] = tuple(_DEFAULT_BYTES)) -> Limit:
    """Returns the lowest limit on the size of an argument. A server without CONFIG counts as default."""
    return min(
        Limit(int(config(client, name) or _DEFAULT_BYTES[name]), name) for client in clients for name in names
    )


def require_size(client: Client, size_bytes: int) -> None:
    """Tries an argument of this size on a server whose limits request_limit() cannot read."""
    if size_bytes < _LIMIT_BYTES_MIN or config(client, "proto-max-bulk-len"):
        return
    try:
        client.pipeline([("PING", "-", bytes(size_bytes)), ("PING",)], timeout_s=_LARGE_TIMEOUT_S)
    except UnreachableError as error:
        names = " and ".join(_DEFAULT_BYTES)
        raise AdminError(
            f"{show(client.address)} did not take {size_bytes:,} bytes; check its {names}"
        ) from error


def reply_limit(clients: Iterable[Client]) -> Limit:
    """Returns the lowest hard limit on a client's unread replies."""
    name = "client-output-buffer-limit"
    found = (re.search(r"normal ([1-9]\d*)", config(client, name) or "") for client in clients)
    return Limit(min((int(match[1]) for match in found if match), default=1 << 62), name)


def with_directive(message: str) -> str:
    """Adds the directive to an error message that quotes a reply in which the server does not name it."""
    advice = next((advice for text, advice in _ADVICE.items() if text in message), None)
    # The arguments of an unknown MIGRATE or CONFIG may include a password.
    message = re.sub(r", with args beginning with: ('.*?' )*", "", message)
    return f"{message.rstrip('. ')}. {advice}" if advice else message
