"""A proxy that can partition, delay and drop the traffic between nodes without root privileges.

Each node announces its own loopback address to its peers, and connects from that address. The proxy listens
on all these addresses and forwards to the nodes' real ports on 127.0.0.1. The two addresses of a connection
thus identify its sender and receiver. UDP datagrams come from 127.0.0.1, so their sender is identified by its
bus port instead. Clients connect to 127.0.0.1 and bypass the proxy.

Run as a program, the proxy reads lines of JSON, each with a Links method name and its arguments. It prints an
empty line after each call. When stdin closes, it kills any nodes that a killed test run left behind, and
exits.
"""

from __future__ import annotations

import asyncio
import json
import os
import random
import signal
import sys
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path

import uvloop

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import BUS_OFFSET
from starling.tools.lib.local.processes import NodeDir

RESENT_AFTER_S = 0.2
"""The extra delay of a "lost" TCP segment. This is Linux's minimum retransmission timeout."""
_HELD_BYTES_MAX = 1 << 20
"""The proxy stops reading from a sender once this many of its bytes are queued."""


class Bus(asyncio.DatagramProtocol):
    """The UDP proxy for one node's cluster bus port. It forwards datagrams to the node, applying the injected
    faults.
    """

    def __init__(self, links: Links, node: str, port: int) -> None:
        self._links, self._node, self.port = links, node, port
        self._transport: asyncio.DatagramTransport

    def connection_made(self, transport: asyncio.DatagramTransport) -> None:  # type: ignore[override]
        self._transport = transport

    def datagram_received(self, data: bytes, address: tuple[str, int]) -> None:
        sender = self._links.buses.get(address[1], self)
        if not self._links.is_cut(sender._node, self._node) and not self._links.is_lost():
            # Forward through the sender's proxy socket, so that the source is the sender's announced address.
            send = partial(sender._transport.sendto, data, (HOST, self.port))
            asyncio.get_running_loop().call_later(self._links.delay_s(sender._node), send)


class End(asyncio.Protocol):
    """One of the two sockets of a proxied TCP connection. Data that it receives is sent out through `other`,
    the second socket.
    """

    def __init__(self, links: Links, node: str) -> None:
        self.other: End
        self.source = HOST
        self._links, self._node = links, node
        self._transport: asyncio.Transport | None = None
        self._held: deque[tuple[float, bytes]] = deque()
        self._held_bytes = 0
        self._is_full = False

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        self._transport = transport
        self._links.ends.add(self)
        self.flush()

    def data_received(self, data: bytes) -> None:
        self.other.send(data)

    def connection_lost(self, _: Exception | None) -> None:
        self._links.ends.discard(self)
        self.other.send(b"")

    def pause_writing(self) -> None:
        self._is_full = True

    def resume_writing(self) -> None:
        self._is_full = False
        self.flush()

    def send(self, data: bytes) -> None:
        """Queues data to be written to this socket after the injected network delay. Empty data closes the
        connection.
        """
        delay_s = self._links.delay_s(self.source)
        if self.source != HOST and self._links.is_lost():
            delay_s += RESENT_AFTER_S
        self._held.append((asyncio.get_running_loop().time() + delay_s, data))
        self._held_bytes += len(data)
        self.flush()

    def flush(self) -> None:
        """Writes the queued data whose injected delay has passed, in order, unless a partition blocks the
        connection.
        """
        if self._transport is None:
            return
        loop = asyncio.get_running_loop()
        while self._held and not self._is_full and not self._links.is_cut(self.source, self._node):
            due_s, data = self._held[0]
            if due_s > loop.time():
                loop.call_at(due_s, self.flush)
                break
            self._held.popleft()
            self._held_bytes -= len(data)
            if self._transport.is_closing():
                continue
            if data:
                self._transport.write(data)
            else:
                self._transport.close()
        self.other.read(is_wanted=self._held_bytes < _HELD_BYTES_MAX)

    def read(self, *, is_wanted: bool) -> None:
        """Resumes or pauses reading from this socket, to apply backpressure."""
        if self._transport is not None and not self._transport.is_closing():
            if is_wanted:
                self._transport.resume_reading()
            else:
                self._transport.pause_reading()


