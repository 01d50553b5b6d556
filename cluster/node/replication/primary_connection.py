"""A replica's connection to its primary. It feeds the I/O-free protocol state machine and executes its
effects.

The link may break at any byte, and the peer may send anything. A snapshot and its replication id take effect
only once it is complete and valid (see sync_receiver.py). If the old data was discarded for a snapshot that
then failed to load, the node has no replication position (`DataState.LOADING`), and the next
connection does a full sync. Otherwise the next connection resumes after the last applied command.

If the primary or CLIENT KILL closes a link that was in sync, the replica reconnects at once, before the
backlog moves on. After any other failure it waits a second, to avoid a tight retry loop. The wait doubles
with each full sync that fails (sync_retry.py).
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.node.clients.addresses import format_address
from starling.cluster.node.migration.atomic.handshake import unsaved_report
from starling.cluster.node.persistence.loading import LoadError
from starling.cluster.node.replication import sync_receiver
from starling.cluster.node.replication.admission import describe_data
from starling.cluster.node.replication.client_pause import PAUSE_POLL_MS, holds_stream
from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.node.replication.rdb_channel import RdbChannel, StreamBuffer
from starling.cluster.node.replication.sync_receiver import SyncReceiver
from starling.cluster.node.replication.sync_retry import SyncRetry, retry_delay_ms
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text, run_guarded
from starling.cluster.node.world import Endpoint, Link
from starling.cluster.replication.replica import (
    AckDue,
    Apply,
    DropReplicas,
    Effect,
    FailoverAnswered,
    Hangup,
    Log,
    OpenRdbChannel,
    PrimaryLink,
    SnapshotBegins,
    SnapshotChunk,
    SnapshotEnds,
    Write,
)
from starling.cluster.replication.replica_side import CONNECTED, RETRY_MS
from starling.cluster.server.host import SocketState
from starling.cluster.session.session import Session
from starling.protocol.data_state import DataEvent, DataState
from starling.protocol.history import FIRST_TOKEN, TOKEN_FIELD
from starling.protocol.position import AUX_FIELD, parse_position
from starling.protocol.rdb.errors import CorruptFile, UnsupportedFile
from starling.protocol.resp.primitives import encode_command

_LEAVING = encode_command([b"REPLCONF", b"LEAVING", b"1"])
_LEAVING_POLL_MS = 100
CONNECT_TIMEOUT_MS_MAX = 5000
NEWLINE_MS = 1000
"""The interval at which a replica sends a newline during a full sync, to show the primary that it is
alive.
"""


class PrimaryConnection:
    """One connection from this replica to its primary, which carries the handshake, any full sync and the
    replication stream. When it ends, it schedules a reconnect unless stop() was called.
    """

    def __init__(
        self,
        host: ReplicaHost,
        primary: tuple[str, int],
        *,
        is_resumed: bool,
        disk_failed: bool,
        connect_again: Callable[[bool], None],
        drop_replicas: Callable[[], None],
        marker_reached: Callable[[bytes], None],
        kept_data: Callable[[], bytes],
    ) -> None:
        """Starts connecting to the primary. `is_resumed` is True for an immediate reconnect after losing a
        connection that was in sync. The `connect_again` callback takes that flag and opens the next
        connection.
        """
        self._host, self._replica_side = host, host.server.replica_side
        self._server, self._replication, self._engine = host.server, host.replication, host.engine
        self._publications, self._rdb = host.server.publications, host.persistence.rdb
        self._clock, self._traffic = host.clock, host.clients.traffic
        self._before_reply, self._after_requests = host.before_reply, host.after_requests
        self._connect_again = connect_again
        self._drop_replicas, self._marker_reached = drop_replicas, marker_reached
        self._primary, self._kept_data = primary, kept_data
        self._link: Link | None = None
        self._rdb_channel: RdbChannel | None = None
        self._buffer: StreamBuffer | None = None
        """The stream that waits for a full sync's snapshot, or for the end of CLIENT PAUSE."""
        self._was_paused = False
        self._stored = host.server.stored
        self._owes_ack = self._awaits_disk = False
        """Whether to ack again after the next fsync, and whether reading has paused until then."""
        self._receiver: SyncReceiver | None = None
        self.disk_failed = disk_failed
        """Whether a snapshot could not be stored since the last successful full sync from this primary."""
        self._earlier_failures = host.server.replica_side.link.failed_syncs
        self._has_whole_snapshot = False
        self._after_load: list[Callable[[], None]] = []
        self._ended: str | None = None
        self._newline_ms = self._reported_request = 0
        self._retry_ms = RETRY_MS
        self._sync_retry: SyncRetry | None = None
        self._left_ms: int | None = None
        """When this node announced its shutdown on this connection."""
        self.is_stopped = False
        self._over = False
        self._was_up = self._was_comparing = self._has_caught_up = False
        self._session: Session | None = None
        begins = "Reconnecting" if is_resumed else "Connecting"
        host.log("notice", f"{begins} to MASTER {primary[0]}:{primary[1]}")
        host.log("notice", "MASTER <-> REPLICA sync started")
        self._machine = PrimaryLink(
            host.replication,
            host.server.primary_side,
            self._replica_side,
            host.options,
            self,
            host.world.now_ms(),
        )
        self._connect(self)

    def _connect(self, endpoint: Endpoint) -> None:
        host = self._host
        timeout_ms = min(host.options.repl_timeout * 1000, CONNECT_TIMEOUT_MS_MAX)
        host.world.connect(
            *self._primary, endpoint, timeout_ms=timeout_ms, by_tls=host.options.tls_replication
        )

    @property
    def _active_link(self) -> Link | None:
        """The connection that the state machine reads and writes."""
        return self._link if self._rdb_channel is None else self._rdb_channel.link

    @property
    def _holds_only_copy(self) -> bool:
        """Whether a whole snapshot has yet to be loaded, and this node has no other data."""
        if self._receiver is None or not self._has_whole_snapshot:
            return False
        return self._replication.data.state is DataState.LOADING or not self._server.stored_count()

    @property
    def _has_held_writes(self) -> bool:
        return self._was_paused and self._buffer is not None

    def after_load(self, change_role: Callable[[], None]) -> None:
        """Calls `change_role` now, unless that would cancel the load of this node's only data. In that case
        the connection closes, and the call follows the load. Clients get LOADING until then.

        Writes that CLIENT PAUSE has held back are applied first, because no other node may have them.
        """
        server = self._server
        if self._after_load or (self._holds_only_copy and server.loading and not server.async_loading):
            self._after_load.append(change_role)
            self.is_stopped = True
            self._close_rdb_channel()
            self.kill()
        elif self._has_held_writes:
            self._engine.after_request(lambda: self._apply_held_writes(change_role))
        else:
            change_role()

    def _apply_held_writes(self, then: Callable[[], None]) -> None:
        run_guarded(self._host.world, "the buffered stream", self._apply_buffer)
        then()

    def _apply_buffer(self) -> None:
        while self._buffer is not None and self._buffer.size_bytes:
            self._machine.received(self._host.world.now_ms(), self._buffer.take_block())
            for effect in self._machine.take_effects():
                if isinstance(effect, Apply):
                    self._apply(effect)

    def stop(self) -> None:
        """Closes the connection without reconnecting, because the node has a new primary or was promoted."""
        self.is_stopped = True
        if self._sync_retry is not None:
            self._sync_retry.cancel()
        self._abandon()
        self._close_session()
        if self._link is not None:
            self._link.abort()

    def kill(self) -> None:
        """Closes the connection for CLIENT KILL. A reconnect follows."""
        self._close_session()
        if self._link is not None:
            self._link.abort()

    def leave(self, wait_ms: int) -> bool:
        """Announces our shutdown once. Returns True until the primary, having our last ack, closes the link,
        but for at most `wait_ms`.
        """
        if self._link is None or not (self._replica_side.link_up and self._replica_side.primary_id):
            return False
        now_ms = self._host.world.now_ms()
        if self._left_ms is None:
            self._left_ms = now_ms
            self._link.write(_LEAVING)
        return now_ms - self._left_ms < wait_ms

    def stay(self) -> None:
        """Withdraws the announcement of leave(), which holds for as long as the connection."""
        if self._left_ms is not None:
            self._left_ms = None
            self.kill()

    def tick(self) -> None:
        """Runs the protocol's timers and sends keepalive newlines during a full sync. Called by the cron."""
        if self._over:
            return
        now_ms = self._host.world.now_ms()
        silent_ms = now_ms - self._replica_side.link.last_io_ms
        if self._has_held_writes and silent_ms > self._host.options.repl_timeout * 1000:
            self.kill()  # The protocol's own timeout would discard them.
            return
        self._check_lag()
        self._machine.tick(now_ms)
        self._run_effects()
        if self._receiver is not None and self._link is not None and now_ms - self._newline_ms >= NEWLINE_MS:
            self._newline_ms = now_ms
            self._link.write(b"\n")

    def _check_lag(self) -> None:
        """A replica that is too far behind to be elected is catching up, even if its link never broke."""
        core, replication = self._server.core, self._replication
        if core is not None and self._has_caught_up and core.local_copy.is_too_old():
            primary = core.members.my_primary()
            if primary is not None and primary.replication_offset > replication.offset:
                self._replica_side.catch_up_to(primary.replication_offset)
                self._has_caught_up = False

    def socket_state(self) -> SocketState:
        return self._link.socket_state() if self._link is not None else SocketState()

    def acknowledge(self) -> None:
        """Sends REPLCONF ACK immediately."""
        self._owes_ack = self._stored.is_behind() and not self._replication.aof_failed
        self._machine.acknowledge(self._clock.monotonic_ms())
        self._run_effects()

    def disk_advanced(self) -> None:
        if self._owes_ack:
            self.acknowledge()
        self._pause_if_full()

    def _pause_if_full(self) -> None:
        is_streaming = self._was_up and self._buffer is None and self._receiver is None
        if self._awaits_disk != self._stored.is_full and self._link is not None and is_streaming:
            self._awaits_disk = self._stored.is_full
            (self._link.pause_reading if self._awaits_disk else self._link.resume_reading)()

    def stored_offset(self) -> int:
        return self._stored.offset()

    def member_login(self) -> list[bytes]:
        return self._server.users.member.request_for(self._server.options)

    def describe_data(self) -> bytes:
        return describe_data(self._server).encode()

    def kept_data(self) -> bytes:
        return self._kept_data()

    def stream_rewound(self) -> None:
        self._host.persistence.aof.stream_rewound()

    # Endpoint callbacks

    def connected(self, link: Link) -> None:
        self._link = link
        if self.is_stopped:
            link.abort()
            return
        self._start_handshake()

    def _start_handshake(self) -> None:
        self._machine.connected(self._host.world.now_ms())
        self._run_effects()

    def received(self, data: bytes) -> None:
        self._traffic.count_primary_read(len(data))
        if self._over or self.is_stopped:
            return
        if self._buffer is None and not (self._server.pauses or self._server.scripting.is_suspended):
            self._take(data)
            return
        if self._server.is_paused_for("client") and self._link is not None and holds_stream(self._host):
            self._was_paused = True
            self._machine.received(self._host.world.now_ms(), b"")  # The primary is alive.
            if self._buffer is None:
                self._buffer = StreamBuffer(self._host, self._link)
                self._drain_soon(self._buffer)
        if self._buffer is not None:
            self._buffer.append(data)
        else:
            self._engine.when_idle(partial(self._take, data))

    def _take(self, data: bytes) -> None:
        if self._over or self.is_stopped:
            return
        self._clock.refresh()
        if self._session is not None:
            self._session.last_interaction_ms = self._clock.monotonic_ms()
        self._machine.received(self._clock.monotonic_ms(), data)
        self._run_effects()
        self._after_requests()
        if self._stored.is_full:
            self._pause_if_full()  # The buffer may have filled up before this link carried the stream.
        if self._replication.unrecorded:
            self._host.persistence.aof.annotations.take_stream()
        if self._publications.held:
            self._publications.release(self._host.world.now_ms())

    def closed(self, reason: str) -> None:
        """Schedules a reconnect after the connection to the primary has closed or failed. If a received
        snapshot is this node's only data, the reconnect waits for its load and for the buffered stream,
        which the primary's backlog may no longer have.
        """
        self._link = None
        is_draining = self._buffer is not None and self._rdb_channel is None
        if is_draining or self._holds_only_copy:
            self._ended = reason
        elif not self._over:
            self._end(reason, at_once=self._replica_side.link_up)

    def _end(self, reason: str, *, at_once: bool = False) -> None:
        self._over = True
        world = self._host.world
        try:
            self._abandon()
            if not self.is_stopped:
                self._machine.closed(world.now_ms(), reason)
                self._run_effects()
        finally:
            # Schedule the reconnect even after an exception, because nothing else would.
            if not self.is_stopped:
                self._schedule_retry(at_once=at_once)

    def _schedule_retry(self, *, at_once: bool) -> None:
        host, failures = self._host, self._replica_side.link.failed_syncs
        retry = partial(self._retry, is_resumed=at_once)
        if failures > self._earlier_failures:
            delay_ms = max(self._retry_ms, retry_delay_ms(failures))
            self._sync_retry = SyncRetry(host, delay_ms, retry, disk_failed=self.disk_failed)
        else:
            host.world.call_at(host.world.now_ms() + (0 if at_once else RETRY_MS), retry)

    def _retry(self, *, is_resumed: bool) -> None:
        if self.is_stopped:
            return
        if self._left_ms is None:
            self._connect_again(is_resumed)
        else:  # A new link would make the primary rely on this node again.
            world = self._host.world
            world.call_at(world.now_ms() + _LEAVING_POLL_MS, partial(self._retry, is_resumed=is_resumed))

    # Effects of the state machine

    def _run_effects(self) -> None:
        while self._machine.has_effects():
            is_reported, is_ack_due = self._has_caught_up and self._was_up, False
            for effect in self._machine.take_effects():
                if self.is_stopped:
                    return
                if is_reported or type(effect) is not AckDue:
                    self._execute(effect)
                else:
                    is_ack_due = True
            if not (self._has_caught_up and self._was_up):
                self._report_link()  # Before the ack that makes this replica count as in sync.
            if is_ack_due and not self.is_stopped:
                self._execute(AckDue())
        self._report_link()

    def _report_link(self) -> None:
        self._report_unsaved()
        is_up = self._replica_side.link.state == CONNECTED
        is_news = not self._has_caught_up and self._catch_up()
        if is_up != self._was_up:
            self._was_up = is_up
            if is_up:
                self._open_session()
            else:
                self._close_session()
            self._host.primary_link_changed()
        elif is_news:
            self._host.primary_link_changed()
        if self._replica_side.link.is_comparing != self._was_comparing:
            self._was_comparing = not self._was_comparing
            self._host.primary_link_changed()

    def _catch_up(self) -> bool:
        """Makes the data current once the gap is closed, and returns whether it is."""
        replication, core = self._replication, self._server.core
        # A change of primary waits for a running script or load, and the old link proves nothing meanwhile.
        is_wanted = core is None or (
            core.me.primary_id == self._replica_side.primary_id and core.identity.is_held
        )
        self._has_caught_up = self._replica_side.has_reached_primary and is_wanted and not self.is_stopped
        if self._has_caught_up:
            replication.data.apply(DataEvent.CATCH_UP)
        return self._has_caught_up

    def _report_unsaved(self) -> None:
        """Reports which request to save imported keys this replica is working on. The report must precede the
        ack of that request, which would otherwise mean that there is nothing to save.
        """
        server = self._server
        number = server.slot_state.unsaved_request
        if number == self._reported_request or self._link is None or not server.replica_side.link_up:
            return
        if self._replica_side.primary_id:  # Only a cluster node takes this report.
            self._reported_request = number
            self._link.write(unsaved_report(number))

    def _open_session(self) -> None:
        link = self._link
        local, peer = (link.local_address, link.peer_address) if link is not None else (("", 0), ("", 0))
        self._session = self._engine.open_primary(format_address(peer), format_address(local), self.kill)

    def _close_session(self) -> None:
        if self._session is not None:
            self._session = None
            self._engine.close_primary()

    def _execute(self, effect: Effect) -> None:
        match effect:
            case Apply():
                self._apply(effect)
                self._report_unsaved()
            case AckDue():
                self._before_reply()
                self._owes_ack = self._stored.is_behind() and not self._replication.aof_failed
                if not self._owes_ack:
                    self._machine.acknowledge(self._clock.monotonic_ms())
            case Write():
                if (link := self._active_link) is not None:
                    link.write(effect.data)
            case FailoverAnswered(accepted):
                self._host.failover.answered(accepted=accepted)
            case OpenRdbChannel():
                self._open_rdb_channel()
            case Log(level, text):
                self._host.log(level, text)
            case SnapshotBegins(length):
                self._begin_full_sync(length, is_our_history=effect.is_our_history)
            case SnapshotChunk(data):
                self._take_chunk(data)
            case SnapshotEnds():
                if self._receiver is not None:
                    if self._active_link is not None:
                        self._active_link.pause_reading()
                    self._has_whole_snapshot = True
                    self._receiver.end()
            case DropReplicas():
                self._drop_replicas()
            case Hangup():
                self._hang_up()

    def _apply(self, batch: Apply) -> None:
        host, replication, commands = self._host, self._replication, batch.commands
        was_consistent = not replication.divergence.error
        try:
            if self._session is not None and len(commands) > 1:
                self._session.context.prefetch_keys(commands)
            for index in range(len(commands) + 1):
                if batch.marker and index == batch.marker_index:
                    self._marker_reached(batch.marker)
                if index < len(commands):
                    self._engine.apply(commands[index], batch.encoded[index])
        except Exception as error:
            # The replication offset already counts the whole batch, so the data no longer matches it.
            replication.apply_failed(repr(error), host.clock.monotonic_ms())
            raise
        finally:
            if was_consistent and replication.divergence.error:
                host.log(
                    "warning",
                    "This replica's data now differs from its MASTER's. It sends no acknowledgements and "
                    "is not promoted without force until it has done a full resync.",
                )
                host.primary_link_changed()
        replication.written_offset = batch.offset
        self._machine.recycle(batch)
        # Save only after the whole batch, because the RDB file records the offset at the end of the batch.
        if self._rdb.flush_is_due:
            self._rdb.save_after_flush()

    def _hang_up(self) -> None:
        if self._link is not None:
            self._link.abort()
        if not self._over:
            self._end("")

    # Full sync

    def _open_rdb_channel(self) -> None:
        assert self._link is not None
        self._buffer = StreamBuffer(self._host, self._link)
        self._rdb_channel = RdbChannel(
            self._host, self._start_handshake, self._take, self._rdb_channel_closed
        )
        self._connect(self._rdb_channel)

    def _rdb_channel_closed(self, reason: str) -> None:
        self._machine.rdb_channel_closed(reason)
        self._run_effects()

    def _close_rdb_channel(self) -> None:
        channel, self._rdb_channel = self._rdb_channel, None
        if channel is not None:
            channel.close()

    def _begin_full_sync(self, length: int | None, *, is_our_history: bool) -> None:
        host, link = self._host, self._active_link
        assert link is not None
        try:
            self._receiver = sync_receiver.begin(
                host,
                link,
                self._full_sync_done,
                length=length,
                is_our_history=is_our_history,
                disk_failed=self.disk_failed,
            )
        except OSError as error:
            self.disk_failed = True
            self._machine.full_sync_failed(
                "Opening the temp file needed for MASTER <-> REPLICA synchronization: "
                f"{error.strerror or error}"
            )
            return
        where = "disk" if isinstance(self._receiver, sync_receiver.FileReceiver) else "parser"
        form = "streamed RDB from master with EOF" if length is None else f"{length} bytes from master"
        host.log("notice", f"MASTER <-> REPLICA sync: receiving {form} to {where}")

    def _take_chunk(self, data: bytes) -> None:
        if self._receiver is None:
            return
        try:
            self._receiver.take(data)
        except CorruptFile as error:
            self._abandon()
            self._load_failed(error)
        except RESOURCE_ERRORS as error:
            self.disk_failed |= isinstance(error, OSError)
            self._machine.full_sync_failed(
                "Write error or short write writing to the DB dump file needed for MASTER <-> REPLICA "
                f"synchronization: {error_text(error)}"
            )

    def _load_failed(self, error: CorruptFile | LoadError) -> None:
        link = self._replica_side.link
        link.back_off(str(error), is_unsupported=isinstance(error.__cause__ or error, UnsupportedFile))
        self._retry_ms = link.retry_delay_ms
        self._machine.full_sync_failed(
            f"Failed trying to load the MASTER synchronization DB: {error}. "
            f"Retrying in {self._retry_ms // 1000} s."
        )

    def _abandon(self) -> None:
        self._close_rdb_channel()
        if self._buffer is not None:
            self._buffer, self._replica_side.sync_buffer_bytes = None, 0
        receiver, self._receiver = self._receiver, None
        if receiver is not None:
            receiver.abandon()

    def _full_sync_done(self, aux: dict[bytes, bytes], failure: LoadError | CorruptFile | None) -> None:
        """Called when a full sync's snapshot has been loaded: adopts its replication state and starts
        applying the primary's stream. If `failure` is set, the sync is abandoned instead.
        """
        host, self._receiver = self._host, None
        if self._active_link is not None:
            self._active_link.resume_reading()
        self._close_rdb_channel()
        if self._buffer is not None and not self.is_stopped:
            self._drain_soon(self._buffer)
        if failure is not None:
            self.disk_failed |= isinstance(failure, sync_receiver.StoreError)
            self._load_failed(failure)
        else:
            self.disk_failed = False
            host.engine.restart_stream()
            database = aux.get(b"repl-stream-db", b"0")
            host.engine.apply([b"SELECT", database if database.isdigit() else b"0"])
            self._machine.loaded(host.world.now_ms())
            host.replication.inherit(parse_position(aux.get(AUX_FIELD, b"")))
            host.replication.take_token(aux.get(TOKEN_FIELD, FIRST_TOKEN))
            host.persistence.rdb.full_sync_done()
            if self.is_stopped:
                # The link must not count as up: the data is not that of our present primary.
                self._machine.closed(host.world.now_ms(), "")
            self._catch_up()
            host.data_replaced()
        if self.is_stopped:
            # Commands that arrived with the end of the snapshot already count in the offset.
            for effect in self._machine.take_effects():
                if isinstance(effect, Apply | DropReplicas):
                    self._execute(effect)
        self._run_effects()
        self._end_if_closed()
        while self._after_load:
            self._after_load.pop(0)()
        host.after_requests()

    def _end_if_closed(self) -> None:
        if self._ended is not None and self._buffer is None and not self._over:
            self._end(self._ended)

    def _drain_soon(self, buffer: StreamBuffer, delay_ms: int = 0) -> None:
        """Applies a part of the buffered stream in each loop iteration, so that the node stays responsive."""
        world, before_bytes = self._host.world, buffer.size_bytes

        def drain() -> None:
            # Each step applies more than has arrived since the last, so the buffer always empties.
            while self._buffer is buffer and buffer.size_bytes >= max(before_bytes, 1):
                self._take(buffer.take_block())
            if self._buffer is buffer and buffer.size_bytes:
                self._drain_soon(buffer)
            else:
                self._buffer = None
                self._end_if_closed()

        def step() -> None:
            if self._buffer is buffer and self._link is not None and holds_stream(self._host):
                self._was_paused = True
                self._drain_soon(buffer, PAUSE_POLL_MS)
            elif not self._replica_side.link_up or not run_guarded(world, "the buffered stream", drain):
                self._hang_up()

        world.call_at(world.now_ms() + delay_ms, lambda: self._engine.when_idle(step))
