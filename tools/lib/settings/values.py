"""Compares values that servers write in different ways, and formats them without their secrets."""

from __future__ import annotations

import re
from collections.abc import Hashable, Iterable, Mapping
from functools import cache, lru_cache
from hashlib import sha256
from importlib import import_module

from starling.cluster.spec.no_effect import NO_EFFECT
from starling.cluster.spec.options import DIRECTIVES
from starling.tools.lib.console.units import first_few
from starling.tools.lib.settings.durability import CACHE_SETTINGS
from starling.tools.lib.settings.state import DIRECTIVE, LIBRARY, USER, is_secret
lazy from starling.cluster.session.acl.rules import every_command

OTHER_DEFAULTS = {
    "repl-diskless-sync-delay": "5",
    "repl-backlog-size": "10485760",
    "hide-user-data-from-log": "yes",
    **dict.fromkeys(("lazyfree-lazy-eviction", "lazyfree-lazy-expire", "lazyfree-lazy-user-flush"), "yes"),
    **CACHE_SETTINGS,
}
"""The defaults of Redis or Valkey that are not ours."""
_IMPLIED_RULES = {"sanitize-payload", "resetchannels", "alldbs"}
"""The rules that only some servers list."""
_HASH = re.compile(r"(?<= )#[0-9a-f]{64}")
_NODES_SHOWN = 3


def are_equal(kind: str, name: str, values: Iterable[str | None], *, across_releases: bool = False) -> bool:
    """Whether the values mean the same. `across_releases` also accepts what the servers' versions explain."""
    distinct = set(values)
    texts = {each for each in distinct if each is not None}
    if len(distinct) < 2 or None in distinct or kind == LIBRARY:
        return len(distinct) < 2
    if kind == USER:
        users = set(map(_selectors, texts))
        return len(users) == 1 or len({_permissions(each, across_releases) for each in users}) == 1
    if name == "notify-keyspace-events":
        return len(set(map(frozenset, texts))) == 1
    return across_releases and (name in NO_EFFECT or texts == {default_of(name), OTHER_DEFAULTS.get(name)})


def accepts(rules: str | None, password: str) -> bool:
    """Whether a user with these rules can log in with the password."""
    return is_open(rules) or {"on", f"#{_digest(password)}"} <= set((rules or "").split(" "))


def is_open(rules: str | None) -> bool:
    """Whether a user with these rules needs no password."""
    return {"on", "nopass"} <= set((rules or "").split(" "))


def passwords(rules: str | None) -> set[str]:
    """Returns a user's password hashes, or its `nopass`."""
    return {each for each in (rules or "").split(" ") if each == "nopass" or each.startswith("#")}


def fingerprint(password: str) -> str:
    """Returns how CLUSTER SHARED LIST names one of the passwords() once it has been replaced."""
    return _digest(password)[:12]


def is_enabled(rules: str | None) -> bool:
    return "on" in (rules or "").split(" ")


def allowed_commands(rules: str) -> set[str]:
    """Returns the commands that any selector of a user allows."""
    return {name for _, each in _selectors(rules) for name in _allowed(each, only_redis_7_0=False)}


@lru_cache(maxsize=4096)
def is_admin(rules: str | None) -> bool:
    """Whether a user with these rules can log in and run ACL SETUSER."""
    if not (rules and is_enabled(rules) and passwords(rules)):
        return False
    return "acl|setuser" in allowed_commands(rules)


def with_passwords(rules: str, new: Iterable[str]) -> str:
    state, *rest = (each for each in rules.split(" ") if not passwords(each))
    return " ".join((state, *sorted(new), *rest))


def _digest(text: str) -> str:
    return sha256(text.encode(errors="surrogateescape")).hexdigest()


def default_of(directive: str) -> str:
    return DIRECTIVES[directive].show(DIRECTIVES[directive].default)


_Selectors = frozenset[tuple[frozenset[str], tuple[str, ...]]]


def _selectors(rules: str) -> _Selectors:
    """Splits each selector into the rules whose order does not matter, and its command rules."""
    found = set()
    for selector in rules.split(" ("):
        args = selector.removesuffix(")").split(" ")
        commands = tuple(each for each in args if each.startswith(("+", "-")))
        found.add((frozenset(args).difference(commands, _IMPLIED_RULES), commands))
    return frozenset(found)


def _permissions(selectors: _Selectors, only_redis_7_0: bool) -> Hashable:
    return frozenset((rest, _allowed(commands, only_redis_7_0)) for rest, commands in selectors)


@cache
def _allowed(rules: tuple[str, ...], only_redis_7_0: bool) -> frozenset[str]:
    """Evaluates command rules, because Redis 7.0 lists other rules than it was given."""
    import_module("starling.cluster.commands")  # It is slow to import, and seldom needed.
    labels = {
        spec.name: {"@all", spec.name, spec.name.partition("|")[0], *(f"@{each}" for each in spec.categories)}
        for spec in every_command()
        if not spec.subcommands and not (only_redis_7_0 and spec.since >= "7.1")
    }
    allowed: set[str] = set()
    for rule in rules:
        if names := {name for name, own in labels.items() if rule[1:] in own}:
            allowed = allowed | names if rule.startswith("+") else allowed - names
        else:
            allowed.add(rule)
    return frozenset(allowed)


def title(kind: str, name: str) -> str:
    return printable({USER: "user ", LIBRARY: "function library "}.get(kind, "") + name)


def printable(text: str) -> str:
    return text if text.isprintable() else repr(text.encode(errors="surrogateescape"))[2:-1]


def shown(kind: str, name: str, value: str | None, secrets: dict[str, int]) -> str:
    """Formats a value. Passwords and their hashes are numbered, and `secrets` collects the numbers for
    a whole output, so that different secrets never get the same label.
    """

    def hidden(secret: str) -> str:
        return f"<secret {secrets.setdefault(secret, len(secrets) + 1)}>"

    if value is None:
        return "missing"
    if kind == LIBRARY:
        return f"code {_digest(value)[:8]}"
    if kind == DIRECTIVE:
        return '""' if not value else hidden(value) if is_secret(name) else printable(value)
    rules = " ".join(each for each in value.split(" ") if each not in _IMPLIED_RULES)
    return printable(_HASH.sub(lambda match: hidden(match[0]), rules))


def describe(
    kind: str, name: str, by_node: Mapping[str, str | None], secrets: dict[str, int], *, in_full: bool = False
) -> str:
    """Lists each value with the nodes that have it, the rarest value first."""
    groups: dict[str, list[str]] = {}
    for node, value in by_node.items():
        text = shown(kind, name, value, secrets)
        groups.setdefault(f"`{text}`" if kind == USER and value else text, []).append(node)
    return "; ".join(
        f"{text} on {some_nodes(nodes, in_full=in_full)}"
        for text, nodes in sorted(groups.items(), key=lambda item: len(item[1]))
    )


def some_nodes(nodes: list[str], *, in_full: bool = False) -> str:
    return first_few(sorted(nodes), len(nodes) if in_full else _NODES_SHOWN)
