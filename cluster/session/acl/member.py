"""The login that the members of a cluster with shared state use for replication and slot migration.

It is independent of the operator's users and passwords, so no change of those can separate the members.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.session.acl.user import User

MEMBER: Final = b"(member)"
_RULES: Final = (b"reset", b"on", b"+ping", b"+replconf", b"+psync")
_SEPARATOR: Final = b":"


def renewed(secrets: bytes, random: bytes) -> bytes:
    """Returns the secrets that follow these: a new one, and the newer of the old two.

    Members that are one change apart still have a secret in common. The two changes of a password rotation
    replace both, so whoever has recorded a member's login loses access along with the old password.
    """
    return _SEPARATOR.join(filter(None, (random.hex().encode(), secrets.partition(_SEPARATOR)[0])))


class MemberLogin:
    """The secrets, and a user that the ACL commands neither list nor change."""

    def __init__(self) -> None:
        self.user = User(MEMBER, all_channels=False)
        self.request: list[bytes] = []
        """The AUTH request for another member, or nothing while there are no secrets."""
        self.set_secrets(b"")

    def set_secrets(self, secrets: bytes) -> None:
        """Takes a result of renewed(), or b"" to refuse all logins."""
        for rule in (*_RULES, *(b">" + each for each in secrets.split(_SEPARATOR) if each)):
            self.user.change(rule)
        self.request = [b"AUTH", MEMBER, secrets] if secrets else []

    def accepts(self, password: bytes) -> bool:
        return any(map(self.user.accepts_password, password.split(_SEPARATOR, 1)))
