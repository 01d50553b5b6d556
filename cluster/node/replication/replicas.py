"""Manages a node's replication connections: those from its replicas and the one to its primary.

This module handles REPLCONF, PSYNC and the replication stream. Full syncs are sent by sync_sender.py.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial

from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.replication.admission import older_data, unsupported_release, wrong_primary
from starling.cluster.node.replication.aof_sender import AofSender
from starling.cluster.node.replication.archive_points import answer_hold, answer_point, has_data_to_archive
from starling.cluster.node.replication.channel import ReplicaChannel
from starling.cluster.node.replication.data_check import DataCheck
from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.node.replication.kept_data import KeptDataGuard
from starling.cluster.node.replication.link_warnings import LinkWarnings
from starling.cluster.node.replication.primary_connection import PrimaryConnection
from starling.cluster.node.replication.sharding_counts import ShardingCounts
from starling.cluster.node.replication.sync_sender import POLL_MS, SyncSender
from starling.cluster.replication.primary import (
    FUNCTIONS,
    ONLINE,
    PROBE_WANTED,
    RDB_PARTS,
    SEND_BULK,
    Replica,
)
from starling.cluster.replication.primary_side import NO_FAILOVER
from starling.cluster.server.host import SocketState
from starling.cluster.server.newer_types import NewerKeys
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.errors import NOT_AN_INTEGER
from starling.cluster.store.values.integers import parse_integer
from starling.protocol import archiving, data_check
from starling.protocol.data_state import DataState
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.history import KEPT_CAPABILITY, OFFER_CAPABILITY, parse_kept, parse_offer
from starling.protocol.position import parse_report
from starling.protocol.psync import (
    FEATURES_CAPABILITY,
    FIELD_EXPIRY_CAPABILITY,
    RDB_CHANNEL_CAPABILITY,
    RDB_CHANNEL_SYNC,
    Continue,
)
from starling.protocol.rdb import versions
from starling.protocol.resp.inline import split_args
from starling.protocol.resp.large_bulks import is_large
from starling.protocol.resp.types import NO_REPLY, OK, ErrorReply, Reply
from starling.protocol.reused_lists import holds
from starling.protocol.value_types import type_names

KEEPALIVE_MS = 1000
UNSENT_BYTES_PAUSE = 1 << 20
"""A replica is sent no more of the stream while its connection has this many unsent bytes."""
ADDRESS_BYTES_MAX = 255
REFUSED_REPLICAS_MAX = 64
ARCHIVER_BYTES_MAX = 256 << 20
"""How much of the stream may wait for an archiver if replicas have no hard output buffer limit."""
_ONLINE, _SEND_BULK = ONLINE, SEND_BULK
"""C variables in the compiled build."""


class ReplicaLinks:
    """Manages a node's replication connections: those from its replicas and the one to its primary."""

    def __init__(self, host: ReplicaHost) -> None:
        self._host, self._annotations = host, host.persistence.aof.annotations
        self._replication, self._clients, self._write_acks = host.replication, host.clients, host.write_acks
        self._call_soon, self._replica_acked = host.world.call_soon, host.replica_acked
        host.engine.on_ack = self._take_ack
        self._primary_side, self._replica_side = host.server.primary_side, host.server.replica_side
        self._channels: dict[int, ReplicaChannel] = {}
        self._sync_sender = SyncSender(host, self._channels, self.flush, self._go_online)
        self._needs_full_sync: deque[tuple[str, int]] = deque(maxlen=REFUSED_REPLICAS_MAX)
        """The replicas that were disconnected because they cannot apply the next part of the stream."""
        self._bound_flush = self.flush
        self._piece, self._piece_offset = b"", -1
        """What _feed_all() has last read from the backlog. Replicas that keep up all need the same."""
        self._stored, self._is_held_back = host.server.stored, False
        """Whether some replica gets more of the stream when the disk advances."""
        self._group_commit = host.persistence.aof.group_commit
        self._kept_alive_ms = 0
        self._is_poll_scheduled = False
        self._primary_connection: PrimaryConnection | None = None
        self.kept_data = KeptDataGuard(host)
        self._newer_keys = NewerKeys(host.server)
        self._data_check = DataCheck(host, self._reconnect)
        self._sharding_counts = ShardingCounts(host.server)
        self._link_warnings = LinkWarnings(host.server, partial(host.log, "warning"))

    # The connection to the primary

    def replicate_from(self, host: str, port: int) -> None:
        """Starts replicating from the primary at this address."""
        connection = self._primary_connection
        if self._replication.primary == (host, port) and not (connection and connection.is_stopped):
            if self._replica_side.is_catching_up:
                self._reconnect()  # We have left this primary and returned, so its link proves nothing.
            return
        if was_primary := self._replication.primary is None:
            self._host.log(
                "notice",
                "Before turning into a replica, using my own master parameters to synthesize a cached "
                "master: I may be able to synchronize with the new master with just a partial transfer.",
            )
        self._disconnect_primary()
        self._replica_side.replicate_from(host, port, self._host.world.now_ms())
        if was_primary:
            self._host.engine.after_request(self._select_database)
            for channel in list(self._channels.values()):
                self._check_archiver(channel)
        self.connect((host, port))

    def _select_database(self) -> None:
        """A partial resync may continue our stream without a SELECT."""
        engine, replication = self._host.engine, self._replication
        if replication.primary is not None and engine.applied_database != replication.database:
            engine.apply([b"SELECT", b"%d" % replication.database])

    def connect(self, primary: tuple[str, int], *, is_resumed: bool = False) -> None:
        """Opens a connection to the primary. `is_resumed` is True for an immediate reconnect after losing a
        connection that was in sync, and affects only the log message.
        """
        core = self._host.server.core
        if core is not None and not core.identity.is_confirmed:
            self._disconnect_primary()
            return
        self._primary_connection = PrimaryConnection(
            self._host,
            primary,
            is_resumed=is_resumed,
            disk_failed=self._primary_connection is not None and self._primary_connection.disk_failed,
            connect_again=lambda is_resumed: self.connect(primary, is_resumed=is_resumed),
            drop_replicas=self.drop_replicas,
            marker_reached=self._data_check.marker_reached,
            kept_data=self.kept_data.request,
        )

    def identity_changed(self) -> None:
        if self._primary_connection is not None:
            self._reconnect()
        elif self._replication.primary is not None:
            self.connect(self._replication.primary)

    def after_load(self, change_role: Callable[[], None]) -> None:
        """Calls `change_role` once that cancels no load of data which this node may need."""
        if self._primary_connection is None or self._has_left_shard():
            change_role()
        else:
            self._primary_connection.after_load(change_role)

    def _has_left_shard(self) -> bool:
        """Whether this node has been reset or made a spare, so that its data is about to be deleted."""
        core = self._host.server.core
        if core is None or core.me.is_replica or core.me.claims:
            return False
        return not core.members.others or core.management.saved.is_released

    def _reconnect(self) -> None:
        if self._primary_connection is not None:
            self._primary_connection.kill()

    def primary_socket_state(self) -> SocketState:
        """Returns the state of the connection to this replica's primary."""
        connection = self._primary_connection
        return connection.socket_state() if connection is not None else SocketState()

    def stop(self) -> None:
        """Stops replicating and promotes this node to primary."""
        if self._replication.primary is None:
            return
        self._disconnect_primary()
        self.flush()
        needs_files = self._replication.data.state is DataState.LOADING and not self._has_left_shard()
        if needs_files and (failure := self._host.persistence.data_set.restore()):
            self._host.fatal(f"Fatal: this node was promoted, but can't load its data: {failure}")
            return
        was_discarded = self._replication.data.state.is_discarded
        self._replica_side.promote()
        self._sharding_counts.promoted()
        if was_discarded:
            self._host.data_replaced()  # Otherwise new writes would be appended to the discarded data's AOF.
        self._host.engine.restart_stream()
        self._host.server.publications.release(self._host.world.now_ms())
        self._host.log(
            "warning",
            f"Setting secondary replication ID to {self._replication.id2}, valid up to offset: "
            f"{self._replication.offset2}. New replication ID is {self._replication.id}",
        )
        self.drop_replicas()

    def _disconnect_primary(self) -> None:
        if self._primary_connection is not None:
            self._primary_connection.stop()
            self._primary_connection = None

    def leave(self, wait_ms: int) -> bool:
        """Announces our shutdown to the primary. Returns whether that may still need our acks."""
        return self._primary_connection is not None and self._primary_connection.leave(wait_ms)

    def stay(self) -> None:
        """Undoes leave(), after an aborted or failed shutdown."""
        if self._primary_connection is not None:
            self._primary_connection.stay()

    def close(self) -> None:
        """Closes the connection to the primary and kills any child, at shutdown."""
        self._disconnect_primary()
        self._sync_sender.stop()
        self._data_check.stop()

    def tick(self) -> None:
        """Runs replication timeouts and keepalives. Called by the cron."""
        now_ms = self._host.world.now_ms()
        if self._primary_connection is not None:
            self._primary_connection.tick()
        self.kept_data.update_file()
        if self._is_held_back:
            self._feed_all(b"")  # The disk may count as stalled by now.
        self._sync_sender.tick()
        self._data_check.tick()
        self._link_warnings.tick(now_ms)
        self._sharding_counts.tick(self._host.world.now_ms())
        self._host.server.publications.release(self._host.world.now_ms())
        had_backlog = self._replication.backlog is not None
        self._primary_side.tick(now_ms)
        if had_backlog and self._replication.backlog is None:
            seconds = self._host.options.repl_backlog_ttl
            self._host.log(
                "notice", f"Replication backlog freed after {seconds} seconds without connected replicas."
            )
        keeps_alive = now_ms - self._kept_alive_ms >= KEEPALIVE_MS
        if keeps_alive:
            self._kept_alive_ms = now_ms
        for channel in list(self._channels.values()):
            self._check_archiver(channel)
            if channel.replica in self._primary_side.links:
                self._check_replica(channel, now_ms, keeps_alive=keeps_alive)

    def _check_archiver(self, channel: ReplicaChannel) -> None:
        if not channel.stream_id or channel.is_dropped:
            return
        options, address = self._host.options, channel.replica.address
        limit_bytes = options.client_output_buffer_limit["slave"][0] or ARCHIVER_BYTES_MAX
        if self._replication.primary is not None or channel.stream_id != self._replication.id:
            self._drop(channel, f"Disconnecting {address}: this node's role or replication ID has changed.")
        elif self._pending_stream_bytes(channel) > max(limit_bytes, options.repl_backlog_size):
            self._drop(channel, f"Disconnecting {address}: it does not keep up with the stream.")

    def _check_replica(self, channel: ReplicaChannel, now_ms: int, *, keeps_alive: bool) -> None:
        replica, timeout_ms = channel.replica, self._host.options.repl_timeout * 1000
        # Any input shows that the replica is alive, including the newlines that it sends while loading.
        replica.ack_ms = max(replica.ack_ms, channel.connection.last_read_ms)
        core = self._host.server.core
        if replica.node_id and core is not None and not core.members.others:
            self._drop(channel, f"Disconnecting replica {replica.address}: this node has left its cluster.")
        elif channel.awaits_rdb_channel:
            if now_ms - channel.progress_ms > timeout_ms:
                self._drop(channel, f"Disconnecting timedout replica (no RDB channel): {replica.address}")
        elif keeps_alive and self._sync_sender.is_preparing(channel):
            channel.rdb_connection.write(b"\n")
        elif replica.state == ONLINE and now_ms - replica.ack_ms > timeout_ms and not replica.old_protocol:
            self._drop(channel, f"Disconnecting timedout replica (streaming sync): {replica.address}")
        elif replica.state == SEND_BULK:
            unsent = channel.rdb_connection.unsent_bytes()
            if not unsent or unsent != channel.unsent_bytes:
                channel.unsent_bytes, channel.progress_ms = unsent, now_ms
            elif now_ms - channel.progress_ms > timeout_ms:
                self._drop(channel, f"Disconnecting timedout replica (full sync): {replica.address}")

    def acknowledge(self) -> None:
        if self._primary_connection is not None:
            self._primary_connection.acknowledge()

    # The replication stream

    def flush_soon(self) -> None:
        # With cluster-write-acks, replies to writes already wait for the replicas' acks.
        self._clients.is_stream_due = bool(self._primary_side.replicas) and not self._write_acks.is_on
        self._call_soon(self._bound_flush)

    def flush(self) -> None:
        """Sends the pending replication stream to each replica."""
        if self._write_acks.wants_acks():
            self._replication.ask_for_acks()
        newest = b""
        try:
            newest = self._replication.flush_outgoing()
            if self._replication.unrecorded:
                self._annotations.take_stream()
        except MemoryError:
            # The backlog now lacks bytes that the offset counts, so replicas would get a wrong stream.
            try:
                self._host.log("warning", "Out of memory propagating a write. Exiting.")
            finally:
                self._host.world.abort(1)
        self._feed_all(b"" if is_large(len(newest)) else newest)
        self._clients.stream_flushed()
        if self._write_acks.advance_alone():
            self._replica_acked()

    def _feed_all(self, newest: bytes) -> None:
        """A replica that lacks only the stream's `newest` bytes gets those, and no copy from the backlog."""
        is_one_behind = False
        self._piece, self._piece_offset = newest, self._replication.offset + 1 - len(newest)
        for channel in self._channels.values():
            is_one_behind |= self._feed(channel)
        self._piece = b""
        self._primary_side.trim_backlog()
        if is_one_behind and not self._is_poll_scheduled:
            self._is_poll_scheduled = True
            self._host.world.call_at(self._host.world.now_ms() + POLL_MS, self._poll)

    def disk_advanced(self) -> None:
        if self._is_held_back:
            self._is_held_back = False
            self._feed_all(b"")
        if self._primary_connection is not None:
            self._primary_connection.disk_advanced()

    def delay_ended(self) -> None:
        """Sends the writes that group commit has delayed together with those of this batch of requests. A
        replica would store two pieces with two fsyncs.
        """
        if self._is_held_back:
            self._call_soon(self._bound_flush)

    def _stream_end(self, replica: Replica) -> int:
        """Returns the offset that follows what a replica may get now.

        If replies wait for its ack, it gets a write as soon as group commit allows, so that its fsync
        overlaps with ours. Any other replica never gets ahead of our disk, and so needs no full sync after we
        have crashed. But a member needs the whole stream to take over from a primary whose disk has stalled.
        """
        is_urgent = self._write_acks.is_on and not self._group_commit.is_delaying
        is_urgent = is_urgent or self._host.server.health is NodeHealth.DISK_STALLED
        is_awaited = is_urgent and replica.node_id and self._replication.primary is None
        return 1 + (
            self._replication.offset if is_awaited or self._replication.aof_failed else self._stored.offset()
        )

    def _poll(self) -> None:
        self._is_poll_scheduled = False
        self._feed_all(b"")

    def _feed(self, channel: ReplicaChannel) -> bool:
        """Sends as much of the stream as the connection accepts, and returns whether more is pending. The
        rest stays in the shared backlog, so slow replicas need no buffers of their own.
        """
        replica, connection, backlog = channel.replica, channel.connection, self._replication.backlog
        if backlog is None or not replica.next_offset:
            return False
        offset = replica.next_offset
        if not backlog.covers(offset):
            self._drop(channel, f"Disconnecting replica {replica.address}: the backlog lacks its offset.")
            return False
        takes_stream = replica.state == _ONLINE or channel.has_rdb_channel
        if takes_stream and self._can_apply(channel, offset):
            end = self._stream_end(replica) if self._stored.is_behind() else backlog.next_offset
            while connection.unsent_bytes() < UNSENT_BYTES_PAUSE:
                if end <= offset < backlog.next_offset:
                    self._is_held_back = True
                    return False
                if offset != self._piece_offset or not self._piece:
                    self._piece, self._piece_offset = backlog.read_block(offset), offset
                piece = self._piece
                if len(piece) > end - offset:
                    piece = piece[: max(0, end - offset)]
                offset += len(piece)
                replica.next_offset = offset
                channel.stream_bytes += len(piece)
                connection.write(piece)
                if offset == backlog.next_offset:
                    return False
        connection.check_output()
        return takes_stream

    def _can_apply(self, channel: ReplicaChannel, offset: int) -> bool:
        """Whether to send a replica the stream from `offset` now. Disconnects it if it would lose data.

        A Redis replica skips a command that it does not know, together with its whole transaction.
        """
        replica = channel.replica
        if offset > self._replication.formats.newer_format_offset or replica.rdb_version == versions.STARLING:
            return True
        needed = self._replication.formats.needed_from(offset)
        if replica.has_field_expiry and versions.has_types_of(replica.rdb_version, needed):
            return True
        if not self._sync_sender.is_identified(replica, has_field_expiry=True):
            return False
        has_types = versions.has_types_of(replica.rdb_version, needed)
        if has_types and (replica.rdb_version is None or replica.has_field_expiry):
            return True
        if replica.name not in self._needs_full_sync:
            self._needs_full_sync.append(replica.name)
            lacks = "hash field expiry (HEXPIRE)" if has_types else type_names(needed)
            why = f"it does not support {lacks}, which a write has just used"
            self._drop(channel, f"Disconnecting replica {replica.address}: {why}.")
        return False

    def _pending_stream_bytes(self, channel: ReplicaChannel) -> int:
        """Returns a replica's unsent stream bytes (its output buffer in Redis), without any snapshot."""
        replica = channel.replica
        if self._replication.backlog is None or not replica.next_offset:
            return 0
        unsent = min(channel.connection.unsent_bytes(), channel.stream_bytes)
        return self._replication.backlog.next_offset - replica.next_offset + unsent

    # Connections from replicas

    def attach(self, session: Session, kind: str, argv: list[bytes]) -> Reply:
        """Executes REPLCONF, PSYNC or SYNC. The last two make the client a replica and start its sync."""
        if kind == "REPLCONF" and len(argv) > 1 and argv[1].lower() == data_check.OPTION:
            return self._data_check.handle(session, argv[2:])
        if kind == "REPLCONF" and len(argv) == 3 and argv[1].lower() == archiving.POINT_OPTION.encode():
            return answer_point(self._host.server, argv[1], argv[2])
        if kind == "REPLCONF" and len(argv) == 3 and argv[1].lower() == archiving.HOLD_OPTION.encode():
            return answer_hold(self._host.server, session, argv[2])
        channel = self._channel(session)
        if channel is None:
            return NO_REPLY
        if kind == "REPLCONF":
            return self._configure(channel, argv)
        if session.kind is Kind.REPLICA:
            return NO_REPLY
        if channel.replica.main_session_id is not None:
            return self._attach_rdb_channel(channel)
        if channel.replica.archive_id:
            return self._attach_archiver(channel, argv)
        history = argv[1].decode("latin-1") if kind == "PSYNC" else "?"
        # This must precede a promotion, because a refused primary resumes its role.
        if refusal := unsupported_release(self._host, channel.replica, history, self._newer_keys):
            return ErrorReply(refusal)
        if kind == "PSYNC" and len(argv) > 3 and argv[3].lower() == b"failover":
            refusal = self._take_role(session, argv[1])
            if refusal:
                return ErrorReply(refusal)
        offset = _integer(argv[2]) if kind == "PSYNC" else -1
        if offset is None:
            return ErrorReply(NOT_AN_INTEGER.encode())
        if refusal := self._sync_refusal(channel.replica, history):
            return ErrorReply(refusal)
        self._host.log("notice", f"Replica {channel.replica.address} asks for synchronization")
        self.flush()
        channel.replica.old_protocol = kind == "SYNC"
        if channel.replica.name in self._needs_full_sync:
            self._needs_full_sync.remove(channel.replica.name)
            history, offset = "?", -1
        self._sync_sender.is_identified(channel.replica, has_field_expiry=False)
        aof = self._host.persistence.aof
        answer, reason = self._primary_side.answer_psync(channel.replica, history, offset, aof.backlog)
        if kind == "PSYNC":
            self._host.log("notice", reason)
        self._register(channel)
        if isinstance(answer, Continue):
            self._continue(channel, answer, offset if answer.history is None else answer.history.offset + 1)
        else:
            channel.replica.diverged_at = answer.diverged_at
            self._queue_full_sync(channel)
        return NO_REPLY

    def _attach_archiver(self, channel: ReplicaChannel, argv: list[bytes]) -> Reply:
        """Executes an archiver's PSYNC, which never starts a full sync (protocol/archiving.py)."""
        replica, replication = channel.replica, self._replication
        if len(argv) != 3 or (offset := _integer(argv[2])) is None:
            return ErrorReply(b"ERR An archive stream needs PSYNC with a replication ID and an offset")
        if not has_data_to_archive(self._host.server):
            return ErrorReply(b"NOMASTERLINK Can't SYNC an archiver: I am not a primary that serves its data")
        self.flush()
        if argv[1] == b"?":
            offset = replication.offset + 1
        else:
            history, aof = argv[1][:ADDRESS_BYTES_MAX].decode("latin-1"), self._host.persistence.aof
            if reason := self._primary_side.full_sync_reason(replica, history, offset, aof.backlog):
                return ErrorReply(" ".join((archiving.NO_CONTINUE, *reason.split())).encode())
        self._host.log("notice", f"Streaming to {replica.address} from offset {offset}.")
        self._register(channel)
        channel.stream_id = replication.id
        self._continue(channel, Continue(replication.id, offset - 1), offset)
        return NO_REPLY

    def _register(self, channel: ReplicaChannel) -> None:
        replication = self._replication
        channel.connection.session.kind = Kind.REPLICA
        had_backlog = replication.backlog is not None
        self._primary_side.attach(channel.replica, self._host.world.now_ms())
        if not had_backlog:
            ids = f"'{replication.id}' and '{replication.id2}'"
            self._host.log("notice", f"Replication backlog created, my new replication IDs are {ids}")
            self._host.persistence.aof.record_ids()

    def _continue(self, channel: ReplicaChannel, answer: Continue, next_offset: int) -> None:
        channel.replica.state = ONLINE
        channel.connection.write(answer.line())
        if self._replication.backlog is not None and self._replication.backlog.covers(next_offset):
            channel.replica.next_offset = next_offset
            self.flush_soon()
        else:
            self._host.log(
                "notice", f"Reading the backlog for replica {channel.replica.address} from the AOF."
            )
            AofSender(
                self._host, channel, next_offset - 1, self._can_apply, self._drop, self.flush_soon
            ).start()

    def _queue_full_sync(self, channel: ReplicaChannel) -> None:
        replica, options = channel.replica, self._host.options
        channel.progress_ms = self._host.world.now_ms()
        if options.repl_diskless_sync and options.repl_diskless_sync_delay:
            self._host.log("notice", "Delay next BGSAVE for diskless SYNC")
        if (
            options.repl_rdb_channel
            and replica.supports_rdb_channel
            and not (replica.rdb_only or replica.old_protocol)
        ):
            channel.awaits_rdb_channel = True
            channel.connection.write(b"%b%d\r\n" % (RDB_CHANNEL_SYNC, replica.session_id))
        else:
            self._sync_sender.begin_soon()

    def _main_channel(self, second: Replica) -> ReplicaChannel | None:
        """Returns the replica that waits for this RDB channel. A client ID alone does not identify it,
        because the first connection may have reached another server at the same address.
        """
        main = self._channels.get(second.main_session_id or 0)
        if main is None or not main.awaits_rdb_channel:
            return None
        return main if (main.replica.port, main.replica.node_id) == (second.port, second.node_id) else None

    def _attach_rdb_channel(self, second: ReplicaChannel) -> Reply:
        main, session = self._main_channel(second.replica), second.connection.session
        if main is None:
            return ErrorReply(f"ERR Unrecognized RDB client id: {second.replica.main_session_id}".encode())
        session.kind = Kind.REPLICA
        self._sync_sender.add_rdb_channel(main, second.connection)
        return NO_REPLY

    def _sync_refusal(self, replica: Replica, history: str) -> bytes:
        """Returns an error if this replica cannot be synced now, else b""."""
        replication = self._replication
        if self._primary_side.failover_state != NO_FAILOVER:
            return b"NOMASTERLINK Can't SYNC while failing over"
        if replication.is_stale:
            return b"NOMASTERLINK Can't SYNC while not connected with my master"
        if replication.divergence.error:
            return b"NOMASTERLINK Can't SYNC: I could not apply a command from my master"
        if replica.rdb_parts != RDB_PARTS and not replica.supports_eof:
            return b"ERR Filtered replica requires EOF capability"
        host = self._host
        if host.server.core is None and not replica.node_id:
            return self.kept_data.refusal(replica)
        return wrong_primary(host.server.core, replica) or older_data(host, replica, history)

    def _take_role(self, session: Session, history: bytes) -> bytes:
        """Promotes this node for PSYNC FAILOVER from our primary. Returns an error, or b"" on success."""
        self._host.log("warning", f"Failover request received for replid {history.decode('latin-1')}.")
        if self._replication.primary is None:
            return b"ERR PSYNC FAILOVER can't be sent to a master."
        if history.lower() != self._replication.id.encode():
            return b"ERR PSYNC FAILOVER replid must match my replid."
        self._host.replicate_from(None)
        self._host.log("notice", f"MASTER MODE enabled (failover request from 'addr={session.address}')")
        return b""

    def _channel(self, session: Session) -> ReplicaChannel | None:
        """Returns the record that this primary keeps about the replica on a client connection, creating it on
        the first REPLCONF or PSYNC. Returns None if the session has no connection.
        """
        channel = self._channels.get(session.id)
        connection = self._host.clients.of(session)
        if channel is None and isinstance(connection, ClientConnection):
            host = session.address.rpartition(":")[0].strip("[]")
            replica = Replica(session.id, host, unsent_bytes=connection.unsent_bytes)
            channel = self._channels[session.id] = ReplicaChannel(replica, connection)
            connection.on_closed = lambda: self._detach(session.id)
            connection.pending_stream_bytes = partial(self._pending_stream_bytes, channel)
        return channel

    def _detach(self, session_id: int) -> None:
        channel = self._channels.pop(session_id, None)
        if channel is None:
            return
        main = self._channels.get(channel.replica.main_session_id or 0)
        if main is not None and main.rdb_connection is channel.connection:
            self._sync_sender.rdb_channel_closed(main)
        if channel.replica not in self._primary_side.links:
            return
        self._primary_side.detach(channel.replica)
        self._host.log("warning", f"Connection with replica {channel.replica.address} lost.")
        self._sync_sender.remove(channel)
        if not channel.is_dropped:
            self._write_acks.disconnected(channel.replica.node_id)

    def _drop(self, channel: ReplicaChannel, why: str) -> None:
        channel.is_dropped = True
        self._host.log("warning", why)
        channel.connection.abort()

    def drop_replicas(self) -> None:
        """Disconnects all replicas, so that they reconnect and learn the new replication id."""
        for channel in list(self._channels.values()):
            if channel.replica in self._primary_side.links:
                channel.connection.abort()

    # REPLCONF

    def _configure(self, channel: ReplicaChannel, argv: list[bytes]) -> Reply:
        if len(argv) % 2 == 0:
            return ErrorReply(b"ERR syntax error")
        for name, value in zip(argv[1::2], argv[2::2], strict=True):
            option = name.lower()
            if option == b"ack":
                return self._acknowledged(channel, value, argv)
            if option == b"getack":
                self.acknowledge()
                return NO_REPLY
            if option == b"leaving" and channel.replica in self._primary_side.links:
                channel.replica.is_leaving = True
                self._host.log("notice", f"Replica {channel.replica.address} is shutting down.")
                self._write_acks.replica_leaves(channel.replica.node_id, self._host.world.now_ms())
                self._release_leaving(channel)
                return NO_REPLY
            refusal = self._set_option(channel.replica, option, value)
            if refusal:
                return ErrorReply(b"ERR " + refusal)
        return OK

    def _set_option(self, replica: Replica, option: bytes, value: bytes) -> bytes:
        """Applies one REPLCONF option. Returns an error, or b"" on success."""
        if option in (b"listening-port", b"main-ch-client-id", b"rdb-only", b"rdb-channel"):
            number = _integer(value)
            if number is None or (option.startswith(b"rdb-") and number not in (0, 1)):
                return b"value is not an integer or out of range"
            if option == b"rdb-only":
                replica.rdb_only = bool(number)
            elif option == b"listening-port":
                replica.port = number
            elif option == b"main-ch-client-id":
                replica.main_session_id = number
        elif option == b"cluster-node-id":
            replica.node_id = value.decode("latin-1")
        elif option == b"cluster-primary-id":
            replica.primary_id = value.decode("latin-1")
        elif option == b"cluster-data":
            replica.data = parse_report(value)
        elif option == b"ip-address":
            if len(value) > ADDRESS_BYTES_MAX:
                return b"REPLCONF ip-address provided by replica instance is too long: %d bytes" % len(value)
            replica.announced_host = value.decode("latin-1")
        elif option == archiving.STREAM_OPTION.encode():
            if not 0 < len(value) <= ADDRESS_BYTES_MAX:
                return b"The ID of an archive must have 1 to %d bytes" % ADDRESS_BYTES_MAX
            replica.archive_id, replica.rdb_version = value.decode("latin-1"), versions.STARLING
        elif option == b"capa":
            _add_capability(replica, value.lower())
        elif option == b"version":
            _set_valkey_version(replica, value)
        elif option == b"rdb-filter-only":
            return _set_rdb_filter(replica, value)
        else:
            return b"Unrecognized REPLCONF option: " + option[:128]
        return b""

    def _take_ack(self, session: Session, argv: list[bytes]) -> None:
        channel = self._channels.get(session.id)
        if channel is not None:
            self._acknowledged(channel, argv[2], argv)

    def _acknowledged(self, channel: ReplicaChannel, value: bytes, argv: list[bytes]) -> Reply:
        # The FACK offset is None without an AOF, and -1 while the replica awaits its AOF.
        synced = (
            _integer(argv[4])
            if len(argv) > 4 and (argv[3] == b"FACK" or argv[3].lower() == b"fack")
            else None
        )
        offset = _integer(value)
        if offset is None or not holds(self._primary_side.links, channel.replica):
            return NO_REPLY
        if channel.replica.state == _SEND_BULK and self._sync_sender.has_finished_sending(channel):
            self._go_online(channel)
        self._primary_side.acknowledge(
            channel.replica,
            offset,
            channel.connection.last_read_ms,
            synced_offset=-1 if synced is None else synced,
        )
        if synced != -1 and self._write_acks.acked(channel.replica, offset):
            self._host.engine.retry_soon()
        self._replica_acked()
        if channel.replica.is_leaving:
            self._release_leaving(channel)
        return NO_REPLY

    def _release_leaving(self, channel: ReplicaChannel) -> None:
        """The end of the link shows a leaving replica that its last ack has arrived."""
        if not self._write_acks.needs_ack_from(channel.replica.node_id):
            channel.connection.abort()

    def _go_online(self, channel: ReplicaChannel) -> None:
        channel.replica.state = ONLINE
        channel.replica.ack_ms = self._host.world.now_ms()
        self._host.log("notice", f"Synchronization with replica {channel.replica.address} succeeded")
        self.flush_soon()


