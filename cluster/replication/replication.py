"""The history of a node's replication stream, in either role: IDs, offsets and the backlog. Does no I/O.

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
from typing import Protocol

from starling.cluster.replication.backlog import Backlog
from starling.cluster.replication.divergence import Divergence
from starling.cluster.replication.formats import Formats
from starling.cluster.spec.option_kinds import AUTO
from starling.cluster.spec.options import ServerOptions
from starling.protocol.data_state import DataEvent, DataStatus
from starling.protocol.history import FIRST_TOKEN, NO_TOKEN, TOKEN, Offer, up_to
from starling.protocol.position import ANCESTORS_MAX, UNCOUNTED, Ancestors, Position
from starling.protocol.psync import CommandStream
from starling.protocol.resp.primitives import encode_command
from starling.protocol.reused_lists import drop_all
from starling.protocol.takeover import marked
from starling.protocol.value_types import needed_version

NO_ID = "0" * 40
_GETACK = encode_command([b"REPLCONF", b"GETACK", b"*"])
NOT_WRITES = frozenset((b"ping", b"replconf", b"select", b"multi", b"exec", b"publish", b"spublish"))
"""Commands in the replication stream that are not client writes."""


class Links(Protocol):
    """The node's replication connections."""

    def flush_stream_soon(self) -> None:
        """Calls flush_outgoing() and feeds the replicas, after this batch of requests."""

    def acknowledge_stream(self) -> None:
        """Sends our primary an ack now, so that WAITAOF need not wait for the periodic one."""


