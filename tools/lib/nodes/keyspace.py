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
    GETKEYSINSLOT keeps listing a deleted key while the migration's target node may have a copy of it. Those
    of other empty databases also appear in database 0.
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
            is_cluster = info(client).get("cluster_enabled") == "1"
            remedy = f"Set `databases` above {database} on all its nodes"
            if is_cluster and config(client, "cluster-unsharded") != "yes":
                remedy = (
                    f"Set `cluster-databases` above {database} on all its nodes, "
                    "which needs Starling 2.0 or Valkey 9"
                )
            return f"database {database}, which the target refuses ({refusal}). {remedy}"
    return ""


def keys_in_slot(client: Client, database: int, slot: int, limit: int) -> list[bytes]:
    keys: list[bytes] = checked(in_database(client, database, [("CLUSTER", "GETKEYSINSLOT", slot, limit)]))[0]
    return keys


def count_in_database(client: Client, database: int, slots: Iterable[int]) -> list[int]:
    return checked(in_database(client, database, [("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in slots]))


def counts_by_database(client: Client, slots: Sequence[int]) -> dict[int, list[int]]:
    """Returns the node's number of keys in each of the slots, for each of its databases().

    If an open slot has no keys in database 0, Starling shows those of the next database there, so that
    redis-cli migrates them. They count only once here.
    """
    counts = {database: count_in_database(client, database, slots) for database in databases(client)}
    rows = enumerate(zip(*counts.values(), strict=True))
    suspects = [at for at, (first, *others) in rows if first and first in others]
    samples = client.call_all([("CLUSTER", "GETKEYSINSLOT", slots[at], 1) for at in suspects])
    probes = [each for keys in samples for each in (("ASKING",), ("EXISTS", *keys))]
    for at, reply in zip(suspects, client.pipeline(probes)[1::2], strict=True):
        if reply == 0 or (isinstance(reply, ServerError) and reply.code == "ASK"):
            counts[0][at] = 0
    return counts


def count_in_slots(client: Client, slots: Sequence[int]) -> list[int]:
    """Returns the node's number of keys in each of the slots, summed over all databases."""
    return [sum(of_slot) for of_slot in zip(*counts_by_database(client, slots).values(), strict=True)]
