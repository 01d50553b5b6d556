"""Divides the values of a node's configuration into the parts that can be edited separately.

An edit of a user's permissions must not bring back the old password or the `on` that its line still has.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from functools import lru_cache
from hashlib import sha256
from typing import Final, TypeAlias

from starling.cluster.core.data.shared_content import Key, Kind
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    directive_value,
    password_rule,
    user_values,
    with_credentials,
)
from starling.cluster.session.acl.users import Users
from starling.cluster.spec.options import DIRECTIVES, ServerOptions


class Part(StrEnum):
    VALUE = "v"
    """A directive's value, or a user's permissions."""
    ENABLED = "e"
    PASSWORDS = "p"
    ABSENT = "a"
    """The only part of something that was removed."""


Parts: TypeAlias = dict[Part, list[bytes]]
Fingerprints: TypeAlias = dict[Part, list[str]]


def rival(key: Key) -> Key:
    """Returns the shared entry that an own value competes with."""
    return DEFAULT_USER if key == REQUIREPASS else key


def parts(key: Key, value: bytes | None) -> Parts:
    if value is None:
        return {Part.ABSENT: []}
    if key == REQUIREPASS:
        return {Part.PASSWORDS: [password_rule(value)]}
    if key[0] != Kind.USER:
        return {Part.VALUE: [value]}
    passwords = credentials(value)
    enabled, *permissions = [rule for rule in value.split(b" ") if rule not in passwords]
    return {Part.ENABLED: [enabled], Part.PASSWORDS: passwords, Part.VALUE: [b" ".join(permissions)]}


def user_of(found: Parts) -> bytes:
    """Reverses parts() for a user."""
    return with_credentials(b" ".join(found[Part.ENABLED] + found[Part.VALUE]), found[Part.PASSWORDS])


def parts_set_by(rule: bytes) -> list[Part]:
    rule = rule.lower()
    if rule == b"reset":
        return [Part.ENABLED, Part.PASSWORDS, Part.VALUE]
    if rule in (b"nopass", b"resetpass") or rule.startswith((b">", b"<", b"#", b"!")):
        return [Part.PASSWORDS]
    return [Part.ENABLED if rule in (b"on", b"off") else Part.VALUE]


def fingerprint(part: Part, item: bytes) -> str:
    return part + sha256(item).hexdigest()[:12]


OFF: Final = [fingerprint(Part.ENABLED, b"off")]
NOPASS: Final = [fingerprint(Part.PASSWORDS, b"nopass")]


def fingerprints(key: Key, value: bytes | None) -> Fingerprints:
    found = parts(key, value).items()
    return {part: sorted(fingerprint(part, item) for item in items) for part, items in found}


def digest(key: Key, value: bytes | None) -> str:
    """Returns the fingerprint of a value with all its parts, by which members compare their edits."""
    return sha256(b"%d %b %b" % (*key, value or b"")).hexdigest()[:24]


def directive_values(options: ServerOptions) -> dict[Key, bytes]:
    names = (name for name, option in DIRECTIVES.items() if option.shared)
    return {(Kind.DIRECTIVE, name.encode()): directive_value(options, name) for name in names}


def stated_directives(options: ServerOptions) -> dict[Key, Fingerprints]:
    """Returns the shareable directives that the configuration sets. An empty password is left out: it is a
    template's placeholder, and must not remove the cluster's password.
    """
    found: dict[Key, Fingerprints] = {}
    for name, option in DIRECTIVES.items():
        if option.shared and (name in options.given or options.is_external(name)):
            key, value = (Kind.DIRECTIVE, name.encode()), directive_value(options, name)
            if value or not option.secret:
                found[key] = fingerprints(key, value)
    return found


@lru_cache(maxsize=1)
def parsed_users(directives: tuple[tuple[str, ...], ...], acl_text: str, *, all_channels: bool) -> Users:
    """Returns the users as their lines define them, without the effect of requirepass. Raises UserError."""
    users = Users(all_channels=all_channels).parse(acl_text, "")
    users.load(directives)
    return users


@lru_cache(maxsize=1)
def stated_users(
    directives: tuple[tuple[str, ...], ...], acl_text: str, *, all_channels: bool
) -> tuple[Mapping[Key, bytes], Mapping[Key, Fingerprints]]:
    """Returns the users, and the parts that their lines state. Raises UserError."""
    users = parsed_users(directives, acl_text, all_channels=all_channels)
    values = user_values(users)
    found = {key: fingerprints(key, value) for key, value in values.items()}
    lines = [
        *(line.split()[:2] for line in acl_text.split("\n")),
        *(["user", each[0]] for each in directives),
    ]
    if ["user", "default"] not in lines:
        del found[DEFAULT_USER]
    elif users.default.needs_password and not users.default.passwords:
        del found[DEFAULT_USER][Part.PASSWORDS]  # That is how a password from requirepass-file is saved.
    return values, found
