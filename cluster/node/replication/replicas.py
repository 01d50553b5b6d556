"""Replication's connections: replicas that follow us, and the one to a primary that we follow.

Full copies for replicas are full_copies' business; here is what comes before and behind them.
"""

from __future__ import annotations

from starling.cluster.node.replication.admission import describe_data, older_data, wrong_primary
from starling.cluster.node.replication.host import ReplicaHost
from starling.cluster.node.replication.primary_connection import Following
from starling.cluster.node.replication.sync_sender import LOOK_AGAIN_MS, FullCopies, Outlet
from starling.cluster.replication.primary import FUNCTIONS, ONLINE, RDB_PARTS, SEND_BULK, WAIT_BGSAVE, Replica
from starling.cluster.replication.replication import NO_FAILOVER
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.errors import NOT_AN_INTEGER
from starling.cluster.store.values.integers import parse_integer
from starling.protocol.position import parse_report
from starling.protocol.psync import FIELD_EXPIRY_CAPABILITY, Continue
from starling.protocol.resp.inline import split_args
from starling.protocol.resp.types import NO_REPLY, OK, ErrorReply, Reply

KEEPALIVE_MS = 1000
UNSENT_BYTES_PAUSE = 1 << 20
"""While a replica has not taken so much of the stream, it is sent no more of it."""
ADDRESS_BYTES_MAX = 255


