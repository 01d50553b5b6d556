"""What a node knows about its own configuration, as the plain values that the rules of precedence take.

A node's *own* values are those of its files, flags and environment. Each competes with one shared entry, its
*rival*. The rival of `requirepass` is the user `default`.

Values are compared in *parts*. A directive is one part. A user has three: `on` or `off`, its passwords, and
its permissions. The *date* of a part is the version that its rival had when the part was written. The part
wins as long as the rival has that version, and is *outdated* once a shared change replaces it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple, TypeAlias

from starling.cluster.core.data.shared_content import Content, Key
from starling.cluster.node.shared.own_values import Fingerprints, Part, fingerprints, rival
from starling.cluster.server.shared.entries import shared_entry

OUTDATED: Final = -1


class Dated(NamedTuple):
    """A part of an own value, which was written after this `version` of the shared entry.

    If `is_certain` is False, the part applies only once all members have it. `retired` lists the passwords
    that the line still contains from before the shared value, and that must not become valid again. A part
    with `needs_acl_load` applies after ACL LOAD, but not after a restart.
    """

    fingerprints: list[str]
    version: int = OUTDATED
    is_certain: bool = True
    retired: Sequence[str] = ()
    needs_acl_load: bool = False
    replaces: Sequence[str] = ()
    """The shared part before the edit, to which the configuration can be rolled back.

    For requirepass, the passwords of the default user's loaded line count as shared already.
    """


PartDates: TypeAlias = dict[Part, Dated]
Dates: TypeAlias = dict[Key, PartDates]


def version_of(content: Content, key: Key) -> int:
    """Returns the version of the shared entry that an own value rivals, or 0."""
    entry = shared_entry(content, rival(key))
    return 0 if entry is None else entry.version


def shared_parts(content: Content, key: Key) -> Fingerprints:
    entry = shared_entry(content, rival(key))
    return {} if entry is None else fingerprints(rival(key), entry.value)


class OwnState(NamedTuple):
    values: Mapping[Key, bytes]
    """The values that the node has loaded, defaults included."""
    loaded: Mapping[Key, Mapping[Part, Dated]]
    """The dates of the loaded values, except for defaults that the configuration does not mention."""
    written: Mapping[Key, Mapping[Part, Dated]]
    """The dates of what it has last seen in its files."""
    base: Content
    """The last version of the shared state that these dates take into account."""
    saved_users: Mapping[Key, Fingerprints]
    """The users as CONFIG REWRITE or ACL SAVE has written them since they were last loaded, without the parts
    that an edit has reverted.
    """
    lacks_default_line: bool
    """Whether the files are known to have no `user default` line. `written` cannot show that, because it
    keeps the dates of a removed line.
    """

    def unloaded(self, key: Key) -> PartDates:
        """Returns the edits that the node has seen in its files, but not loaded."""
        version, loaded = version_of(self.base, key), self.loaded.get(key, {})
        written = self.written.get(key, {}).items()
        return {part: each for part, each in written if each.version == version and each != loaded.get(part)}

    def is_edited(self, key: Key) -> bool:
        """Whether the files have a later value than the shared one."""
        version, shared = version_of(self.base, key), shared_parts(self.base, key)
        dates = self.written.get(key, {}).items()
        return any(each.version == version and each.fingerprints != shared.get(part) for part, each in dates)
