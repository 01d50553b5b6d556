"""Gives a new node the users and passwords of a member, so that a failover to it locks out no client."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress

from starling.tools.lib.client.connection import Client, ServerError, show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.units import first_few
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import view
from starling.tools.lib.settings.copying import command_for
from starling.tools.lib.settings.state import (
    DIRECTIVE,
    USER,
    Entries,
    NodeSettings,
    read_settings,
    read_shared,
    read_shared_status,
)
from starling.tools.lib.settings.values import accepts, are_equal, is_open, title

_NAMES_SHOWN = 10
_WAIT_S = 30.0


def copy_access(member: Client, new_node: Client, report: Callable[[str], None]) -> None:
    """Changes a Starling node that has not joined yet, and which stores the changes. What the cluster shares
    is left out, since joining brings it. Raises AdminError if the node refuses a change.
    """
    theirs, ours = read_settings(member), read_settings(new_node)
    directives = ours.values.get(DIRECTIVE)
    if (directives and "requirepass-file" not in directives) or len(view(new_node)) > 1:
        return
    if error := theirs.errors.get(USER) or ours.errors.get(USER):
        report(
            f"[WARNING] {show(new_node.address)} may lack users of the cluster, which cannot be read: {error}"
        )
        return
    entries: Entries = dict(_passwords(theirs, ours))
    if (DIRECTIVE, "requirepass") in entries:  # That replaces the default user's other passwords.
        entries[USER, "default"] = theirs.values[USER]["default"]
    entries |= _users(theirs, ours)
    with suppress(ServerError):
        for key in read_shared(member, "USER") if theirs.shared.version else ():
            entries.pop(key, None)
            if key[1] == "default":
                entries.pop((DIRECTIVE, "requirepass"), None)
    closes = is_open(ours.values[USER].get("default")) and not is_open(theirs.values[USER].get("default"))
    _apply(new_node, entries, report, ends_logins=closes)


def override_shared(member: Client, new_node: Client, report: Callable[[str], None]) -> None:
    """Call this once the node has joined. A cluster whose autopilot was turned off still hands out the users
    and libraries that it had shared until then, even if they have changed since. Raises AdminError.
    """
    shared = read_settings(member).shared
    keys = [(each.kind, each.name) for each in shared.deviations if each.state == "edited"]
    if not (shared.unavailable and keys):
        return

    def missing() -> str:
        status = read_shared_status(new_node)
        return "" if status.is_current and status.version else "it has not arrived"

    wait_until("the new node to get the shared state", missing, _WAIT_S, report)
    theirs, ours = (read_settings(each, with_libraries=True).values for each in (member, new_node))
    entries = {
        (kind, name): theirs[kind].get(name)
        for kind, name in keys
        if kind != DIRECTIVE and kind in theirs and theirs[kind].get(name) != ours.get(kind, {}).get(name)
    }
    _apply(new_node, entries, report)


def _apply(
    new_node: Client, entries: Entries, report: Callable[[str], None], *, ends_logins: bool = False
) -> None:
    if not entries:
        return
    # The users of this connection come last, because their rules may take its permissions.
    own = new_node.text("ACL", "WHOAMI")
    keys = sorted(entries, key=lambda key: (key == (USER, own), key))
    requests = [command_for(*key, entries[key]) for key in keys]
    if ends_logins:  # They were made without the cluster's password.
        requests[-1:-1] = [("CLIENT", "KILL", "TYPE", kind) for kind in ("normal", "pubsub")]
    for request, reply in zip(requests, new_node.pipeline(requests), strict=True):
        if isinstance(reply, ServerError) and request[0] != "CLIENT":
            raise AdminError(f"{show(new_node.address)} refused {' '.join(request[:3])}: {reply.code}")
    names = [title(*key) + " (deleted)" * (entries[key] is None) for key in keys]
    report(f"{show(new_node.address)} now has the cluster's {first_few(names, _NAMES_SHOWN)}")


def _users(theirs: NodeSettings, ours: NodeSettings) -> Iterator[tuple[tuple[str, str], str | None]]:
    """An edit that the member has yet to load is newer than what it has in force, and the new node may have
    been started with it.
    """
    wanted, held = theirs.values[USER], ours.values[USER]
    differences = theirs.files.differences if theirs.files else ()
    edits = {
        "default" if each.name == "requirepass" and each.kind == DIRECTIVE else each.name: each
        for each in differences
        if each.edited and not each.stored and (each.kind == USER or each.name == "requirepass")
    }
    for name in wanted.keys() | held.keys():
        rules, current = wanted.get(name), held.get(name)
        if name in edits and (edits[name].configured is None or (current and not is_open(current))):
            continue
        if name == "default" and is_open(rules) and not is_open(current):
            continue
        if not are_equal(USER, name, (rules, current)):
            yield (USER, name), rules


def _passwords(theirs: NodeSettings, ours: NodeSettings) -> Iterator[tuple[tuple[str, str], str]]:
    """Yields the passwords with which the member logs in to others, unless the new node has valid ones."""
    users, wanted, held = theirs.values[USER], *(each.values.get(DIRECTIVE, {}) for each in (theirs, ours))

    def is_valid(directives: dict[str, str], name: str) -> bool:
        user = directives.get("masteruser") if name == "masterauth" else ""
        return bool(directives.get(name)) and accepts(users.get(user or "default"), directives[name])

    for name in ("requirepass", "masterauth"):
        if is_valid(wanted, name) and not is_valid(held, name) and name not in ours.hidden:
            if name == "masterauth" and wanted.get("masteruser") != held.get("masteruser"):
                yield (DIRECTIVE, "masteruser"), wanted.get("masteruser", "")
            if name == "masterauth" or not is_open(users.get("default")):
                yield (DIRECTIVE, name), wanted[name]
