"""Keeps the node's state constant for a long script.

The cluster bus and the cron run while such a script does. If its commands were checked against their latest
news, such as the failure of another shard, it could be refused halfway.
"""

from __future__ import annotations

from starling.cluster.engine import checks
from starling.cluster.engine.checks import Request
from starling.cluster.engine.open_slots import count_keys
from starling.cluster.server.server import Server
from starling.protocol.resp.types import ErrorReply


def write_error(server: Server, request: Request) -> ErrorReply | None:
    """Returns why this node refuses a script's first write, or None."""
    for check in (checks.check_read_only_replica, checks.check_disk_errors, checks.check_min_replicas):
        error = check(server, request)
        if type(error) is ErrorReply:
            return error
    return None


class ScriptView:
    """What the node allowed when a request began. `write` stands for any write by its client."""

    def __init__(self, server: Server, write: Request) -> None:
        core = server.core
        self._server = server
        self.write_error = write_error(server, write)
        self.is_stale = checks.check_stale_replica(server, write) is not checks.PASS
        self.write_offset = write.session.write_offset
        self.serving = bytearray(core.serving if core is not None else b"")
        self._migrating: set[int] = set()
        self._importing: set[int] = set()
        if core is not None and core.is_ok:
            self._migrating = {slot for slot in core.migrating if core.owners[slot] is core.me}
            self._importing = set(core.importing) if write.session.asking else set()

    def serves_open_slot(self, slot: int, request: Request) -> bool:
        """Returns whether a command may run in a slot that was being migrated key by key."""
        if slot not in self._migrating and slot not in self._importing:
            return False
        count, missing = count_keys(self._server, request.session, slot, request.commands())
        return not missing or (count == 1 and slot in self._importing)
