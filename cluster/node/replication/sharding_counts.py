"""Passes cross_slot_requests and other_database_requests on to the next primary of an unsharded cluster.

They would otherwise read 0 after a failover, which says that the application could use a sharded cluster.
"""

from __future__ import annotations

import re

from starling.cluster.server.server import Server
from starling.protocol.psync import SHARDING_COUNTS

INTERVAL_MS = 1000
_FORMAT = re.compile(SHARDING_COUNTS + rb"(\d{1,18}):(\d{1,18})")


class ShardingCounts:
    def __init__(self, server: Server) -> None:
        self._server = server
        self._sent = (0, 0)
        self._syncs = self._next_ms = 0

    def tick(self, now_ms: int) -> None:
        """On a primary, sends the counts if they have changed or a replica may lack them."""
        statistics, replication = self._server.statistics, self._server.replication
        side = self._server.primary_side
        may_send = replication.primary is None and side.replicas and not replication.offset_frozen
        if not (self._server.core and self._server.spread.has_whole and may_send) or now_ms < self._next_ms:
            return
        counts = self._server.shard_log.cross_slot_requests, statistics.other_database_requests
        syncs = side.full_syncs + side.partial_syncs
        # What is sent before a replica's snapshot starts never reaches that replica.
        is_online = all(replica.is_online for replica in side.replicas)
        if counts != self._sent or (any(counts) and is_online and syncs != self._syncs):
            self._sent, self._syncs, self._next_ms = counts, syncs if is_online else -1, now_ms + INTERVAL_MS
            # Redis ignores a capability that it does not know.
            replication.feed_control([b"REPLCONF", b"capa", SHARDING_COUNTS + b"%d:%d" % counts])

    def promoted(self) -> None:
        statistics, side = self._server.statistics, self._server.replica_side
        if match := _FORMAT.fullmatch(side.sharding_counts):
            log = self._server.shard_log
            log.cross_slot_requests, statistics.other_database_requests = map(int, match.groups())
        side.sharding_counts = b""
