"""The login that the members of a cluster use for replication and slot migration.

With shared state, it is independent of the operator's users and passwords, so no change of those can separate
the members. Until then, a node without `masterauth` logs in with its `requirepass`, encrypted with a key from
that password's hash. A server that has taken over a member's address needs that hash to read it, and the hash
is not enough to forge it.
"""

from __future__ import annotations

from hashlib import shake_256
from typing import Final

from starling.cluster.session.acl.user import User, hash_of
from starling.cluster.spec.options import ServerOptions

MEMBER: Final = b"(member)"
_RULES: Final = (b"reset", b"on", b"+ping", b"+replconf", b"+psync")
_COMMANDS: Final = ("replconf", "psync")
_SEPARATOR: Final = b":"
_PADDED_BYTES: Final = 64


def renewed(secrets: bytes, random: bytes) -> bytes:
    """Returns the secrets that follow these: a new one, and the newer of the old two.

    Members that are one change apart still have a secret in common. The two changes of a password rotation
    replace both, so whoever has recorded a member's login loses access along with the old password.
    """
    return _SEPARATOR.join(filter(None, (random.hex().encode(), secrets.partition(_SEPARATOR)[0])))


def _masked(text: bytes, password_hash: bytes) -> bytes:
    """Encrypts or decrypts a password. Each key encrypts only one text, so it needs no nonce."""
    stream = shake_256(MEMBER + password_hash).digest(len(text))
    return (int.from_bytes(text) ^ int.from_bytes(stream)).to_bytes(len(text))


class MemberLogin:
    """The secrets, and a user that the ACL commands neither list nor change."""

    def __init__(self) -> None:
        self.user = User(MEMBER, all_channels=False)
        self.request: list[bytes] = []
        """The AUTH request for another member, or nothing while there are no secrets."""
        self.set_secrets(b"")

    def set_secrets(self, secrets: bytes) -> None:
        """Takes a result of renewed(), or b"" if the cluster has no shared state."""
        for rule in (*_RULES, *(b">" + each for each in secrets.split(_SEPARATOR) if each)):
            self.user.change(rule)
        self.request = [b"AUTH", MEMBER, secrets] if secrets else []

    def request_for(self, options: ServerOptions) -> list[bytes]:
        """Returns the AUTH request that this node sends to a member first, if any."""
        if self.request or options.masterauth or not options.requirepass:
            return self.request
        password = options.requirepass.encode(errors="surrogateescape")
        padded = (password + b"\x80").ljust(_PADDED_BYTES, b"\0")
        return [b"AUTH", MEMBER, _masked(padded, hash_of(password))]

    def accepts(self, password: bytes, default: User) -> bool:
        # A node that may lack a shared change does not make members wait, so it must not trust its passwords.
        if self.request:
            return any(map(self.user.accepts_password, password.split(_SEPARATOR, 1)))
        may_sync = all(any(each.permits(name) for each in default.selectors) for name in _COMMANDS)
        unmasked = (_masked(password, each).rstrip(b"\0")[:-1] for each in default.passwords)
        return may_sync and any(map(default.accepts_password, unmasked))
