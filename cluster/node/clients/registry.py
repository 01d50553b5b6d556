"""The set of all client connections, with their shared limits, counters and periodic checks."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Protocol

from starling.cluster.engine.engine import Engine
from starling.cluster.engine.reply_rules import ReplyRules
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.clients.account import MemoryAccount
from starling.cluster.node.clients.addresses import (
    PROTECTED_MODE_ERROR,
    RELAYED_PROTECTED_MODE_ERROR,
    format_address,
    is_local,
)
from starling.cluster.node.clients.drain import Draining
from starling.cluster.node.clients.memory import ClientMemory
from starling.cluster.node.clients.output_limit import unchecked_reply_bytes
from starling.cluster.node.clients.stalls import Stalls
from starling.cluster.node.clients.traffic import Traffic
from starling.cluster.node.clients.unauthenticated import Evictable, UnauthenticatedClients
from starling.cluster.node.runtime.hooks import RequestHooks
from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.node.world import Link, PortKind, World
from starling.cluster.server.server import Server
from starling.cluster.session.session import SESSION_BYTES, Kind, Session
from starling.cluster.spec.client_origin import PLAIN_ORIGIN, ClientOrigin
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.protocol.resp.reader import Limits
from starling.protocol.reused_lists import drop_all

CHECKED_AT_ONCE = 200
"""How many connections the periodic check handles per loop iteration, in under a millisecond."""
ENDED_GRACE_MS = 1000
"""At maxclients, a new client replaces one whose input ended this long ago. Otherwise the clients that time
out on one hung shard would lock out those of all others.
"""
_CONTINUE_NS = 2_000_000
"""For how long pipelines that keep unblocking each other may delay the next poll."""
_NORMAL, _REPLICA = Kind.NORMAL, Kind.REPLICA


class ClientHost(RequestHooks, Protocol):
    """The attributes and methods of the server node (ServerNode) that client connections need."""

    world: World
    log: Log
    options: ServerOptions
    clock: Clock
    engine: Engine
    write_acks: WriteAcks
    reply_rules: ReplyRules
    server: Server


class OpenConnection(Evictable, Draining, Protocol):
    """What the registry calls on a ClientConnection, which documents the methods."""

    lingers: bool

    @property
    def link(self) -> Link | None: ...

    def run(self) -> None: ...

    def send(self) -> None: ...

    def input_bytes(self) -> int: ...

    def output_bytes(self) -> int: ...

    def unsent_bytes(self) -> int: ...

    def held_bytes(self) -> int: ...

    def close_unanswered(self) -> None: ...

    def check_output(self) -> bool: ...

    def note_progress(self) -> None: ...

    def close(self) -> None: ...


class Clients:
    """Tracks the open connections by session id. Each ClientConnection adds and removes itself."""

    def __init__(self, host: ClientHost) -> None:
        self.host = host
        # The compiled build reads these without a lookup by name.
        self.server, self.engine, self.write_acks = host.server, host.engine, host.write_acks
        self.rules, self.waiting = host.reply_rules, host.write_acks.waiting
        self.now_ms = host.world.now_ms
        self.before_requests, self.after_requests = host.before_requests, host.after_requests
        self.log_throttled = Throttle(host.log, host.world.now_ms)
        self.limits = Limits()
        self.stalls = Stalls(host.world)
        self.connections: dict[int, OpenConnection] = {}
        self.stream_count = 0
        """How many of them are streams of routed clients, which count only on their entry node."""
        self.ended: dict[Evictable, int] = {}
        """The connections whose requests outlast the end of their input, with the time of that end."""
        self._unblocked: dict[OpenConnection, None] = {}
        self._local_address, self._local_name = ("", -1), ""
        self.is_stopping = False
        self.memory = ClientMemory(host, self.log_throttled)
        self.unauthenticated = UnauthenticatedClients(host.options)
        host.world.expendable.extend(self.unauthenticated.groups)
        self.update_limits()
        self.is_stream_due = False
        """True while an executed write has not yet been sent to the replicas. Replies are held back until
        then, because a client might read from a replica next, or this process might die after acknowledging
        the write.
        """
        self._stream_waiters: list[OpenConnection] = []
        self._spare_waiters: list[OpenConnection] | None = None
        """An empty list, which takes turns with `_stream_waiters`."""
        self._checks: Iterator[bool] | None = None
        self.checked_ns = 0
        """The monotonic time of the last check that this node did not lose its slots while it was suspended
        or busy.
        """
        self.is_in_batch = False
        """True while all sockets that are ready are being read as one batch. The AOF and nodes.conf are then
        written once for the whole batch, instead of once per client.
        """
        host.world.around_reads(self._begin_reads, self._end_reads)
        host.world.on_rejected = self._rejected
        self.traffic = Traffic()
        self.reset_statistics()

    def reset_statistics(self) -> None:
        """Resets the counters for CONFIG RESETSTAT."""
        self.refused = self.closed_for_input = self.closed_for_output = 0
        self.traffic.reset()

    def refusal(self, origin: ClientOrigin, link: Link) -> bytes | None:
        """Returns what to send to a new client before closing its connection, or None to serve it."""
        if self.is_stopping:
            return b""
        if origin.stream is not None:
            return None  # Its entry node applies maxclients, and engine/routed.py protected mode.
        if self.server.is_protected():
            if origin.is_relayed:
                return RELAYED_PROTECTED_MODE_ERROR
            if not is_local(link.peer_address):
                return PROTECTED_MODE_ERROR
        return None if self._admit(origin) else self.too_many_error(origin)

    def local_name(self, address: tuple[str, int]) -> str:
        """Formats the address that a client has connected to. Most clients share the result."""
        if address != self._local_address:
            self._local_address, self._local_name = address, format_address(address)
        return self._local_name

    def _admit(self, origin: ClientOrigin) -> bool:
        """Returns whether maxclients allows a new client, which may replace an unauthenticated or ended one.
        The clients of sentinel-port are counted separately, as a Sentinel's are.
        """
        count, limit = len(self.connections), self.server.options.maxclients
        if count < limit:
            return True
        count -= self.stream_count
        sentinel_count = self.unauthenticated.sentinel_count()
        if (sentinel_count if origin.is_sentinel else count - sentinel_count) < limit:
            return True
        replaced = self.unauthenticated.replaceable(is_sentinel=origin.is_sentinel)
        if replaced is None and not origin.is_sentinel and self.ended:
            oldest, ended_ms = next(iter(self.ended.items()))
            replaced = oldest if self.now_ms() - ended_ms >= ENDED_GRACE_MS else None
        if replaced is not None:
            self.refused += 1
            self._evict(replaced, "maxclients is reached")
        return replaced is not None

    def limit_unauthenticated(self, connection: Evictable) -> None:
        """Counts an unauthenticated client's memory, and evicts the largest ones if they use too much."""
        self.unauthenticated.update(connection)
        while (largest := self.unauthenticated.over_budget()) is not None:
            self.server.statistics.evicted_clients += 1
            self._evict(largest, "such clients use too much memory")

    def _evict(self, connection: Evictable, reason: str) -> None:
        session = connection.session
        kind = "Sentinel" if session.origin.is_sentinel else "unauthenticated"
        if self.ended.pop(connection, None) is not None:
            kind = "half-closed"
        self.log_throttled("warning", f"Closing {kind} client {session.address}, because {reason}.")
        # More clients may arrive before its closed() is called.
        self.connections.pop(session.id, None)
        self.unauthenticated.forget(connection)
        connection.evict()

    def forget(self, connection: OpenConnection, account: MemoryAccount, is_limited: bool) -> None:
        """Drops a closed connection and its session."""
        self.connections.pop(account.session.id, None)
        self.ended.pop(connection, None)
        if is_limited:
            self.unauthenticated.forget(connection)
        if self.memory.limit_bytes:
            self.memory.forget(account)
        self.engine.close(account.session)

    def too_many_error(self, origin: ClientOrigin = PLAIN_ORIGIN) -> bytes:
        """Returns the error for a client that exceeds maxclients or the descriptor limit."""
        if origin.is_standalone and origin.stream is None:  # phpredis would take ERR for a write's result.
            return b"-MASTERDOWN max number of clients reached\r\n"
        if self.host.options.cluster_enabled and not (origin.is_standalone or origin.is_sentinel):
            return b"-ERR max number of clients + cluster connections reached\r\n"
        return b"-ERR max number of clients reached\r\n"

    def _rejected(self, kind: PortKind) -> bytes:
        self.refused += 1
        self.log_throttled(
            "warning", f"Rejected a connection ({kind}): too many open files. Raise 'ulimit -n'."
        )
        return self.too_many_error() if kind in ("clients", "sentinel") else b""

    def _begin_reads(self) -> None:
        self.is_in_batch = True
        if self._unblocked:
            self._continue()

    def _end_reads(self) -> None:
        if self._unblocked:
            self._continue()
        self.is_in_batch = False
        self.after_requests()

    def continue_soon(self, connection: OpenConnection) -> None:
        """Runs a connection before the next batch of reads, as Redis does with unblocked clients."""
        if not (self._unblocked or self.is_in_batch):
            self._schedule_continue()
        self._unblocked[connection] = None

    def _schedule_continue(self) -> None:
        world = self.host.world
        world.call_at(world.now_ms(), partial(world.run_as_batch, self._continue))

    def _continue(self) -> None:
        ends_ns = self.server.clock.stopwatch_ns() + _CONTINUE_NS
        while self._unblocked:
            connections, self._unblocked = self._unblocked, {}
            for connection in connections:
                connection.run()
            if self._unblocked and self.server.clock.stopwatch_ns() > ends_ns:
                self._schedule_continue()
                return

    def update_limits(self) -> None:
        """Reloads the buffer limits from the options after CONFIG SET."""
        self.limits.bulk_bytes = self.host.options.proto_max_bulk_len
        self.limits.query_buffer_bytes = self.host.options.client_query_buffer_limit
        self.reply_bytes_max = unchecked_reply_bytes(self.host.options)
        self.memory.update_limit(self)

    def of(self, session: Session) -> OpenConnection | None:
        """Returns the connection of a session, if it has one."""
        return self.connections.get(session.id)

    def __iter__(self) -> Iterator[OpenConnection]:
        return iter(list(self.connections.values()))

    def wait_for_stream(self, connection: OpenConnection) -> None:
        """Registers a connection whose replies are held back until pending writes have been sent to the
        replicas. stream_flushed() releases them.
        """
        self._stream_waiters.append(connection)

    def stream_flushed(self) -> None:
        """Sends the replies that were held back until the replicas had been sent the replication stream."""
        self.is_stream_due = False
        if not self._stream_waiters:
            return
        spare, self._spare_waiters = self._spare_waiters, None
        connections, self._stream_waiters = self._stream_waiters, [] if spare is None else spare
        for connection in connections:
            connection.send()
        drop_all(connections)
        self._spare_waiters = connections

    def tick(self) -> None:
        """Closes idle clients, enforces soft output limits and samples traffic rates.

        Called once a second.
        """
        self.traffic.sample(self.host.world.now_ms())
        if self._checks is None:
            self._checks = self._check_all()
            self._check_some()

    def _check_some(self) -> None:
        checks, self._checks = self._checks, None  # After an exception, the next tick starts again.
        if checks is not None and next(checks, False):
            self._checks = checks
            self.host.world.call_at(self.host.world.now_ms() + 1, self._check_some)

    def _check_all(self) -> Iterator[bool]:
        input_bytes = output_bytes = excess_bytes = 0
        for count, session_id in enumerate(list(self.connections), 1):
            connection = self.connections.get(session_id)
            if connection is not None:
                unserved, unsent = connection.input_bytes(), connection.output_bytes()
                input_bytes, output_bytes = max(input_bytes, unserved), max(output_bytes, unsent)
                if connection.session.kind is not _REPLICA:
                    excess_bytes += connection.session.memory_bytes() - SESSION_BYTES
                connection.check_output()
                connection.note_progress()
                if self.server.options.timeout and connection.session.origin.stream is None:
                    self._close_if_idle(connection.session)
            if count % CHECKED_AT_ONCE == 0:
                yield True
        self.traffic.note_buffers(input_bytes, output_bytes)
        self.server.statistics.client_excess_bytes = excess_bytes

    def _close_if_idle(self, session: Session) -> None:
        if session.kind is not _NORMAL or session.monitors or session.waiting is not None:
            return
        is_idle = (
            self.host.clock.monotonic_ms() - session.last_interaction_ms > self.server.options.timeout * 1000
        )
        # An import cannot continue on another connection.
        if is_idle and not self.server.import_stage.is_importer(session.id):
            self.host.log("verbose", "Closing idle client")
            session.close()
