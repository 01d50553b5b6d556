"""Makes an edited config value the shared one once all live members have it, as after a rolling restart.

Each member lists its edits in an internal entry of its own, so no bus message has to carry them.

Sharing an edit outdates no later edit of the members. An unloaded password in the `default` line counts as
later only if that line gave the shared one. A node that could not date a value lists it once another
member does. A member whose line overrides its edited `requirepass` lists that with a `~`, so that members
without such a line can share it. While a member is down, an edit is not shared if the files have a later one,
which that member may return with.
"""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.core.core import Core
from starling.cluster.core.data.shared_content import Key, Kind
from starling.cluster.node.shared.edits import version_of
from starling.cluster.node.shared.history import ADOPTED, EDITS_PREFIX, edit_token, edits_key, listed_edits
from starling.cluster.node.shared.own_values import Part
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.server.shared.draft import Draft
from starling.cluster.server.shared.entries import DEFAULT_USER, REQUIREPASS
from starling.cluster.session.acl.rules import as_text
from starling.cluster.spec.options import why_not_shared


def plan_adoption(core: Core, precedence: Precedence, local: Iterable[Key], draft: Draft) -> None:
    """Shares the edits that all other live members list too, and lists the rest and the `local` changes."""
    content = draft.content
    remaining = [b"local@%d" % content.get(*key).version for key in sorted(local)]
    edits = precedence.edits(content)
    peers = [peer for peer in core.members.others if not peer.failed]
    lists = [listed_edits(content, peer.node_id) for peer in peers]
    for key, own in precedence.undated(content) if any(lists) else ():
        # Another member has seen that this value is an edit.
        if any(edit_token(key, own, version_of(content, key)) in each for each in lists):
            edits[key] = own
    is_member_down = len(peers) < len(core.members.others)
    if REQUIREPASS not in edits and precedence.has_new_requirepass(content):
        # This node's line overrides it, which must not stop members without that line from sharing it.
        version = version_of(content, REQUIREPASS)
        remaining.append(b"~" + edit_token(REQUIREPASS, precedence.own[REQUIREPASS], version))
    if REQUIREPASS in edits or (edits and is_member_down):
        precedence.tracker.read_files()
    for key in sorted(edits, reverse=True):  # Users come first, because requirepass changes one.
        token = edit_token(key, edits[key], version_of(content, key))
        name, value = as_text(key[1]), edits[key]
        # A member that returns with the next edit would take this one for the later change.
        is_next = key == REQUIREPASS and Part.PASSWORDS in precedence.tracker.unloaded(DEFAULT_USER)
        must_wait = is_member_down and (is_next or precedence.tracker.unloaded(key))
        if must_wait or not all(token in each or (b"~" + token in each and not is_next) for each in lists):
            remaining.append(token)
        elif key[0] == Kind.USER or value is None:
            draft.written[key] = value
        elif not why_not_shared(name, as_text(value)):
            draft.set_directives({name: as_text(value)})
    if draft.written:
        draft.written[ADOPTED] = core.me.node_id.encode()
    own_key, listed = edits_key(core.me.node_id), b" ".join(remaining) or None
    if content.get(*own_key).value == listed:
        return
    for key, entry in content.entries.items():
        is_list = key[0] == Kind.INTERNAL and key[1].startswith(EDITS_PREFIX) and entry.value
        if is_list and core.members.get(as_text(key[1].removeprefix(EDITS_PREFIX))) is None:
            draft.written[key] = None
    draft.written[own_key] = listed
