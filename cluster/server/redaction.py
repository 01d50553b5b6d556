"""Decides who may read secrets, and removes them from the requests that MONITOR and SLOWLOG show."""

from __future__ import annotations

from typing import Final

from starling.cluster.session.acl.user import User
from starling.cluster.spec.options import SECRETS

HIDDEN: Final = b"(redacted)"
_ALL_FROM: Final = {"auth": 1, "acl|setuser": 2, "cluster|shared": 4}
"""Maps a command name to the argv index from which all its arguments are hidden in MONITOR and SLOWLOG."""
_OPTIONS_FROM: Final = {"hello": 2, "migrate": 6, "config|set": 2}
"""Maps a command name to the argv index at which its options start. Passwords that follow options such as
AUTH are hidden in MONITOR and SLOWLOG.
"""


def may_read_secrets(restricted_user: User | None) -> bool:
    """Only a user who may set a secret reads it. Any other would gain rights by logging in with it."""
    return restricted_user is None or any(each.permits("config|set") for each in restricted_user.selectors)


def redacted(name: str, argv: list[bytes]) -> list[bytes]:
    """Returns the request with its secrets replaced. `name` is the name before `rename-command`."""
    if name == "cluster|shared" and b"|".join(argv[2:4]).lower() == b"config|set":
        return [*argv[:2], *redacted("config|set", argv[2:])]
    first = _ALL_FROM.get(name)
    if first is not None:
        return [*argv[:first], *(HIDDEN for _ in argv[first:])]
    at = _OPTIONS_FROM.get(name)
    if at is None:
        return argv
    shown = list(argv)
    while at < len(argv):
        option = argv[at].lower()
        if name == "migrate" and option == b"keys":
            break
        public, secret = _argument_counts(name, option)
        at += 1 + public
        shown[at : at + secret] = [HIDDEN] * len(argv[at : at + secret])
        at += secret
    return shown


def _argument_counts(name: str, option: bytes) -> tuple[int, int]:
    """For an option of HELLO, MIGRATE or CONFIG SET, returns how many of the following arguments may be
    shown, and how many after those must be hidden as secrets.
    """
    if name == "config|set":
        return (0, 1) if option in SECRETS else (1, 0)
    if name == "hello":
        return {b"auth": (0, 2), b"setname": (1, 0)}.get(option, (0, 0))
    return 0, {b"auth": 1, b"auth2": 2}.get(option, 0)
