"""A simulated network for complete servers: TCP streams and UDP datagrams with latency, loss and
partitions.
"""

from __future__ import annotations

import errno
import zlib
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final, Protocol

from starling.cluster.node.world import REFUSED, Endpoint, IdleTimes, Link
from starling.cluster.server.host import SocketState
from starling.tools.sim.clock import Simulation

_RETRANSMIT_US = 200_000
_SYN_RETRY_US = 1_000_000
_GRACE_US = 1_000_000
"""How long a link that has paused reading outlasts a failed write, as in SocketLink."""
_RESET_REASON = "Connection reset by peer"
# The two packets of a stream that carry no data.
_FIN: Final = None
_RST: Final = b""


@dataclass(slots=True)
class Conditions:
    """The simulated network's latency, jitter and loss. `loss` is the fraction of UDP datagrams dropped; TCP
    loses no data.
    """

    latency_us: int = 500
    jitter_us: int = 500
    loss: float = 0.0


class SocketOwner(Protocol):
    """A simulated process that owns sockets.

    Its run() defers callbacks while the process is paused, and drops them once the process is dead.
    """

    host: str
    links: list[SimLink]

    def run(self, action: Callable[[], None]) -> None: ...


class SimEndpoint:
    """Keeps track of a connection, and discards its input."""

    _link: Link | None = None
    _ended = False

    def connected(self, link: Link) -> None:
        self._link = link

    def received(self, data: bytes, /) -> None:
        pass

    def closed(self, _reason: str) -> None:
        self._ended = True

    def close(self) -> None:
        if self._link is not None:
            self._link.close()


Accept = Callable[[], Endpoint]
Received = Callable[[bytes, str, int], None]


class Network:
    """A simulated network: tracks the listening ports of all machines and the partitions between them.

    `names` is the simulated DNS, which maps hostnames to IP addresses in `lookup_ms`.

    Two kinds of faults outlast heal():

    - `sides` separates the hosts that it maps to different names. Other hosts reach all of them.
    - `blocked` has pairs of a host and an address to which its TCP connections carry nothing, either way.
    """

    def __init__(self, simulation: Simulation) -> None:
        self.simulation = simulation
        self.conditions = Conditions()
        self.names: dict[str, str] = {}
        self.lookup_ms = 0
        self.streams: dict[tuple[str, int], tuple[SocketOwner, Accept]] = {}
        self.datagrams: dict[tuple[str, int], tuple[SocketOwner, Received]] = {}
        self.sides: dict[str, str] = {}
        self.blocked: set[tuple[str, tuple[str, int]]] = set()
        self._cut: set[frozenset[str]] = set()
        self._rejecting: set[tuple[str, str]] = set()
        self._next_port = 40000

    def cut(self, *groups: list[str]) -> None:
        """Partitions the groups of hosts from each other. Hosts within a group stay connected."""
        for index, group in enumerate(groups):
            for other in groups[index + 1 :]:
                self._cut |= {frozenset((one, two)) for one in group for two in other}

    def reject(self, sources: list[str], targets: list[str]) -> None:
        """Rejects traffic in one direction, like a firewall that answers with a TCP reset.

        Datagrams are dropped, new connections are refused, and established ones break when they are used.
        """
        self._rejecting |= {(source, target) for source in sources for target in targets}

    def rejects(self, source: str, target: str) -> bool:
        return (source, target) in self._rejecting

    def heal(self) -> None:
        """Undoes every cut() and reject()."""
        self._cut.clear()
        self._rejecting.clear()

    def is_cut(self, one: str, two: str) -> bool:
        """Returns whether a partition separates the two hosts."""
        if one in self.sides and two in self.sides and self.sides[one] != self.sides[two]:
            return True
        return frozenset((one, two)) in self._cut

    def is_stalled(self, one: tuple[str, int], two: tuple[str, int]) -> bool:
        """Returns whether TCP packets between the two addresses are dropped."""
        return self.is_cut(one[0], two[0]) or (one[0], two) in self.blocked or (two[0], one) in self.blocked

    def delay_us(self) -> int:
        """Draws a random transit time for one packet."""
        return self.conditions.latency_us + self.simulation.random.randrange(self.conditions.jitter_us + 1)

    def send_datagram(self, data: bytes, source: tuple[str, int], target: tuple[str, int]) -> None:
        """Schedules the delivery of a datagram, unless packet loss or a partition drops it."""
        lost = self.simulation.random.random() < self.conditions.loss
        if lost or self.is_cut(source[0], target[0]) or self.rejects(source[0], target[0]):
            self.simulation.note(source[0], f"lost to {target[0]}:{target[1]}")
            return

        def arrive() -> None:
            found = self.datagrams.get(target)
            if found is not None:
                owner, received = found
                owner.run(lambda: received(data, *source))

        what = f"datagram from {source[0]}:{source[1]} {len(data)} {zlib.crc32(data):08x}"
        self.simulation.after(self.delay_us(), target[0], what, arrive)

    def connect(
        self,
        owner: SocketOwner,
        target: tuple[str, int],
        endpoint: Endpoint,
        timeout_ms: int,
        stall_ms: int = 0,
    ) -> None:
        """Starts a simulated TCP connection to `target`. Later, `endpoint.connected()` is called, or
        `endpoint.closed()` if the attempt fails.
        """
        self._next_port += 1
        source = (owner.host, self._next_port)
        simulation = self.simulation

        def fail(reason: str, delay_us: int) -> None:
            report = partial(owner.run, lambda: endpoint.closed(reason))
            simulation.after(delay_us, owner.host, f"connect to {target[0]}:{target[1]} failed", report)

        def arrive(left_us: int = timeout_ms * 1000) -> None:
            if self.is_stalled(source, target) and left_us > _SYN_RETRY_US:
                # TCP sends the SYN again, so a connect with a long timeout succeeds when the cut heals.
                retry = partial(arrive, left_us - _SYN_RETRY_US)
                simulation.after(_SYN_RETRY_US, target[0], what, retry)
            elif self.is_stalled(source, target):
                fail("Connection timed out", left_us)
            elif target not in self.streams or self.rejects(source[0], target[0]):
                fail(REFUSED, self.delay_us())
            else:
                listener, accept = self.streams[target]
                join(self, (owner, source, endpoint), (listener, target, accept()), stall_ms)

        what = f"connect from {source[0]}:{source[1]} to port {target[1]}"
        simulation.after(self.delay_us(), target[0], what, arrive)

    def bind_stream(self, owner: SocketOwner, host: str, port: int, accept: Accept) -> Callable[[], None]:
        """Listens on a simulated TCP port, and returns a function that stops listening. Raises OSError if it
        is in use.
        """
        return _bind(self.streams, (host, port), (owner, accept))

    def bind_datagrams(
        self, owner: SocketOwner, host: str, port: int, received: Received
    ) -> Callable[[], None]:
        """Binds a simulated UDP port, and returns a function that unbinds it. Raises OSError if it is
        in use.
        """
        return _bind(self.datagrams, (host, port), (owner, received))

    def drop_process(self, owner: SocketOwner) -> None:
        """Releases the ports of a process that has exited."""
        for table in (self.streams, self.datagrams):
            for key in [key for key, (bound, _) in table.items() if bound is owner]:
                del table[key]


