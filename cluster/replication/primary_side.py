"""A node's state toward its replicas. A replica can have replicas too."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from starling.cluster.replication.archive_report import ArchiveReport
from starling.cluster.replication.primary import ONLINE, Replica
from starling.cluster.replication.replication import Replication
from starling.cluster.spec.options import ServerOptions
from starling.protocol.history import FIRST_TOKEN, NO_TOKEN, Offer
from starling.protocol.position import Position
from starling.protocol.psync import Continue, FullResync
from starling.protocol.rdb import versions

NO_FAILOVER, WAITING_FOR_SYNC, FAILING_OVER = "no-failover", "waiting-for-sync", "failover-in-progress"


class StoredStream(Protocol):
    """The part of the stream that is in the AOF. AofBacklog documents the methods."""

    def covers(self, offset: int) -> bool: ...

    def idle_start(self) -> range: ...


@dataclass(eq=False, slots=True)
class AckWaiter:
    """A client that waits for replica acknowledgements or for a local fsync (WAIT, WAITAOF).

    `done()` is called once, when `is_met()` becomes true. The waiter is dropped if `alive()` becomes false.
    """

    is_met: Callable[[], bool]
    done: Callable[[], None]
    alive: Callable[[], bool]


class PrimarySide:
    """The connected replicas in connection order, and the clients that wait for their acknowledgements."""

    def __init__(self, replication: Replication, options: ServerOptions) -> None:
        self._replication, self._options = replication, options
        self.links: list[Replica] = []
        """Every connection that gets the stream or a snapshot."""
        self.replicas: list[Replica] = []
        """Those that count as replicas: all but archivers and clients that only fetch a snapshot."""
        self.is_archive_only = False
        """Whether the backlog would not exist without archivers, so that Pub/Sub messages stay out of it."""
        self.has_had_redis_replica = False
        """Such a replica may return, and ask for the writes that it has missed."""
        self.archive = ArchiveReport(options)
        self.waiters: list[AckWaiter] = []
        self.failover_state = NO_FAILOVER
        """The progress of a FAILOVER command (master_failover_state)."""
        self.migration_buffers: set[Callable[[], int]] = set()
        """For each slot migration, a function that returns the bytes waiting to be sent or applied."""
        self._pinged_ms = self._linked_ms = 0
        self._unused_since_ms: int | None = None
        """Since when this node has been a primary with a backlog and no replica."""
        self.reset_statistics()

    def reset_statistics(self) -> None:
        """Resets the sync counters, for CONFIG RESETSTAT."""
        self.full_syncs = self.partial_syncs = self.partial_refusals = 0

    def attach(self, replica: Replica, now_ms: int) -> None:
        """Registers a newly connected replica, and creates the replication backlog if there is none."""
        if self._replication.backlog is None:
            self.is_archive_only = bool(replica.archive_id)
        self._replication.create_backlog()
        replica.ack_ms = now_ms
        self.links.append(replica)
        if not (replica.archive_id or replica.rdb_only):
            self.is_archive_only, self._unused_since_ms = False, None
            self.replicas.append(replica)
            self.has_had_redis_replica |= not replica.node_id and replica.rdb_version != versions.STARLING

    def detach(self, replica: Replica) -> None:
        self.links.remove(replica)
        if replica in self.replicas:
            self.replicas.remove(replica)

    def streams_for_redis_8_8(self) -> bool:
        """Whether to propagate XNACK and idempotency records as Redis 8.8 does."""
        return self._replication.formats.streams_for_redis_8_8(self.replicas)

    # Acks

    def acknowledged_by(self, offset: int) -> int:
        """Returns the number of online replicas that have acknowledged `offset`."""
        return sum(each.state == ONLINE and each.ack_offset >= offset for each in self.replicas)

    def synced_by(self, offset: int) -> int:
        """Returns the number of online replicas that have fsynced the stream up to `offset`."""
        return sum(each.state == ONLINE and each.synced_offset >= offset for each in self.replicas)

    def good_replicas(self, now_ms: int) -> int:
        """Counts the online replicas whose lag is within `min-replicas-max-lag`."""
        count, lag_s_max = 0, self._options.min_replicas_max_lag
        for each in self.replicas:  # Every write asks, and a generator would be slower.
            count += each.state == ONLINE and each.lag_s(now_ms) <= lag_s_max
        return count

    def acknowledge(self, replica: Replica, offset: int, now_ms: int, synced_offset: int = -1) -> None:
        """Records an ack, never lowering an offset, and unblocks satisfied WAIT and WAITAOF clients."""
        replica.ack_ms = now_ms
        if offset > replica.ack_offset or synced_offset > replica.synced_offset:
            replica.ack_offset = max(replica.ack_offset, offset)
            replica.synced_offset = max(replica.synced_offset, synced_offset)
            self.wake_waiters()

    def wake_waiters(self) -> None:
        """Unblocks the WAIT and WAITAOF clients that have enough acks, and forgets disconnected ones."""
        if self.waiters:
            self.waiters = [each for each in self.waiters if each.alive()]
            ended = [each for each in self.waiters if each.is_met()]
            self.waiters = [each for each in self.waiters if each not in ended]
            for waiter in ended:
                waiter.done()

    # The backlog

    def trim_backlog(self) -> None:
        """Drops backlog data that exceeds `repl-backlog-size` and has been sent to every replica."""
        if (backlog := self._replication.backlog) is not None:
            needed = backlog.next_offset
            for each in self.links:
                needed = min(needed, each.next_offset or needed)
            backlog.trim(needed)

    def surplus_bytes(self) -> int:
        """Returns the memory that is held only because replicas, or the targets of slot migrations, lag.

        This is the stream data beyond `repl-backlog-size`, plus the largest replica output buffer. The
        buffers share their data, so they are not summed.
        """
        surplus = max(0, self._replication.stream_bytes() - self._options.repl_backlog_size)
        for buffered_bytes in self.migration_buffers:
            surplus += buffered_bytes()
        largest = 0
        for link in self.links:
            largest = max(largest, link.unsent_bytes())
        return surplus + largest

    def tick(self, now_ms: int) -> None:
        """Pings replicas, trims or frees the backlog, and completes WAITs. Called at least once a second."""
        ours, options = self._replication, self._options
        self.wake_waiters()
        # As in Redis, the ping period runs from startup, whether or not a replica is connected.
        if now_ms - self._pinged_ms >= options.repl_ping_replica_period * 1000 and not ours.offset_frozen:
            self._pinged_ms = now_ms
            if self.links:
                ours.feed_control([b"PING"])
        if self.links:
            self._linked_ms = now_ms
        if self.replicas or not ours.feeds_anyone():
            self.is_archive_only, self._unused_since_ms = False, None
        elif self._unused_since_ms is None:
            self._unused_since_ms = now_ms
        elif 0 < options.repl_backlog_ttl * 1000 < now_ms - self._unused_since_ms:
            self.is_archive_only = True
            if not self.links and now_ms - self._linked_ms > options.repl_backlog_ttl * 1000:
                ours.free_backlog()
        if ours.backlog is not None:
            ours.backlog.size_bytes = options.repl_backlog_size
            self.trim_backlog()

    # PSYNC

    def answer_psync(
        self, replica: Replica, requested_id: str, requested_offset: int, aof: StoredStream
    ) -> tuple[Continue | FullResync, str]:
        """Chooses a partial or full resync for a PSYNC request. Returns the reply and a log line.

        The caller must first call flush_outgoing(), so that the backlog contains the latest writes.
        """
        ours = self._replication
        common = self._common_offset(replica.offer, requested_id, requested_offset, aof.idle_start())
        if common >= 0:
            requested_id, requested_offset = ours.id, common + 1
        reason = self.full_sync_reason(replica, requested_id, requested_offset, aof)
        if reason:
            self.full_syncs += 1
            self.partial_refusals += not requested_id.startswith("?")
            return FullResync(
                ours.id, ours.offset, self._divergence_offset(replica, requested_id, requested_offset)
            ), reason
        assert ours.backlog is not None
        self.partial_syncs += 1
        length = ours.backlog.next_offset - requested_offset
        answer = Continue(ours.id if replica.supports_psync2 else "", ours.offset if replica.node_id else -1)
        if common >= 0:
            answer = Continue(
                ours.id, ours.offset, Position(ours.id, common, ours.earlier_ids), ours.ancestors
            )
        return answer, (
            f"Partial resynchronization request from {replica.address} accepted. "
            f"Sending {length} bytes of backlog starting from offset {requested_offset}."
        )

    def _shares_token(self, offer: Offer | None) -> bool:
        return (FIRST_TOKEN if offer is None else offer.token) == self._replication.token != NO_TOKEN

    def _common_offset(
        self, offer: Offer | None, requested_id: str, requested_offset: int, idle: range
    ) -> int:
        """Returns an offset at which our data was that of a replica, or -1 if it has other writes."""
        if offer is None or (offer.history.id, offer.history.offset + 1) != (requested_id, requested_offset):
            return -1
        common = offer.common_offset(self._replication.history())
        if common < offer.data_offset or not self._shares_token(offer):
            return -1
        # The replica's files end at its last write, and a rewrite may have deleted the PINGs that followed.
        is_in_memory = self._replication.backlog is not None and self._replication.backlog.covers(common + 1)
        can_skip = common in idle and offer.history.offset in idle
        return idle.stop if can_skip and not is_in_memory else common

    def _divergence_offset(self, replica: Replica, requested_id: str, requested_offset: int) -> int:
        """Returns the replication offset after which a former primary's data differs from ours, or -1.

        The node that sent PSYNC may be our former primary, and hold writes that never reached us. The result
        is -1 if it holds no such writes or is not a cluster node.
        """
        ours = self._replication
        has_tail = requested_id.lower() == ours.id2 and requested_offset > ours.offset2
        return ours.offset2 - 1 if has_tail and replica.node_id else -1

    def full_sync_reason(
        self, replica: Replica, requested_id: str, requested_offset: int, aof: StoredStream
    ) -> str:
        """Says why a PSYNC cannot continue the stream, or returns "" if it can."""
        ours = self._replication
        if requested_id == "?":
            return f"Full resync requested by replica {replica.address}"
        requested_id = requested_id.lower()
        if requested_id != ours.id and requested_id != ours.id2:
            return (
                "Partial resynchronization not accepted: Replication ID mismatch "
                f"(Replica asked for '{requested_id}', my replication IDs are '{ours.id}' and '{ours.id2}')"
            )
        if requested_id != ours.id and requested_offset > ours.offset2:
            return (
                "Partial resynchronization not accepted: Requested offset for second ID was "
                f"{requested_offset}, but I can reply up to {ours.offset2}"
            )
        if ours.backlog is None or not (
            ours.backlog.covers(requested_offset) or aof.covers(requested_offset - 1)
        ):
            return (
                f"Unable to partial resync with replica {replica.address} for lack of backlog "
                f"(Replica request was: {requested_offset})."
            )
        relies_on_aof = (
            (replica.offer is not None and replica.offer.is_from_aof)
            or requested_offset - 1 <= ours.loaded_aof_offset
            or not ours.backlog.covers(requested_offset)
        )
        if relies_on_aof and not self._shares_token(replica.offer):
            return "Partial resynchronization not accepted: Either node may have unreplicated changes"
        return ""

    def info_fields(self, now_ms: int, port_of: Callable[[Replica], int]) -> dict[str, str | int]:
        """Returns the second part of INFO replication. `port_of` gives a replica's port."""
        ours = self._replication
        fields: dict[str, str | int] = {"connected_slaves": len(self.replicas)}
        if self._options.min_replicas_to_write and self._options.min_replicas_max_lag:
            fields["min_slaves_good_slaves"] = self.good_replicas(now_ms)
        for index, replica in enumerate(self.replicas):
            lag_s = replica.lag_s(now_ms) if replica.state == ONLINE else 0
            fields[f"slave{index}"] = (
                f"ip={replica.announced_host or replica.host},port={port_of(replica)},"
                f"state={replica.state},offset={replica.ack_offset},lag={lag_s}"
            )
        backlog = ours.backlog
        return fields | {
            "master_failover_state": self.failover_state,
            "master_replid": ours.id,
            "master_replid2": ours.id2,
            "master_repl_offset": ours.offset,
            "second_repl_offset": ours.offset2,
            "repl_backlog_active": int(backlog is not None),
            "repl_backlog_size": self._options.repl_backlog_size,
            "repl_backlog_first_byte_offset": backlog.first_offset if backlog is not None else 0,
            "repl_backlog_histlen": ours.stream_bytes(),
        }
