"""The replica's side of the replication link, as a state machine without I/O. It takes received bytes and the
time, and returns effects: objects such as Write or Apply that tell the caller what to do.

The replication offset counts only complete commands. If the link drops in the middle of a command or before a
transaction's EXEC, the partial data is discarded and not counted, so the primary sends it again after
+CONTINUE.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Protocol, TypeAlias

from starling.cluster.replication import replica_side as states
from starling.cluster.replication.primary_side import FAILING_OVER, PrimarySide
from starling.cluster.replication.replication import Replication
from starling.cluster.spec.options import ServerOptions
from starling.protocol import slot_records
from starling.protocol.data_state import DataEvent, DataState
from starling.protocol.error_texts import (
    LINK_FAILED,
    LINK_SILENT,
    LINK_TIMED_OUT,
)
from starling.protocol.gossip.capabilities import NEWER_TYPES
from starling.protocol.history import FIRST_TOKEN
from starling.protocol.psync import (
    COMPARING_DATA,
    DATA_FEATURES,
    FEATURES_CAPABILITY,
    FIELD_EXPIRY_CAPABILITY,
    LINE_BYTES_MAX,
    RDB_CHANNEL_CAPABILITY,
    RDB_CHANNEL_SYNC,
    SHARDING_COUNTS,
    SKIPS_PUBLISH_CAPABILITY,
    STARTED_EMPTY,
    CommandStream,
    Continue,
    FullResync,
    Payload,
    PsyncError,
    TryLater,
    parse_psync_reply,
)
from starling.protocol.resp.large_bulks import join_small
from starling.protocol.resp.primitives import decimal, encode_command
from starling.protocol.reused_lists import drop_all
from starling.protocol.values import value

ACK_PERIOD_MS = 1000
STALL_MS = 1000
"""PrimaryLink.tick() is called ten times a second, so a gap this long between calls means that this process
was stalled (by SIGSTOP or a blocking command, for example).
"""
DRAIN_MS = 1000
"""For this long after the process resumes from a stall, bytes read from the primary may have waited in a
socket buffer, so they do not prove that the replica is up to date.
"""


@dataclass
class Write:
    """Asks the caller of PrimaryLink to send `data` to the primary."""

    data: bytes


@value
class Log:
    """Asks the caller of PrimaryLink to write a line to the server log."""

    level: str
    text: str


@value
class OpenRdbChannel:
    """The caller must open a second connection to the primary and call connected() again. That connection
    replaces the first until loaded(), and the caller buffers the stream from the first meanwhile.
    """


@value
class SnapshotBegins:
    """Notifies the caller of PrimaryLink that the primary has started to send an RDB snapshot for a full
    sync.

    `length` is in bytes, or None if the snapshot ends with an EOF marker. `is_our_history` is true if our
    current data is an older state under the same replication ID.
    """

    length: int | None
    is_our_history: bool


@value
class SnapshotChunk:
    """Asks the caller of PrimaryLink to store the next bytes of the primary's RDB snapshot."""

    data: bytes


@value
class SnapshotEnds:
    """Notifies the caller of PrimaryLink that the primary's RDB snapshot has fully arrived. The caller must
    load it and then call loaded() or full_sync_failed(); the link waits until then.
    """


@value
class FailoverAnswered:
    """Reports whether our former replica accepted PSYNC FAILOVER and became the primary."""

    accepted: bool


@dataclass
class AckDue:
    """The primary sent REPLCONF GETACK. The caller must flush the AOF and then call acknowledge()."""


@dataclass
class Apply:
    """The caller must execute these commands in order. `offset` is the replication offset after them.

    If there is a `marker`, it must pass that to the data check after the first `marker_index` commands.
    `encoded` has the bytes of each command for the AOF, or b"" where it must be encoded again.
    """

    commands: list[list[bytes]]
    encoded: list[bytes] = field(compare=False)
    offset: int = field(default=0, compare=False)
    marker: bytes = b""
    marker_index: int = 0


@value
class DropReplicas:
    """The caller must disconnect our replicas, so that they reconnect and learn the new replication ID."""


@value
class Hangup:
    """The caller must close the connection to the primary, and reconnect after a second."""


