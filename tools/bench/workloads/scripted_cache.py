"""Measures the resident memory of a cache that scripts fill, with active defragmentation at its defaults."""

from __future__ import annotations

import time
from contextlib import suppress

from starling.tools.bench.harness.results import Plan, Rows, row_of
from starling.tools.bench.harness.servers import Program, running
from starling.tools.bench.workloads.connections import TIMEOUT_S
from starling.tools.lib.client.connection import ServerError, info

SCRIPTED_ID = "aged:scripted-cache:resident"
_VALUE_BYTES = (100, 180, 260, 340, 420)
_LIMIT_BYTES, _PHASE_BYTES, _IDLE_S = 200 << 20, 180_000_000, 20
"""These hold for a plan with a million keys."""
_LIMIT_BYTES_MIN = 4 << 20
_SCRIPT_KEYS = 100
"""Longer scripts outrun the eviction of Redis and Valkey, which would hide their defragmentation."""
_SCRIPT = """
local value = string.rep('x', ARGV[1])
for number = ARGV[2], ARGV[3] do
    local key = ARGV[1] .. ':' .. number
    if number % 10 == 0 then redis.call('SET', key, value) else redis.call('SET', key, value, 'EX', 9999) end
end
"""
"""The keys without a TTL are never evicted, so they keep the pages of each size in use."""


def run_scripted_cache(plan: Plan) -> Rows:
    """The servers run in turn, because one that waited for another would have more time to defragment."""
    if plan.selects(SCRIPTED_ID):
        scale = plan.keys / 1_000_000
        yield row_of(SCRIPTED_ID, " MB", {each.name: _resident_mb(each, scale) for each in plan.programs})


def _resident_mb(program: Program, scale: float) -> float:
    limit_bytes = max(int(scale * _LIMIT_BYTES), _LIMIT_BYTES_MIN)
    with running(program, "--maxmemory", str(limit_bytes), "--maxmemory-policy", "volatile-random") as server:
        client = server.client
        with suppress(ServerError):  # A peer that was built without its own jemalloc refuses.
            client.call("CONFIG", "SET", "activedefrag", "yes")
        for size in _VALUE_BYTES:
            count = int(scale * _PHASE_BYTES) // size
            for first in range(0, count, _SCRIPT_KEYS):
                last = min(first + _SCRIPT_KEYS, count) - 1
                try:
                    client.call("EVAL", _SCRIPT, 0, size, first, last, timeout_s=TIMEOUT_S)
                except ServerError as error:
                    # Redis 8.8 refuses a few writes at maxmemory even though it has keys to evict.
                    if program.is_starling or "OOM" not in str(error):
                        raise
        time.sleep(scale * _IDLE_S)
        return int(info(client, "memory")["used_memory_rss"]) / 1e6
