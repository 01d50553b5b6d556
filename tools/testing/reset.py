"""Returns a standalone node to the state of its start, and checks that this has worked."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from starling.cluster.spec.options import DIRECTIVES
from starling.tools.lib.client.connection import Arg, Client, as_dict, checked
from starling.tools.lib.errors import AdminError

_TIMEOUT_S = 0.5
"""A node that takes longer is paused or runs an endless script, and a new process is quicker."""
_RESET_STATE = ("DEBUG", "RESET-STATE")
_RESET_LUA = """
math.randomseed(0x1234ABCD)
for name, default in pairs(cjson.new()) do
  if name:find('code_') then cjson[name](default()) end
end
"""
"""The random numbers and cjson's settings outlast SCRIPT FLUSH. This seed is the one of a new server."""
_CLEAR: Sequence[Sequence[Arg]] = (
    ("CLIENT", "KILL", "SKIPME", "yes"),
    ("CLIENT", "UNPAUSE"),
    ("FLUSHALL", "SYNC"),
    ("FUNCTION", "FLUSH", "SYNC"),
    ("EVAL", _RESET_LUA, 0),
    ("SCRIPT", "FLUSH", "SYNC"),
    ("ACL", "LOG", "RESET"),
    _RESET_STATE,
)
_READ: Sequence[Sequence[Arg]] = (
    ("CONFIG", "GET", "*", *(name for name, each in DIRECTIVES.items() if each.hidden)),
    ("ACL", "LIST"),
    ("INFO", "persistence", "replication", "stats", "modules", "keyspace"),
)
_TRAFFIC = re.compile(rb"^(?:total_|instantaneous_|eventloop_|expire_cycle_).*\n", re.MULTILINE)
"""The INFO fields that the reset itself and the cron raise."""


class _State(NamedTuple):
    settings: dict[bytes, bytes]
    users: list[bytes]
    info: bytes
    files: dict[Path, int]


class Baseline:
    """What a node looked like when it was new. Create it before any other client connects."""

    def __init__(self, admin: Client, folder: Path, log: Path) -> None:
        self._admin, self._folder, self._log = admin, folder, log
        try:
            self._state: _State | None = self._read(())
            self._run([_RESET_STATE])
        except AdminError:  # It is another program, or a directive forbids these commands.
            self._state = None

    def restore(self) -> bool:
        """Returns False unless the node is now as it was. It must then be replaced."""
        if self._state is None:
            return False
        try:
            found = self._read(_CLEAR)
            if repairs := _repairs(found, self._state):
                found = self._read([*repairs, *_CLEAR])
            self._run([_RESET_STATE])  # The statistics have counted the reading.
        except AdminError:
            return False
        return found == self._state

    def _run(self, requests: Sequence[Sequence[Arg]]) -> list[Any]:
        return checked(self._admin.pipeline(requests, timeout_s=_TIMEOUT_S))

    def _read(self, first: Sequence[Sequence[Arg]]) -> _State:
        *_, settings, users, info = self._run([*first, *_READ])
        paths = (path for path in self._folder.rglob("*") if path != self._log)
        try:
            files = {path: path.stat().st_mtime_ns for path in paths}
        except OSError as error:  # A background save has renamed its file.
            raise AdminError(str(error)) from error
        return _State(as_dict(settings), sorted(users), _TRAFFIC.sub(b"", info), files)


def _repairs(found: _State, wanted: _State) -> list[Sequence[Arg]]:
    """Returns the requests that bring back the settings, and delete the added users."""
    changed = [(name, value) for name, value in wanted.settings.items() if found.settings.get(name) != value]
    names = [{each.split()[1] for each in state.users} for state in (found, wanted)]
    return [
        *(("CONFIG", "SET", name, value) for name, value in changed),
        *(("ACL", "DELUSER", name) for name in names[0] - names[1]),
    ]
