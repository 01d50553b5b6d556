"""Tests that every kind of `Link` ends in the same way, so that a handler can rely on that and the simulator
finds the faults that real sockets would.

Each rig connects a handler to a peer that the test drives: a plain socket where the link is a real one.
"""

import contextlib
import socket
import ssl
import struct

import pytest

from starling.cluster.node.standalone.routing.loopback import Loopback
from starling.cluster.node.standalone.tunnel import Tunnel
from starling.tools.lib.client.tls import tls_context
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.network import Network
from starling.tools.sim.nodes.world import SimDisk, SimWorld
from tests.cluster.node.loops import Recorder, run_until
from tests.cluster.node.os.tls_options import options
from tests.support.platforms import needs_pollrdhup


class Handler(Recorder):
    """Also records the input that it had at each peer_closed()."""

    def __init__(self):
        super().__init__()
        self.input_at_end = []

    def received(self, data):
        assert not self.input_at_end
        assert not self.ends
        super().received(data)

    def peer_closed(self):
        assert not self.ends
        self.input_at_end.append(bytes(self.data))


class SocketRig:
    def __init__(self, handler, fixture, tls=None):
        self.world, self.output, self.has_ended = fixture("world"), bytearray(), False
        listener = self.world.listen("127.0.0.1", 0, lambda: handler, tls=tls)
        self.sock = socket.create_connection(("127.0.0.1", listener.port))
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.setblocking(False)

    def until(self, condition):
        run_until(self.world, lambda: self._read() or condition())

    def settle(self):
        """Runs several iterations of the event loop, before a check that something has not happened."""
        rounds = iter([False] * 5)
        self.until(lambda: next(rounds, True))

    def _read(self):
        if self.sock.fileno() < 0:
            return
        try:
            while data := self.sock.recv(1 << 16):
                self.output += data
        except BlockingIOError, ssl.SSLWantReadError:
            return
        except ConnectionError, ssl.SSLError:
            pass
        self.has_ended = True
        self.close()

    def write(self, data):
        self.sock.sendall(data)

    def half_close(self):
        socket.socket.shutdown(self.sock, socket.SHUT_WR)  # SSLSocket's own method would stop decrypting.

    def close(self):
        self.sock.close()

    def reset(self):
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.close()


class TlsRig(SocketRig):
    def __init__(self, handler, fixture):
        certificates = fixture("certificates")
        fixture("world").use_tls(options(certificates))
        super().__init__(handler, fixture, "clients")
        context = tls_context(certificates.ca_file, certificates.node.certificate, certificates.node.key)
        self.sock = context.wrap_socket(self.sock, server_hostname="localhost", do_handshake_on_connect=False)


class CloseNotifyRig(TlsRig):
    """Ends its output with a TLS alert, and leaves TCP open."""

    def half_close(self):
        with contextlib.suppress(ssl.SSLWantReadError):
            self.sock.unwrap()


class Peer(Recorder):
    aborts_on_data = False

    def received(self, data):
        super().received(data)
        if self.aborts_on_data:
            self.link.abort()


class SimulatedRig:
    def __init__(self, handler, _fixture):
        self.simulation, self.peer = Simulation(1), Peer()
        network = Network(self.simulation)
        self.near, self.far = (
            SimWorld(self.simulation, network, host, SimDisk(), 0) for host in ("10.0.0.1", "10.0.0.2")
        )
        self.output = self.peer.data
        self.open(handler)

    @property
    def has_ended(self):
        return bool(self.peer.ends)

    def open(self, handler):
        self.connect(handler, self.peer)

    def connect(self, server, client):
        listener = self.near.listen("*", 7000, lambda: server)
        self.far.connect(self.near.host, 7000, client)
        self.settle()
        listener.close()
        return client.link

    def until(self, condition):
        assert self.simulation.run_until(condition, 5000)

    def settle(self):
        self.simulation.run_for(20)

    def write(self, data):
        self.peer.link.write(data)

    def half_close(self):
        self.peer.link.end()

    def close(self):
        self.peer.link.close()

    def reset(self):
        self.peer.link.reset()


class TunnelEnd(Recorder):
    def received(self, data):
        self.tunnel.received(data)


class TunnelRig(SimulatedRig):
    def open(self, handler):
        client = self.connect(Recorder(), Recorder())
        self.tunnel_to(lambda *_: handler).open(client, self.peer, by_tls=False)

    def tunnel_to(self, accept):
        primary, relay = TunnelEnd(), TunnelEnd()
        self.connect(primary, relay)
        primary.tunnel, relay.tunnel = Tunnel(self.near, primary.link, accept), Tunnel(self.far, relay.link)
        return relay.tunnel

    def close(self):
        """A relay cannot tell its client's close from a half-close, until a write to that client fails."""
        self.half_close()
        self.peer.aborts_on_data = True

    def reset(self):
        self.peer.link.abort()


