"""Helpers that count keys and run commands in each numbered database of a cluster node.

Valkey 9 allows several databases in cluster mode. COUNTKEYSINSLOT, GETKEYSINSLOT and MIGRATE see only the
selected one, but a node that loses a slot deletes its keys in all of them.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from starling.tools.lib.client.connection import Arg, Client, ServerError, checked


def database_sizes(client: Client) -> dict[int, int]:
    """Returns the number of keys in each non-empty database."""
    found = re.findall(r"^db(\d+):keys=(\d+)", client.text("INFO", "keyspace"), re.MULTILINE)
    return {int(database): int(keys) for database, keys in found if int(keys)}


def databases(client: Client) -> list[int]:
    """Returns the numbers of the databases in which the node may have keys to migrate.

    Database 0 is included even if it looks empty, because deletions may still have to be migrated. Starling's
    GETKEYSINSLOT keeps listing a deleted key while the migration's target node may have a copy of it.
    """
    return sorted({0, *database_sizes(client)})


def in_database(
    client: Client, database: int, requests: Sequence[Sequence[Arg]], *, timeout_s: float | None = None
) -> list[Any]:
    """Runs Client.pipeline() in the given database, and leaves the connection in database 0."""
    if not database:
        return client.pipeline(requests, timeout_s=timeout_s)
    # Not pipelined: if SELECT failed, the requests would run in the wrong database.
    try:
        client.call("SELECT", database)
    except ServerError:
        client.pipeline([("SELECT", 0)])  # The connection would otherwise have no database.
        raise
    with client.pinned():
        return client.pipeline([*requests, ("SELECT", 0)], timeout_s=timeout_s)[:-1]


def count_in_slots(client: Client, slots: Sequence[int]) -> list[int]:
    """Returns the node's number of keys in each of the slots, summed over all databases."""
    requests = [("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots]
    counts = [checked(in_database(client, database, requests)) for database in databases(client)]
    return [sum(of_slot) for of_slot in zip(*counts, strict=True)]
