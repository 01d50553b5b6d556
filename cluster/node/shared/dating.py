"""Decides whether a changed part of a node's configuration was written after the shared value.

own_state.py defines parts and dates. The node reads its files whenever the shared state changes. Whatever is
new at the next read was therefore written after that change, so no clock is needed. The node cannot watch
everything, such as the flags of its next start. Such a value counts as later than the shared one, unless the
cluster remembers having replaced it (history.py).

A modification time would not do: it covers a whole file, and the nodes' clocks differ.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.shared.earlier_rules import Aliases, was_replaced_whole, whole_fingerprint
from starling.cluster.node.shared.history import NO_PASSWORDS, former
from starling.cluster.node.shared.own_state import (
    Dated,
    OwnState,
    PartDates,
    shared_parts,
    version_of,
)
from starling.cluster.node.shared.own_values import OFF, Fingerprints, Part, rival


class ChangedPart(NamedTuple):
    """A part of the configuration, whose fingerprints `items` differ from the `last` ones."""

    key: Key
    part: Part
    items: list[str]
    last: Dated | None
    is_seen: bool
    """Whether it is known to have appeared after the shared value."""
    overwritten_version: int | None
    """If CONFIG REWRITE or ACL SAVE has overwritten these same items before, the date that they had then."""
    line: Sequence[str]
    """For requirepass, the passwords of the `user default` line that the node had loaded before this edit."""
    aliases: Aliases
    """The other fingerprints under which stored files may list the items."""


def date(content: Content, found: ChangedPart) -> Dated:
    version, shared = version_of(content, found.key), shared_parts(content, found.key)
    if not version:
        return Dated(found.items, version, replaces=found.line)
    if found.items == shared.get(found.part):
        return Dated(found.items, version)
    if found.overwritten_version not in (None, version):
        return _date_restored(found, version, shared.get(found.part, ()))
    return _date_edit(found, version, shared, former(content, rival(found.key)))


def _date_restored(found: ChangedPart, version: int, shared: Sequence[str]) -> Dated:
    """Dates a part that has gone back to what CONFIG REWRITE or ACL SAVE overwrote.

    A config management tool may just have restored its old file, so the part counts as outdated. ACL LOAD may
    still apply it to a user, unless that would enable the user or add a password.
    """
    adds_login = found.part != Part.VALUE and found.items != OFF and not set(found.items) <= set(shared)
    if found.is_seen and found.key[0] == Kind.USER and not adds_login:
        return Dated(found.items, version, needs_acl_load=True)
    return Dated(found.items)


def _date_edit(found: ChangedPart, version: int, shared: Fingerprints, history: list[str]) -> Dated:
    valid = shared.get(found.part, ())
    left_over, is_seen = _compare_with_last(found, version, valid)
    replaced = set() if is_seen else set(history)
    if not is_seen:
        replaced |= {item for item, aliases in found.aliases.items() if replaced.intersection(aliases)}
    retired = (left_over | replaced).intersection(found.items).difference(valid)
    if _has_nothing_new(found, left_over, replaced, retired) or (Part.ABSENT in shared and not is_seen):
        return Dated(found.items, is_certain=is_seen)
    return Dated(found.items, version, retired=sorted(retired), replaces=found.line or valid)


def _compare_with_last(found: ChangedPart, version: int, valid: Sequence[str]) -> tuple[set[str], bool]:
    """Returns the items that are left over from before the shared value, and whether the rest is later."""
    last = found.last
    if last is None:
        return set(), found.is_seen
    if last.version != version or not last.is_certain:
        return set(last.fingerprints), found.is_seen
    # The latest change was an edit on this node too, so the operator may be rolling it back. An ACL user may
    # go back only to what that edit replaced, since anything older may be a retired password.
    may_return = rival(found.key)[0] != Kind.USER or set(found.items) <= {*last.replaces, *valid}
    return set(last.retired), found.is_seen or may_return


def _has_nothing_new(found: ChangedPart, left_over: set[str], replaced: set[str], retired: set[str]) -> bool:
    items = set(found.items)
    if not items:
        return NO_PASSWORDS in replaced and found.last is None
    return items <= retired or (items - left_over or items) <= replaced


def can_date_when_blank(own: OwnState, key: Key, part: Part) -> bool:
    """Whether the cluster's history is detailed enough for a node with an empty disk to date this part."""
    if was_replaced_whole(own.base, key, whole_fingerprint(key, own.values)):
        return False
    return part != Part.PASSWORDS or bool(former(own.base, rival(key))) or not version_of(own.base, key)


def after_acl_load(written: PartDates, stated: Fingerprints | None, version: int) -> PartDates:
    """Returns the dates of a user that ACL LOAD has read. For that command, a removed line is an edit too."""
    if stated is not None:
        return {part: written[part]._replace(needs_acl_load=False) for part in stated}
    removal = written.get(Part.ABSENT)
    if removal is None or removal.version != version:
        return {}
    return {Part.ABSENT: removal._replace(is_certain=True)}
