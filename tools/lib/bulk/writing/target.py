"""What a restore needs to know about the servers that it writes to."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from contextlib import suppress

from starling.protocol.rdb import versions
from starling.protocol.rdb.records import Record
from starling.protocol.value_types import DECLARED, KNOWN
from starling.tools.lib.client.connection import Client, ServerError, config, info, show
from starling.tools.lib.console.units import show_bytes
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.keyspace import database_sizes
from starling.tools.lib.nodes.layout import Layout, Nodes
from starling.tools.lib.nodes.preflight import reply_limit, request_limit
from starling.tools.lib.nodes.retry import UnstableClusterError, await_target

_REDIS_VERSIONS = (
    ((8, 8), versions.REDIS_8_8),
    ((8, 6), versions.REDIS_8_6),
    ((7, 4), versions.REDIS_7_4),
    ((7, 2), versions.REDIS_7_2),
    ((7, 0), versions.REDIS_7_0),
)


class Target:
    """The cluster or standalone server that is restored into. Limits are those of its weakest primary.

    `rdb_version` selects the encoding of RESTORE payloads.
    """

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._is_missing: dict[bytes, bool] = {}
        self.layout = nodes.layout()
        clients = self.primaries(self.layout)
        if not clients:
            raise UnstableClusterError(self.layout.describe_uncovered())
        self.spread = nodes.spread(self.layout)
        servers = [info(client) for client in clients]
        if not nodes.is_cluster and servers[0].get("role") != "master":
            raise AdminError(f"{show(nodes.entry)} is a replica; restore into its primary")
        self.rdb_version = min(map(_rdb_version, servers))
        is_starling = all("starling_version" in fields for fields in servers)
        self.has_field_expiry = is_starling or versions.has_field_expiry(self.rdb_version)
        self.string_limit = request_limit(clients, ["proto-max-bulk-len"])
        self.request_limit, self.reply_limit = request_limit(clients), reply_limit(clients)
        self.may_compress_lists = any(config(client, "list-compress-depth") != "0" for client in clients)
        self.accepts_unknown_rdb = all(config(client, "rdb-version-check") == "relaxed" for client in clients)
        # The monotonic clock is the base, because a jump of our wall clock would drop live keys.
        self._clock_ahead_ms = (time.time_ns() - time.monotonic_ns()) // 1_000_000
        with suppress(ServerError):
            seconds, microseconds = map(int, clients[0].call("TIME"))
            self._clock_ahead_ms += seconds * 1000 + microseconds // 1000 - self.now_ms()

    def now_ms(self) -> int:
        """Returns the time on the target's clock, which decides whether a key has expired."""
        return time.monotonic_ns() // 1_000_000 + self._clock_ahead_ms

    def primaries(self, layout: Layout | None = None) -> list[Client]:
        """Returns the connections to the reachable primaries, including those without slots.

        The spares of a self-managing cluster are left out. They may become replicas at any time, and they
        receive the function libraries together with their first slots.
        """
        layout = layout or self._nodes.layout()
        shards = layout.serving if self._nodes.is_managed else layout.shards
        return [self._nodes.client(shard.primary) for shard in shards]

    def missing_type(self, record: Record | None) -> str:
        """Returns the name of a value's type if a primary is known to lack it, and otherwise ""."""
        declared = DECLARED.get(type(record))
        if declared is None:
            return ""
        if declared.name not in self._is_missing:
            request = ("COMMAND", "INFO", KNOWN[declared.name].command)
            replies = await_target(lambda: [each.pipeline([request])[0] for each in self.primaries()])
            self._is_missing[declared.name] = [None] in replies
        return declared.name.decode() if self._is_missing[declared.name] else ""

    def count_keys(self) -> int:
        return sum(sum(database_sizes(client).values()) for client in self.primaries())

    def histories(self, *, with_spares: bool = False) -> set[str]:
        """Returns the primaries' replication ids, which change in a failover or a restart."""
        layout = self._nodes.layout()
        everyone = [self._nodes.client(shard.primary) for shard in layout.shards]
        clients = everyone if with_spares else self.primaries(layout)
        return {info(client, "replication").get("master_replid", "") for client in clients}

    def count_evictions(self) -> int:
        return sum(int(info(client, "stats").get("evicted_keys", 0)) for client in self.primaries())

    def require_memory(self, layout: Layout, slot_bytes: Mapping[int, int], *, adds: bool = False) -> None:
        """Raises AdminError if a shard could not hold its part of the data even if it were empty. With
        `adds`, it must hold that beside its own, which it would otherwise evict.
        """
        for shard in layout.serving:
            needed = sum(size for slot, size in slot_bytes.items() if slot in shard.slots)
            memory = info(self._nodes.client(shard.primary), "memory")
            maxmemory, beside, advice = int(memory.get("maxmemory", 0)), "", ""
            if adds and needed > 0:
                used = int(memory["used_memory"]) - int(memory.get("mem_not_counted_for_evict", 0))
                # The size is an estimate, and a value that is built in pieces has spare capacity.
                advice = f". Raise that first, to about {show_bytes(used + 3 * needed)}"
                needed, beside = needed + used, " with those that it has"
            if 0 < maxmemory < needed:
                raise AdminError(
                    f"the keys need at least {show_bytes(needed)} on {show(shard.primary)}{beside}, "
                    f"but its maxmemory is {show_bytes(maxmemory)}{advice}"
                )


def _rdb_version(fields: dict[str, str]) -> int:
    """Returns the RDB version to write for a server, given its INFO."""
    if "starling_version" in fields:
        return versions.REDIS_7_0  # It may have a replica that runs Redis 7.0.
    text = fields.get("valkey_version") or fields.get("redis_version", "")
    release = tuple(map(int, re.findall(r"\d+", text)[:2]))
    if "valkey_version" in fields:
        return versions.of_valkey(text.encode())
    for since, version in _REDIS_VERSIONS:
        if release >= since:
            return version
    raise AdminError(f"a restore needs Starling, Valkey, or Redis 7.0 or later, but the server is {text}")
