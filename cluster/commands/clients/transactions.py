"""Transactions: MULTI, EXEC, DISCARD, and optimistic locking with WATCH."""

from __future__ import annotations

from starling.cluster.commands.sharing import share_afterwards
from starling.cluster.server.context import Context
from starling.cluster.server.server import Server
from starling.cluster.session.session import SEVERAL_SLOTS, Session
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import NULL_ARRAY, OK, Batch, Reply

_SEVERAL_SLOTS = SEVERAL_SLOTS
"""A C constant in the compiled build."""


@command("MULTI", group="transactions", since="1.2.0", flags="NOSCRIPT LOADING STALE FAST ALLOW_BUSY")
def multi(ctx: Context) -> Reply:
    """Begins a transaction; later commands are queued until EXEC."""
    return _multi(ctx)


def _multi(ctx: Context) -> Reply:
    if ctx.session.queue is not None:
        raise CommandError("ERR MULTI calls can not be nested")
    ctx.session.queue = []
    return OK


@command(
    "EXEC",
    group="transactions",
    since="1.2.0",
    flags="NOSCRIPT LOADING STALE SKIP_SLOWLOG",
    complexity="Depends on the queued commands.",
)
def exec_(ctx: Context) -> Reply:
    """Runs the queued commands atomically."""
    return _exec(ctx)


def _exec(ctx: Context) -> Reply:
    session, server = ctx.session, ctx.server
    queue, argv = session.queue, ctx.argv
    if queue is None:
        raise CommandError("ERR EXEC without MULTI")
    failed, broken = session.queue_failed, _watched_key_changed(server, session)
    if session.slot == _SEVERAL_SLOTS and not failed:
        server.runner.log_transaction(session)
    server.watches.forget(session)
    try:
        if failed:
            raise CommandError("EXECABORT Transaction discarded because of previous errors.")
        reply = NULL_ARRAY if broken else _run(server, session, queue)
    finally:
        session.forget_transaction()
    changes = session.unshared_changes
    if changes is not None:
        session.unshared_changes, ctx.argv = None, argv
        return share_afterwards(ctx, changes, reply)
    return reply


def _run(server: Server, session: Session, queue: list[list[bytes]]) -> Reply:
    written: list[Reply] = []
    deliver, session.deliver = session.deliver, written.append
    run = server.runner.run
    try:
        for argv in queue:
            reply = run(session, argv)
            written.append(reply)
    finally:
        session.deliver = deliver
    return written if len(written) == len(queue) else Batch(written, len(queue))


@command(
    "DISCARD",
    group="transactions",
    since="2.0.0",
    flags="NOSCRIPT LOADING STALE FAST ALLOW_BUSY",
    complexity="O(N) where N is the number of queued commands.",
)
def discard(ctx: Context) -> Reply:
    """Aborts the transaction and drops its queued commands."""
    if ctx.session.queue is None:
        raise CommandError("ERR DISCARD without MULTI")
    _end_transaction(ctx)
    return OK


@command(
    "WATCH",
    "key+",
    group="transactions",
    since="2.2.0",
    flags="NOSCRIPT LOADING STALE FAST ALLOW_BUSY",
    keys="RO",
    complexity="O(1) for each key.",
)
def watch(ctx: Context, *keys: bytes) -> Reply:
    """Makes the next EXEC fail if any of these keys changes first."""
    return _watch(ctx, keys)


def _watch(ctx: Context, keys: tuple[bytes, ...]) -> Reply:
    if ctx.session.queue is not None:
        raise CommandError("ERR WATCH inside MULTI is not allowed")
    for key in keys:
        ctx.server.watches.watch(ctx.session, (ctx.db.index, key), ctx.db.exists(key))
    return OK


@command("UNWATCH", group="transactions", since="2.2.0", flags="NOSCRIPT LOADING STALE FAST ALLOW_BUSY")
def unwatch(ctx: Context) -> Reply:
    """Stops watching all keys."""
    return _unwatch(ctx)


def _unwatch(ctx: Context) -> Reply:
    ctx.server.watches.forget(ctx.session)
    return OK


def _end_transaction(ctx: Context) -> None:
    ctx.server.watches.forget(ctx.session)
    ctx.session.forget_transaction()


def _watched_key_changed(server: Server, session: Session) -> bool:
    """Whether a watched key has changed. Expiry counts as a change even before the key is deleted."""
    if session.watch_broken:
        return True
    for (index, key), existed in session.watched.items():
        if existed and not server.databases[index].exists(key):
            return True
    return False