Effect: TypeAlias = (
    FailoverAnswered
    | AckDue
    | Write
    | Log
    | OpenRdbChannel
    | SnapshotBegins
    | SnapshotChunk
    | SnapshotEnds
    | Apply
    | DropReplicas
    | Hangup
)

_PING, _REPLIES, _ANSWER, _HEADER = "ping", "replies", "answer", "header"
_PAYLOAD, _LOADING, _STREAM, _CLOSED = "payload", "loading", "stream", "closed"
_SEND_PRIMARY_ID = "REPLCONF cluster-primary-id"
_JOIN, _MEMBER_LOGIN = "REPLCONF rdb-channel", "AUTH as a member"
_NO_PASSWORD = b"without any password configured"
_HELD = (
    "MASTER has started without its data, so this replica keeps its keys and does not sync. To serve them, "
    "first stop MASTER, or Sentinel would make this node sync from it again. Then run REPLICAOF NO ONE here, "
    "and start MASTER as a replica. To erase them and sync, repeat REPLICAOF with the address of MASTER."
)
_VALKEY_VERSION = b"9.0.0"
_LINES = (_PING, _REPLIES, _ANSWER, _HEADER)
_ACK_DUE = AckDue()


def _lower_if_special(name: bytes) -> bytes:
    """Returns a command's name in lower case if PrimaryLink may have to look at that command."""
    if name == b"REPLCONF":
        return b"replconf"
    return name.lower() if len(name) > 3 and name[0] in b"DEMPRSdemprs" else name


class Caller(Protocol):
    def member_login(self) -> list[bytes]:
        """Returns the AUTH request for a member of our cluster, if there is one."""

    def describe_data(self) -> bytes:
        """Returns a DataReport, from which a restarted primary finds out whose data is newer."""

    def kept_data(self) -> bytes:
        """Returns the KeptData that the primary must not overwrite, or b""."""

    def stored_offset(self) -> int:
        """Returns the offset that an ack may report, which `appendfsync always` limits to the disk's."""

    def stream_rewound(self) -> None:
        """Records in the AOF that a partial resync has moved the offset, before the stream continues."""