def _add_capability(replica: Replica, name: bytes) -> None:
    """Applies REPLCONF capa."""
    replica.supports_eof |= name == b"eof"
    replica.supports_psync2 |= name == b"psync2"
    replica.supports_rdb_channel |= name == RDB_CHANNEL_CAPABILITY
    if name.startswith(OFFER_CAPABILITY):
        replica.offer = parse_offer(name)
    elif name.startswith(KEPT_CAPABILITY):
        replica.kept = parse_kept(name)
    elif name == FIELD_EXPIRY_CAPABILITY:
        replica.rdb_version = versions.STARLING
    elif name.startswith(FEATURES_CAPABILITY):
        replica.features = _integer(name.removeprefix(FEATURES_CAPABILITY)) or 0
    elif name == RDB_CHANNEL_CAPABILITY and replica.rdb_version is None:
        # Starling has identified itself by now, so this is Redis 8.0 or later.
        replica.rdb_version, replica.probe = versions.REDIS_7_4, PROBE_WANTED


def _set_valkey_version(replica: Replica, text: bytes) -> None:
    """Applies REPLCONF version, which Valkey 8 and later send. So does Starling, after its capability."""
    major = _integer(text.partition(b".")[0])
    if major is not None and replica.rdb_version != versions.STARLING:
        replica.rdb_version = versions.of_valkey(text)


def _set_rdb_filter(replica: Replica, text: bytes) -> bytes:
    """Applies REPLCONF rdb-filter-only. Returns an error, or b"" on success."""
    options = split_args(text)
    if options is None:
        return b"Missing rdb-filter-only values"
    replica.rdb_parts = frozenset()
    for option in options:
        if option.lower() != FUNCTIONS.encode():
            return b"Unsupported rdb-filter-only option: " + option
        replica.rdb_parts |= {FUNCTIONS}
    return b""


def _integer(text: bytes) -> int | None:
    try:
        return parse_integer(text)
    except ValueError:
        return None
