"""DEBUG RESET-STATE, with which `starling.testing` undoes what no other command can."""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.commands.server.config import config_resetstat
from starling.cluster.commands.server.slowlog_latency import latency_reset
from starling.cluster.server.context import Context
from starling.cluster.server.server import Faults
from starling.cluster.spec.errors import CommandError
from starling.protocol.rdb.records import PLAIN_BYTES
from starling.protocol.resp.types import OK, Reply


def reset_state(ctx: Context, _args: Sequence[bytes]) -> Reply:
    server = ctx.server
    if server.core is not None or server.stored_count():
        raise CommandError("ERR DEBUG RESET-STATE needs a server without cluster mode or keys")
    server.faults, server.active_expiry, server.plain_bytes = Faults(), True, PLAIN_BYTES
    server.hot_keys = None
    server.refresh()
    server.host.set_clock_offset(0)
    server.scripting.allows_noscript = False
    # Otherwise a snapshot must still record the deletions, or will subtract what it has saved.
    if not (server.options.save or server.host.info_fields("persistence")["rdb_bgsave_in_progress"]):
        server.dirty = 0
    # Deferred, because this command may itself enter the slow log when it returns.
    server.runner.after_request(lambda: _reset_statistics(ctx))
    return OK


def _reset_statistics(ctx: Context) -> None:
    ctx.server.memory.peak_bytes = 0
    statistics = ctx.server.statistics
    statistics.acl_denials.clear()
    statistics.slow.clear()
    statistics.slow_next_id = 0
    latency_reset(ctx)
    config_resetstat(ctx)
