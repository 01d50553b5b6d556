"""Reads the fingerprints and dates that releases up to 1.3 have stored in nodes.conf.own and in the history.

Those releases drop the rules for commands and categories that they lack, so they compute other fingerprints
for the same line. Later releases keep every rule, so a new command or category needs no entry here.
Release 1.0 has one fingerprint for a whole value, instead of one for each part.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, TypeAlias

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.shared.history import is_listed
from starling.cluster.node.shared.own_state import OUTDATED, Dated, PartDates, version_of
from starling.cluster.node.shared.own_values import Part, digest, fingerprints, rival
from starling.cluster.server.shared.entries import (
    DEFAULT_USER,
    REQUIREPASS,
    credentials,
    former_key,
    password_rule,
    with_credentials,
)
from starling.cluster.session.acl.absent import NAME, may_be_absent

Aliases: TypeAlias = Mapping[str, list[str]]
"""By fingerprint, those that earlier releases have for the same permissions, oldest release first."""

_RULE: Final = re.compile(rb" [+-](%b)" % NAME.pattern)
_ADDED_IN_1_3: Final = re.compile(
    rb"""@json | @search
    | json\.(arr(append|index|insert|len|pop|trim) | clear | debug(\|help|\|memory)? | del | forget | m?get
        | merge | m?set | num(incr|mult|pow)by | obj(keys|len) | resp | str(append|len) | toggle | type)
    | ft\.(aggregate | alias(add|del|update) | alter | create | cursor(\|del|\|read)? | drop(index)? | info
        | search | tagvals | _(aliasadd|alter|create)ifnx | _(aliasdel|drop|dropindex)ifx | _define
        | _list)""",
    re.VERBOSE,
)


def as_in_1_2(rules: bytes) -> bytes:
    return _RULE.sub(lambda rule: b"" if may_be_absent(rule[1]) else rule[0], rules)


def as_in_1_3(rules: bytes) -> bytes:
    return _RULE.sub(lambda rule: rule[0] if _ADDED_IN_1_3.fullmatch(rule[1]) else as_in_1_2(rule[0]), rules)


def _of_permissions(rules: bytes) -> str:
    return fingerprints(DEFAULT_USER, rules)[Part.VALUE][0]


def earlier_aliases(key: Key, value: bytes | None, shared: bytes | None) -> Aliases:
    """Maps the fingerprints of a user's permissions to the other ones that releases 1.2 and 1.3 compute.

    Without them, an unchanged line would look edited after an upgrade. A release gives no alias to a value
    that it cannot tell from the `shared` one, because an edit of only the rules that it drops must apply.
    """
    if key[0] != Kind.USER or not value or as_in_1_2(value) == value:
        return {}
    aliases = (
        _of_permissions(read(value))
        for read in (as_in_1_2, as_in_1_3)
        if read(value) != value
        and not (shared and _of_permissions(read(shared)) == _of_permissions(read(value)))
    )
    return {_of_permissions(value): [*dict.fromkeys(aliases)]}


def whole_fingerprint(key: Key, values: Mapping[Key, bytes | None]) -> str:
    """Returns the digest() that release 1.0 computes, which knows no other kind of fingerprint."""
    value = values.get(key) or b""
    if key == DEFAULT_USER and (password := values.get(REQUIREPASS)) is not None:
        implied = password_rule(password)
        value = with_credentials(value, [rule for rule in credentials(value) if rule != implied])
    return digest(key, as_in_1_2(value) if key[0] == Kind.USER else value)


def replaced_key(key: Key) -> Key:
    """Returns the key of the history in release 1.0's format. That has only one fingerprint: of the whole
    value in the configuration of the last change's author.
    """
    return Kind.INTERNAL, b"replaced %d %b" % key


def was_replaced_whole(content: Content, key: Key, whole: str) -> bool:
    """Whether release 1.0's history has this value, and no record says which of its parts were replaced."""
    replaced, by_part = content.get(*replaced_key(key)), content.get(*former_key(key))
    return replaced.value == whole.encode() and not (by_part.value and by_part.version >= replaced.version)


def after_upgrade(
    content: Content, key: Key, dates: PartDates, known: tuple[int, bool] | None, *, is_file_old: bool
) -> PartDates:
    """Corrects the dates at the first start after an upgrade from release 1.0. `known` is the version and
    certainty that release 1.0 recorded for the whole value, if any.
    """
    if known is not None:
        version, is_certain = known[0] or OUTDATED, known[1]
    elif rival(key)[0] == Kind.USER:
        # Release 1.0 kept no list of retired passwords, and does not say which part of a user has changed.
        version, is_certain = OUTDATED, True
    elif is_file_old and not is_listed(content, version_of(content, key)):
        # The config file is older than nodes.conf.shared, but any save renews that file, as when the first
        # upgraded node lists its edit. So another member may still find that this value is an edit.
        version, is_certain = OUTDATED, False
    else:
        return dates
    return {part: Dated(each.fingerprints, version, is_certain) for part, each in dates.items()}
