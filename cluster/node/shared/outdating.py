"""Decides which parts of a node's configuration a shared change replaces.

A shared change outdates the parts that it alters or explicitly sets. A node that has missed versions cannot
know which those were, so there it outdates all parts of the entry.

The first shared change of a user starts from the definition on its *author*, the node that submitted it. So
it also outdates a part that this node has loaded in two more cases:

- This node's files have since been edited to the author's value.
- A local command has replaced the part, on this node or on the author. But if that command was saved and the
  saved line was edited afterwards, the edit still wins.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from starling.cluster.core.data.shared_content import Content, Key, Kind
from starling.cluster.node.shared import default_user
from starling.cluster.node.shared.history import untouched_parts, was_adopted_from
from starling.cluster.node.shared.own_state import Dated, OwnState, PartDates, shared_parts, version_of
from starling.cluster.node.shared.own_values import Fingerprints, Part, fingerprints, rival
from starling.cluster.server.shared.entries import DEFAULT_USER, REQUIREPASS


class Survivors(NamedTuple):
    """The parts that a change does not outdate: the `later` edits, and the `untouched` parts unless the other
    source of the default user's password overrides them (`shadowed`).
    """

    later: list[Dated]
    untouched: set[Part]
    shadowed: list[Dated]


def changed_keys(before: Content, content: Content) -> list[Key]:
    """Returns the keys of the node's own values whose shared entries have changed.

    The `user default` line comes before requirepass. Otherwise an edit of the line could preserve a
    requirepass that a command has replaced.
    """
    keys = {key for key, _ in before.entries.items() ^ content.entries.items()} - {REQUIREPASS}
    return [
        each for key in keys if key[0] in (Kind.DIRECTIVE, Kind.USER) for each in default_user.sources(key)
    ]


def survivors(own: OwnState, content: Content, key: Key, in_force: bytes | None, node_id: str) -> Survivors:
    """`in_force` is the value that the node has before it applies `content`."""
    version, current = version_of(own.base, key), fingerprints(rival(key), in_force)
    old, new = shared_parts(own.base, key) or current, shared_parts(content, key)
    later = []
    if was_adopted_from(content, key, version, node_id):
        later = _written_after(own, key, new) + _applied_edits(own, key, old, current)
    untouched = untouched_parts(own.base, content, rival(key), old)
    untouched -= overridden(own, rival(key), current)
    if not version:
        # A first change also shares the edits that its author has loaded. They replace earlier ones.
        written = own.written.get(key, {}).items()
        untouched -= {part for part, each in written if each.fingerprints == new.get(part)}
    return Survivors(later, untouched, default_user.shadowed(own, key, current, new))


def redated(dates: PartDates, before: Content, content: Content, key: Key, kept: Survivors) -> PartDates:
    """Returns the new dates of the parts that were later than the entry's value in `before`."""
    version, new = version_of(content, key), shared_parts(content, key)
    found: PartDates = {}
    for part, each in dates.items():
        if each.version != version_of(before, key):
            continue
        if part != Part.ABSENT and each.fingerprints == new.get(part):
            found[part] = Dated(each.fingerprints, version, replaces=each.replaces)
        elif each in kept.later or (part in kept.untouched and each not in kept.shadowed):
            found[part] = each._replace(version=version)
        else:  # A member that has missed no version may still find that this part is an edit.
            found[part] = Dated(each.fingerprints, is_certain=False)
    return found


def _applied_edits(own: OwnState, key: Key, old: Fingerprints, current: Fingerprints) -> list[Dated]:
    """Returns the edits that have made `old` into `current`."""
    loaded = own.loaded.get(key, {}).items()
    return [each for part, each in loaded if [] != each.fingerprints == current.get(part) != old.get(part)]


def _written_after(own: OwnState, key: Key, adopted: Fingerprints) -> list[Dated]:
    """Returns this node's edits that are known to be later than the `adopted` one, which all members had."""
    found, new = own.unloaded(key), adopted.get(Part.PASSWORDS, [])
    loaded = own.loaded.get(key, {}).get(Part.PASSWORDS, Dated([]))
    if new != shared_parts(own.base, key).get(Part.PASSWORDS) and set(new) - set(loaded.fingerprints):
        found.pop(Part.PASSWORDS, None)
    return [*found.values(), *(default_user.requirepass_after(own, adopted) if key == REQUIREPASS else ())]


def overridden(own: OwnState, key: Key, current: Fingerprints) -> set[Part]:
    """Returns the parts of an unshared user in which a command has replaced the configuration."""
    if version_of(own.base, key):
        return set()
    loaded = default_user.loaded_parts(own, current) if key == DEFAULT_USER else own.loaded.get(key, {})
    edits, saved = own.unloaded(key), own.saved_users.get(key, {})
    return {
        part
        for part, each in loaded.items()
        if each.fingerprints != current.get(part)
        and not _follows_save(edits.get(part), each, saved.get(part), current.get(part))
    }


def _follows_save(
    edit: Dated | None, loaded: Dated, saved: list[str] | None, current: list[str] | None
) -> bool:
    """Whether `edit` was made after a local command was saved to the files, and so is later than that
    command. It does not count if it brings back something that the command has replaced.
    """
    if edit is None or saved is None or saved != current:
        return False
    return edit.fingerprints != saved and {*edit.fingerprints} & {*loaded.fingerprints} <= {*saved}


def replaced_on_author(
    own: OwnState, key: Key, current: Fingerprints, new: Fingerprints, *, is_adopted: bool
) -> Iterator[tuple[Part, Dated]]:
    """Yields the parts of this node's configuration that are older than the change that it is submitting."""
    next_line = own.unloaded(DEFAULT_USER).get(Part.PASSWORDS, Dated([]))
    for source in default_user.sources(key):
        later = _written_after(own, source, new) if is_adopted else []
        for dates in (own.written, own.loaded):
            yield from (pair for pair in dates.get(source, {}).items() if pair[1] not in later)
        for each in default_user.shadowed(own, source, current, new):
            # A password that the edited line has too is the next one, not a replaced one.
            if not {*each.fingerprints} <= {*next_line.fingerprints}:
                yield Part.PASSWORDS, Dated(each.fingerprints)
