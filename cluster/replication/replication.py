"""A node's replication state: replication IDs, offsets, the backlog, and its primary and replicas. Does no
I/O.

A replication ID of 40 hex characters identifies a history of writes, and an offset is a byte position in that
history's stream. Two nodes with the same ID and offset hold the same data. A promoted replica takes a new ID
but remembers where the old one ended, so that the other replicas can continue without a full sync. So does a
restarted primary, which may have lost offsets that its replicas have.

A primary that was partitioned away may hold writes that its successor never saw. Its offset is then beyond
`offset2`, so the successor refuses a partial resync, and the full sync discards those writes. This is safe
only if every write under an ID advances the offset. Writes made without a backlog do not, so the ID changes
whenever the backlog is created or freed.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
"""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass

from starling.cluster.replication.backlog import Backlog
from starling.cluster.replication.divergence import Divergence
from starling.cluster.replication.formats import Formats
from starling.cluster.replication.primary import ONLINE, Replica, Replicas
from starling.cluster.spec.options import ServerOptions
from starling.protocol.data_state import DataEvent, DataState, DataStatus
from starling.protocol.history import FIRST_TOKEN, NO_TOKEN, TOKEN, Offer, up_to
from starling.protocol.position import ANCESTORS_MAX, UNCOUNTED, Ancestors, Position
from starling.protocol.psync import CommandStream, Continue, FullResync
from starling.protocol.resp.primitives import encode_command
from starling.protocol.reused_lists import drop_all

NO_ID = "0" * 40
_CURRENT = DataState.CURRENT
_GETACK = encode_command([b"REPLCONF", b"GETACK", b"*"])
NOT_WRITES = frozenset((b"ping", b"replconf", b"select", b"multi", b"exec", b"publish", b"spublish"))
"""Commands in the replication stream that are not client writes."""

NONE = "none"
CONNECT = "connect"
CONNECTING = "connecting"
HANDSHAKE = "handshake"
SYNC = "sync"
CONNECTED = "connected"

NO_FAILOVER = "no-failover"
WAITING_FOR_SYNC = "waiting-for-sync"
FAILING_OVER = "failover-in-progress"

LINK_ERROR_CHARS_MAX = 300
RETRY_MS = 1000
UNSUPPORTED_RETRY_MS = 5000
RETRY_MS_MAX = 300_000
SYNC_BUFFER_BYTES_MIN = 64 << 20


@dataclass(eq=False, repr=False)
class LinkStatus:
    """The state of the link to our primary, as reported by ROLE and INFO. Times are monotonic, 0 for
    never.

    - `sync_total_bytes` is -1 before the snapshot begins, and 0 if its length is not known in advance.
      After a partial resync, it is the size of the gap.
    - `fresh_ms` is when our data was last known to be current, normally when the last stream byte arrived.
      Bytes that only catch up do not count.
    - `was_up` is true if the link has been up at any time since this node became a replica.
    - `is_comparing` is true if the primary rejected our last PSYNC because it has restarted and is still
      checking whether a replica has newer data.
    - `sync_error` is why the last full sync could not be loaded, and `retry_delay_ms` the wait after it.
    - `error` is why the last connection failed. It is cleared once the primary accepts a handshake, unless
      `failed_syncs`, the full syncs in a row that broke off, is above 1.
    - `wants_full_sync` makes the next PSYNC ask for a full sync. It applies once, so that the replica resumes
      with its old data if that sync fails.
    - `primary_offset` is the offset to catch up to, such as the primary's at a partial resync, or -1.
    - `avoids_rdb_channel` makes the next attempt use one connection, because a second one did not get
      through, as happens at `maxclients` or behind a load balancer.
    """

    state: str = NONE
    down_since_ms: int = 0
    last_io_ms: int = 0
    sync_total_bytes: int = 0
    sync_read_bytes: int = 0
    fresh_ms: int = 0
    was_up: bool = False
    is_comparing: bool = False
    sync_error: str = ""
    error: str = ""
    failed_syncs: int = 0
    retry_delay_ms: int = 0
    wants_full_sync: bool = False
    primary_offset: int = -1
    avoids_rdb_channel: bool = False

    def back_off(self, error: str, *, is_unsupported: bool) -> None:
        """Doubles the wait before the next full sync, because each attempt costs the primary a fork."""
        self.sync_error = " ".join(error.split())
        first_ms = UNSUPPORTED_RETRY_MS if is_unsupported else RETRY_MS
        self.retry_delay_ms = min(max(first_ms, 2 * self.retry_delay_ms), RETRY_MS_MAX)


