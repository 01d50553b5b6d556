from starling.extending import Context, Hash, Reply, command, integer


@command(
    "LEASE",
    "key owner duration-ms:integer",
    group="generic",
    since="1.0.0",
    flags="WRITE DENYOOM",
    keys="RW UPDATE",
)
def lease(ctx: Context, key: bytes, owner: bytes, duration_ms: bytes) -> Reply:
    """Takes or renews a lease. Returns its random token, or nil if another owner holds it."""
    expire_ms = ctx.now_ms + max(1, integer(duration_ms))
    held = ctx.db.typed_or_new(key, Hash)
    if not len(held):
        held.set(b"owner", owner)
        held.set(b"token", b"%016x" % ctx.server.random.getrandbits(64))
    elif held.get(b"owner") != owner:
        return None
    ctx.db.set_expire(key, expire_ms)
    return held.get(b"token")
