"""What follows when a key, or fields of a hash, have reached their end: clients and replicas hear of it."""

from __future__ import annotations

from functools import partial

from starling.cluster.engine.propagate import Propagation
from starling.cluster.server.server import Server


def tell_of_ends(server: Server, propagation: Propagation) -> None:
    """From now on, for each database."""
    for database in server.databases:
        database.on_expired = partial(_key_expired, server, propagation, database.index)
        database.on_fields_expired = partial(_fields_expired, server, propagation, database.index)


def _key_expired(server: Server, propagation: Propagation, database: int, key: bytes) -> None:
    server.watches.expired((database, key))
    server.waiters.touch((database, key))
    server.events.notify(database, b"expired", key)
    server.tracking.changed(key, None)
    word = b"UNLINK" if server.options.lazyfree_lazy_expire else b"DEL"
    propagation.add(database, [word, key])


def _fields_expired(
    server: Server, propagation: Propagation, database: int, key: bytes, fields: list[bytes], emptied: bool
) -> None:
    server.key_changed(database, key, b"hexpired")
    if emptied:
        server.events.notify(database, b"del", key)
    propagation.add(database, [b"HDEL", key, *fields])
