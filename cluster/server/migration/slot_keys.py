"""A slot's keys in all databases. Most nodes use only one, and the unused ones must not slow a reshard."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from starling.cluster.server.server import Server
from starling.cluster.store.keyspace import Keyspace


def used_databases(databases: Sequence[Keyspace]) -> list[Keyspace]:
    """Returns the databases that may have keys now, hidden or not."""
    return list(filter(Keyspace.may_have_keys, databases))


def trimmed_databases(server: Server) -> list[Keyspace]:
    """Returns the databases in use in which a migration deletes the keys of its slots.

    A shard without slots is nobody's home. It may still have to trim when the databases are whole again.
    """
    core = server.core
    is_retired = core is not None and not (core.me.owned or core.me.is_replica)
    return used_databases(server.databases if is_retired else server.spread_databases())


def slot_counter(databases: Sequence[Keyspace]) -> Callable[[int], int]:
    """Returns a function that counts a slot's keys in the databases that are in use now."""
    counters = [each.slot_count for each in used_databases(databases)]
    return counters[0] if len(counters) == 1 else lambda slot: sum([count(slot) for count in counters])