class Replication:
    """What a node keeps when its role changes. PrimarySide and ReplicaSide have the rest.

    id                  the replication ID, 40 hex characters
    earlier_ids         the IDs under which this stream began, newest first, each with its last offset
    ancestors           our earlier replication IDs, used to decide which of two nodes has newer data
    primary             the (host, port) that the stream comes from, or None if this node writes it
    database            the database that the stream has selected, as of the last executed command
    offset              the number of stream bytes so far (master_repl_offset)
    data_offset         the offset after the stream's last write or SELECT
    written_offset      on a replica, the offset after the last applied write; PINGs do not advance it
    synced_offset       the offset up to which our AOF is fsynced; -1 unless the AOF keeps up with our data
    loaded_aof_offset   the offset that this node has loaded from its AOF, or -1
    offset_frozen       a replica is catching up for a manual failover or shutdown, so not even PINGs are sent
    pinned              the ID and offset that a restarted primary loaded from disk; it reports them
                        until it knows that no replica has newer data
    unrecorded          the commands that the AOF has yet to record, or None if it records none
    data_generation     the number of times that a full sync has replaced all data
    unpropagated_changes  counts changes that bypass the stream or the AOF, as under redis.set_repl()
    has_outdated_proof  nodes.conf calls our files complete although writes are not fsynced, or names an
                        earlier primary as their source
    is_takeover         the coming promotion may drop acknowledged writes, as CLUSTER FAILOVER TAKEOVER does
    is_enabling_aof     CONFIG SET has turned the AOF on, and its first rewrite has not ended
    aof_failed          despite `appendfsync always`, the AOF could not store writes that were executed
    """

    def __init__(self, options: ServerOptions, rng: random.Random, links: Links) -> None:
        self._options, self._rng, self.links = options, rng, links
        self.id, self._token = new_id(rng), FIRST_TOKEN
        self.earlier_ids: Ancestors = ()
        self.ancestors: Ancestors = ()
        self.primary: tuple[str, int] | None = None
        self.offset = self.data_offset = self.written_offset = 0
        self.synced_offset = self.loaded_aof_offset = -1
        self.offset_frozen = self.has_outdated_proof = self.is_enabling_aof = self.is_takeover = False
        self.aof_failed = False
        self.pinned: Position | None = None
        self.data_generation = self.unpropagated_changes = 0
        self.data, self.divergence, self.formats = DataStatus(), Divergence(), Formats(options)
        self.database, self._must_select = 0, True
        self.backlog: Backlog | None = None
        self.unrecorded: list[bytes] | None = None
        self._outgoing: list[bytes] = []
        """The stream's newest writes. A growing bytearray would copy large values several times."""
        self._is_from_aof = False
        """Whether our offset comes from the AOF, and no primary has compared tokens with us since."""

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
    def is_stale(self) -> bool:
        """Whether this is a replica whose data is stale, which INFO shows as a link that is down."""
        return self.primary is not None and self.data.is_stale

    def awaits_aof(self) -> bool:
        """Whether a restart would lose writes despite `appendfsync always`, as it does until the first AOF
        rewrite after a full sync has ended. With cluster-write-acks, such a node acknowledges no write.
        """
        if self.has_outdated_proof or self.aof_failed:
            return True
        if self.synced_offset >= 0:
            return False
        options = self._options
        if self.is_enabling_aof and options.cluster_write_acks == AUTO:
            return False  # As in Redis, writes go on. No files are taken for complete meanwhile.
        return options.fsyncs_always()

    def is_applied(self) -> bool:
        """A replica's `offset` counts the commands of a socket read before they have run."""
        return self.primary is None or self.written_offset >= self.data_offset

    def applied_offset(self) -> int:
        return self.offset if self.is_applied() else self.written_offset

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

    # The stream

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

    def feed_verbatim(self, data: bytes, has_replicas: bool) -> None:
        """Appends bytes from our primary unchanged, so that our own replicas see the same offsets."""
        if self.backlog is None:
            self.offset += len(data)
        elif has_replicas or self._outgoing:
            self._append(data)
        else:
            self.offset += len(data)
            try:
                self.backlog.append(data)
            except MemoryError:  # The backlog must have no gap, and no replica is reading it.
                self._start_backlog()
            self.backlog.trim(self.offset + 1)

    def _feed_command(self, data: bytes) -> None:
        if self.unrecorded is not None:
            self.unrecorded.append(data)
        self._append(data)

    def _append(self, data: bytes) -> None:
        self.offset += len(data)
        self._outgoing.append(data)
        if len(self._outgoing) == 1:
            self.links.flush_stream_soon()

    def flush_outgoing(self) -> bytes:
        """Moves the stream's new bytes into the backlog, for the replicas. Returns the last command."""
        piece = b""
        if self.backlog is not None:
            for piece in self._outgoing:
                self.backlog.append(piece)
        drop_all(self._outgoing)
        return piece

    def _start_backlog(self) -> None:
        self._outgoing.clear()
        self.backlog = Backlog(self._options.repl_backlog_size, self.offset + 1)

    def create_backlog(self) -> None:
        """Creates the backlog if there is none. Doing so also changes the replication ID.

        Without a backlog, writes do not advance the replication offset. A replica that resumed under the old
        ID would therefore miss those writes without noticing.
        """
        if self.backlog is not None:
            return
        self.change_replication_id()
        self._start_backlog()

    def free_backlog(self) -> None:
        self.change_replication_id()
        self.backlog = None
        self._outgoing.clear()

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

    def full_sync_started(self) -> None:
        """Forces a SELECT before the next write, because a replica will start reading at this offset."""
        self._must_select = True

    # Changes of role, data and ID

    def change_primary(self, host: str, port: int, now_ms: int) -> None:
        """Takes the stream from host:port. The ID and offset are kept, to request a partial resync."""
        if self.primary is None:
            self.written_offset = self.offset
            self._is_from_aof |= self.pinned is not None and self.loaded_aof_offset >= 0
        self.data.apply(DataEvent.FALL_BEHIND)
        self.primary = (host, port)
        self.note_settings()
        self.divergence.primary_changed(now_ms)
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

    def take_over(self) -> None:
        """Continues our former primary's history under a new replication ID."""
        self.written_offset = self.offset
        self._record_ancestor()
        self.primary = self.pinned = None
        self.data.apply(DataEvent.SERVE)
        self._is_from_aof = False
        self._continue_as(marked(new_id(self._rng)) if self.is_takeover else new_id(self._rng))
        self.is_takeover = False
        if self.divergence.error:
            # The other replicas have different data at the same offset, so they must not resume from it.
            self.earlier_ids = ()
            self.divergence.clear()
        self._must_select = True

    def note_takeover(self) -> None:
        """Marks the writes from here on as those of a takeover. A primary must then drop its replicas."""
        if self.primary is None:
            self.switch_id(marked(new_id(self._rng)))
        else:
            self.is_takeover = True

    def _continue_as(self, replication_id: str) -> None:
        self.earlier_ids = up_to(self.history().lineage[:ANCESTORS_MAX], self.offset)
        self.id = replication_id

    def adopt(self, replication_id: str, offset: int) -> None:
        """Adopts the primary's ID and offset after a full sync. The caller must drop our replicas."""
        self.id, self.offset, self.earlier_ids = replication_id, offset, ()
        self._data_replaced()
        self.data.apply(DataEvent.LOAD_FULL_SYNC)
        self._start_backlog()

    def _data_replaced(self) -> None:
        self.ancestors, self.pinned, self.written_offset = (), None, self.offset
        self.data_offset = self.offset
        self.loaded_aof_offset, self._is_from_aof = -1, False
        self.data_generation += 1
        self.synced_offset = -1
        self.divergence.clear()
        self.formats.newer_format_offset = 0
        self.formats.version_offsets.clear()

    def note_field_expiry(self) -> None:
        """Records that the current command sets a hash field TTL, which not every replica can apply."""
        # A replica has counted the command in its offset already, and a primary has not.
        if self.backlog is not None:
            self.formats.newer_format_offset = self.offset + (self.primary is None)

    def note_new_value(self, value: object) -> None:
        """Records that the current command creates a value, whose type not every replica may have."""
        if self.backlog is not None and (version := needed_version(value)):
            self.note_field_expiry()  # Only a replica that is behind this offset is examined.
            self.formats.version_offsets[version] = self.formats.newer_format_offset

    def apply_failed(self, error: str, now_ms: int, *, is_unknown_command: bool = False) -> None:
        """Records that a command from our primary could not be applied."""
        self.data.apply(DataEvent.FAIL_TO_APPLY)
        self.divergence.record_error(
            error, self.written_offset, now_ms, is_unknown_command=is_unknown_command
        )

    def inherit(self, position: Position) -> None:
        """Restores the offset and earlier replication IDs from the RDB file or AOF just loaded."""
        if not position.id:
            return
        self.written_offset = position.offset
        self.ancestors = position.ancestors if position.id == self.id else position.lineage[:ANCESTORS_MAX]
        if self.backlog is None:
            # The files may differ from their position, so keep the new ID and allow no partial resync.
            self.offset = self.data_offset = position.offset
            self._start_backlog()

    def resume(self, loaded: Offer, database: int, *, as_replica: bool) -> None:
        """Continues the stream whose result a file has held exactly.

        The file may lack recent writes, so a primary keeps its new ID.
        """
        own_id, history = self.id, loaded.history
        self.id, self.offset, self.earlier_ids = history.id, history.offset, history.ancestors
        self.data_offset, self.database = loaded.data_offset, database
        self.loaded_aof_offset = self.offset if loaded.is_from_aof else -1
        self._is_from_aof = loaded.is_from_aof and as_replica
        self.take_token(loaded.token)
        self._start_backlog()
        if not as_replica:
            self._continue_as(own_id)

    def partial_sync_accepted(self) -> None:
        self.pinned, self._is_from_aof = None, False
        if self.backlog is None:
            self._start_backlog()

    def join_history(self, history: Position, ancestors: Ancestors) -> None:
        """Takes our primary's IDs, and moves to the offset at which its stream continues."""
        is_rewound = history.offset != self.offset
        self.id, self.offset, self.earlier_ids = history.id, history.offset, history.ancestors
        self.ancestors, self.pinned = ancestors, None
        if is_rewound:
            self.written_offset = min(self.written_offset, self.offset)
            self.synced_offset = min(self.synced_offset, self.offset)
            self._start_backlog()

    def discard_data(self) -> None:
        """Records that our data is being flushed for a full sync, and so matches no ID and offset."""
        self.change_replication_id()
        self.data.apply(DataEvent.DROP)
        self.offset = 0
        self._data_replaced()
        self._start_backlog()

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

    def switch_id(self, replication_id: str) -> None:
        """Switches to the replication ID that our primary sent with +CONTINUE."""
        if replication_id not in ("", self.id):
            self._record_ancestor()
            self._continue_as(replication_id)


def new_id(rng: random.Random) -> str:
    """Returns a random replication ID of 40 hex characters."""
    return f"{rng.getrandbits(160):040x}"