class ReplicaLinks:
    """All of a node's replication connections."""

    def __init__(self, host: ReplicaHost) -> None:
        self._host = host
        self._replication = host.replication
        self._replication.on_outgoing = self._flush_soon
        self._replication.on_synced = self._synced
        self._replication.describe_data = lambda: describe_data(host.server).encode()
        self._outlets: dict[int, Outlet] = {}
        self._copies = FullCopies(host, self._outlets, self.flush, self._go_online)
        self._kept_alive_ms = 0
        self._looks_again = False
        self._following: Following | None = None

    # following

    def replicate_from(self, host: str, port: int) -> None:
        """Replicate from there."""
        if self._replication.primary == (host, port):
            return
        if self._replication.primary is None:
            self._host.log(
                "notice",
                "Before turning into a replica, using my own master parameters to synthesize a cached "
                "master: I may be able to synchronize with the new master with just a partial transfer.",
            )
        self._hang_up()
        self._replication.replicate_from(host, port, self._host.world.unix_ms())
        self.connect((host, port))

    def connect(self, primary: tuple[str, int], *, is_resumed: bool = False) -> None:
        """Opens the link to the primary, a first one or the next; `is_resumed`: at once behind one that was
        in step."""
        self._following = Following(
            self._host,
            primary,
            is_resumed=is_resumed,
            connect_again=lambda is_resumed: self.connect(primary, is_resumed=is_resumed),
            drop_replicas=self.drop_replicas,
        )

    def stop(self) -> None:
        """Replicate from nobody."""
        if self._replication.primary is None:
            return
        self._hang_up()
        self.flush()
        self._replication.promote(self._host.world.unix_ms())
        self._host.engine.restart_stream()
        self._host.log(
            "warning",
            f"Setting secondary replication ID to {self._replication.id2}, valid up to offset: "
            f"{self._replication.offset2}. New replication ID is {self._replication.id}",
        )
        self.drop_replicas()

    def _hang_up(self) -> None:
        if self._following is not None:
            self._following.stop()
            self._following = None

    def close(self) -> None:
        """The node is ending."""
        self._hang_up()
        self._copies.stop()

    def tick(self) -> None:
        """A few times a second."""
        now_ms = self._host.world.unix_ms()
        if self._following is not None:
            self._following.tick()
        self._copies.tick()
        had_backlog = self._replication.backlog is not None
        self._replication.tick(now_ms)
        if had_backlog and self._replication.backlog is None:
            seconds = self._host.options.repl_backlog_ttl
            self._host.log(
                "notice", f"Replication backlog freed after {seconds} seconds without connected replicas."
            )
        keeps_alive = now_ms - self._kept_alive_ms >= KEEPALIVE_MS
        if keeps_alive:
            self._kept_alive_ms = now_ms
        for outlet in list(self._outlets.values()):
            if outlet.replica in self._replication.replicas:
                self._look_after(outlet, now_ms, keeps_alive=keeps_alive)

    def _look_after(self, outlet: Outlet, now_ms: int, *, keeps_alive: bool) -> None:
        replica, timeout_ms = outlet.replica, self._host.options.repl_timeout * 1000
        # Whatever it says, and be it a newline while it loads its copy, it is alive.
        replica.ack_ms = max(replica.ack_ms, outlet.connection.heard_ms)
        core = self._host.server.core
        if replica.node_id and core is not None and not core.members:
            self._drop(outlet, f"Disconnecting replica {replica.address}: this node has left its cluster.")
        elif replica.state == WAIT_BGSAVE and keeps_alive:
            outlet.connection.write(b"\n")
        elif replica.state == ONLINE and now_ms - replica.ack_ms > timeout_ms and not replica.old_protocol:
            self._drop(outlet, f"Disconnecting timedout replica (streaming sync): {replica.address}")
        elif replica.state == SEND_BULK:
            unsent = outlet.connection.unsent_bytes()
            if not unsent or unsent != outlet.unsent_bytes:
                outlet.unsent_bytes, outlet.moved_ms = unsent, now_ms
            elif now_ms - outlet.moved_ms > timeout_ms:
                self._drop(outlet, f"Disconnecting timedout replica (full sync): {replica.address}")

    def _synced(self) -> None:
        """Whoever waits for it at our primary hears of it now, not within a second."""
        if self._following is not None:
            self._following.acknowledge()

    # the stream

    def _flush_soon(self) -> None:
        # With cluster-write-acks replies to writes wait for longer than that.
        self._host.clients.is_stream_due = (
            bool(self._replication.replicas) and not self._host.write_acks.is_on
        )
        self._host.world.call_at(self._host.world.now_ms(), self.flush)

    def flush(self) -> None:
        """Sends each replica what it lacks of the stream."""
        if self._host.write_acks.wants_acks():
            self._replication.ask_for_acks()
        self._replication.take_outgoing()
        self._feed_all()
        self._host.clients.follow_stream()

    def _feed_all(self) -> None:
        are_behind = [self._feed(outlet) for outlet in list(self._outlets.values())]
        self._replication.trim_backlog()
        if any(are_behind) and not self._looks_again:
            self._looks_again = True
            self._host.world.call_at(self._host.world.now_ms() + LOOK_AGAIN_MS, self._look_again)

    def _look_again(self) -> None:
        self._looks_again = False
        self._feed_all()

    def _feed(self, outlet: Outlet) -> bool:
        """Sends as much as the connection takes now; whether there is more. That waits in the backlog, which
        all replicas share: slow ones cost no memory each."""
        replica, connection, backlog = outlet.replica, outlet.connection, self._replication.backlog
        if backlog is None or replica.next_offset is None:
            return False
        if not backlog.covers(replica.next_offset):
            self._drop(outlet, f"Disconnecting replica {replica.address}: our stream is another one now.")
            return False
        if replica.state == ONLINE:
            while connection.unsent_bytes() < UNSENT_BYTES_PAUSE:
                piece = backlog.piece(replica.next_offset)
                if not piece:
                    return False
                replica.next_offset += len(piece)
                connection.write(piece)
        connection.check_output()
        return replica.state == ONLINE

    def _owed_bytes(self, replica: Replica) -> int:
        """What of the stream a replica has not taken yet: its output buffer, as Redis counts it. A copy does
        not belong to it."""
        if self._replication.backlog is None or replica.next_offset is None:
            return 0
        unsent = replica.unsent_bytes() if replica.state == ONLINE else 0
        return self._replication.backlog.next_offset - replica.next_offset + unsent

    # replicas that follow us

    def attach(self, session: Session, kind: str, argv: list[bytes]) -> Reply:
        """REPLCONF, PSYNC or SYNC on a client's connection."""
        outlet = self._outlet(session)
        if outlet is None:
            return NO_REPLY
        if kind == "REPLCONF":
            return self._configure(outlet, argv)
        if session.kind is Kind.REPLICA:
            return NO_REPLY
        replication = self._replication
        if kind == "PSYNC" and len(argv) > 3 and argv[3].lower() == b"failover":
            refusal = self._take_role(session, argv[1])
            if refusal:
                return ErrorReply(refusal)
        offset = _integer(argv[2]) if kind == "PSYNC" else -1
        if offset is None:
            return ErrorReply(NOT_AN_INTEGER.encode())
        history = argv[1].decode("latin-1") if kind == "PSYNC" else "?"
        if refusal := self._sync_refusal(outlet.replica, history, offset):
            return ErrorReply(refusal)
        self._host.log("notice", f"Replica {outlet.replica.address} asks for synchronization")
        self.flush()
        outlet.replica.old_protocol = kind == "SYNC"
        answer, reason = replication.answer_psync(outlet.replica, history, offset)
        if kind == "PSYNC":
            self._host.log("notice", reason)
        session.kind = Kind.REPLICA
        session.refresh()
        had_backlog = replication.backlog is not None
        replication.attach(outlet.replica, self._host.world.unix_ms())
        if not had_backlog:
            ids = f"'{replication.id}' and '{replication.id2}'"
            self._host.log("notice", f"Replication backlog created, my new replication IDs are {ids}")
        if isinstance(answer, Continue):
            outlet.replica.state, outlet.replica.next_offset = ONLINE, offset
            outlet.connection.write(answer.line())
            self._flush_soon()
        else:
            outlet.replica.diverged_at = answer.diverged_at
            outlet.moved_ms = self._host.world.unix_ms()
            if self._host.options.repl_diskless_sync and self._host.options.repl_diskless_sync_delay:
                self._host.log("notice", "Delay next BGSAVE for diskless SYNC")
            self._copies.begin_soon()
        return NO_REPLY

    def _sync_refusal(self, replica: Replica, history: str, offset: int) -> bytes:
        """The error if this replica cannot be fed now; empty if it can."""
        replication = self._replication
        if replication.failover_state != NO_FAILOVER:
            return b"NOMASTERLINK Can't SYNC while failing over"
        if replication.primary is not None and not replication.link_up:
            return b"NOMASTERLINK Can't SYNC while not connected with my master"
        if replication.divergence.error:
            return b"NOMASTERLINK Can't SYNC: I could not apply a command from my master"
        if replica.rdb_parts != RDB_PARTS and not replica.supports_eof:
            return b"ERR Filtered replica requires EOF capability"
        host = self._host
        return wrong_primary(host.server.core, replica) or older_data(host, replica, history, offset)

    def _take_role(self, session: Session, history: bytes) -> bytes:
        """Our primary asks us to be the primary (its FAILOVER); why not, when we can't."""
        self._host.log("warning", f"Failover request received for replid {history.decode('latin-1')}.")
        if self._replication.primary is None:
            return b"ERR PSYNC FAILOVER can't be sent to a master."
        if history.lower() != self._replication.id.encode():
            return b"ERR PSYNC FAILOVER replid must match my replid."
        self._host.replicate_from(None)
        self._host.log("notice", f"MASTER MODE enabled (failover request from 'addr={session.address}')")
        return b""

    def _outlet(self, session: Session) -> Outlet | None:
        """What is known of this connection as a replica's; made when it first says something of the kind."""
        outlet = self._outlets.get(session.id)
        connection = self._host.clients.of(session)
        if outlet is None and connection is not None:
            host = session.address.rpartition(":")[0].strip("[]")
            replica = Replica(session.id, host, unsent_bytes=connection.unsent_bytes)
            outlet = self._outlets[session.id] = Outlet(replica, connection)
            connection.on_closed = lambda: self._detach(session.id)
            connection.owed_bytes = lambda: self._owed_bytes(replica)
        return outlet

    def _detach(self, session_id: int) -> None:
        outlet = self._outlets.pop(session_id, None)
        if outlet is None or outlet.replica not in self._replication.replicas:
            return
        self._replication.detach(outlet.replica, self._host.world.unix_ms())
        self._host.log("warning", f"Connection with replica {outlet.replica.address} lost.")
        self._copies.gone(outlet)

    def _drop(self, outlet: Outlet, why: str) -> None:
        self._host.log("warning", why)
        outlet.connection.abort()

    def drop_replicas(self) -> None:
        """Has our replicas connect again: the history that they follow has another name now."""
        for outlet in list(self._outlets.values()):
            if outlet.replica in self._replication.replicas:
                outlet.connection.abort()

    # REPLCONF

    def _configure(self, outlet: Outlet, argv: list[bytes]) -> Reply:
        if len(argv) % 2 == 0:
            return ErrorReply(b"ERR syntax error")
        for name, value in zip(argv[1::2], argv[2::2], strict=True):
            word = name.lower()
            if word == b"ack":
                synced = _integer(argv[4]) if len(argv) > 4 and argv[3].lower() == b"fack" else None
                return self._acknowledged(outlet, value, -1 if synced is None else synced)
            if word == b"getack":
                if self._following is not None:
                    self._following.acknowledge()
                return NO_REPLY
            refusal = self._note(outlet.replica, word, value)
            if refusal:
                return ErrorReply(b"ERR " + refusal)
        return OK

    def _note(self, replica: Replica, word: bytes, value: bytes) -> bytes:
        """Notes what a replica says of itself; why not, when it can't be."""
        if word in (b"listening-port", b"rdb-only"):
            number = _integer(value)
            if number is None or (word == b"rdb-only" and number not in (0, 1)):
                return b"value is not an integer or out of range"
            if word == b"rdb-only":
                replica.rdb_only = bool(number)
            else:
                replica.port = number
        elif word == b"cluster-node-id":
            replica.node_id = value.decode("latin-1")
        elif word == b"cluster-primary-id":
            replica.primary_id = value.decode("latin-1")
        elif word == b"cluster-data":
            replica.data = parse_report(value)
        elif word == b"ip-address":
            if len(value) > ADDRESS_BYTES_MAX:
                return b"REPLCONF ip-address provided by replica instance is too long: %d bytes" % len(value)
            replica.announced_host = value.decode("latin-1")
        elif word == b"capa":
            replica.supports_eof |= value.lower() == b"eof"
            replica.supports_psync2 |= value.lower() == b"psync2"
            replica.supports_field_expiry |= value.lower() == FIELD_EXPIRY_CAPABILITY
        elif word == b"rdb-filter-only":
            return _note_parts(replica, value)
        else:
            return b"Unrecognized REPLCONF option: " + word[:128]
        return b""

    def _acknowledged(self, outlet: Outlet, value: bytes, synced_offset: int) -> Reply:
        offset = _integer(value)
        if offset is None or outlet.connection.session.kind is not Kind.REPLICA:
            return NO_REPLY
        if outlet.replica.state == SEND_BULK and self._copies.is_over(outlet):
            self._go_online(outlet)
        self._replication.attachments.acknowledge(
            outlet.replica, offset, self._host.world.unix_ms(), synced_offset=synced_offset
        )
        self._host.write_acks.acked(outlet.replica.node_id, offset)
        self._host.replication_advanced()
        return NO_REPLY

    def _go_online(self, outlet: Outlet) -> None:
        outlet.replica.state = ONLINE
        outlet.replica.ack_ms = self._host.world.unix_ms()
        self._host.log("notice", f"Synchronization with replica {outlet.replica.address} succeeded")
        self._flush_soon()


def _note_parts(replica: Replica, text: bytes) -> bytes:
    """Notes of which parts a replica wants a copy; why not, when there are no such parts."""
    words = split_args(text)
    if words is None:
        return b"Missing rdb-filter-only values"
    replica.rdb_parts = frozenset()
    for word in words:
        if word.lower() != FUNCTIONS.encode():
            return b"Unsupported rdb-filter-only option: " + word
        replica.rdb_parts |= {FUNCTIONS}
    return b""


def _integer(text: bytes) -> int | None:
    try:
        return parse_integer(text)
    except ValueError:
        return None