class Inlet(End):
    """The socket on which the proxy accepted a TCP connection. It opens the matching connection to the node's
    real port.
    """

    def __init__(self, links: Links, node: str, port: int) -> None:
        super().__init__(links, node)
        self.port = port
        self.other = End(links, node)
        self.other.other = self

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        self.source = self.other.source = transport.get_extra_info("peername")[0]
        super().connection_made(transport)
        self._opening = asyncio.ensure_future(self._open(transport))

    async def _open(self, transport: asyncio.Transport) -> None:
        loop = asyncio.get_running_loop()
        try:
            await loop.create_connection(lambda: self.other, HOST, self.port, local_addr=(self.source, 0))
        except OSError:
            transport.close()


class Links:
    """The fault-injecting proxy between the nodes of one test cluster, with its current partition, delay and
    packet loss. Nodes are identified by their IP addresses.
    """

    bus: type[Bus] = Bus
    inlet: type[Inlet] = Inlet

    def __init__(self) -> None:
        self.ends: set[End] = set()
        self.buses: dict[int, Bus] = {}
        self._servers: dict[int, asyncio.Server] = {}
        self._sides: Mapping[str, int] = {}
        self._delay_s = 0.0
        self._loss = 0.0

    async def add_node(self, node: str, port: int) -> None:
        """Starts proxying a node's client port and bus port."""
        bus_port = port + BUS_OFFSET
        loop = asyncio.get_running_loop()
        if bus_port not in self.buses:
            bus = self.buses[bus_port] = self.bus(self, node, bus_port)
            await loop.create_datagram_endpoint(lambda: bus, (node, bus_port))
        for each in {port, bus_port} - self._servers.keys():
            self._servers[each] = await loop.create_server(partial(self.inlet, self, node, each), node, each)

    async def refuse_bus(self, port: int) -> None:
        """Refuses connections to a dead node's bus port until the next add_node(), as its own machine would.
        That is the evidence that cluster-fast-failover needs.
        """
        if (server := self._servers.pop(port + BUS_OFFSET, None)) is not None:
            server.close()

    async def set_faults(self, sides: Mapping[str, int], delay_s: float, loss: float) -> None:
        """Sets the network partition, the added delay, and the fraction (0 to 1) of packets to drop.

        `sides` maps each node's IP address to a group number. Only nodes with the same number reach each
        other.
        """
        self._sides, self._delay_s, self._loss = sides, delay_s, loss
        for end in list(self.ends):
            end.flush()

    def is_cut(self, source: str, target: str) -> bool:
        """Returns whether a partition separates the two addresses. Senders that are not nodes reach every
        node.
        """
        here = self._sides.get(source)
        return here is not None and here != self._sides.get(target)

    def is_lost(self) -> bool:
        """Randomly decides whether to drop the next packet."""
        return random.random() < self._loss

    def delay_s(self, source: str) -> float:
        """Returns the delay for traffic from `source`. Only traffic from nodes is delayed."""
        return 0.0 if source == HOST else self._delay_s


def _exit_with(parent_pid: int) -> None:
    """Exits once the parent has died. Stdin stays open after that if the parent has a forked child."""
    if os.getppid() != parent_pid:
        os._exit(0)
    asyncio.get_running_loop().call_later(1, _exit_with, parent_pid)


async def serve(links: Links) -> None:
    """The proxy's main loop: executes the JSON-encoded `Links` method calls that arrive on stdin.

    At an empty line or the end of stdin, it kills the nodes whose pid files are in the cluster's directory,
    sys.argv[1].
    """
    loop = asyncio.get_running_loop()
    _exit_with(os.getppid())
    while line := (await loop.run_in_executor(None, sys.stdin.readline)).strip():
        method, *arguments = json.loads(line)
        await getattr(links, method)(*arguments)
        with suppress(BrokenPipeError):  # Ctrl-C may have ended the parent.
            os.write(sys.stdout.fileno(), b"\n")
    for pidfile in Path(sys.argv[1]).glob("*/node.pid"):
        if pid := NodeDir(pidfile.parent, 0).pid():
            os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    uvloop.run(serve(Links()))
