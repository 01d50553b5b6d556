"""Copies directives, users and function libraries from a backup or another server into a cluster."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping

from starling.tools.lib.client.connection import Access, info
from starling.tools.lib.console.units import counted, first_few, show_bytes
from starling.tools.lib.errors import AdminError
from starling.tools.lib.settings.change import Changes
from starling.tools.lib.settings.state import DIRECTIVE, KINDS, LIBRARY, USER, Entries, read_settings
from starling.tools.lib.settings.values import (
    fingerprint,
    is_enabled,
    is_open,
    passwords,
    title,
    with_passwords,
)

_NOUNS = {DIRECTIVE: ("setting",), USER: ("user",), LIBRARY: ("function library", "function libraries")}
_NAMES_SHOWN = 10


def own_user(access: Access) -> tuple[str, str]:
    """Returns the kind and name of the user that the tool logs in as."""
    return USER, access.login[0] if access.login[1:] else "default"


def count_entries(keys: Iterable[tuple[str, str]]) -> str:
    """Returns a phrase such as "2 settings, 1 user"."""
    kinds = [kind for kind, _ in keys]
    return ", ".join(counted(kinds.count(kind), *_NOUNS[kind]) for kind in KINDS if kind in kinds)


def keeping_passwords(
    entries: Entries, held: Mapping[str, str], deleted: Container[str], replaced: Mapping[str, str]
) -> Entries:
    """Returns the entries with the passwords of the target's `held` users, and without the users that it has
    `deleted`. A user that is off stays off, since its password may have leaked.

    A rotation leaves the files alone, so a new cluster may have started with retired passwords. Those whose
    fingerprints are in `replaced` are not kept.
    """
    kept = {key: rules for key, rules in entries.items() if not (key[0] == USER and key[1] in deleted)}
    for name, current in held.items():
        if (rules := entries.get((USER, name))) and not is_open(current):
            older = replaced.get(name, "").split()
            retired = {each for each in passwords(current) - passwords(rules) if fingerprint(each) in older}
            if not retired or retired != passwords(current):
                rules = with_passwords(rules, passwords(current) - retired)
            elif "nopass" in passwords(rules):
                rules = with_passwords(rules, passwords(current))
            kept[USER, name] = rules if is_enabled(current) else re.sub(r"^on\b", "off", rules)
    return kept


def login_warnings(entries: Entries, held: Mapping[str, str], advice: str = "") -> Iterator[str]:
    """Says how the entries would change the logins of the target's `held` users. `advice` says how to keep
    their passwords.
    """
    effects: dict[str, list[str]] = defaultdict(list)
    for name, current in sorted(held.items()):
        rules = entries.get((USER, name), current)
        if name == "default" and is_open(rules):
            continue  # See _harm().
        if is_enabled(rules) != is_enabled(current):
            effect = "{} will be turned on" if is_enabled(rules) else "{} will no longer be able to log in"
            effects[effect].append(title(USER, name))
        if rules and passwords(rules) != passwords(current):
            if not is_open(current):
                is_added = set() < passwords(current) < passwords(rules)
                change = "supplemented" if is_added else "replaced"
                effects["the target's current passwords of {} will be " + change + advice].append(
                    title(USER, name)
                )
            elif is_enabled(rules):
                effects["{} will need a password"].append(title(USER, name))
    for effect, names in effects.items():
        yield "warning: " + effect.format(", ".join(names))


def copy_entries(
    changes: Changes, entries: Entries, access: Access, report: Callable[[str], None]
) -> list[tuple[str, str]]:
    """Applies the entries that cannot harm the target, and returns those. Raises AdminError if any fails.

    The tool's own user comes last, and only if all else has succeeded, so that the same login can try again.
    """
    own, copied = own_user(access), []
    failures: list[str] = []
    users = [key for key in entries if key[0] == USER and key not in (own, (USER, "default"))]
    shared = None
    # Before the password is set, protected mode would shut out the other members.
    for kind, name in sorted(
        entries, key=lambda key: (key == (DIRECTIVE, "protected-mode"), key == own, key)
    ):
        value = entries[kind, name]
        if (kind, name) == own and failures:
            break
        if value is not None and (harm := _harm(changes, kind, name, value)):
            report(f"warning: {title(kind, name)} is not copied: {harm}")
            continue
        try:
            if kind == USER and shared is None:  # Not earlier, since `reset` depends on acl-pubsub-default.
                shared = changes.share_together([command_for(*key, entries[key]) for key in users])
            if (command := command_for(kind, name, value)) not in (shared or ()):
                changes.apply(*command)
            copied.append((kind, name))
        except AdminError as error:
            failures.append(f"{title(kind, name)} ({error})")
            if getattr(error, "code", "") != "ERR":
                break
    changes.check_replica_login()
    changes.conclude(f"Copied {count_entries(copied)}" if copied else "")
    if failures:
        raise AdminError(f"could not copy {first_few(failures, _NAMES_SHOWN)}")
    return copied


def command_for(kind: str, name: str, value: str | None) -> tuple[str, ...]:
    if value is None:
        return ("FUNCTION", "DELETE", name) if kind == LIBRARY else ("ACL", "DELUSER", name)
    if kind == USER:
        root, *selectors = re.split(r" (?=\()", value)
        return "ACL", "SETUSER", name, "reset", *root.split(" "), *selectors
    return ("CONFIG", "SET", name, value) if kind == DIRECTIVE else ("FUNCTION", "LOAD", "REPLACE", value)


def _harm(changes: Changes, kind: str, name: str, value: str) -> str:
    """Says why a value that suited its origin would open the target, evict its keys or stop its writes."""
    if (kind, name) == (USER, "default") and is_open(value):
        held = read_settings(changes.client).values.get(USER, {}).get(name)
        return "" if is_open(held) else "it would remove the target's password"
    if kind != DIRECTIVE or name not in ("maxmemory", "cluster-write-acks", "min-replicas-to-write"):
        return ""
    servers, wanted = changes.servers, int(value) if value.isdecimal() else 0
    for fields in (info(each) for each in servers.clients if each.address in servers.owners):
        used, replicas = int(fields["used_memory"]), int(fields["connected_slaves"])
        if name == "maxmemory" and 0 < wanted < used:
            return f"it is {show_bytes(wanted)}, but a primary of the target uses {show_bytes(used)}"
        if name != "maxmemory" and replicas < wanted:
            return f"it is {wanted}, but a primary of the target has {counted(replicas, 'replica')}"
    return ""
