"""An ACL selector: one set of permissions for commands, keys and channels.

A user has a root selector and may have more. A request is allowed only if a single selector allows all of it;
permissions from different selectors are not combined.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/security/acl/
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum
from typing import Final, NamedTuple

from starling.cluster.spec.command import CommandSpec
from starling.protocol.glob import Glob, covers_prefix, matcher

READ: Final = 1
WRITE: Final = 2
ANY: Final = READ | WRITE

_WRITES: Final = frozenset(("insert", "delete", "update"))
CHANNELS: Final = {
    "publish": (slice(1, 2), False),
    "spublish": (slice(1, 2), False),
    "subscribe": (slice(1, None), False),
    "ssubscribe": (slice(1, None), False),
    "psubscribe": (slice(1, None), True),
}
"""Maps each pub/sub command to the slice of argv that holds its channels, and to whether those are patterns.
Used to check channel permissions.
"""


class Reason(IntEnum):
    """Why a request is denied. If a user's selectors give different reasons, the highest is reported."""

    COMMAND = 1
    KEY = 2
    CHANNEL = 3


class Denial(NamedTuple):
    """Why an ACL check failed, and the index in argv of the denied key or channel (0 for the command)."""

    reason: Reason
    position: int


def access_of(flags: Sequence[str]) -> int:
    """Maps a key specification's flags to the permissions needed: READ, WRITE, both or neither."""
    return (READ if "access" in flags else 0) | (0 if _WRITES.isdisjoint(flags) else WRITE)


class Selector:
    """One set of command, key and channel permissions, which results from a sequence of ACL rules.

    - `by_default` is true after +@all and false after -@all. It applies to every command that is not listed
      in `exceptions`, including custom commands that are loaded later.
    - `first_arguments` holds rules such as "+select|0", which allow an otherwise denied command with one
      specific first argument.
    - `command_rules` holds the rules since the last +@all or -@all, in order and for display only. It maps a
      name such as "get" or "@read" to whether the rule allows it.
    - `keys` maps each key pattern to READ and WRITE bits.
    """

    __slots__ = (
        "_key_patterns",
        "all_channels",
        "all_keys",
        "by_default",
        "channels",
        "command_rules",
        "exceptions",
        "first_arguments",
        "keys",
    )

    def __init__(self, *, all_channels: bool) -> None:
        self._key_patterns: dict[int, list[Glob]] = {}
        self.by_default = False
        self.exceptions: set[str] = set()
        self.first_arguments: dict[str, list[bytes]] = {}
        self.command_rules: dict[bytes, bool] = {}
        self.all_keys = False
        self.keys: dict[bytes, int] = {}
        self.all_channels = all_channels
        self.channels: list[bytes] = []

    def copy(self) -> Selector:
        clone = Selector(all_channels=self.all_channels)
        clone.by_default, clone.exceptions = self.by_default, set(self.exceptions)
        clone.first_arguments = {name: list(args) for name, args in self.first_arguments.items()}
        clone.command_rules = dict(self.command_rules)
        clone.all_keys, clone.keys = self.all_keys, dict(self.keys)
        clone.channels = list(self.channels)
        return clone

    # Changing permissions

    def allow_all(self, allowed: bool) -> None:
        """Allows or denies all commands."""
        self.by_default = allowed
        self.exceptions.clear()
        self.first_arguments.clear()
        self.command_rules.clear()

    def allow(self, spec: CommandSpec, allowed: bool) -> None:
        """Allows or denies a command and its subcommands."""
        for each in (spec, *spec.subcommands.values()):
            if allowed == self.by_default:
                self.exceptions.discard(each.name)
            else:
                self.exceptions.add(each.name)
        self.first_arguments.pop(spec.name, None)

    def add_command_rule(self, name: bytes, allowed: bool) -> None:
        """Records a rule, in place of the earlier ones for the same name or its subcommands."""
        name = name.lower()
        self.command_rules = {
            old: was_allowed
            for old, was_allowed in self.command_rules.items()
            if name not in (old, old.partition(b"|")[0])
        } | {name: allowed}

    def add_key(self, pattern: bytes, access: int) -> None:
        self.keys[pattern] = self.keys.get(pattern, 0) | access
        self._key_patterns = {}

    def clear_keys(self, *, allow_all: bool) -> None:
        self.all_keys = allow_all
        self.keys.clear()
        self._key_patterns = {}

    # Checking permissions

    def permits(self, name: str) -> bool:
        """Returns whether the command is allowed with any arguments, so "+select|0" does not count."""
        return (name in self.exceptions) != self.by_default

    def permits_request(self, spec: CommandSpec, argv: Sequence[bytes]) -> bool:
        """Returns whether the command is allowed, ignoring keys and channels. Some, like AUTH, always are."""
        if self.permits(spec.name) or "no_auth" in spec.flags:
            return True
        allowed = self.first_arguments.get(spec.name)
        return allowed is not None and len(argv) > 1 and argv[1].lower() in (arg.lower() for arg in allowed)

    def permits_key(self, key: bytes, access: int) -> bool:
        """Returns whether a single key pattern grants all the READ and WRITE bits in `access`."""
        return self.all_keys or any(each.matches(key) for each in self.key_patterns(access))

    def permits_prefix(self, prefix: bytes, access: int) -> bool:
        """Like permits_key(), for all keys that begin with `prefix`."""
        patterns = (pattern for pattern, allowed in self.keys.items() if allowed & access == access)
        return self.all_keys or any(covers_prefix(pattern, prefix) for pattern in patterns)

    def key_patterns(self, access: int) -> list[Glob]:
        """Returns the patterns that grant all of `access`. For "~*", callers must check `all_keys`."""
        found = self._key_patterns.get(access)
        if found is None:
            found = [Glob(pattern) for pattern, allowed in self.keys.items() if allowed & access == access]
            self._key_patterns[access] = found
        return found

    def permits_channel(self, channel: bytes, *, is_pattern: bool) -> bool:
        """Returns whether the channel is allowed. A PSUBSCRIBE pattern must equal an allowed pattern exactly,
        since it could otherwise match more channels.
        """
        if self.all_channels:
            return True
        if is_pattern:
            return channel in self.channels
        return any(matcher(pattern)(channel) for pattern in self.channels)

    def reads_every_key(self) -> bool:
        """Returns whether every key may be read, as SORT's BY and GET need since they build key names."""
        return self.all_keys or self.keys.get(b"*", 0) & READ != 0

    def denial(self, spec: CommandSpec, argv: list[bytes]) -> Denial | None:
        """Returns a Denial for the first command, key or channel that is not allowed, or else None."""
        if not self.permits_request(spec, argv):
            return Denial(Reason.COMMAND, 0)
        if not self.all_keys:
            for position, flags in spec.flagged_keys(argv):
                if "not_key" not in flags and not self.permits_key(argv[position], access_of(flags)):
                    return Denial(Reason.KEY, position)
        if not self.all_channels and spec.name in CHANNELS:
            positions, is_pattern = CHANNELS[spec.name]
            for position in range(len(argv))[positions]:
                if not self.permits_channel(argv[position], is_pattern=is_pattern):
                    return Denial(Reason.CHANNEL, position)
        return None
