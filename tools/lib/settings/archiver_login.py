"""Keeps users that are copied into an archived cluster from locking out its archiver.

The archiver's connections stay logged in, so it would fail only at the next failover or restart.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from starling.tools.lib.client.connection import Client, ServerError, info
from starling.tools.lib.errors import AdminError
from starling.tools.lib.settings.state import USER, Entries, read_settings
from starling.tools.lib.settings.values import (
    allowed_commands,
    is_enabled,
    is_open,
    passwords,
    title,
    with_passwords,
)

_COMMANDS = frozenset(
    (
        *("ping", "info", "psync", "replconf", "cluster|nodes", "cluster|shards", "config|get"),
        *("cluster|shared", "acl|list", "function|list"),
    )
)


def keeping_archiver(entries: Entries, node: Client, report: Callable[[str], None]) -> Entries:
    """Returns the entries, changed so that the archiver of the `node` can still log in and record.

    Raises AdminError if it logs in without a password, and its user would get one.
    """
    if not any(kind == USER for kind, _ in entries) or "archive_status" not in info(node, "replication"):
        return entries
    kept, held = dict(entries), read_settings(node).values.get(USER, {})
    connected = _connected_users(node, held)
    for name in sorted(connected or {"archiver" if "archiver" in held else "default"}):
        if (USER, name) not in entries or not is_enabled(held.get(name)):
            continue
        rules, current, user = entries[USER, name], held[name], title(USER, name)
        needed = allowed_commands(current) & _COMMANDS
        if not (rules and is_enabled(rules) and needed <= allowed_commands(rules)):
            report(f"warning: {user} is not copied: the target's archiver needs its permissions")
            del kept[USER, name]
        elif is_open(rules) or passwords(current) <= passwords(rules):
            continue
        elif not is_open(current):
            report(f"The target's {user} also keeps its current passwords, which the archiver needs.")
            kept[USER, name] = with_passwords(rules, passwords(rules) | passwords(current))
        elif connected:
            raise AdminError(
                f"--with-settings would lock out the target's archiver, which logs in as {user} without a "
                "password. Run the archiver as a user of its own first"
            )
    return kept


def _connected_users(node: Client, held: Mapping[str, str]) -> set[str]:
    """An archiver sends REPLCONF to every node, on a connection that is not a replica's."""
    try:
        lines = node.call("CLIENT", "LIST", "TYPE", "NORMAL").decode(errors="surrogateescape").splitlines()
    except ServerError:
        return set()
    clients = [dict(field.partition("=")[::2] for field in line.split(" ")) for line in lines]
    return {each["user"] for each in clients if each["cmd"] == "replconf"} & held.keys()
