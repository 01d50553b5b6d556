"""Applies ACL rules such as "+@read" or "~key*" to a selector (one set of a user's permissions), and formats
a selector as rules for ACL LIST.

Source: https://redis.io/docs/latest/commands/acl-setuser/, with the error messages of redis-server 7.0.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from starling.cluster.session.acl.absent import NAME, may_be_absent
from starling.cluster.session.acl.selector import ANY, READ, WRITE, Selector
from starling.cluster.spec.command import COMMANDS, CommandSpec
from starling.protocol.value_types import BY_RDB_TYPE, declared_categories

CATEGORIES: Final = (
    *("keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog"),
    *("geo", "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection"),
    *("transaction", "scripting"),
)
"""Redis's own ACL categories, in the order in which ACL CAT lists them."""

SYNTAX: Final = "Syntax error"
UNKNOWN: Final = "Unknown command or category name in ACL"
NO_DATABASE_RULES: Final = "Starling cannot limit a user to some databases"
_AFTER_WILDCARD: Final = (
    "Adding a pattern after the * pattern (or the 'all{0}' flag) is not valid and does not have any effect. "
    "Try 'reset{0}' to start with an empty list of {1}"
)
_FIRST_ARG_OF_SUBCOMMAND: Final = "Allowing first-arg of a subcommand is not supported"
SPACES: Final = frozenset(b" \t\n\v\f\r\0")


class RuleError(Exception):
    """An ACL rule is invalid. The message gives the reason."""


class RuleSyntaxError(RuleError):
    """An ACL rule is malformed."""


class UnknownNameError(RuleError):
    """An ACL rule names a command or category that does not exist."""


def every_category() -> list[str]:
    own = [each.category for each in BY_RDB_TYPE.values()]  # Redis lists those of modules last.
    at = CATEGORIES.index("bitmap")
    return [*dict.fromkeys((*CATEGORIES[:at], *own, *CATEGORIES[at:], *declared_categories()))]


def every_command() -> Iterator[CommandSpec]:
    """Yields every command and subcommand."""
    for spec in COMMANDS.values():
        yield spec
        yield from spec.subcommands.values()


def find_command(name: bytes) -> CommandSpec | None:
    """Finds a command such as "get" or "config|get" by its original name, ignoring `rename-command`."""
    parent, bar, child = name.lower().partition(b"|")
    spec = COMMANDS.get(parent)
    return spec.subcommands.get(child) if spec is not None and bar else spec


def apply(selector: Selector, rule: bytes) -> None:
    """Applies one ACL rule to the selector, or raises RuleError and leaves it unchanged."""
    lowered = rule.lower()
    if lowered in (b"allcommands", b"+@all", b"nocommands", b"-@all"):
        selector.allow_all(lowered in (b"allcommands", b"+@all"))
    elif lowered in (b"allkeys", b"~*", b"resetkeys"):
        selector.clear_keys(allow_all=lowered != b"resetkeys")
    elif lowered in (b"allchannels", b"&*", b"resetchannels"):
        selector.all_channels = lowered != b"resetchannels"
        selector.channels.clear()
    elif lowered == b"resetdbs" or lowered.startswith(b"db="):
        raise RuleError(NO_DATABASE_RULES)
    elif lowered == b"alldbs":
        pass  # Valkey saves this rule for every user that is not limited to some databases.
    elif rule[:1] in (b"~", b"%"):
        _add_key(selector, rule)
    elif rule[:1] == b"&":
        _add_channel(selector, rule[1:])
    elif rule[:2] in (b"+@", b"-@"):
        _set_category(selector, lowered[2:].decode(errors="replace"), rule[:1] == b"+")
    elif rule[:1] in (b"+", b"-"):
        _set_command(selector, rule[1:], rule[:1] == b"+")
    else:
        raise RuleSyntaxError(SYNTAX)


def _add_key(selector: Selector, rule: bytes) -> None:
    if selector.all_keys:
        raise RuleError(_AFTER_WILDCARD.format("keys", "patterns"))
    letters, _, pattern = rule[1:].partition(b"~")
    if rule[:1] == b"~":
        access, pattern = ANY, rule[1:]
    else:
        names = letters.upper()
        access = (READ if b"R" in names else 0) | (WRITE if b"W" in names else 0)
        if not access or len(names) != access.bit_count():
            raise RuleSyntaxError(SYNTAX)
    if not SPACES.isdisjoint(pattern):
        raise RuleSyntaxError(SYNTAX)
    selector.add_key(pattern, access)


def _add_channel(selector: Selector, pattern: bytes) -> None:
    if selector.all_channels:
        raise RuleError(_AFTER_WILDCARD.format("channels", "channels"))
    if not SPACES.isdisjoint(pattern):
        raise RuleSyntaxError(SYNTAX)
    if pattern not in selector.channels:
        selector.channels.append(pattern)


def _set_category(selector: Selector, name: str, allowed: bool) -> None:
    if name not in every_category() and not may_be_absent(b"@" + name.encode()):
        raise UnknownNameError(UNKNOWN)
    for spec in every_command():
        if name in spec.categories:
            selector.allow(spec, allowed)
    selector.add_command_rule(b"@" + name.encode(), allowed)


def _set_command(selector: Selector, name: bytes, allowed: bool) -> None:
    if find_command(name) is None and may_be_absent(name):
        if NAME.fullmatch(name):
            selector.add_command_rule(name, allowed)
        return
    parent, bar, argument = name.rpartition(b"|")
    spec = find_command(parent if bar and allowed else name)
    if spec is None:
        raise UnknownNameError(UNKNOWN)
    if bar and allowed:
        if "|" in spec.name:
            raise RuleError(_FIRST_ARG_OF_SUBCOMMAND)
        if not argument:
            raise RuleSyntaxError(SYNTAX)
        if not spec.subcommands:
            allowed_args = selector.first_arguments.setdefault(spec.name, [])
            if argument.lower() not in map(bytes.lower, allowed_args):
                allowed_args.append(argument)
            selector.add_command_rule(name, allowed)
            return
        spec = find_command(name)
        if spec is None:
            raise UnknownNameError(UNKNOWN)
    selector.allow(spec, allowed)
    selector.add_command_rule(name, allowed)


def keys_text(selector: Selector) -> bytes:
    """Formats the selector's key patterns as rules, such as "~*" or "~a* %R~b*"."""
    if selector.all_keys:
        return b"~*"
    marks = {ANY: b"~", READ: b"%R~", WRITE: b"%W~"}
    return b" ".join(marks[access] + pattern for pattern, access in selector.keys.items())


def channels_text(selector: Selector) -> bytes:
    return b"&*" if selector.all_channels else b" ".join(b"&" + pattern for pattern in selector.channels)


def commands_text(selector: Selector) -> bytes:
    """Formats the selector's command rules, such as "-@all +@read -keys"."""
    rules = ((b"+" if allowed else b"-") + name for name, allowed in selector.command_rules.items())
    return b" ".join((b"+@all" if selector.by_default else b"-@all", *rules))


def as_text(arg: bytes) -> str:
    """Decodes bytes losslessly for use in config files and error messages."""
    return arg.decode(errors="surrogateescape")


def selector_text(selector: Selector) -> bytes:
    """Formats the selector as it appears in ACL LIST."""
    parts = [keys_text(selector)]
    if not selector.all_channels:
        parts.append(b"resetchannels")
    parts += [channels_text(selector), commands_text(selector)]
    return b" ".join(filter(None, parts))
