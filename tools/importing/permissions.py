"""Finds out which commands the source refuses, without sending it one that could change it."""

from __future__ import annotations

from collections.abc import Sequence

from starling.tools.lib.bulk.reading.snapshot import EXPORT_ADVICE
from starling.tools.lib.client.connection import Access, Address, Client, ServerError, show
from starling.tools.lib.console.advice import with_own_flags
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.preflight import Denial, denials

_ADMIN = ("@all", "@admin", "@slow", "@dangerous")
_CATEGORIES = {"CONFIG SET": _ADMIN, "REPLICAOF": _ADMIN, "CLIENT PAUSE": (*_ADMIN, "@connection")}
"""The commands of the switch, with their ACL categories. They are looked up, while all others are tried."""


def source_denials(client: Client, login: Sequence[str], commands: Sequence[str]) -> list[Denial]:
    """A command counts as allowed if the user may not look it up."""
    rules = _rules(client, login[0] if len(login) > 1 else "default")
    denied = []
    for name in commands:
        if name not in _CATEGORIES:
            denied += denials(client, [name])
        elif _is_disabled(client, name):
            denied.append(Denial(name, by_acl=False))
        elif rules and not any(_allows(selector, name) for selector in rules.split(" (")):
            denied.append(Denial(name, by_acl=True))
    return denied


def require_none_denied(denied: list[Denial], address: Address, access: Access, acl_rules: str) -> None:
    """Raises AdminError with the other ways to move the data if the source has refused commands."""
    if not denied:
        return
    source = with_own_flags(show(address), access.flags)
    way = f"run `starling backup {source} DIR` and `starling restore TARGET DIR`"
    if any(each.command == "PSYNC" or each == Denial("REPLCONF", by_acl=True) for each in denied):
        way = EXPORT_ADVICE
    acl = (
        f". Or, if you can change its ACL, grant `{acl_rules}`" if all(each.by_acl for each in denied) else ""
    )
    raise AdminError(
        f"the source {' and '.join(map(str, denied))}. "
        f"To move its data anyway, stop the application's writes, then {way}{acl}"
    )


def _is_disabled(client: Client, command: str) -> bool:
    if command == "CONFIG SET":  # A hosted service may list CONFIG, and still refuse it.
        return any(not each.by_acl for each in denials(client, ["CONFIG GET"]))
    return client.pipeline([("COMMAND", "INFO", command.partition(" ")[0])]) == [[None]]


def _rules(client: Client, user: str) -> str:
    """ACL DRYRUN would need a permission that an import does not ask for."""
    try:
        lines = [each.decode(errors="replace") for each in client.call("ACL", "LIST")]
    except ServerError:
        return ""
    return next((each for each in lines if each.startswith(f"user {user} ")), "")


def _allows(selector: str, command: str) -> bool:
    """The last rule that covers the command decides."""
    parts = command.lower().split()
    names = {parts[0], "|".join(parts), *_CATEGORIES[command]}
    signs = [rule[0] for rule in selector.removesuffix(")").split() if rule[0] in "+-" and rule[1:] in names]
    return signs[-1:] == ["+"]