class LoopbackRig(TunnelRig):
    def tunnel_to(self, accept):
        return Loopback(self.near, accept).tunnel


RIGS = {
    "socket": SocketRig,
    "tls": TlsRig,
    "tls-close-notify": CloseNotifyRig,
    "tunnel": TunnelRig,
    "loopback": LoopbackRig,
    "simulated": SimulatedRig,
}


@pytest.fixture
def handler(request):
    return getattr(request, "param", Handler)()


@pytest.fixture(params=RIGS)
def peer(request, handler):
    rig = RIGS[request.param](handler, request.getfixturevalue)
    rig.until(lambda: handler.link is not None)
    rig.settle()
    assert not handler.link.is_closing()
    yield rig
    rig.close()
    handler.link.abort()
    rig.until(lambda: handler.ends)
    rig.settle()
    assert len(handler.ends) == 1


@pytest.mark.parametrize("end", ["half_close", "close"])
def test_the_end_of_input_follows_the_data_and_leaves_the_link_open(handler, peer, end):
    peer.write(b"one ")
    peer.write(b"two")
    getattr(peer, end)()
    peer.until(lambda: handler.input_at_end)
    peer.settle()
    assert (handler.input_at_end, handler.ends) == ([b"one two"], [])


def test_a_half_closed_peer_gets_all_output_up_to_the_close(handler, peer):
    peer.half_close()
    peer.until(lambda: handler.input_at_end)
    handler.link.write(b"first")
    peer.until(lambda: peer.output == b"first")
    handler.link.write(bytes(1 << 20))
    handler.link.close()
    handler.link.write(b"too late")
    peer.until(lambda: peer.has_ended and handler.ends)
    assert (peer.output, handler.ends) == (b"first" + bytes(1 << 20), [""])


@pytest.mark.parametrize("end", ["half_close", "close"])
def test_the_end_of_input_waits_while_reading_is_paused(handler, peer, end):
    handler.link.pause_reading()
    peer.write(b"request")
    getattr(peer, end)()
    peer.settle()
    handler.pauses_on_data = True
    handler.link.resume_reading()
    assert not handler.data, "The handler must not be entered from its own call."
    peer.until(lambda: handler.data)
    peer.settle()
    assert (handler.input_at_end, handler.ends) == ([], [])
    handler.link.resume_reading()
    peer.until(lambda: handler.input_at_end)
    assert (handler.input_at_end, handler.ends) == ([b"request"], [])


@pytest.mark.parametrize("end", ["close", "reset"])
@needs_pollrdhup
def test_is_closing_sees_an_end_that_has_not_been_read(handler, peer, end):
    handler.link.pause_reading()
    peer.write(b"request")
    getattr(peer, end)()
    peer.until(handler.link.is_closing)
    assert not handler.data


def test_is_closing_holds_after_the_end_has_been_read(handler, peer):
    peer.half_close()
    peer.until(lambda: handler.input_at_end)
    assert handler.link.is_closing()


@pytest.mark.parametrize("handler", [Recorder], indirect=True)
def test_a_handler_without_peer_closed_is_closed_at_the_end_of_input(handler, peer):
    peer.write(b"request")
    peer.half_close()
    peer.until(lambda: peer.has_ended and handler.ends)
    assert (handler.data, handler.ends) == (b"request", [""])


def test_writing_to_a_closed_peer_ends_the_link_with_an_error(handler, peer):
    peer.close()
    peer.until(lambda: handler.input_at_end)
    for _ in range(3):
        handler.link.write(b"reply")
        peer.settle()
    peer.until(lambda: handler.ends)
    assert handler.ends != [""]


def test_a_reset_ends_the_link_with_an_error_after_the_data(handler, peer):
    peer.write(b"request")
    peer.reset()
    peer.until(lambda: handler.ends)
    assert handler.data == b"request"
    assert handler.ends != [""]


@pytest.mark.parametrize("end", ["close", "abort"])
def test_ending_the_link_stops_its_input_and_reports_closed_later(handler, peer, end):
    peer.write(b"request")
    getattr(handler.link, end)()
    assert (handler.link.is_closing(), handler.ends) == (True, [])
    handler.link.resume_reading()
    peer.until(lambda: peer.has_ended and handler.ends)
    assert (handler.data, handler.input_at_end) == (b"", [])


@pytest.mark.parametrize("end", ["close", "half_close"])
def test_one_write_tells_a_closed_peer_from_a_half_closed_one(handler, peer, end):
    getattr(peer, end)()
    peer.until(lambda: handler.input_at_end)
    handler.link.write(b"reply")
    if end == "close":
        peer.until(handler.link.is_broken)
    else:
        peer.until(lambda: peer.output and handler.link.is_flushed())
        assert not handler.link.is_broken()
