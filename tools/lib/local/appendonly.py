"""Changes `appendonly` for a node whose own files do not show which of them is newer.

That is so if it has an AOF, and no snapshot that is known to follow it, as after release 1.1. `up` knows the
previous setting, so it starts the node with that, and switches it while it runs.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

from starling.tools.lib.client.connection import Client, show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError

_SAVE_TIMEOUT_S = 3600.0
_AOF_FIELD = re.compile(rb"starling-aof.{1,2}(on|off|outdated) ", re.DOTALL)
_HEAD_BYTES = 4096


def value_at_start(wanted: str, previous: str, rdb: Path, aof_folder: Path) -> str:
    """Returns the value of `appendonly` with which a node that ran with `previous` loads all its data.
    Without a `previous` value, it had the default of its release, which may be either.
    """
    rdb_ns = rdb.stat().st_mtime_ns if rdb.exists() else 0
    aof_ns = max((path.stat().st_mtime_ns for path in aof_folder.glob("*")), default=0)
    if not wanted or not aof_ns or (rdb_ns and _describes_aof(rdb)):
        return wanted
    newer = "yes" if aof_ns >= rdb_ns else "no"
    # Without a snapshot, a node that ran with the default finds its AOF by itself.
    was_in_use = previous == newer or (not previous and rdb_ns > 0)
    return newer if was_in_use and wanted in ("yes", "no") else wanted


def _describes_aof(rdb: Path) -> bool:
    with rdb.open("rb") as file:
        return bool(_AOF_FIELD.search(file.read(_HEAD_BYTES)))


def switch(client: Client, wanted: str) -> None:
    """Sets `appendonly`, with a snapshot by which any later start finds the data. Raises AdminError."""
    client.call("CONFIG", "SET", "appendonly", "yes")
    client.call("SAVE", timeout_s=_SAVE_TIMEOUT_S)
    client.call("CONFIG", "SET", "appendonly", wanted)


def wait_for_first_aof(client: Client, report: Callable[[str], None] | None) -> None:
    """Waits for the first rewrite, until which a crash loses all new writes. Raises AdminError."""

    def missing() -> str:
        info = client.text("INFO", "persistence")
        if "aof_last_bgrewrite_status:err" in info:
            raise AdminError(f"{show(client.address)} cannot write its AOF; see its log")
        is_writing = "aof_rewrite_in_progress:1" in info or "aof_rewrite_scheduled:1" in info
        return f"{show(client.address)} is writing it" if is_writing else ""

    wait_until("the first AOF", missing, _SAVE_TIMEOUT_S, report)
