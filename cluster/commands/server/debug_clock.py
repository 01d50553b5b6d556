"""DEBUG CLOCK-OFFSET, with which `starling.testing` moves the clock that commands see.

The monotonic clock stays as it is, so no timeout of the cluster, lease or connection notices the jump.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from starling.cluster.commands.arguments import integer_between
from starling.cluster.server.context import Context
from starling.cluster.server.server import Server
from starling.cluster.spec.directives import CLOCK_OFFSET_MAX_MS
from starling.cluster.store.key_entry import access_of
from starling.protocol.resp.types import OK, Reply


def clock_offset(ctx: Context, args: Sequence[bytes]) -> Reply:
    least_ms = -CLOCK_OFFSET_MAX_MS // 10 if ctx.server.options.archive_replay else 0
    error = f"ERR The offset must be from {least_ms} to {CLOCK_OFFSET_MAX_MS} milliseconds"
    offset_ms = integer_between(args[0], least_ms, CLOCK_OFFSET_MAX_MS, error)
    # No time may pass within a transaction.
    ctx.server.runner.after_request(partial(_move_clock, ctx.server, offset_ms))
    return OK


def _move_clock(server: Server, offset_ms: int) -> None:
    step_ms = offset_ms - server.host.clock_offset_ms
    # A key lives through the millisecond of its expiry time, but a step as long as its TTL must end it.
    server.host.stall(1000)
    server.host.set_clock_offset(offset_ms)
    if step_ms > 0:
        server.waiters.shorten_timeouts(step_ms)
        for database in server.databases:
            for slot in database.filled_slots():
                for key in (entries := database.slots[slot]):
                    database.set_access(key, access_of(entries[key]) - step_ms)
    server.runner.run_due_work()
