"""Leads what nodes say to each other through one process, where it can be cut off, late or lost: no network
namespaces, no privileges.

Each node has a loopback address of its own, which it announces to the others and from which it connects. This
process listens there, passes everything on to the node's ports at 127.0.0.1, and so knows who speaks to whom.
(A datagram comes from 127.0.0.1 and is known by its port, the sender's bus port.) Clients are told 127.0.0.1
and go straight to the nodes.

Run as a program, it takes a method of Links with its arguments as a line of JSON, and answers with an empty
line when that is done. It ends with its input. Nodes that still run then are left of tests that were killed.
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
from functools import partial
from pathlib import Path

import uvloop

from starling.tools.up.local import HOST
from starling.tools.up.ports import BUS_OFFSET
from starling.tools.up.processes import NodeDir

RESENT_AFTER_S = 0.2
"""What is lost on a connection arrives so much later: TCP's shortest wait on Linux before it sends again."""
_HELD_BYTES_MAX = 1 << 20
"""Behind so much that has not gone out, the sender has to wait."""


class Bus(asyncio.DatagramProtocol):
    """Takes a node's datagrams."""

    def __init__(self, links: Links, node: str, port: int) -> None:
        self._links, self._node, self.port = links, node, port
        self._transport: asyncio.DatagramTransport

    def connection_made(self, transport: asyncio.DatagramTransport) -> None:  # type: ignore[override]
        self._transport = transport

    def datagram_received(self, data: bytes, address: tuple[str, int]) -> None:
        sender = self._links.buses.get(address[1], self)
        if not self._links.is_cut(sender._node, self._node) and not self._links.is_lost():
            # By the sender's socket, so that it comes from the address that the sender has announced.
            send = partial(sender._transport.sendto, data, (HOST, self.port))
            asyncio.get_running_loop().call_later(self._links.delay_s(sender._node), send)


class End(asyncio.Protocol):
    """One end of a connection; what arrives here goes out at the `other`."""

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
        """Sends it as soon as the link allows; nothing stands for the connection's end."""
        delay_s = self._links.delay_s(self.source)
        if self.source != HOST and self._links.is_lost():
            delay_s += RESENT_AFTER_S
        self._held.append((asyncio.get_running_loop().time() + delay_s, data))
        self._held_bytes += len(data)
        self.flush()

    def flush(self) -> None:
        """Sends what is due, in order."""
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
        """Takes more from this end, or lets it wait."""
        if self._transport is not None and not self._transport.is_closing():
            if is_wanted:
                self._transport.resume_reading()
            else:
                self._transport.pause_reading()


class Inlet(End):
    """The end that somebody has opened, to reach a node's port."""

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
    """Those of one cluster. Nodes are named by their addresses."""

    bus: type[Bus] = Bus
    inlet: type[Inlet] = Inlet

    def __init__(self) -> None:
        self.ends: set[End] = set()
        self.buses: dict[int, Bus] = {}
        self._sides: Mapping[str, int] = {}
        self._delay_s = 0.0
        self._lost = 0.0

    async def carry(self, node: str, port: int) -> None:
        """Listens in place of a node that has this port for clients."""
        bus_port = port + BUS_OFFSET
        if bus_port in self.buses:
            return
        loop = asyncio.get_running_loop()
        bus = self.buses[bus_port] = self.bus(self, node, bus_port)
        await loop.create_datagram_endpoint(lambda: bus, (node, bus_port))
        for each in (port, bus_port):
            await loop.create_server(partial(self.inlet, self, node, each), node, each)

    async def harm(self, sides: Mapping[str, int], delay_s: float, lost: float) -> None:
        """From now on nodes of different sides do not reach each other, everything takes so much longer, and
        this part of it (0 to 1) is lost."""
        self._sides, self._delay_s, self._lost = sides, delay_s, lost
        for end in list(self.ends):
            end.flush()

    def is_cut(self, source: str, target: str) -> bool:
        """Whether these do not reach each other. Who is no node reaches all."""
        here = self._sides.get(source)
        return here is not None and here != self._sides.get(target)

    def is_lost(self) -> bool:
        """Whether the next packet is."""
        return random.random() < self._lost

    def delay_s(self, source: str) -> float:
        """How long what a node has sent is on its way; others are not kept waiting."""
        return 0.0 if source == HOST else self._delay_s


async def serve(links: Links) -> None:
    """Does what the lines of standard input say until they end. Then kills the nodes that still run in the
    folder that is the program's argument."""
    loop = asyncio.get_running_loop()
    while line := await loop.run_in_executor(None, sys.stdin.readline):
        method, *arguments = json.loads(line)
        await getattr(links, method)(*arguments)
        print(flush=True)
    for pidfile in Path(sys.argv[1]).glob("*/node.pid"):
        if pid := NodeDir(pidfile.parent, 0).pid():
            os.kill(pid, signal.SIGKILL)


if __name__ == "__main__":
    uvloop.run(serve(Links()))
