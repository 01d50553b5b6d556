"""The internal entries that list the members' edits, and the values that the cluster has replaced.

A running node cannot see the flags and variables of its next start, or the template from which a start script
writes its files. A node with an empty disk has no dates at all. For these cases, the shared state keeps a
*history* of each entry: the fingerprints of its last 256 replaced passwords and at least 16 other replaced
values. That includes the values in the files of the change's *author*, the node that submitted it.

A configured value that is in the history counts as outdated. The exception is a rollback: if the entry's
latest change was this node's own edit, the node may go back to a replaced value.

Users and passwords are treated more strictly. If they first appear at a start, they are always checked
against the history, and a rollback may restore only what the node's last edit has replaced.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final, NamedTuple

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.shared.own_state import OUTDATED, Dated, shared_parts
from starling.cluster.node.shared.own_values import Fingerprints, Part, digest, fingerprints, rival
from starling.cluster.server.shared.entries import DEFAULT_USER, REQUIREPASS, former_key, shared_entry

EDITS_PREFIX: Final = b"edited "
ADOPTED: Final[Key] = Kind.INTERNAL, b"adopted-by"
"""Has the id of the last member that shared an edit because all members had it."""
NO_PASSWORDS: Final = f"{Part.PASSWORDS}-"
"""Stands for an empty set of passwords in a history."""
_SET_PARTS: Final = "="
"""In a history, this prefix lists the parts that the last change has set, even if to their old values.
Without any parts, it only shows that a history is being kept for the entry.
"""
_FURTHER: Final = (f"{Part.PASSWORDS}x", f"{Part.PASSWORDS}y")
"""A history that release 1.3 or 1.4 has stored may list the same permissions by several fingerprints
(earlier_rules.py). All but the first have one of these prefixes.
"""
_KEPT: Final = {Part.PASSWORDS: 256, Part.VALUE: 32, **dict.fromkeys(_FURTHER, 16), Part.ENABLED: 2}
"""How many fingerprints with each prefix a history keeps."""


def edits_key(node_id: str) -> Key:
    return Kind.INTERNAL, EDITS_PREFIX + node_id.encode()


def listed_edits(content: Content, node_id: str) -> frozenset[bytes]:
    return _tokens(content.get(*edits_key(node_id)).value or b"")


@lru_cache(maxsize=1)
def _tokens(listed: bytes) -> frozenset[bytes]:
    return frozenset(listed.split())


def edit_token(key: Key, value: bytes | None, version: int) -> bytes:
    """Returns the token by which a member reports that it has edited this version of an entry to `value`."""
    return f"{digest(key, value)}@{version}".encode()


def is_listed(content: Content, version: int) -> bool:
    """Whether any member lists that it differs from an entry with this version."""
    lists = (each.value for (_, name), each in content.entries.items() if name.startswith(EDITS_PREFIX))
    return any(b"@%d " % version in each + b" " for each in lists if each)


def was_adopted_from(content: Content, key: Key, old_version: int, node_id: str) -> bool:
    """Whether an entry's value is an edit that this member had too."""
    adopted, listed = content.get(*ADOPTED), listed_edits(content, node_id)
    keys = (DEFAULT_USER, REQUIREPASS) if rival(key) == DEFAULT_USER else (key,)
    return adopted.version == content.get(*keys[0]).version and (
        adopted.value == node_id.encode()
        or any(edit_token(each, content.get(*each).value, old_version) in listed for each in keys)
    )


def former(content: Content, key: Key) -> list[str]:
    """Returns the fingerprints of an entry's replaced parts, newest first."""
    return [each[2:] if each.startswith(_FURTHER) else each for each in _stored(content, key)]


def _stored(content: Content, key: Key) -> list[str]:
    return (content.get(*former_key(key)).value or b"").decode(errors="replace").split()


class Replacement(NamedTuple):
    """A change of an entry, as its author sees it."""

    key: Key
    new: Fingerprints
    current: Fingerprints
    """The value that is in force on the author."""
    own: list[tuple[Part, Dated]]
    """The parts of the author's configuration that are earlier than the change."""
    set_parts: set[Part]
    """The parts that the change names, or that a command has overridden on the author."""
    is_stated: bool
    """Whether the author's configuration has the entry."""
    is_adopted: bool
    """Whether the change shares an edit that all members have."""


def history_entry(content: Content, change: Replacement) -> dict[Key, bytes | None]:
    """Returns the entry that remembers what a change replaces, unless it stays as it is."""
    key, new, is_user = change.key, change.new, change.key[0] == Kind.USER
    old, history, kept = shared_parts(content, key) or change.current, _stored(content, key), []
    same = {part for part in new if is_user and old.get(part) == new[part]}
    set_again, untouched = same & change.set_parts, same - change.set_parts
    if not _clears_history(change):
        kept = _newest(_replaced(change, old, untouched) + history)
        if set_again or (change.is_stated and is_user):
            kept.append(_SET_PARTS + "".join(sorted(new.keys() - untouched)))
    return {former_key(key): " ".join(kept).encode() or None} if kept != history or set_again else {}


def _clears_history(change: Replacement) -> bool:
    """Whether a change empties the entry's history.

    Adopting an edited directive does, so that the operator can roll all config files back. A deletion does
    too, to free the space, unless the author's configuration could bring the entry back.
    """
    if change.is_adopted and change.key[0] == Kind.DIRECTIVE:
        return True
    return Part.ABSENT in change.new and not change.is_stated


def _earlier(change: Replacement, old: Fingerprints, untouched: set[Part]) -> list[tuple[Part, list[str]]]:
    found = [
        (part, items) for part, items in (*old.items(), *change.current.items()) if part not in untouched
    ]
    return found + [
        (part, each.fingerprints)
        for part, each in change.own
        if part not in untouched or each.version == OUTDATED
    ]


def _replaced(change: Replacement, old: Fingerprints, untouched: set[Part]) -> list[str]:
    earlier, new = _earlier(change, old, untouched), change.new
    valid = new[Part.PASSWORDS] if Part.PASSWORDS in untouched else []
    replaced = [one for part, items in earlier if items != new.get(part) for one in items if one not in valid]
    if (Part.PASSWORDS, []) in earlier and new.get(Part.PASSWORDS):
        replaced.append(NO_PASSWORDS)
    return replaced


def _prefix(item: str) -> str:
    return item[:2] if item.startswith(_FURTHER) else item[0]


def _newest(history: list[str]) -> list[str]:
    prefixes, kept = {each: _prefix(each) for each in history}, []
    for prefix, count in _KEPT.items():
        kept += [each for each in prefixes if prefixes[each] == prefix][:count]
    return kept


def untouched_parts(before: Content, content: Content, key: Key, old: Fingerprints) -> set[Part]:
    """Returns the parts of a user that its last change has neither altered nor set again.

    There are none for a node that may have missed other changes since `before`.
    """
    entry, history = content.get(*key), content.get(*former_key(key))
    if key[0] != Kind.USER or not entry.value or entry.version != before.version + 1:
        return set()
    marks = former(content, key) if history.version == entry.version else []
    touched = "".join(each for each in marks if each.startswith(_SET_PARTS))
    new = fingerprints(key, entry.value)
    if touched and shared_entry(before, key) is None:
        old = new  # The change began from its author's definition, which may be older than this node's.
    return {part for part in new if new[part] == old.get(part) and part not in touched}
