"""Turns the AOF of an existing node on or off without losing its data.

As in Redis, a node loads only its AOF if `appendonly` is on, and only its RDB file otherwise. A node that is
simply restarted with the other value comes up empty or outdated, and then overwrites its data. So it is
started with the value that loads its newest data, and switched while it runs.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from starling.tools.admin.client import AdminError, Client, show
from starling.tools.admin.common.waiting import wait_until

_WRITE_TIMEOUT_S = 3600.0


def value_at_start(wanted: str, previous: str, rdb: Path, aof_folder: Path) -> str:
    """Returns the value of `appendonly` with which a node that ran with `previous` loads all its data."""
    rdb_ns = rdb.stat().st_mtime_ns if rdb.exists() else 0
    aof_ns = max((path.stat().st_mtime_ns for path in aof_folder.glob("*")), default=0)
    if wanted == "yes" and rdb_ns > aof_ns and not (previous == "yes" and aof_ns):
        return "no"
    if wanted == "no" and previous == "yes" and aof_ns >= max(rdb_ns, 1):
        return "yes"
    return wanted


def switch(client: Client, wanted: str, report: Callable[[str], None] | None) -> None:
    """Sets `appendonly`, and waits until the file that the next start loads is written. Raises AdminError."""
    if wanted == "no":
        client.call("SAVE", timeout_s=_WRITE_TIMEOUT_S)
    client.call("CONFIG", "SET", "appendonly", wanted)

    def missing() -> str:
        info = client.text("INFO", "persistence")
        if wanted == "yes" and "aof_last_bgrewrite_status:err" in info:
            raise AdminError(f"{show(client.address)} cannot write its AOF; see its log")
        is_writing = "aof_rewrite_in_progress:1" in info or "aof_rewrite_scheduled:1" in info
        return f"{show(client.address)} is writing it" if is_writing else ""

    wait_until("the first AOF", missing, _WRITE_TIMEOUT_S, report)
