"""Decides which source of the default user's passwords is later: `requirepass` or the `user default` line.

Each source has its own date, because ACL LOAD reads only the line, and an edit of the line can be reverted
before it is loaded.

When the default user is first shared, the source that the other one overrides becomes outdated. Sharing the
line's passwords does not make them newer: an edit of `requirepass` still wins if it was written after the
node loaded that line.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from starling.cluster.core.data.shared_content import Key
from starling.cluster.node.shared.own_state import Dated, OwnState, shared_parts, version_of
from starling.cluster.node.shared.own_values import NOPASS, Fingerprints, Part, rival
from starling.cluster.server.shared.entries import DEFAULT_USER, REQUIREPASS


def sources(key: Key) -> tuple[Key, ...]:
    """Returns the keys of the node's own values that compete with a shared entry, in the order in which they
    must be outdated.
    """
    return (key, REQUIREPASS) if key == DEFAULT_USER else (key,)


def has_passwords(dates: Mapping[Part, Dated]) -> bool:
    return Part.PASSWORDS in dates and dates[Part.PASSWORDS].fingerprints != NOPASS


def loaded_parts(own: OwnState, current: Fingerprints) -> Mapping[Part, Dated]:
    """Returns the default user as the node has loaded it from both sources."""
    line = own.loaded.get(DEFAULT_USER, {})
    # requirepass replaces a line's `nopass` only if it comes from a password file or the environment. The
    # current user shows whether it has.
    if has_passwords(line) or current.get(Part.PASSWORDS) == NOPASS:
        return line
    return {**line, **own.loaded.get(REQUIREPASS, {})}


def loaded_line(own: OwnState) -> Sequence[str]:
    """Returns the passwords of the loaded line, unless the shared ones are later."""
    dates, version = own.loaded.get(DEFAULT_USER, {}), version_of(own.base, DEFAULT_USER)
    if not has_passwords(dates) or version not in (0, (line := dates[Part.PASSWORDS]).version):
        return ()
    return [each for each in line.fingerprints if each not in line.retired]


def requirepass_after(own: OwnState, line: Fingerprints) -> list[Dated]:
    """Returns the edits of requirepass that were written while the node had loaded this line."""
    passwords, shared = line.get(Part.PASSWORDS), shared_parts(own.base, REQUIREPASS).get(Part.PASSWORDS, ())
    return [
        each
        for dates in (own.loaded, own.written)
        for each in dates.get(REQUIREPASS, {}).values()
        if passwords and each.replaces == passwords and each.fingerprints[0] not in shared
    ]


def _comes_from_line(own: OwnState, user: Fingerprints) -> bool:
    """Whether the files have a `user default` line with passwords, and `user` has the passwords of that line
    as it was last read, loaded or saved.
    """
    written, passwords = own.written.get(DEFAULT_USER, {}), user.get(Part.PASSWORDS, NOPASS)
    if own.lacks_default_line or not has_passwords(written) or passwords == NOPASS:
        return False
    lines = filter(has_passwords, (written, own.loaded.get(DEFAULT_USER, {})))
    saved = own.saved_users.get(DEFAULT_USER, {}).get(Part.PASSWORDS)
    return passwords in (saved, *(each[Part.PASSWORDS].fingerprints for each in lines))


def shadowed(own: OwnState, key: Key, current: Fingerprints, new: Fingerprints) -> list[Dated]:
    """Returns the passwords in the source `key` that the other source overrides, either in the node's
    `current` default user or in the `new` shared one. There are none once that user is shared.
    """
    if rival(key) != DEFAULT_USER or version_of(own.base, key):
        return []
    found, winner = [own.loaded.get(key, {})], current
    if key == REQUIREPASS and _comes_from_line(own, new):
        winner = new
        if own.unloaded(key).get(Part.PASSWORDS) not in requirepass_after(own, new):
            found.append(own.written.get(key, {}))
    dates = (each[Part.PASSWORDS] for each in found if Part.PASSWORDS in each)
    return [each for each in dates if each.fingerprints != winner.get(Part.PASSWORDS)]
