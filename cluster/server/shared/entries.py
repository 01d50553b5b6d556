"""The meaning of the shared state's entries, which the core treats as opaque bytes.

A directive's value is as CONFIG GET shows it, a user's is its rules as in ACL LIST, and a library's is its
code. The tombstone of a user or library deletes it on every node. That of a directive only ends the sharing.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from starling.cluster.core.data.shared_content import Content, Entry, Key, Kind
from starling.cluster.session.acl.rules import as_text
from starling.cluster.session.acl.user import User, hash_of
from starling.cluster.session.acl.users import DEFAULT
from starling.cluster.spec.options import DIRECTIVES, ServerOptions

DEFAULT_USER: Final[Key] = Kind.USER, DEFAULT
REQUIREPASS: Final[Key] = Kind.DIRECTIVE, b"requirepass"
MEMBER_LOGIN: Final[Key] = Kind.INTERNAL, b"member-login"
UNSHARED: Final = b""
"""In stored states up to release 2.0, the value of a library that is left to each node."""
KIND_NAMES: Final[dict[int, str]] = {Kind.DIRECTIVE: "directive", Kind.USER: "user", Kind.LIBRARY: "library"}


def former_key(key: Key) -> Key:
    """Returns the key of an entry's history (node/shared/history.py)."""
    return Kind.INTERNAL, b"former %d %b" % key


def shared_entry(content: Content, key: Key) -> Entry | None:
    """Returns the entry of a directive, user or library, or None if the cluster leaves that to each node."""
    entry = content.entries.get(key)
    if entry is None and key[0] == Kind.USER and (history := content.get(*former_key(key))).value:
        # The tombstone was dropped for its age. Only a user that a configuration defines keeps its history.
        return Entry(None, history.version)
    if entry is None or key[0] not in KIND_NAMES:
        return None
    return None if entry.value == (None if key[0] == Kind.DIRECTIVE else UNSHARED) else entry


def shared_entries(content: Content) -> dict[Key, Entry]:
    prefix = former_key((Kind.USER, b""))[1]
    names = (name for kind, name in content.entries if kind == Kind.INTERNAL and name.startswith(prefix))
    keys = [*content.entries, *((Kind.USER, name.removeprefix(prefix)) for name in names)]
    return {key: entry for key in keys if (entry := shared_entry(content, key))}


def label(key: Key) -> str:
    """Names an entry in messages, in printable ASCII: `user 'app'`."""
    return f"{KIND_NAMES[key[0]]} {repr(key[1][:64])[1:]}"


def is_public(key: Key) -> bool:
    """Whether the entry's value may appear in a message."""
    option = DIRECTIVES.get(as_text(key[1])) if key[0] == Kind.DIRECTIVE else None
    return option is not None and not option.secret


def directive_value(options: ServerOptions, name: str) -> bytes:
    return options.get([name])[name].encode(errors="surrogateescape")


def user_value(user: User | None) -> bytes | None:
    return None if user is None else b" ".join(user.rules())


def user_values(users: Iterable[User]) -> dict[Key, bytes]:
    return {(Kind.USER, user.name): b" ".join(user.rules()) for user in users}


def credentials(rules: bytes | None) -> list[bytes]:
    """Returns the password hashes or the `nopass` among a user's rules."""
    return [rule for rule in (rules or b"").split(b" ") if rule == b"nopass" or rule.startswith(b"#")]


def password_rule(password: bytes) -> bytes:
    """Returns the rule that a value of `requirepass` stands for."""
    return b"#" + hash_of(password) if password else b"nopass"


def with_credentials(rules: bytes, new: list[bytes]) -> bytes:
    """Replaces the credentials() of a user, keeping the order of ACL LIST."""
    old = credentials(rules)
    kept = [rule for rule in rules.split(b" ") if rule not in old]
    at = 1 if new == [b"nopass"] else 2
    return b" ".join((*kept[:at], *new, *kept[at:]))