class Replication:
    """A node's replication state, both as a primary and as a replica. Times are monotonic.

    id                  the replication ID, 40 hex characters
    earlier_ids         the IDs under which this stream began, newest first, each with its last offset
    offset              the number of stream bytes so far (master_repl_offset)
    data_offset         the offset after the stream's last write or SELECT
    database            on a primary, the database that the stream has selected
    primary             the (host, port) that this node replicates from, or None
    link                the state of the link to that primary
    node_id             our cluster node ID, sent to the primary; "" outside cluster mode
    primary_id          the node ID that our primary must have; "" outside cluster mode
    ancestors           our earlier replication IDs, used to decide which of two nodes has newer data
    written_offset      on a replica, the offset after the last applied write; PINGs do not advance it
    published_offset    on a cluster node, the offset after the stream's last PUBLISH or SPUBLISH
    pinned              the ID and offset that a restarted primary loaded from disk; it reports them
                        until it knows that no replica has newer data
    data_generation     the number of times that a full sync has replaced all data
    unpropagated_changes  counts changes that bypass the stream or the AOF, as under redis.set_repl()
    failover_state      the progress of a FAILOVER command (master_failover_state)
    synced_offset       the offset up to which our AOF is fsynced; -1 unless the AOF keeps up with our data
    has_outdated_proof  nodes.conf still calls our files complete, although writes are no longer fsynced
    data                the state of our data
    """

    def __init__(self, options: ServerOptions, rng: random.Random) -> None:
        self._options = options
        self._rng = rng
        self.id = new_id(rng)
        self.earlier_ids: Ancestors = ()
        self.offset = self.data_offset = self.database = 0
        self.synced_offset = -1
        self.failover_state = NO_FAILOVER
        self.has_outdated_proof = False
        self.data = DataStatus()
        self._token = FIRST_TOKEN
        self.node_id = self.primary_id = ""
        self.describe_data: Callable[[], bytes] = lambda: b""
        """A callback that returns an encoded summary of this node's data, including its replication ID and
        offset. A cluster replica sends it in the handshake, so that a restarted primary can find out whose
        data is newer.
        """
        self.ancestors: Ancestors = ()
        self.written_offset = self.published_offset = 0
        self.pinned: Position | None = None
        self.data_generation = self.unpropagated_changes = 0
        self.divergence = Divergence()
        self.formats = Formats(options)
        self.primary: tuple[str, int] | None = None
        self.link = LinkStatus()
        self.sync_buffer_bytes = self.sync_buffer_peak_bytes = 0
        """The size of the stream that arrived during a full sync and is not applied yet, and its peak."""
        self.backlog: Backlog | None = None
        self.attachments = Replicas()
        self.replicas = self.attachments.attached
        """The connected replicas, in connection order."""
        self.full_syncs = self.partial_syncs = self.partial_refusals = 0
        """The numbers of full syncs, accepted partial resyncs and refused partial resyncs since startup or
        CONFIG RESETSTAT, for INFO stats.
        """
        self.on_outgoing: Callable[[], None] = lambda: None
        """A callback that is called when new bytes for the replicas are buffered and none were before. It
        should schedule a call of flush_outgoing().
        """
        self.on_synced: Callable[[], None] = lambda: None
        """Called when an AOF fsync advances `synced_offset`, so that a replica can report it to its
        primary.
        """
        self.sharding_counts = b""  # The primary's last REPLCONF argument with SHARDING_COUNTS.
        self.awaited_marker = b""
        """The start of the REPLCONF argument that a data check awaits in the primary's stream, or b""."""
        self.on_marker: Callable[[bytes], None] = lambda _: None
        """Receives that argument, when exactly the commands before it have been applied."""
        self._outgoing: list[bytes] = []
        """The stream's newest writes. A growing bytearray would copy large values several times."""
        self._must_select = True
        self._no_replicas_since_ms = 0
        self._pinged_ms = 0
        self.migration_buffers: set[Callable[[], int]] = set()
        """For each slot migration, a function that returns the bytes waiting to be sent or applied."""
        self._without_aof()
        self.offset_frozen = False
        """True while this primary waits for a replica to catch up for a manual failover or shutdown. The
        periodic PINGs to replicas are suspended then, because they would advance the replication offset.
        """

    def _without_aof(self) -> None:
        """Sets the attributes through which an AOF records the stream (node/persistence/aof_positions.py)."""
        self.unrecorded: list[bytes] | None = None
        """The commands that the AOF has yet to record, or None if it records none."""
        self.on_unrecorded: Callable[[], None] = lambda: None
        self.on_rewound: Callable[[], None] = lambda: None
        self._loaded_aof_offset = -1
        self._is_from_aof = False
        """Whether our offset comes from the AOF, and no primary has compared tokens with us since."""
        self.applied_database: Callable[[], int] = lambda: 0
        """Returns the database that our primary's stream has selected."""
        self.aof_covers: Callable[[int], bool] = lambda _: False
        """Returns whether the AOF has the stream after an offset."""
        self.aof_idle_start: Callable[[], range] = lambda: range(0)
        """Returns the offsets just before the AOF's first one that no write separates from it."""

    # Queries

    @property
    def id2(self) -> str:
        return self.earlier_ids[0][0] if self.earlier_ids else NO_ID

    @property
    def offset2(self) -> int:
        """The first offset for which `id2` is not valid, or -1."""
        return self.earlier_ids[0][1] + 1 if self.earlier_ids else -1

    @property
    def token(self) -> bytes:
        """Identifies our data's changes outside the stream (protocol/history.py)."""
        options = self._options
        evicts = options.maxmemory and not options.replica_ignore_maxmemory
        may_change_any_time = self.primary is not None and (evicts or not options.replica_read_only)
        return NO_TOKEN if may_change_any_time else self._token

    def offer(self) -> Offer:
        return Offer(self.history(), self.data_offset, self.token, self._is_from_aof)

    def history(self) -> Position:
        """Returns the IDs that allow a partial resync. Those of position() only say whose data is newer."""
        return Position(self.id, self.offset, self.earlier_ids)

    @property
    def link_state(self) -> str:
        """ROLE's link state: "none", "connect", "connecting", "handshake", "sync" or "connected"."""
        return SYNC if self.is_catching_up else self.link.state

    @property
    def link_up(self) -> bool:
        """Whether this node is receiving its primary's command stream."""
        return self.link.state == CONNECTED

    @property
    def is_stale(self) -> bool:
        """Whether this is a replica that lacks its primary's latest writes, which INFO shows as a link that
        is down. One that could not apply a command reports that separately, and keeps up with the rest.
        """
        if self.primary is None or self.data.state is _CURRENT:
            return False
        return not (self.divergence.error and self.has_reached_primary)

    @property
    def has_reached_primary(self) -> bool:
        """Whether this replica has closed the gap that catch_up_to() has set."""
        return self.link_up and self.offset >= self.link.primary_offset

    @property
    def is_catching_up(self) -> bool:
        return self.link_up and self.is_stale

    def awaits_aof(self) -> bool:
        """Whether a restart would lose writes despite `appendfsync always`, as it does until the first AOF
        rewrite after a full sync has ended. With cluster-write-acks, such a node acknowledges no write.
        """
        if self.has_outdated_proof:
            return True
        return self.synced_offset < 0 and self._options.appendonly and self._options.appendfsync == "always"

    @property
    def syncing(self) -> bool:
        """Whether this node is receiving a full sync."""
        return self.link.state == SYNC

    @property
    def sync_buffer_limit_bytes(self) -> int:
        """The effective `replica-full-sync-buffer-limit`."""
        hard_limit = self._options.client_output_buffer_limit["slave"][0]
        return self._options.replica_full_sync_buffer_limit or max(hard_limit, SYNC_BUFFER_BYTES_MIN)

    def position(self) -> Position:
        """Returns the replication ID, offset and earlier IDs by which nodes compare their data."""
        if self.pinned is not None:
            return self.pinned
        offset, ancestors = self.offset if self.primary is None else self.written_offset, self.ancestors
        if self.divergence.error:
            offset = self.divergence.good_offset
        if any(end > offset for _, end in ancestors):  # A replica that catches up has its primary's.
            ancestors = up_to(ancestors, offset)
        return Position(self.id, offset, ancestors)

    def _record_ancestor(self) -> None:
        """Adds the current replication ID and offset to `ancestors`, the list of earlier IDs that is used to
        decide which of two nodes has newer data. Call this before changing the ID while keeping the data.
        """
        position = self.position()
        if self.backlog is None and self.pinned is None:
            position = Position(self.id, UNCOUNTED, self.ancestors)
        self.ancestors = position.lineage[:ANCESTORS_MAX]

    def acknowledged_by(self, offset: int) -> int:
        """Returns the number of replicas that have acknowledged `offset`, for WAIT."""
        return self.attachments.acknowledged_by(offset)

    def synced_by(self, offset: int) -> int:
        """Returns the number of replicas that have fsynced up to `offset`, for WAITAOF."""
        return self.attachments.synced_by(offset)

    def good_replicas(self, now_ms: int) -> int:
        """Returns the number of replicas whose lag is within `min-replicas-max-lag`."""
        return self.attachments.good(now_ms, self._options.min_replicas_max_lag)

    # The outgoing stream

    def feeds_anyone(self) -> bool:
        """Returns whether writes go to the replication stream, as they do on a primary with a backlog."""
        return self.backlog is not None and self.primary is None

    def feed(self, data: bytes, database: int = 0) -> None:
        """Appends a RESP-encoded write to the stream, preceded by SELECT if the database has changed."""
        if not self.feeds_anyone():
            return
        if database != self.database or self._must_select:
            self.database, self._must_select = database, False
            self._feed_command(encode_command([b"SELECT", b"%d" % database]))
        self._feed_command(data)
        self.data_offset = self.offset

    def feed_verbatim(self, data: bytes) -> None:
        """Appends bytes from our primary unchanged, so that our own replicas see the same offsets."""
        if self.backlog is None:
            self.offset += len(data)
        elif self.replicas or self._outgoing:
            self._append(data)
        else:
            self.offset += len(data)
            try:
                self.backlog.append(data)
            except MemoryError:  # The backlog must have no gap, and no replica is reading it.
                self.backlog = Backlog(self._options.repl_backlog_size, self.offset + 1)
            self.trim_backlog()

    def _feed_command(self, data: bytes) -> None:
        if self.unrecorded is not None:
            self.unrecorded.append(data)
        self._append(data)

    def _append(self, data: bytes) -> None:
        self.offset += len(data)
        self._outgoing.append(data)
        if len(self._outgoing) == 1:
            self.on_outgoing()

    def flush_outgoing(self) -> None:
        """Moves the stream's new bytes into the backlog, which feeds the replicas."""
        if self.backlog is not None and self._outgoing:
            for piece in self._outgoing:
                self.backlog.append(piece)
            self.trim_backlog()
        drop_all(self._outgoing)
        if self.unrecorded:
            self.on_unrecorded()

    def trim_backlog(self) -> None:
        """Drops backlog data that exceeds `repl-backlog-size` and has been sent to every replica."""
        if self.backlog is not None:
            self.backlog.trim(self.attachments.needed_offset(self.backlog.next_offset))

    def surplus_bytes(self) -> int:
        """Returns the memory that is held only because replicas, or the targets of slot migrations, lag.

        This is the stream data beyond `repl-backlog-size`, plus the largest replica output buffer. The
        buffers share their data, so they are not summed.
        """
        surplus = max(0, self.stream_bytes() - self._options.repl_backlog_size)
        for buffered_bytes in self.migration_buffers:
            surplus += buffered_bytes()
        return surplus + max([0] + [each.unsent_bytes() for each in self.replicas])

    def stream_bytes(self) -> int:
        """Returns how many bytes of the stream are in the backlog or about to be added to it."""
        return self.offset + 1 - self.backlog.first_offset if self.backlog is not None else 0

    def ask_for_acks(self) -> None:
        """Sends REPLCONF GETACK, so that replicas report their offsets now instead of within a second."""
        if self.feeds_anyone():
            self._feed_command(_GETACK)

    def feed_control(self, argv: list[bytes]) -> None:
        """Appends a command that changes no data to the stream."""
        if self.feeds_anyone():
            self._feed_command(encode_command(argv))

    def reset_statistics(self) -> None:
        """Resets the sync counters, for CONFIG RESETSTAT."""
        self.full_syncs = self.partial_syncs = self.partial_refusals = 0

    # Acting as a primary

    def answer_psync(
        self, replica: Replica, requested_id: str, requested_offset: int
    ) -> tuple[Continue | FullResync, str]:
        """Chooses a partial or full resync for a PSYNC request. Returns the reply and a log line.

        The caller must first call flush_outgoing(), so that the backlog contains the latest writes.
        """
        common = self._common_offset(replica.offer, requested_id, requested_offset)
        if common >= 0:
            requested_id, requested_offset = self.id, common + 1
        reason = self._full_sync_reason(replica, requested_id, requested_offset)
        if reason:
            self.full_syncs += 1
            self.partial_refusals += not requested_id.startswith("?")
            return FullResync(
                self.id, self.offset, self._divergence_offset(replica, requested_id, requested_offset)
            ), reason
        assert self.backlog is not None
        self.partial_syncs += 1
        length = self.backlog.next_offset - requested_offset
        answer = Continue(self.id if replica.supports_psync2 else "", self.offset if replica.node_id else -1)
        if common >= 0:
            answer = Continue(
                self.id, self.offset, Position(self.id, common, self.earlier_ids), self.ancestors
            )
        return answer, (
            f"Partial resynchronization request from {replica.address} accepted. "
            f"Sending {length} bytes of backlog starting from offset {requested_offset}."
        )

    def _shares_token(self, offer: Offer | None) -> bool:
        return (FIRST_TOKEN if offer is None else offer.token) == self.token != NO_TOKEN

    def _common_offset(self, offer: Offer | None, requested_id: str, requested_offset: int) -> int:
        """Returns an offset at which our data was that of a replica, or -1 if it has other writes."""
        if offer is None or (offer.history.id, offer.history.offset + 1) != (requested_id, requested_offset):
            return -1
        common = offer.common_offset(self.history())
        if common < offer.data_offset or not self._shares_token(offer):
            return -1
        # The replica's files end at its last write, and a rewrite may have deleted the PINGs that followed.
        idle = self.aof_idle_start()
        is_in_memory = self.backlog is not None and self.backlog.covers(common + 1)
        can_skip = common in idle and offer.history.offset in idle
        return idle.stop if can_skip and not is_in_memory else common

    def _divergence_offset(self, replica: Replica, requested_id: str, requested_offset: int) -> int:
        """Returns the replication offset after which a former primary's data differs from ours, or -1.

        The node that sent PSYNC may be our former primary, and hold writes that never reached us. The result
        is -1 if it holds no such writes or is not a cluster node.
        """
        has_tail = requested_id.lower() == self.id2 and requested_offset > self.offset2
        return self.offset2 - 1 if has_tail and replica.node_id else -1

    def describe_discarded_writes(self, diverged_at: int) -> str:
        """Returns a log text such as "120 bytes, 3 commands" for our writes after the offset `diverged_at`.
        Our new primary never received them, so the coming full sync will discard them.
        """
        size, count = self.offset - diverged_at, 0
        if self.backlog is None or not self.backlog.covers(diverged_at + 1):
            return f"{size} bytes, of commands that are not in the backlog any more"
        stream = CommandStream()
        stream.feed(self.backlog.since(diverged_at + 1) + b"".join(self._outgoing))
        while (found := stream.next()) is not None:
            argv, _ = found
            count += bool(argv) and argv[0].lower() not in NOT_WRITES
        return f"{size} bytes, {count} commands"

    def _full_sync_reason(self, replica: Replica, requested_id: str, requested_offset: int) -> str:
        if requested_id == "?":
            return f"Full resync requested by replica {replica.address}"
        requested_id = requested_id.lower()
        if requested_id != self.id and requested_id != self.id2:
            return (
                "Partial resynchronization not accepted: Replication ID mismatch "
                f"(Replica asked for '{requested_id}', my replication IDs are '{self.id}' and '{self.id2}')"
            )
        if requested_id != self.id and requested_offset > self.offset2:
            return (
                "Partial resynchronization not accepted: Requested offset for second ID was "
                f"{requested_offset}, but I can reply up to {self.offset2}"
            )
        if self.backlog is None or not (
            self.backlog.covers(requested_offset) or self.aof_covers(requested_offset - 1)
        ):
            return (
                f"Unable to partial resync with replica {replica.address} for lack of backlog "
                f"(Replica request was: {requested_offset})."
            )
        relies_on_aof = (
            (replica.offer is not None and replica.offer.is_from_aof)
            or requested_offset - 1 <= self._loaded_aof_offset
            or not self.backlog.covers(requested_offset)
        )
        if relies_on_aof and not self._shares_token(replica.offer):
            return "Partial resynchronization not accepted: Either node may have unreplicated changes"
        if replica.repeats_publish and requested_offset <= self.published_offset:
            return f"Replica {replica.address} runs an older release, which would repeat Pub/Sub messages."
        return ""

    def attach(self, replica: Replica, now_ms: int) -> None:
        """Registers a newly connected replica, and creates the replication backlog if there is none."""
        self._create_backlog()
        replica.ack_ms = now_ms
        self.replicas.append(replica)

    def _create_backlog(self) -> None:
        """Creates the backlog if there is none. Doing so also changes the replication ID.

        Without a backlog, writes do not advance the replication offset. A replica that resumed under the old
        ID would therefore miss those writes without noticing.
        """
        if self.backlog is not None:
            return
        self.change_replication_id()
        self._outgoing.clear()
        self.backlog = Backlog(self._options.repl_backlog_size, self.offset + 1)

    def full_sync_started(self) -> None:
        """Forces a SELECT before the next write, because a replica will start reading at this offset."""
        self._must_select = True

    def detach(self, replica: Replica, now_ms: int) -> None:
        """Unregisters a replica whose connection has closed."""
        if replica in self.replicas:
            self.replicas.remove(replica)
            self._no_replicas_since_ms = now_ms

    # Acting as a replica

    def replicate_from(self, host: str, port: int, now_ms: int) -> None:
        """Makes this node a replica of host:port. The ID and offset are kept, to request a partial resync."""
        if self.primary is None:
            self.written_offset, self.link.fresh_ms = self.offset, now_ms
            self._is_from_aof |= self.pinned is not None and self._loaded_aof_offset >= 0
        self.data.apply(DataEvent.FALL_BEHIND)
        self.primary = (host, port)
        self.note_settings()
        self.divergence.primary_changed(now_ms)
        self.link = LinkStatus(
            CONNECT, down_since_ms=now_ms, fresh_ms=self.link.fresh_ms, was_up=self.link.was_up
        )
        if self.backlog is None:
            # Writes made without a backlog did not advance the offset, so our ID does not describe our data.
            self.change_replication_id()

    def note_settings(self) -> None:
        """Gives up the token for good if this replica may now change its data on its own."""
        if self.token == NO_TOKEN:
            self.note_unpropagated_change()

    def note_unpropagated_change(self) -> None:
        """A rewrite brings such a change into the AOF, but only a full sync makes the copies equal."""
        self.unpropagated_changes += 1
        self._token = self._new_token()

    def take_token(self, token: bytes) -> None:
        """Takes the token of the data just loaded, or a new one if it has none."""
        self._token = token if TOKEN.fullmatch(token) else self._new_token()
        self.note_settings()

    def _new_token(self) -> bytes:
        return b"%x" % self._rng.getrandbits(64)

    def promote(self, now_ms: int) -> None:
        """Makes this node a primary, under a new replication ID that continues the old primary's history."""
        if self.primary is None:
            return
        self.written_offset = self.offset
        self._record_ancestor()
        self.primary = self.pinned = None
        self.data.apply(DataEvent.SERVE)
        self._is_from_aof = False
        if self.link.was_up:
            self.database = self.applied_database()
        self.link = LinkStatus()
        self._continue_as(new_id(self._rng))
        if self.divergence.error:
            # The other replicas have different data at the same offset, so they must not resume from it.
            self.earlier_ids = ()
            self.divergence.clear()
        self._must_select = True
        self._no_replicas_since_ms = now_ms

    def _continue_as(self, replication_id: str) -> None:
        self.earlier_ids = up_to(self.history().lineage[:ANCESTORS_MAX], self.offset)
        self.id = replication_id

    def adopt(self, replication_id: str, offset: int) -> None:
        """Adopts the primary's ID and offset after a full sync. The caller must drop our replicas."""
        self.id, self.offset, self.earlier_ids = replication_id, offset, ()
        self._data_replaced()
        self.data.apply(DataEvent.LOAD_FULL_SYNC)
        self._outgoing.clear()
        self.backlog = Backlog(self._options.repl_backlog_size, offset + 1)

    def _data_replaced(self) -> None:
        self.ancestors, self.pinned, self.written_offset = (), None, self.offset
        self.data_offset = self.offset
        self._loaded_aof_offset, self._is_from_aof = -1, False
        self.data_generation += 1
        self.synced_offset = -1
        self.divergence.clear()
        self.formats.field_expiry_offset = self.published_offset = 0
        self.link.primary_offset = -1

    def note_field_expiry(self) -> None:
        """Records that the current command sets a hash field TTL, which not every replica can apply."""
        # A replica has counted the command in its offset already, and a primary has not.
        if self.backlog is not None:
            self.formats.field_expiry_offset = self.offset + (self.primary is None)

    def streams_for_redis_8_8(self) -> bool:
        """Whether to propagate XNACK and idempotency records as Redis 8.8 does."""
        return self.formats.streams_for_redis_8_8(self.replicas)

    def apply_failed(self, error: str, now_ms: int, *, is_unknown_command: bool = False) -> None:
        """Records that a command from our primary could not be applied."""
        self.data.apply(DataEvent.FAIL_TO_APPLY)
        self.divergence.record_error(
            error, self.written_offset, now_ms, is_unknown_command=is_unknown_command
        )

    def inherit(self, position: Position, now_ms: int) -> None:
        """Restores the offset and earlier replication IDs from the RDB file or AOF just loaded."""
        if not position.id:
            return
        self.written_offset = position.offset
        self.ancestors = position.ancestors if position.id == self.id else position.lineage[:ANCESTORS_MAX]
        if self.backlog is None:
            # The files may differ from their position, so keep the new ID and allow no partial resync.
            self.offset = self.data_offset = position.offset
            self._no_replicas_since_ms = now_ms
            self.backlog = Backlog(self._options.repl_backlog_size, self.offset + 1)

    def resume(self, loaded: Offer, database: int, now_ms: int, *, as_replica: bool) -> None:
        """Continues the stream whose result a file has held exactly.

        The file may lack recent writes, so a primary keeps its new ID.
        """
        own_id, history = self.id, loaded.history
        self.id, self.offset, self.earlier_ids = history.id, history.offset, history.ancestors
        self.data_offset, self.database = loaded.data_offset, database
        self._loaded_aof_offset = self.offset if loaded.is_from_aof else -1
        self._is_from_aof = loaded.is_from_aof and as_replica
        self.take_token(loaded.token)
        self.backlog = Backlog(self._options.repl_backlog_size, self.offset + 1)
        self._no_replicas_since_ms = now_ms
        if not as_replica:
            self._continue_as(own_id)

    def partial_sync_accepted(self, primary_offset: int) -> None:
        """Records that the primary accepted a partial resync. `primary_offset` is -1 if it reported none."""
        self.pinned, self._is_from_aof = None, False
        self.catch_up_to(primary_offset)
        if self.backlog is None:
            self.backlog = Backlog(self._options.repl_backlog_size, self.offset + 1)

    def catch_up_to(self, offset: int) -> None:
        self.link.primary_offset, self.link.sync_total_bytes = offset, max(0, offset - self.offset)
        self.data.apply(DataEvent.FALL_BEHIND)

    def join_history(self, history: Position, ancestors: Ancestors) -> bool:
        """Takes our primary's IDs, and moves to the offset at which its stream continues.

        Returns whether our ID or offset has changed. If so, the caller must disconnect our own replicas.
        """
        is_renamed, is_rewound = history.id != self.id, history.offset != self.offset
        self.id, self.offset, self.earlier_ids = history.id, history.offset, history.ancestors
        self.ancestors, self.pinned = ancestors, None
        if is_rewound:
            self.written_offset = min(self.written_offset, self.offset)
            self.synced_offset = min(self.synced_offset, self.offset)
            self._outgoing.clear()
            self.backlog = Backlog(self._options.repl_backlog_size, self.offset + 1)
            self.on_rewound()
        return is_renamed or is_rewound

    def discard_data(self) -> None:
        """Records that our data is being flushed for a full sync, and so matches no ID and offset."""
        self.change_replication_id()
        self.data.apply(DataEvent.DROP)
        self.offset = 0
        self._data_replaced()
        self._outgoing.clear()
        self.backlog = Backlog(self._options.repl_backlog_size, 1)

    def keep_partial_writes(self) -> None:
        """Records that our data has writes which are in no stream or file. Its position stays known, so that
        a primary which restarts with older data does not overwrite it.
        """
        self.change_replication_id()
        self.data.apply(DataEvent.ABANDON_SCRIPT)
        self.data_generation += 1
        self.synced_offset = -1

    def change_replication_id(self) -> None:
        """Takes a new ID and clears `master_replid2`, so that every replica's next PSYNC is a full sync."""
        self._record_ancestor()
        self.id, self.earlier_ids = new_id(self._rng), ()

    def forget_history(self) -> None:
        """Takes a new replication ID and forgets all earlier ones. Called when the data was discarded by
        something other than a replicated command.

        A restarted primary compares replication IDs and offsets to find out whether a replica has newer data.
        With its old IDs, this empty node could seem newer, and would be allowed to replace the primary.
        """
        self.change_replication_id()
        self.ancestors = ()

    def switch_id(self, replication_id: str) -> bool:
        """Switches to the replication ID that our primary sent with +CONTINUE.

        Returns whether the ID changed. If so, the caller must disconnect our own replicas so that they learn
        it.
        """
        if replication_id in ("", self.id):
            return False
        self._record_ancestor()
        self._continue_as(replication_id)
        return True

    # Periodic work

    def tick(self, now_ms: int) -> None:
        """Pings replicas, trims or frees the backlog, and completes WAITs. Called at least once a second."""
        self.attachments.wake_waiters()
        # As in Redis, the ping period runs from startup, whether or not a replica is connected.
        is_due = now_ms - self._pinged_ms >= self._options.repl_ping_replica_period * 1000
        if is_due and not self.offset_frozen:
            self._pinged_ms = now_ms
        if self.primary is None and self.replicas:
            if is_due and not self.offset_frozen:
                self.feed_control([b"PING"])
        elif self.backlog is not None and self.primary is None:
            self._free_idle_backlog(now_ms)
        if self.backlog is not None:
            self.backlog.size_bytes = self._options.repl_backlog_size
            self.trim_backlog()

    def _free_idle_backlog(self, now_ms: int) -> None:
        ttl_ms = self._options.repl_backlog_ttl * 1000
        if ttl_ms and now_ms - self._no_replicas_since_ms > ttl_ms:
            self.change_replication_id()
            self.backlog = None
            self._outgoing.clear()

    # INFO replication

    def info_fields(
        self, now_ms: int, port_of: Callable[[Replica], int] = lambda replica: replica.port
    ) -> dict[str, str | int]:
        """Returns the fields of INFO replication, in Redis's order. `port_of` gives a replica's port."""
        fields: dict[str, str | int] = {"role": "master"}
        if self.primary is not None:
            fields = self._link_fields(self.primary, now_ms)
        fields["connected_slaves"] = len(self.replicas)
        if self._options.min_replicas_to_write and self._options.min_replicas_max_lag:
            fields["min_slaves_good_slaves"] = self.good_replicas(now_ms)
        for index, replica in enumerate(self.replicas):
            lag_s = replica.lag_s(now_ms) if replica.state == ONLINE else 0
            fields[f"slave{index}"] = (
                f"ip={replica.announced_host or replica.host},port={port_of(replica)},"
                f"state={replica.state},offset={replica.ack_offset},lag={lag_s}"
            )
        backlog = self.backlog
        fields |= {
            "master_failover_state": self.failover_state,
            "master_replid": self.id,
            "master_replid2": self.id2,
            "master_repl_offset": self.offset,
            "second_repl_offset": self.offset2,
            "repl_backlog_active": int(backlog is not None),
            "repl_backlog_size": self._options.repl_backlog_size,
            "repl_backlog_first_byte_offset": backlog.first_offset if backlog is not None else 0,
            "repl_backlog_histlen": self.stream_bytes(),
        }
        return fields

    def _link_fields(self, primary: tuple[str, int], now_ms: int) -> dict[str, str | int]:
        link = self.link
        io_s = (now_ms - link.last_io_ms) // 1000 if link.last_io_ms else -1
        fields: dict[str, str | int] = {
            "role": "slave",
            "master_host": primary[0],
            "master_port": primary[1],
            "master_link_status": "down" if self.is_stale else "up",
            "master_last_io_seconds_ago": -1 if self.is_stale else io_s,
            "master_sync_in_progress": int(self.link_state == SYNC),
            "slave_read_repl_offset": self.offset,
            "slave_repl_offset": self.offset,
            "replica_full_sync_buffer_size": self.sync_buffer_bytes,
            "replica_full_sync_buffer_peak": self.sync_buffer_peak_bytes,
        }
        if self.link_state == SYNC:
            total = link.sync_total_bytes
            read = link.sync_read_bytes if self.syncing else total - max(0, link.primary_offset - self.offset)
            fields |= {
                "master_sync_total_bytes": total,
                "master_sync_read_bytes": read,
                "master_sync_left_bytes": total - read,
                "master_sync_perc": f"{100 * read / total:.2f}" if total else "0.00",
                "master_sync_last_io_seconds_ago": io_s,
            }
        if self.is_stale:
            down_s = (now_ms - link.down_since_ms) // 1000 if link.was_up else -1
            fields["master_link_down_since_seconds"] = down_s
        if link.error and not self.link_up:
            fields["master_link_error"] = " ".join(link.error.split())[:LINK_ERROR_CHARS_MAX]
        if link.sync_error:
            fields["master_sync_error"] = link.sync_error
            fields["master_sync_retry_seconds"] = link.retry_delay_ms // 1000
        # Sentinel never promotes a replica of priority 0.
        fields["slave_priority"] = 0 if self.divergence.error else self._options.replica_priority
        fields["slave_read_only"] = int(self._options.replica_read_only)
        fields["replica_announced"] = int(self._options.replica_announced)
        return fields | self.divergence.info_fields()


def new_id(rng: random.Random) -> str:
    """Returns a random replication ID of 40 hex characters."""
    return f"{rng.getrandbits(160):040x}"
