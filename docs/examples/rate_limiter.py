from starling.extending import Context, Redis, Reply, command, integer, run


@command(
    "RATELIMIT",
    "key limit:integer window-ms:integer",
    group="generic",
    since="1.0.0",
    flags="WRITE DENYOOM",
    keys="RW UPDATE",
)
def rate_limit(ctx: Context, key: bytes, limit: bytes, window_ms: bytes) -> Reply:
    """Counts one request. Returns how many remain in this window, or -1 if the limit is exceeded."""
    allowed, duration_ms = integer(limit), integer(window_ms)

    def count(redis: Redis) -> int:
        used = redis.call("INCR", key)
        if used == 1:
            redis.call("PEXPIRE", key, duration_ms)
        return max(-1, allowed - used)

    return run(ctx, count)
