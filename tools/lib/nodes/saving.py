"""Waits until a shard has written the keys that a tool has brought it to its disks."""

from __future__ import annotations

import math
from collections.abc import Callable

from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.nodes.retry import is_transient

_SAVE = ("CLUSTER", "MIGRATION", "SAVE")


def await_save(
    primary: Client, report: Callable[[str], None] | None = None, *, all_writes: bool = False
) -> None:
    """Covers the keys of slot moves and imports, or also those of ordinary writes. Raises AdminError."""
    [save_id] = primary.pipeline([(*_SAVE, "DATASET" if all_writes else "ALL")])
    if isinstance(save_id, ServerError) and is_transient(save_id):
        raise save_id
    if not isinstance(save_id, int):
        return  # Only Starling has this command, and the user may lack the permission for it.
    wait_until(
        "the target's save", lambda: "" if primary.call(*_SAVE, "ID", save_id) else "saving", math.inf, report
    )
