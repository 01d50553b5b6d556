"""Deletes expired keys and hash fields in batches, and reports them to clients, replicas and the AOF."""

from __future__ import annotations

from functools import partial

from starling.cluster.engine.propagate import Propagation
from starling.cluster.server.server import Server

HDEL_FIELDS_MAX = 1024
"""A replica parses a command that spans many socket reads far more slowly than short ones."""


def has_expired(server: Server) -> bool:
    """Returns whether expire_batch() may have anything to delete."""
    for database in server.databases:  # noqa: SIM110 - a generator is slow
        if database.may_have_keys() and database.has_expired():
            return True
    return False


def expire_batch(server: Server, propagation: Propagation, budget: int) -> int:
    """Deletes up to `budget` expired keys per database, and some hash fields. Returns the number of keys."""
    deleted = 0
    for database in server.databases:
        if not database.may_have_keys():
            continue
        deleted += database.expire_some(budget)
        database.expire_fields(budget)
        if server.replication.primary is not None:
            database.expire_local(budget)
    propagation.flush(together=False)
    return deleted


def install_expiry_callbacks(server: Server, propagation: Propagation) -> None:
    """Makes every database report expired keys and fields, and propagate them as DEL, UNLINK or HDEL."""
    for database in server.databases:
        database.on_expired = partial(_key_expired, server, propagation, database.index)
        database.on_slow_expiry = partial(server.record_latency, "expire-del")
        database.on_fields_expired = partial(_fields_expired, server, propagation, database.index)
        database.on_hash_expired = partial(_hash_expired, server, propagation, database.index)


def _key_expired(server: Server, propagation: Propagation, database: int, key: bytes) -> None:
    server.watches.expired((database, key))
    server.waiters.touch((database, key))
    server.events.notify(database, b"expired", key)
    server.tracking.changed(key, None)
    command = b"UNLINK" if server.options.lazyfree_lazy_expire else b"DEL"
    propagation.add(database, [command, key])


def _fields_expired(
    server: Server, propagation: Propagation, database: int, key: bytes, fields: list[bytes], emptied: bool
) -> None:
    server.statistics.expired_fields += len(fields)
    server.key_changed(database, key, b"hexpired")
    if emptied:
        server.events.notify(database, b"del", key)
    for start in range(0, len(fields), HDEL_FIELDS_MAX):
        propagation.add(database, [b"HDEL", key, *fields[start : start + HDEL_FIELDS_MAX]])


def _hash_expired(server: Server, propagation: Propagation, database: int, key: bytes, count: int) -> None:
    server.statistics.expired_fields += count
    _fields_expired(server, propagation, database, key, [], emptied=True)
    propagation.add(database, [b"UNLINK", key])
