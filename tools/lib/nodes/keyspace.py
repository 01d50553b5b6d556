"""Helpers that count keys and run commands in each numbered database of a cluster node.

Starling and Valkey 9 allow several databases in cluster mode. COUNTKEYSINSLOT, GETKEYSINSLOT and MIGRATE see
only the selected one, but a slot changes owner in all of them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Any

from starling.tools.lib.client.connection import Arg, Client, ServerError, checked, config, info
from starling.tools.lib.client.refusals import Refusal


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


def select_refusal(client: Client, database: int) -> str:
    """Returns the node's error message if it lacks the database or cannot use it yet, and otherwise ""."""
    try:
        in_database(client, database, [])
    except ServerError as error:
        if error.code != "ERR" or Refusal.UNKNOWN_COMMAND.matches(error):
            raise
        return str(error)
    return ""


def missing_database(primaries: Iterable[Client], database: int) -> str:
    """Says why a target cannot take keys in a database, and what to do about it. Returns "" if it can."""
    for client in primaries:
        if refusal := select_refusal(client, database):
            is_cluster = info(client, "cluster").get("cluster_enabled") == "1"
            is_sharded = is_cluster and config(client, "cluster-unsharded") != "yes"
            directive = "cluster-databases" if is_sharded else "databases"
            # A node that has the database refuses it until all members have been upgraded.
            has_it = database < int(config(client, directive) or 0)
            remedy = "Finish its upgrade" if has_it else f"Raise `{directive}` on all its nodes"
            return f"database {database}, which the target refuses ({refusal}). {remedy}"
    return ""


def keys_in_slot(client: Client, database: int, slot: int, limit: int) -> list[bytes]:
    keys: list[bytes]
    [keys] = checked(in_database(client, database, [("CLUSTER", "GETKEYSINSLOT", slot, limit)]))
    return keys


def count_in_database(client: Client, database: int, slots: Iterable[int]) -> list[int]:
    return checked(in_database(client, database, [("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots]))


def count_in_slots(client: Client, slots: Sequence[int]) -> list[int]:
    """Returns the node's number of keys in each of the slots, summed over all databases."""
    counts = [count_in_database(client, database, slots) for database in databases(client)]
    return [sum(of_slot) for of_slot in zip(*counts, strict=True)]