class PrimaryLink:
    """A replica's state machine for one connection to its primary: handshake, full or partial sync, then the
    command stream. It does no I/O; take_effects() returns what the caller must do.

    Each connection attempt uses a new instance. Times are monotonic.
    """

    def __init__(
        self,
        replication: Replication,
        primary_side: PrimarySide,
        replica_side: states.ReplicaSide,
        options: ServerOptions,
        caller: Caller,
        now_ms: int,
    ) -> None:
        self._replication, self._primary_side, self._replica_side = replication, primary_side, replica_side
        self._options, self._caller = options, caller
        self._effects: list[Effect] = []
        self._phase = ""
        self._awaits_sync = False
        self._lines = bytearray()
        self._pending_requests: list[str] = []
        self._full_resync: FullResync | None = None
        self._payload: Payload | None = None
        self._stream = CommandStream()
        self._batch = Apply([], [])
        self._spare: Apply | None = None
        self._raw: list[bytes] = []
        self._raw_bytes = self._batch_bytes = 0
        self._transaction: tuple[list[list[bytes]], list[bytes]] | None = None
        self._acked_ms = 0
        self._awake_ms = self._stalled_at_ms = self._drained_ms = now_ms
        self._ack_requested = False
        self._main_client_id = b""
        """The primary's ID for our first connection, if it has asked for an RDB channel."""
        self._link = self._replica_side.link
        self._link.state = states.CONNECTING
        self._link.last_io_ms = now_ms

    def take_effects(self) -> list[Effect]:
        """Removes and returns the actions that the caller must perform, such as sending bytes or applying
        commands. It must perform them in order before it passes in more input.
        """
        effects, self._effects = self._effects, []
        return effects

    def has_effects(self) -> bool:
        return bool(self._effects)

    def recycle(self, batch: Apply) -> None:
        """Takes back an executed batch, because a new one costs as much as a SET."""
        drop_all(batch.commands)
        drop_all(batch.encoded)
        batch.marker, self._spare = b"", batch

    # Inputs

    def connected(self, now_ms: int) -> None:
        """Starts the handshake once the connection is established."""
        self._link.last_io_ms = now_ms
        self._link.state = states.HANDSHAKE
        self._phase = _PING
        self._log("notice", "Non blocking connect for SYNC fired the event.")
        self._write(b"PING")

    def received(self, now_ms: int, data: bytes) -> None:
        """Parses bytes from the primary (handshake replies, the snapshot or commands), and queues the
        resulting actions for take_effects(). A protocol error ends the link.
        """
        self._link.last_io_ms = now_ms
        try:
            self._consume(data)
        except PsyncError as error:
            self._fail(str(error))
        self._update_data_age(now_ms)

    def _update_data_age(self, now_ms: int) -> None:
        """Records that bytes have arrived from the primary, which shows that this replica's data is current
        unless it is still catching up.

        If this process has just resumed from a stall, the bytes may have waited in the socket buffer
        throughout. The recorded time is then the start of the stall instead of now.
        """
        self._detect_stall(now_ms)
        if self._phase is _STREAM and self._replication.offset >= self._link.primary_offset:
            self._link.fresh_ms = now_ms if now_ms >= self._drained_ms else self._stalled_at_ms

    def _detect_stall(self, now_ms: int) -> None:
        if now_ms - self._awake_ms > STALL_MS:
            self._stalled_at_ms, self._drained_ms = self._awake_ms, now_ms + DRAIN_MS
        self._awake_ms = now_ms

    def loaded(self, now_ms: int) -> None:
        """Adopts the primary's ID and offset once its snapshot is loaded, and starts on its stream."""
        assert self._full_resync is not None
        self._replication.adopt(self._full_resync.id, self._full_resync.offset)
        self._link.primary_offset = -1
        self._effects.append(DropReplicas())
        self._log("notice", "MASTER <-> REPLICA sync: Finished with success")
        self._go_online()
        self._acknowledge(now_ms)
        rest = b"" if self._main_client_id else bytes(self._lines)
        self._lines.clear()
        self.received(now_ms, rest)

    def full_sync_failed(self, text: str) -> None:
        """Ends the link because the snapshot could not be stored or loaded."""
        if self._phase != _CLOSED:
            self._fail(text)

    def rdb_channel_closed(self, reason: str) -> None:
        """Ends the link, unless the whole snapshot has arrived."""
        if self._phase != _LOADING:
            self.full_sync_failed(f"{LINK_FAILED} for the RDB channel: {reason or 'connection closed'}")

    def closed(self, now_ms: int, reason: str) -> None:
        """Records that the connection was lost or could not be established."""
        if self._phase is _STREAM:
            self._log("warning", "Connection with master lost.")
            self._log("notice", "Caching the disconnected master state.")
        elif self._phase != _CLOSED:
            self._link.error = f"{LINK_FAILED} for SYNC: {reason or 'connection closed'}"
            self._log("warning", self._link.error)
        if self._awaits_sync:
            self._awaits_sync = False
            self._link.failed_syncs += 1
            if self._link.failed_syncs > 1:
                self._link.error = f"The last {self._link.failed_syncs} full syncs failed: {self._link.error}"
        if self._replica_side.has_reached_primary or not self._link.down_since_ms:
            self._link.down_since_ms = now_ms
        self._link.state = states.CONNECT
        self._replication.data.apply(DataEvent.FALL_BEHIND)
        self._phase = _CLOSED

    def tick(self, now_ms: int) -> None:
        """Sends an ack once a second, and disconnects from a primary that is silent for `repl-timeout`."""
        self._detect_stall(now_ms)
        if self._phase in (_LOADING, _CLOSED):
            return
        if now_ms - self._link.last_io_ms > self._options.repl_timeout * 1000:
            self._fail(_TIMEOUTS.get(self._phase, f"{LINK_TIMED_OUT} to the MASTER..."))
        elif self._phase is _STREAM and self._replication.divergence.wants_full_sync(now_ms):
            self._fail("Reconnecting for a full resync: a command from MASTER could not be applied.")
        elif self._phase is _STREAM and now_ms - self._acked_ms >= ACK_PERIOD_MS:
            self._acknowledge(now_ms)

    def acknowledge(self, now_ms: int) -> None:
        """Sends the primary REPLCONF ACK with our offset, if the initial sync has finished."""
        if self._phase is _STREAM:
            self._acknowledge(now_ms)

    # The handshake

    def _consume(self, data: bytes) -> None:
        if self._phase is _STREAM:
            self._on_stream(data)
            return
        if self._phase in _LINES:
            self._lines += data
            while self._phase in _LINES and (line := self._next_line()) is not None:
                self._on_line(line)
            if self._phase in _LINES:
                return
            data = bytes(self._lines)
            self._lines.clear()
        if self._phase == _PAYLOAD:
            data = self._on_payload(data)
        if self._phase == _LOADING:
            self._lines += data
        elif self._phase is _STREAM:
            self._on_stream(data)

    def _next_line(self) -> bytes | None:
        end = self._lines.find(b"\n")
        if end < 0:
            if len(self._lines) > LINE_BYTES_MAX:
                raise PsyncError("Master replied with a line that is too long")
            return None
        line = bytes(self._lines[:end]).rstrip(b"\r")
        del self._lines[: end + 1]
        return line

    def _on_line(self, line: bytes) -> None:
        if self._phase == _PING:
            self._on_pong(line)
        elif self._phase == _REPLIES:
            self._on_reply(line)
        elif not line:
            return  # an empty line is a keepalive while the primary prepares the snapshot
        elif self._phase == _ANSWER:
            self._on_answer(line)
        else:
            self._on_header(line)

    def _on_pong(self, line: bytes) -> None:
        tolerated = (b"+", b"-NOAUTH", b"-NOPERM", b"-ERR operation not permitted")
        # A cluster primary with a failed disk or a stuck script needs a replica to hand over to.
        is_sick = self._options.cluster_enabled and line.startswith((b"-MISCONF", b"-BUSY"))
        if not (line.startswith(tolerated) or is_sick):
            raise PsyncError(f"Error reply to PING from master: '{line.decode('latin-1')}'")
        self._log("notice", "Master replied to PING, replication can continue...")
        self._phase = _REPLIES
        # The source of an import has no node ID, and must not learn the members' secrets.
        if self._replica_side.primary_id and (login := self._caller.member_login()):
            self._request(_MEMBER_LOGIN, *login)
        else:
            self._introduce(is_logged_in=False)

    def _introduce(self, *, is_logged_in: bool) -> None:
        """Sends the requests that precede PSYNC."""
        options = self._options
        if options.masterauth and not is_logged_in:
            user = [options.masteruser.encode(errors="surrogateescape")] if options.masteruser else []
            self._request("AUTH", b"AUTH", *user, options.masterauth.encode(errors="surrogateescape"))
        port = options.replica_announce_port or options.client_port(by_tls=options.tls_replication)
        self._request("REPLCONF listening-port", b"REPLCONF", b"listening-port", b"%d" % port)
        if options.replica_announce_ip:
            self._request(
                "REPLCONF ip-address",
                b"REPLCONF",
                b"ip-address",
                options.replica_announce_ip.encode(errors="surrogateescape"),
            )
        if self._replica_side.node_id:
            self._request(
                "REPLCONF cluster-node-id",
                b"REPLCONF",
                b"cluster-node-id",
                self._replica_side.node_id.encode(),
            )
        if self._replica_side.primary_id:
            primary_id, data = self._replica_side.primary_id.encode(), self._caller.describe_data()
            self._request(
                _SEND_PRIMARY_ID, b"REPLCONF", b"cluster-primary-id", primary_id, b"cluster-data", data
            )
        if self._main_client_id:
            join = b"REPLCONF capa eof rdb-only 1 rdb-channel 1 main-ch-client-id".split()
            self._request(_JOIN, *join, self._main_client_id)
            return
        capabilities = [
            b"eof",
            b"psync2",
            FIELD_EXPIRY_CAPABILITY,
            FEATURES_CAPABILITY + b"%d" % (DATA_FEATURES | NEWER_TYPES),
        ]
        if options.repl_rdb_channel and not self._link.avoids_rdb_channel:
            capabilities.append(RDB_CHANNEL_CAPABILITY)
        if self._replica_side.node_id:
            capabilities.append(SKIPS_PUBLISH_CAPABILITY)
        if self._replication.backlog is not None:
            capabilities.append(self._replication.offer().encode())
        if kept := self._caller.kept_data():
            capabilities.append(kept)
        args = (arg for each in capabilities for arg in (b"capa", each))
        # Valkey sends field TTLs only to a replica that names a version which has them. Other servers apply
        # the capabilities and then reject the last option.
        self._request("REPLCONF capa", b"REPLCONF", *args, b"version", _VALKEY_VERSION)

    def _request(self, request: str, *argv: bytes) -> None:
        self._pending_requests.append(request)
        self._write(*argv)

    def _on_reply(self, line: bytes) -> None:
        request = self._pending_requests.pop(0)
        if line.startswith(b"-NOAUTH"):
            raise PsyncError(
                f"MASTER requires a password, but masterauth is not set: {line.decode('latin-1')}"
            )
        if request == _MEMBER_LOGIN:
            self._introduce(is_logged_in=line == b"+OK")
        elif request == _SEND_PRIMARY_ID and line.startswith(b"-"):
            # Another server may now have the primary's address. A sync would replace this shard's data.
            expected, text = self._replica_side.primary_id, line.decode("latin-1")
            raise PsyncError(f"The server at the address of MASTER is not node {expected}: {text}")
        elif _NO_PASSWORD in line and self._replica_side.primary_id and self._options.requirepass:
            # A password is being added node by node, and the primary needs a replica to hand over to.
            self._log("warning", "MASTER has no password yet. Continuing without masterauth.")
        elif line.startswith(b"-") and not line.endswith(b"option: version"):
            text = line.decode("latin-1")
            if request == "AUTH":
                raise PsyncError(f"Unable to AUTH to MASTER: {text}")
            if request == _JOIN:
                raise PsyncError(f"MASTER refused the RDB channel: {text}")
            self._log("notice", f"(Non critical) Master does not understand {request}: {text}")
        if not self._pending_requests:
            self._phase, self._awaits_sync = _ANSWER, True
            if self._link.failed_syncs <= 1:
                self._link.error = ""
            replication_id, offset = self._replication.id, self._replication.offset + 1
            is_forced = self._link.wants_full_sync or bool(self._main_client_id)
            # Damaged files may have a valid offset. A failed command instead has its own delay.
            is_forced |= (
                self._replication.data.state is DataState.DAMAGED and not self._replication.divergence.error
            )
            self._link.wants_full_sync = False
            if is_forced or self._replication.divergence.wants_full_sync(self._link.last_io_ms):
                replication_id, offset = "?", -1
            else:
                self._log(
                    "notice", f"Trying a partial resynchronization (request {replication_id}:{offset})."
                )
            failover = (b"FAILOVER",) if self._primary_side.failover_state == FAILING_OVER else ()
            self._write(b"PSYNC", replication_id.encode(), b"%d" % offset, *failover)

    def _on_answer(self, line: bytes) -> None:
        self._link.is_comparing = line[1:] == COMPARING_DATA
        self._awaits_sync = not line.startswith(b"-")
        is_failover = self._primary_side.failover_state == FAILING_OVER
        if is_failover:
            self._effects.append(
                FailoverAnswered(line.startswith((b"+CONTINUE", b"+FULLRESYNC", RDB_CHANNEL_SYNC)))
            )
        if self._main_client_id and not line.startswith((b"+FULLRESYNC", b"-")):
            raise PsyncError(f"Unexpected reply to PSYNC on the RDB channel: {line.decode('latin-1')}")
        if line.startswith(RDB_CHANNEL_SYNC) and line.removeprefix(RDB_CHANNEL_SYNC).isdigit():
            self._log("notice", "PSYNC is not possible, initialize RDB channel.")
            self._main_client_id, self._phase = line.removeprefix(RDB_CHANNEL_SYNC), ""
            self._link.avoids_rdb_channel = True  # until that channel gets its answer
            self._effects.append(OpenRdbChannel())
            return
        if line[1:] == STARTED_EMPTY and self._replica_side.keeps_data:
            self._replica_side.is_held = True
            raise PsyncError(_HELD)
        answer = parse_psync_reply(line)
        if isinstance(answer, TryLater):
            raise PsyncError(
                f"Master is currently unable to PSYNC but should be in the future: {answer.text}"
            )
        self._link.avoids_rdb_channel = False
        if isinstance(answer, Continue):
            self._on_continue(answer)
            return
        self._log("notice", f"Full resync from master: {answer.id}:{answer.offset}")
        if 0 <= answer.diverged_at < self._replication.offset:
            tail = self._replication.describe_discarded_writes(answer.diverged_at)
            self._log("warning", f"Discarding what I wrote and my new master never had: {tail}.")
        self._full_resync = answer
        self._phase = _HEADER
        self._link.state = states.SYNC
        self._link.sync_total_bytes, self._link.sync_read_bytes = -1, 0

    def _on_continue(self, answer: Continue) -> None:
        replication, old_id, old_offset = self._replication, self._replication.id, self._replication.offset
        if answer.history is None:
            # Redis does not compare tokens.
            if replication.offer().is_from_aof and replication.token != FIRST_TOKEN:
                self._link.wants_full_sync = True
                raise PsyncError("My AOF may have changes that were not replicated, so I need a full sync.")
            replication.partial_sync_accepted()
            replication.switch_id(answer.id)
        elif replication.data_offset <= answer.history.offset <= answer.primary_offset:
            replication.join_history(answer.history, answer.ancestors)
            if replication.offset != old_offset:
                self._caller.stream_rewound()
            replication.partial_sync_accepted()
        else:
            raise PsyncError(
                f"Master continues at offset {answer.history.offset}, which does not fit my data."
            )
        self._replica_side.catch_up_to(answer.primary_offset)
        self._log("notice", "Successful partial resynchronization with master.")
        if replication.id != old_id:
            self._log("warning", f"Master replication ID changed to {answer.id}")
        if (replication.id, replication.offset) != (old_id, old_offset):
            self._effects.append(DropReplicas())
        self._log("notice", "MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.")
        self._go_online()
        if self._replica_side.node_id and self._options.cluster_write_acks:
            self._effects.append(_ACK_DUE)  # A new primary serves nothing until it has our ack.

    # Full sync

    def _on_header(self, line: bytes) -> None:
        if line.startswith(b"-"):
            raise PsyncError(f"MASTER aborted replication with an error: {line[1:].decode('latin-1')}")
        self._payload = payload = Payload(line)
        assert self._full_resync is not None
        self._link.sync_total_bytes = payload.length or 0
        self._phase = _PAYLOAD
        self._effects.append(SnapshotBegins(payload.length, self._full_resync.id == self._replication.id))

    def _on_payload(self, data: bytes) -> bytes:
        assert self._payload is not None
        part, rest = self._payload.take(data)
        self._link.sync_read_bytes += len(part)
        if part:
            self._effects.append(SnapshotChunk(part))
        if self._payload.done:
            self._phase = _LOADING
            self._effects.append(SnapshotEnds())
        return rest

    def _go_online(self) -> None:
        self._phase, self._awaits_sync = _STREAM, False
        self._link.error, self._link.failed_syncs = "", 0
        self._link.state = states.CONNECTED
        self._link.was_up = True
        self._replica_side.keeps_data, self._replica_side.is_held = True, False
        self._link.retry_delay_ms = 0
        self._link.sync_error = ""

    # The command stream

    def _on_stream(self, data: bytes) -> None:
        self._stream.feed(data)
        try:
            while (found := self._stream.next()) is not None:
                self._on_command(found[0], found[1])
        finally:
            self._flush()
            if self._ack_requested:
                # Acknowledge after everything in this read is applied, since the offset already includes it.
                self._ack_requested = False
                self._effects.append(_ACK_DUE)

    def _on_command(self, argv: list[bytes], raw: bytes) -> None:
        name = _lower_if_special(argv[0]) if argv else b""
        if self._transaction is not None:
            self._in_transaction(name, argv, raw)
        elif name == b"multi":
            self._transaction = ([], [raw])
        else:
            self._raw.append(raw)
            self._raw_bytes += len(raw)
            if name == b"replconf":
                if len(argv) > 1 and (argv[1] == b"GETACK" or argv[1].lower() == b"getack"):
                    self._ack_requested = True
                elif slot_records.is_record(argv):
                    self._add(argv, raw)
                    if not slot_records.has_only_claim(argv[2]):
                        self._batch_bytes = self._raw_bytes
                elif argv[-1].startswith(SHARDING_COUNTS):
                    self._replica_side.sharding_counts = argv[-1]
                elif self._replica_side.awaited_marker and argv[-1].startswith(
                    self._replica_side.awaited_marker
                ):
                    self._batch.marker, self._batch.marker_index = argv[-1], len(self._batch.commands)
            elif name in (b"publish", b"spublish") and self._replica_side.node_id:
                pass  # A cluster member gets the message over the bus.
            elif name not in (b"ping", b""):
                self._add(argv, raw)
                self._batch_bytes = self._raw_bytes

    def _add(self, argv: list[bytes], raw: bytes) -> None:
        self._batch.commands.append(argv)
        self._batch.encoded.append(raw if self._stream.is_canonical else b"")

    def _in_transaction(self, name: bytes, argv: list[bytes], raw: bytes) -> None:
        # Apply the whole transaction at its EXEC, so that no client sees part of it and no offset points
        # inside it.
        assert self._transaction is not None
        commands, held = self._transaction
        held.append(raw)
        if name not in (b"exec", b"discard"):
            commands.append(argv)
            return
        self._raw += held
        self._raw_bytes += sum(map(len, held))
        if name == b"exec":
            # Keep MULTI and EXEC for the AOF, so that a crash cannot leave half of the transaction there.
            self._batch.commands += [[b"MULTI"], *commands, [b"EXEC"]]
            self._batch.encoded += [b""] * len(held)
            self._batch_bytes = self._raw_bytes
        self._transaction = None

    def _flush(self) -> None:
        replication = self._replication
        if replication.unrecorded is not None:
            for piece in self._raw:  # Extending a list would give up its spare capacity.
                replication.unrecorded.append(piece)
        if self._batch_bytes:
            replication.data_offset = replication.offset + self._batch_bytes
        if self._batch.commands or self._batch.marker:
            self._batch.offset = max(replication.data_offset, replication.written_offset)
            self._effects.append(self._batch)
            self._batch = Apply([], []) if self._spare is None else self._spare
            self._spare, self._batch_bytes = None, 0
        for piece in join_small(self._raw) if len(self._raw) > 2 else self._raw:
            replication.feed_verbatim(piece, has_replicas=bool(self._primary_side.links))
        drop_all(self._raw)
        self._raw_bytes = 0

    def _acknowledge(self, now_ms: int) -> None:
        self._acked_ms = now_ms
        if self._replication.divergence.error:
            return
        synced = -1 if self._replication.awaits_aof() else self._replication.synced_offset
        # FACK -1 keeps the ack from counting for cluster-write-acks.
        is_reported = synced >= 0 or (self._replication.awaits_aof() and self._replica_side.node_id)
        # Nor may WAIT count what a failed AOF lacks. A primary never lowers a replica's offset.
        offset = decimal(0 if self._replication.aof_failed else self._caller.stored_offset())
        if is_reported:
            argv = [b"REPLCONF", b"ACK", offset, b"FACK", decimal(synced)]
        else:
            argv = [b"REPLCONF", b"ACK", offset]
        self._effects.append(Write(encode_command(argv)))

    # Helpers

    def _write(self, *argv: bytes) -> None:
        self._effects.append(Write(encode_command(list(argv))))

    def _log(self, level: str, text: str) -> None:
        self._effects.append(Log(level, text))

    def _fail(self, text: str) -> None:
        self._link.error = text
        self._log("warning", text)
        if self._phase is _STREAM:
            self._log("notice", "Caching the disconnected master state.")
        self._phase = _CLOSED
        self._effects.append(Hangup())


_TIMEOUTS = {
    _STREAM: f"{LINK_SILENT}: no data nor PING received...",
    _HEADER: "Timeout receiving bulk data from MASTER... If the problem persists try to set the "
    "'repl-timeout' parameter in redis.conf to a larger value.",
    _PAYLOAD: "Timeout receiving bulk data from MASTER... If the problem persists try to set the "
    "'repl-timeout' parameter in redis.conf to a larger value.",
}