def _bind[T](table: dict[tuple[str, int], T], key: tuple[str, int], entry: T) -> Callable[[], None]:
    if key in table:
        raise OSError(errno.EADDRINUSE, "Address already in use")
    table[key] = entry

    def unbind() -> None:
        table.pop(key, None)

    return unbind


End = tuple[SocketOwner, tuple[str, int], Endpoint]


def join(network: Network, one: End, two: End, stall_ms: int = 0) -> None:
    """Creates an established TCP connection between the ends `one` and `two`.

    If `stall_ms` is not 0, `one` times out when its data stays undelivered that long, like TCP_USER_TIMEOUT.
    """
    first = SimLink(network, one, two[1], stall_ms)
    second = SimLink(network, two, one[1])
    first.peer, second.peer = second, first
    for link in (second, first):
        link.owner.run(link.start)


class SimLink:
    """One end of a simulated TCP stream. Implements `cluster.node.world.Link`.

    It ends as a SocketLink does on Linux. A close and a half-close look the same to the peer, until that
    writes: a closed end answers with a reset, and the write after that fails.
    """

    peer: SimLink

    def __init__(self, network: Network, end: End, peer_address: tuple[str, int], stall_ms: int = 0) -> None:
        self.owner, self.local_address, self._endpoint = end
        self.peer_address = peer_address
        self._network = network
        self._leaving: deque[tuple[int, bytes | None]] = deque()
        self._arriving: deque[bytes] = deque()
        self._sent_fin = self._sent_reset = self._got_fin = self._got_reset = False
        self._paused = False
        self._closing = False
        self._closed = False
        self._unsent = 0
        self._stall_us = stall_ms * 1000
        self._output_ms = self._input_ms = self._packet_ms = network.simulation.now_ms
        self.owner.links.append(self)

    def start(self) -> None:
        """Calls connected() on this socket's handler, to report that the connection is established."""
        self._endpoint.connected(self)

    def transfer(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self.start()

    def write(self, data: bytes | bytearray) -> None:
        if not data or self._closing or self._sent_fin:
            return
        if self._got_reset:
            self._later("write failed", self._cannot_send)
        else:
            self._unsent += len(data)
            self._output_ms = self._network.simulation.now_ms
            self._transmit(bytes(data))

    def end(self) -> None:
        """Shuts down the sending side, like shutdown(SHUT_WR). The link goes on reading."""
        if not (self._sent_fin or self._sent_reset or self._got_reset):
            self._sent_fin = True
            if not (self._got_fin and self.peer._closing):
                self._transmit(_FIN)

    def reset(self) -> None:
        """Closes the connection with a reset, like close() with an SO_LINGER of 0."""
        self._send_reset()
        self.abort()

    def close(self) -> None:
        self._close("")

    def abort(self) -> None:
        self._close("aborted")

    def pause_reading(self) -> None:
        self._paused = True

    def resume_reading(self) -> None:
        if self._paused:
            self._paused = False
            self._later("resume", self._read)

    def unsent_bytes(self) -> int:
        return self._unsent

    def socket_state(self) -> SocketState:
        """The peer's port stands in for a descriptor."""
        return SocketState(self.peer_address[1], int(self._unsent > 0), not self._paused)

    def is_flushed(self) -> bool:
        return not self._unsent or self._closed

    def is_broken(self) -> bool:
        return self._closing or self._got_reset

    def is_closing(self) -> bool:
        return self._closing or self._got_fin or self._got_reset

    def idle_times(self) -> IdleTimes:
        now_ms = self._network.simulation.now_ms
        return IdleTimes(now_ms - self._output_ms, now_ms - self._input_ms, now_ms - self._packet_ms)

    def owner_died(self) -> None:
        """Closes the stream after its process was killed, as the kernel would."""
        self._close_socket()
        self._closed = True

    def _close(self, reason: str) -> None:
        if not self._closing:
            self._close_socket()
            self._end_later(reason)

    def _close_socket(self) -> None:
        """Like the kernel, resets the connection if input is left unread."""
        self._closing = True
        if self._arriving:
            self._arriving.clear()
            self._send_reset()
        else:
            self.end()

    def _send_reset(self) -> None:
        if not (self._sent_reset or self._got_reset):
            self._sent_reset = True
            self._transmit(_RST)

    def _cannot_send(self) -> None:
        self._later("broken pipe", partial(self._close, "Broken pipe"), _GRACE_US if self._paused else 0)

    def _transmit(self, data: bytes | None) -> None:
        """Queues data, _FIN or _RST for in-order delivery."""
        network = self._network
        delay_us = network.conditions.latency_us if data == _RST else network.delay_us()
        ready_us = network.simulation.now_us + delay_us
        self._leaving.append((ready_us, data))
        if len(self._leaving) == 1:
            self._schedule_delivery(ready_us)

    def _schedule_delivery(self, when_us: int) -> None:
        data = self._leaving[0][1]
        summary = f"{len(data)} {zlib.crc32(data):08x}" if data else "reset" if data == _RST else "end"
        what = f"stream from {self.local_address[0]}:{self.local_address[1]} {summary}"
        self._network.simulation.at(when_us, self.peer.owner.host, what, self._deliver)

    def _deliver(self) -> None:
        if self._network.is_stalled(self.local_address, self.peer_address):
            # Retransmit until the partition heals or the stall timeout expires.
            now_us = self._network.simulation.now_us
            if self._stall_us and now_us - self._leaving[0][0] >= self._stall_us:
                self._leaving.clear()
                self._end_later("Connection timed out")
            else:
                self._schedule_delivery(now_us + _RETRANSMIT_US)
            return
        if self._network.rejects(self.owner.host, self.peer.owner.host):
            for end in (self, self.peer):
                end._end_later(_RESET_REASON)
            self._leaving.clear()
            return
        _, data = self._leaving.popleft()
        # A node that is connected to itself may write to this link as it reads, which schedules that
        # delivery.
        has_more = bool(self._leaving)
        self._unsent -= len(data or b"")
        self.peer._arrive(data)
        if has_more:
            self._schedule_delivery(self._leaving[0][0])

    def _arrive(self, data: bytes | None) -> None:
        """Does the kernel's part, which goes on while the process is paused or dead."""
        self._packet_ms = self._network.simulation.now_ms
        if data is None:
            self._got_fin = True
        elif data == _RST:
            self._got_reset = True
        elif self._closing:
            self._send_reset()
        else:
            self._arriving.append(data)
            self._input_ms = self._packet_ms
        self.owner.run(self._read)

    def _read(self) -> None:
        while self._arriving and not (self._paused or self._closing):
            self._endpoint.received(self._arriving.popleft())
        if self._paused or self._closing or not (self._got_fin or self._got_reset):
            return
        # As on a socket, a handler that resumes reading finds the end again.
        self._paused = True
        if not self._got_fin:
            self._close(_RESET_REASON)
        getattr(self._endpoint, "peer_closed", self.close)()

    def _later(self, what: str, action: Callable[[], None], delay_us: int = 0) -> None:
        self._network.simulation.after(delay_us, self.owner.host, what, lambda: self.owner.run(action))

    def _end_later(self, reason: str) -> None:
        self._closing = True
        self._later("closed", partial(self._end, reason))

    def _end(self, reason: str) -> None:
        if not self._closed:
            self._closed = True
            self.owner.links.remove(self)
            self._endpoint.closed(reason)
