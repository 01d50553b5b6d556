"""ACL LOG: what has been denied lately.

The same again within a minute is counted, not added: a client that tries over and over must not push out the
rest.

Source: https://redis.io/docs/latest/commands/acl-log/
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

_TOGETHER_MS: Final = 60_000
_LOOKED_AT: Final = 10
"""How many of the latest entries are compared."""


@dataclass(slots=True)
class AclLogEntry:
    """`reason` is "command", "key", "channel" or "auth"; `context` "toplevel", "multi" or "lua"; `name` what
    was denied."""

    reason: str
    context: str
    name: bytes
    username: bytes
    client: bytes
    at_ms: int
    count: int = 1


class AclLog:
    """The latest first."""

    def __init__(self) -> None:
        self.entries: list[AclLogEntry] = []

    def add(self, new: AclLogEntry, entries_max: int) -> None:
        what = (new.reason, new.context, new.name, new.username)
        for entry in self.entries[:_LOOKED_AT]:
            known = (entry.reason, entry.context, entry.name, entry.username)
            if known == what and new.at_ms - entry.at_ms <= _TOGETHER_MS:
                new.count += entry.count
                self.entries.remove(entry)
                break
        self.entries.insert(0, new)
        del self.entries[entries_max:]
