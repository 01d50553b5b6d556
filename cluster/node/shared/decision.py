"""Decides between a shared value and the node's own, which comes from its files, flags or environment.

The later one wins, separately for each part (own_state.py). If a part seems later but its date is not
certain, the node does not use it. It can still become the shared value once all members have it
(adoption.py).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import product
from typing import NamedTuple

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.shared.own_state import OwnState, PartDates, version_of
from starling.cluster.node.shared.own_values import Part, fingerprint, fingerprints, parts, rival, user_of
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    password_rule,
    shared_entry,
    with_credentials,
)


class DefaultUser(NamedTuple):
    """How this node's `user default` line and requirepass change the shared default user."""

    rules: bytes | None
    """The shared user's rules, with those parts of the line that were written later."""
    has_new_line_password: bool
    has_new_requirepass: bool

    @property
    def takes_requirepass(self) -> bool:
        """A line that adds a password overrides requirepass, as in Redis."""
        return self.has_new_requirepass and not self.has_new_line_password


def resolve_default(own: OwnState, content: Content, *, only_certain: bool) -> DefaultUser:
    shared = content.get(*DEFAULT_USER).value
    rules, valid = _merged(own, content, DEFAULT_USER, only_certain=only_certain), credentials(shared)
    is_later = bool(shared) and Part.PASSWORDS in _later(own, content, REQUIREPASS, only_certain=only_certain)
    return DefaultUser(
        rules,
        has_new_line_password=not {*credentials(rules)} <= {b"nopass", *valid},
        # During a rotation, a node that restarts with the new requirepass must still accept the old one.
        has_new_requirepass=is_later and password_rule(own.values[REQUIREPASS]) not in valid,
    )


def _later(own: OwnState, content: Content, key: Key, *, only_certain: bool) -> PartDates:
    """Returns the loaded parts that were written after the shared value."""
    version = version_of(content, key)
    return {
        part: each
        for part, each in own.loaded.get(key, {}).items()
        if each.version == version and not each.needs_acl_load and (each.is_certain or not only_certain)
    }


def _merged(own: OwnState, content: Content, key: Key, *, only_certain: bool) -> bytes | None:
    """Returns the shared value, in which the node's own parts replace those that they are later than."""
    entry, value = shared_entry(content, key), own.values.get(key)
    if entry is None:
        return value
    if not (later := _later(own, content, key, only_certain=only_certain)):
        return entry.value
    if value is None or key[0] != Kind.USER:
        return value
    if entry.value is None and Part.PASSWORDS not in later:
        return None  # The deletion has retired the user's passwords.
    return _merged_user(key, entry.value, value, later)


def _merged_user(key: Key, shared: bytes | None, value: bytes, later: PartDates) -> bytes:
    merged, stated = parts(key, shared or value), parts(key, value)
    for part in stated.keys() & later.keys():
        edit = later[part]
        if shared and edit.fingerprints == [fingerprint(part, one) for one in merged[part]]:
            # The line equals the shared part, and can seem to differ only through acl-pubsub-default.
            continue
        if (key, part) == (DEFAULT_USER, Part.PASSWORDS) and fingerprints(key, value)[
            part
        ] != edit.fingerprints:
            # This password comes from requirepass-file or the environment, and only replaces the line's
            # `nopass`. It is not part of the line's edit.
            continue
        merged[part] = [each for each in stated[part] if fingerprint(part, each) not in edit.retired]
    return user_of(merged)


def wanted(own: OwnState, content: Content, key: Key) -> bytes | None:
    """Returns the value that the node should use, or None for a user that should not exist."""
    if key != DEFAULT_USER:
        return _merged(own, content, key, only_certain=True)
    default = resolve_default(own, content, only_certain=True)
    if default.rules and default.takes_requirepass:
        return with_credentials(default.rules, [password_rule(own.values[REQUIREPASS])])
    return default.rules


def edits(own: OwnState, content: Content) -> dict[Key, bytes | None]:
    """Returns the values that should replace shared ones."""
    found: dict[Key, bytes | None] = {}
    for key in own.loaded:
        entry = shared_entry(content, key)
        if entry is not None and key != REQUIREPASS and entry.value != own.values.get(key):
            value = _merged(own, content, key, only_certain=False)
            if value != entry.value:
                found[key] = value
    if resolve_default(own, content, only_certain=False).takes_requirepass:
        found[REQUIREPASS] = own.values[REQUIREPASS]
    return found


def undated(own: OwnState, content: Content) -> Iterator[tuple[Key, bytes]]:
    """Yields the values that might be edits, if the node had been able to date their parts."""
    for key, dates in own.loaded.items():
        unsure = [part for part, each in dates.items() if not each.is_certain]
        if unsure and key in own.values and version_of(content, key):
            yield from ((key, each) for each in _candidates(own, content, key, unsure))


def _candidates(own: OwnState, content: Content, key: Key, unsure: list[Part]) -> list[bytes]:
    value = own.values[key]
    if key == REQUIREPASS:
        default = resolve_default(own, content, only_certain=False)
        if default.has_new_line_password and credentials(default.rules) != [password_rule(value)]:
            return []
    if key[0] != Kind.USER:
        return [value]
    merged, stated = parts(key, _merged(own, content, key, only_certain=False) or value), parts(key, value)
    choices = product(*((merged[part], stated[part]) for part in unsure))
    return [user_of(merged | dict(zip(unsure, each, strict=True))) for each in choices]


def loaded_users(own: OwnState, content: Content, before: Mapping[Key, bytes]) -> dict[Key, bytes | None]:
    """Returns what ACL LOAD changes for the whole cluster, if this node had the users `before`.

    Parts with an uncertain date count too. They normally wait until all members have them, but the other
    members do not reload their files for this command.
    """
    found = {}
    for key in {**before, **own.values, **own.loaded}:
        if key[0] == Kind.USER:
            entry, value = shared_entry(content, key), _merged(own, content, key, only_certain=False)
            is_first_edit = entry is None and _later(own, content, key, only_certain=False)
            if is_first_edit or value != (before.get(key) if entry is None else entry.value):
                found[key] = value
    return found


def conflicts(own: OwnState, content: Content) -> Iterator[tuple[Key, bool]]:
    """Yields the key of each configured value that differs from the shared one, and whether the node uses any
    part of its own value.
    """
    for key in own.loaded:
        entry = shared_entry(content, rival(key))
        if entry is None or entry.value == own.values.get(key):
            continue
        differs = _states_other_value(own, key, entry.value)
        if key == REQUIREPASS:
            wins = differs and Part.PASSWORDS in _later(own, content, key, only_certain=True)
        else:
            wins = _merged(own, content, key, only_certain=True) != entry.value
        if wins or differs:
            yield key, wins


def _states_other_value(own: OwnState, key: Key, shared: bytes | None) -> bool:
    dates, value = own.loaded[key], own.values.get(key)
    if key == REQUIREPASS:
        return Part.PASSWORDS in dates and password_rule(own.values[key]) not in credentials(shared)
    if value and key == DEFAULT_USER and Part.PASSWORDS not in dates:
        value = with_credentials(value, credentials(shared))
    return Part.ABSENT not in dates and value != shared
