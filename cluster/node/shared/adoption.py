"""Makes an edited config value the shared one once all live members have it, as after a rolling restart.

This is called *adopting* the edit. Each member lists its edits, as tokens, in an internal entry of the shared
state, so no bus message has to carry them. Further rules:

- Adopting an edit does not outdate the edits that members have made after it. A password in the `user
  default` line that is not loaded yet counts as such a later edit only if the adopted password came from that
  line.
- A node that cannot tell whether its value is an edit lists it once another member lists the same value.
- So does a node whose configuration has never had a user that another member's has lost. But a removal of a
  line that only a save had written is listed with a `~`, and counts only if every member has it: the node may
  just have got its old file back.
- If a member's `user default` line overrides its edited `requirepass`, it lists that edit with a `~`. Members
  without such a line can then still adopt it.
- While a member is down, an edit is not adopted if the files already have a later one. That member may return
  with the later edit, and would take it for the older of the two.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.shared import decision
from starling.cluster.node.shared.history import EDITS_PREFIX, edit_token, edits_key, listed_edits
from starling.cluster.node.shared.own_state import OwnState, version_of
from starling.cluster.node.shared.own_values import Part
from starling.cluster.server.shared.entries import DEFAULT_USER, REQUIREPASS


class MemberIds(NamedTuple):
    """The ids of this node and of the other members."""

    me: str
    live: Sequence[str]
    failed: Sequence[str]


def own_edits(own: OwnState, content: Content, members: MemberIds) -> dict[Key, bytes | None]:
    """Returns the node's edits, with the undated values that another member has found to be edits."""
    found, lists = decision.edits(own, content), [listed_edits(content, each) for each in members.live]
    if any(lists):
        users = (key for key, each in content.entries.items() if key[0] == Kind.USER and each.value)
        absent = ((key, None) for key in users if key not in own.values)
        for key, value in (*decision.undated(own, content), *absent):
            token = edit_token(key, value, version_of(content, key))
            if any(token in each for each in lists):
                found[key] = value
    return found


def choose(
    own: OwnState, content: Content, members: MemberIds, edits: Mapping[Key, bytes | None]
) -> tuple[list[Key], list[bytes]]:
    """Returns the edits to share now, in order, and the tokens with which this node lists its other edits."""
    lists, adopted, tokens = [listed_edits(content, each) for each in members.live], [], []
    default = decision.resolve_default(own, content, only_certain=False)
    if default.has_new_requirepass and REQUIREPASS not in edits:
        # This node's `user default` line overrides its new requirepass. That must not stop members without
        # such a line from sharing the requirepass.
        version = version_of(content, REQUIREPASS)
        tokens.append(b"~" + edit_token(REQUIREPASS, own.values[REQUIREPASS], version))
    for key in sorted(edits, reverse=True):  # Users come first, because requirepass changes one.
        token = edit_token(key, edits[key], version_of(content, key))
        if _is_agreed(own, key, token, lists, is_member_down=bool(members.failed)):
            adopted.append(key)
        else:
            removal = own.loaded.get(key, {}).get(Part.ABSENT)
            tokens.append(token if removal is None or removal.is_certain else b"~" + token)
    return adopted, tokens


def _is_agreed(
    own: OwnState, key: Key, token: bytes, lists: list[frozenset[bytes]], *, is_member_down: bool
) -> bool:
    has_next_line = key == REQUIREPASS and Part.PASSWORDS in own.unloaded(DEFAULT_USER)
    if is_member_down and (has_next_line or own.unloaded(key)):
        return False  # A member that returns with the next edit would take this one for the later change.
    accepted = {token} if has_next_line else {token, b"~" + token}
    return all(accepted & each for each in lists)


def updated_lists(
    content: Content, members: MemberIds, local: Iterable[Key], tokens: list[bytes]
) -> dict[Key, bytes | None]:
    """Returns the entries that list this node's `local` changes and edits, and drop former members' lists."""
    listed = b" ".join([b"local@%d" % content.get(*key).version for key in sorted(local)] + tokens) or None
    if content.get(*edits_key(members.me)).value == listed:
        return {}
    return dict.fromkeys(_abandoned_lists(content, members)) | {edits_key(members.me): listed}


def _abandoned_lists(content: Content, members: MemberIds) -> Iterator[Key]:
    in_use = set(map(edits_key, (members.me, *members.live, *members.failed)))
    for key, entry in content.entries.items():
        if key[0] == Kind.INTERNAL and key[1].startswith(EDITS_PREFIX) and entry.value and key not in in_use:
            yield key
