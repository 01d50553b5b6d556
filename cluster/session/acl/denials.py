"""The list of recent denials shown by ACL LOG.

A denial that repeats within a minute increments the existing entry, so that one persistent client cannot push
out the others.

Source: https://redis.io/docs/latest/commands/acl-log/
"""

from __future__ import annotations

from typing import Final

from starling.protocol.values import mutable

_MERGE_WINDOW_MS: Final = 60_000
_MERGE_CANDIDATES: Final = 10
"""The number of recent ACL LOG entries that are searched for an identical denial, which is then counted again
instead of being added.
"""


@mutable
class AclLogEntry:
    """One entry of ACL LOG.

    `reason` is "command", "key", "channel" or "auth". `context` is "toplevel", "multi" or "lua". `name` is
    the command, key or channel that was denied. `at_ms` (monotonic) and `unix_ms` are the time of the latest
    denial, and `created_ms` is the Unix time of the first. AclLog.add() sets `created_ms` and `entry_id`.
    """

    reason: str
    context: str
    name: bytes
    username: bytes
    client: bytes
    at_ms: int
    unix_ms: int = 0
    count: int = 1
    entry_id: int = 0
    created_ms: int = 0


class AclLog:
    """The ACL LOG entries of a node, newest first."""

    def __init__(self) -> None:
        self.entries: list[AclLogEntry] = []
        self._next_id = 0

    def add(self, new: AclLogEntry, entries_max: int) -> None:
        identity = (new.reason, new.context, new.name, new.username)
        for entry in self.entries[:_MERGE_CANDIDATES]:
            known = (entry.reason, entry.context, entry.name, entry.username)
            if known == identity and new.at_ms - entry.at_ms <= _MERGE_WINDOW_MS:
                new.count += entry.count
                new.entry_id, new.created_ms = entry.entry_id, entry.created_ms
                self.entries.remove(entry)
                break
        else:
            new.entry_id, new.created_ms = self._next_id, new.unix_ms
            self._next_id += 1
        self.entries.insert(0, new)
        del self.entries[entries_max:]
