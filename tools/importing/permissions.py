"""Finds out which commands the source refuses, without sending it one that could change it."""

from __future__ import annotations

from collections.abc import Sequence

from starling.tools.admin.client import Client, ServerError
from starling.tools.admin.nodes.preflight import Denial, denials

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
