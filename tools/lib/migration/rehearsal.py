"""Checks that a key-by-key move can finish, because its slots cannot be closed again once keys have moved.

The source sends keys with MIGRATE COPY while their slots are still closed. The target's MOVED then proves the
connection, the login, the commands and the size limits on both sides, and nothing is stored.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from starling.protocol.rdb.errors import quote_key
from starling.tools.lib.client.connection import Client, ServerError, info
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.units import show_bytes
from starling.tools.lib.errors import AdminError
from starling.tools.lib.migration.transfer import REPLY_TIMEOUT_S, migrate_command
from starling.tools.lib.nodes.keyspace import (
    count_in_database,
    database_sizes,
    in_database,
    keys_in_slot,
    missing_database,
)
from starling.tools.lib.nodes.preflight import BULK_BYTES_DEFAULT, request_limit, require_commands
from starling.tools.lib.nodes.retry import is_transient
from starling.tools.lib.nodes.slot_usage import Volume
from starling.tools.lib.nodes.topology import Cluster, Member, view

PATIENCE_S = 5.0
"""A primary that has just taken over lacks replicas for a moment."""


def rehearse(cluster: Cluster, source: Member, target: Member, volumes: Mapping[int, Volume]) -> None:
    """Raises AdminError if the configuration of either node would stop the move of these slots."""
    ours, theirs = cluster.client(source), cluster.client(target)
    for client in (ours, theirs):
        require_commands(client, ["CLUSTER SETSLOT"])
    counts = {slot: volume.keys for slot, volume in volumes.items() if volume.keys}
    if not counts:
        return
    require_commands(ours, ["MIGRATE"])
    for database in filter(None, database_sizes(ours)):
        missing = missing_database([theirs], database)
        if missing and any(count_in_database(ours, database, counts)):
            raise AdminError(f"the slots have keys in {missing}")
    for slot, database, keys in _keys(ours, dict.fromkeys(counts, 1)):
        advice = "Check tls-cluster, and the target's maxclients and protected-mode"
        _send(cluster, source, target, (slot, database, keys[0]), advice)
        break
    limit = request_limit([theirs])
    # The sizes of slots may be averages, so a lowered limit is worth a look at every key.
    if limit.size_bytes >= BULK_BYTES_DEFAULT:
        counts = {slot: count for slot, count in counts.items() if volumes[slot].size > limit.size_bytes}
    for slot, database, keys in _keys(ours, counts):
        sizes = in_database(ours, database, [("MEMORY", "USAGE", key) for key in keys])
        for key, size in zip(keys, sizes, strict=True):
            if isinstance(size, int) and size > limit.size_bytes // 2:
                advice = f"The key may exceed the target's {limit.directive}"
                _send(cluster, source, target, (slot, database, key), advice)


def require_memory(cluster: Cluster, target: Member, size_bytes: int) -> None:
    """Raises AdminError if the target can neither hold this much more data nor evict keys for it."""
    fields = info(cluster.client(target), "memory")
    policy, maxmemory = fields.get("maxmemory_policy", ""), int(fields.get("maxmemory", 0))
    if not maxmemory or policy.startswith("allkeys"):
        return
    if policy.startswith("volatile") and any(_has_ttls(cluster.client(each)) for each in cluster.primaries):
        return
    used_bytes = int(fields["used_memory"]) - int(fields.get("mem_not_counted_for_evict", 0))
    if size_bytes > (free_bytes := max(maxmemory - used_bytes, 0)):
        raise AdminError(
            f"the slots hold about {show_bytes(size_bytes)}, but {target.title} is only "
            f"{show_bytes(free_bytes)} below its maxmemory"
        )


def _has_ttls(client: Client) -> bool:
    return any(",expires=0," not in value for value in info(client, "keyspace").values())


def _keys(client: Client, counts: Mapping[int, int]) -> Iterator[tuple[int, int, list[bytes]]]:
    """Yields a slot, a database, and up to the given number of its keys there."""
    for database in database_sizes(client):
        for slot, count in counts.items():
            if keys := keys_in_slot(client, database, slot, count):
                yield slot, database, keys


def _send(
    cluster: Cluster, source: Member, target: Member, what: tuple[int, int, bytes], advice: str
) -> None:
    slot, database, key = what
    request = [*migrate_command(cluster, database, source, target), "COPY", "KEYS", key]

    def refusal() -> str:
        now = view(cluster.client(target))[0]
        if slot in now.importing or slot in now.slots:
            return ""  # Another tool is moving the slot, so the target would keep the copy.
        [reply] = in_database(cluster.client(source), database, [request], timeout_s=REPLY_TIMEOUT_S)
        if not isinstance(reply, ServerError):
            return ""
        reason = f"cannot send the key {quote_key(key)} to {target.title}: {reply}"
        if not is_transient(reply):
            raise AdminError(reason)
        return {"IOERR": f"{reason}. {advice}", "NOREPLICAS": reason, "UNCERTAIN": reason}.get(reply.code, "")

    wait_until("a trial MIGRATE", refusal, PATIENCE_S)
