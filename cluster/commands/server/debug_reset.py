"""DEBUG RESET-STATE, with which `starling.testing` undoes what no other command can."""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.commands.server.config import config_resetstat
from starling.cluster.server.context import Context
from starling.cluster.server.server import Faults
from starling.cluster.spec.errors import CommandError
from starling.protocol.rdb.records import PLAIN_BYTES
from starling.protocol.resp.types import Reply


def reset_state(ctx: Context, _args: Sequence[bytes]) -> Reply:
    server = ctx.server
    if server.core is not None or server.stored_count():
        raise CommandError("ERR DEBUG RESET-STATE needs a server without cluster mode or keys")
    server.faults, server.active_expiry, server.plain_bytes = Faults(), True, PLAIN_BYTES
    server.host.set_clock_offset(0)
    server.scripting.allows_noscript = False
    # Otherwise a snapshot must still record the deletions, or will subtract what it has saved.
    if not (server.options.save or server.host.info_fields("persistence")["rdb_bgsave_in_progress"]):
        server.dirty = 0
    server.memory.peak_bytes = 0
    statistics = server.statistics
    statistics.acl_denials.clear()
    statistics.slow.clear()
    statistics.slow_next_id = 0
    return config_resetstat(ctx)
