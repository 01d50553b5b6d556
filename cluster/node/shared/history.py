"""The internal entries that list the members' edits, and the values that the cluster has replaced.

A running node cannot see its next flags and variables, or the template from which a start script writes its
files. For those, and for blank nodes, the shared state has fingerprints of each entry's last 256 replaced
passwords and 16 other values. They include what the author of a change had in its own files. A value in that
history is outdated, unless the node's previous value was itself the latest change. A user or password that is
first seen at a start always gets this check, and can return only to what the node's last edit has replaced.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Final

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.shared.own_file import OUTDATED, Dated
from starling.cluster.node.shared.own_values import (
    Fingerprints,
    Part,
    fingerprints,
    parts_set_by,
    rival,
    whole_fingerprint,
)
from starling.cluster.server.shared.draft import Draft
from starling.cluster.server.shared.entries import DEFAULT_USER, REQUIREPASS, former_key, shared_entry

EDITS_PREFIX: Final = b"edited "
ADOPTED: Final[Key] = Kind.INTERNAL, b"adopted-by"
"""Has the id of the last member that shared an edit because all members had it."""
NO_PASSWORDS: Final = f"{Part.PASSWORDS}-"
"""Stands for an empty set of passwords in a history."""
_SET_PARTS: Final = "="
"""Precedes the parts that a change has set, even to their old values. Alone, it marks a history as kept."""
_KEPT: Final = {Part.PASSWORDS: 256, Part.VALUE: 16, Part.ENABLED: 2}


def edits_key(node_id: str) -> Key:
    return Kind.INTERNAL, EDITS_PREFIX + node_id.encode()


def listed_edits(content: Content, node_id: str) -> frozenset[bytes]:
    return _tokens(content.get(*edits_key(node_id)).value or b"")


@lru_cache(maxsize=1)
def _tokens(listed: bytes) -> frozenset[bytes]:
    return frozenset(listed.split())


def edit_token(key: Key, value: bytes | None, version: int) -> bytes:
    """Returns how a member lists that it has edited this version of an entry."""
    return f"{whole_fingerprint(key, {key: value})}@{version}".encode()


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


def replaced_key(key: Key) -> Key:
    """Returns the key of release 1.0's history: the whole fingerprint of the last author's own value."""
    return Kind.INTERNAL, b"replaced %d %b" % key


def former(content: Content, key: Key) -> list[str]:
    """Returns the fingerprints of an entry's replaced parts, newest first."""
    return (content.get(*former_key(key)).value or b"").decode(errors="replace").split()


def was_replaced_whole(content: Content, key: Key, whole: str) -> bool:
    """Whether release 1.0's history has this value, and no record says which of its parts were replaced."""
    replaced, by_part = content.get(*replaced_key(key)), content.get(*former_key(key))
    return replaced.value == whole.encode() and not (by_part.value and by_part.version >= replaced.version)


def record_former(
    draft: Draft,
    key: Key,
    in_force: bytes | None,
    own: Iterable[tuple[Part, Dated]],
    overridden: set[Part],
    *,
    is_stated: bool,
) -> None:
    """Remembers what a change replaces: the shared value, and the author's `own` ones.

    The parts that are `overridden` on the author count as set by the change.
    A directive starts afresh once all members have an edit, so that their configuration can be rolled back.
    A deletion frees the history, unless the entry `is_stated` in the author's configuration.
    """
    content, value, kept = draft.content, draft.written[key], []
    entry, new = shared_entry(content, key), fingerprints(key, value)
    old = fingerprints(key, in_force if entry is None else entry.value)
    same = {part for part in new if key[0] == Kind.USER and old.get(part) == new[part]}
    set_again = same & overridden.union(*map(parts_set_by, draft.rules.get(key, ())))
    if (value is not None or is_stated) and not (ADOPTED in draft.written and key[0] == Kind.DIRECTIVE):
        untouched = same - set_again
        found = [
            each for each in (*old.items(), *fingerprints(key, in_force).items()) if each[0] not in untouched
        ]
        found += [(part, each[0]) for part, each in own if part not in untouched or each.version == OUTDATED]
        replaced = [one for part, items in found if items != new.get(part) for one in items]
        if Part.PASSWORDS in untouched:
            replaced = [each for each in replaced if each not in new[Part.PASSWORDS]]
        if (Part.PASSWORDS, []) in found and new.get(Part.PASSWORDS):
            replaced.append(NO_PASSWORDS)
        history = dict.fromkeys(replaced + former(content, key))
        for part, count in _KEPT.items():
            kept += [each for each in history if each.startswith(part)][:count]
        if set_again or (is_stated and key[0] == Kind.USER):
            kept.append(_SET_PARTS + "".join(sorted(new.keys() - untouched)))
    if kept != former(content, key) or set_again:
        draft.written[former_key(key)] = " ".join(kept).encode() or None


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
