"""Decides between a stored command and the node's configuration. The later one wins.

A stored change remembers what the configuration said when the command ran. Whatever differs from that was
edited afterwards, so no clock is needed. As in the shared state, a user's parts are compared separately.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from starling.cluster.core.data.shared_content import Key, Kind
from starling.cluster.node.shared.own_values import Part, digest, parts, user_of
from starling.cluster.server.shared.entries import credentials, user_value, with_credentials
from starling.cluster.session.acl.user import join_selectors
from starling.cluster.session.acl.users import UserError, Users


class Change(NamedTuple):
    value: bytes | None
    """The directive's value or the user's rules, or None for a deleted user."""
    base: bytes | None
    """The base_of() the configured value that it replaces, or None if the configuration states none."""
    version: int
    """The version of the shared entry that it replaces, or 0."""


def base_of(key: Key, configured: bytes | None) -> bytes | None:
    """A directive's value is hashed, because it may be a password that the operator keeps off the disk."""
    return configured if key[0] == Kind.USER else digest(key, configured).encode()


def merged(key: Key, change: Change, configured: bytes | None) -> bytes | None:
    """Returns the value that a node should start with."""
    if base_of(key, configured) == change.base:
        return change.value
    if key[0] != Kind.USER or configured is None or change.base is None:
        return configured
    passwords = _passwords(*map(credentials, (change.base, change.value, configured)))
    if change.value is None:  # Only a new password brings a deleted user back.
        return with_credentials(configured, passwords) if passwords else None
    base = parts(key, change.base)
    edited = {part: items for part, items in parts(key, configured).items() if items != base[part]}
    return user_of(parts(key, change.value) | edited | {Part.PASSWORDS: passwords})


def _passwords(base: list[bytes], changed: list[bytes], configured: list[bytes]) -> list[bytes]:
    """An edit with a new password replaces those that commands have added, which ends a lockout. No edit
    revives a password that a command has removed.
    """
    if set(configured) <= set(base):
        return [each for each in changed if each in configured or each not in base]
    return [each for each in configured if each in changed or each not in base]


def with_rules(name: bytes, user: bytes, rules: Sequence[bytes], *, all_channels: bool) -> bytes | None:
    """Returns a user after the rules of an ACL SETUSER. Those that do not fit this definition are skipped,
    such as the removal of a password that an edit has removed too.
    """
    trial = Users(all_channels=all_channels)
    trial.define(name, user)
    for rule in join_selectors(rules):
        with suppress(UserError):
            trial.set(name, [rule])
    return user_value(trial.get(name))
