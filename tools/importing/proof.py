"""Lets a later run of the import prove that the source has taken no write since its copy was verified.

A closed source may have been reopened meanwhile, and then closed by a restart. Offsets prove nothing, as
pings and expiries advance them. But a primary reopens only by CONFIG SET, a shared change, a new role or a
restart, and each of those shows. An empty temporary file is named after that state.
"""

from __future__ import annotations

import hashlib
import tempfile
from contextlib import suppress
from pathlib import Path

from starling.tools.importing.source import Source
from starling.tools.lib.client.connection import Client, ServerError, info
from starling.tools.lib.settings.state import read_shared_status

COPYING_AGAIN = "The source may have taken writes since an earlier run made its copy, so it is copied again."
_FIELDS = ("run_id", "master_replid", "cmdstat_config|set")


class Proof:
    """The present state of the source's closed primaries. Without its file, a copy counts as outdated."""

    def __init__(self, source: Source) -> None:
        with source.blamed():
            states = sorted(map(_state, source.primary_clients))
        self._digest = hashlib.sha256(repr(states).encode()).hexdigest()

    @property
    def _path(self) -> Path:
        return Path(tempfile.gettempdir(), f"starling-import-{self._digest}")

    def record(self) -> None:
        """Notes that the target has all writes up to this state."""
        with suppress(OSError):
            self._path.touch(exist_ok=False)

    def is_recorded(self) -> bool:
        return self._path.exists()

    def discard(self) -> None:
        with suppress(OSError):
            self._path.unlink()


def _state(primary: Client) -> list[str]:
    fields = info(primary, "server", "replication", "commandstats")
    state = [fields.get(name, "") for name in _FIELDS]
    if "starling_version" in fields:
        with suppress(ServerError):
            state.append(str(read_shared_status(primary).version))
    return state
