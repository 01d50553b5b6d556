"""Tests for a tunnel's framing and flow control, on links that the test drives by hand."""

import random
import struct
from unittest.mock import Mock

import pytest

from starling.cluster.node.clients.stalls import Stalls
from starling.cluster.node.standalone.client import StandaloneClient
from starling.cluster.node.standalone.tunnel import WINDOW_BYTES, Tunnel


class World:
    def __init__(self):
        self.timers, self.errors = [], []

    def now_ms(self):
        return 0

    unix_ms = now_ms

    def call_at(self, _when_ms, callback):
        self.timers.append(callback)

    def call_soon(self, callback):
        self.timers.append(callback)

    def report_error(self, _where, error):
        self.errors.append(error)


class Wire:
    peer_address, local_address = ("::1", 50000), ("10.0.0.2", 6379)

    def __init__(self):
        self.data, self.is_aborted = bytearray(), False

    def write(self, data):
        self.data += data

    def unsent_bytes(self):
        return len(self.data)

    def abort(self):
        self.is_aborted = True


class Handler:
    def __init__(self):
        self.data, self.events = bytearray(), []

    def connected(self, link):
        self.link = link

    def received(self, data):
        if data == b"raise":
            raise ValueError
        self.data += data

    def peer_closed(self):
        self.events.append("end")

    def closed(self, reason):
        self.events.append(reason or "closed")


class Pair:
    def __init__(self):
        self.world, self.random, self.served = World(), random.Random(1), []
        self.relay, self.primary = Tunnel(self.world, Wire()), Tunnel(self.world, Wire(), self._accept)

    def _accept(self, _by_tls, _path):
        self.served.append(Handler())
        return self.served[-1]

    def open(self):
        client = Handler()
        self.relay.open(Wire(), client, by_tls=False)
        self.settle()
        return client, self.served[-1]

    def settle(self):
        """Delivers everything, cut at random positions."""
        while self.relay.link.data or self.primary.link.data or self.world.timers:
            for source, target in ((self.relay, self.primary), (self.primary, self.relay)):
                size = self.random.choice((1, 5, 9, 1000, 65536))
                data, source.link.data = bytes(source.link.data[:size]), source.link.data[size:]
                target.received(data)
            timers, self.world.timers = self.world.timers, []
            for timer in timers:
                timer()


def test_a_paused_stream_takes_one_window_and_delays_no_other():
    pair, value = Pair(), random.Random(2).randbytes(4 * WINDOW_BYTES)
    (slow, to_slow), (fast, to_fast) = pair.open(), pair.open()
    assert (to_slow.link.peer_address, to_slow.link.local_address) == (Wire.peer_address, Wire.local_address)
    slow.link.pause_reading()
    for handler in (to_slow, to_fast):
        handler.link.write(value)
        handler.link.close()
    pair.settle()
    assert (fast.data, fast.events) == (value, ["closed"])
    assert (slow.data, to_slow.link.unsent_bytes()) == (b"", 3 * WINDOW_BYTES)
    slow.link.resume_reading()
    pair.settle()
    assert (slow.data, slow.events, to_slow.events) == (value, ["closed"], ["closed"])
    assert pair.relay.streams == pair.primary.streams == {}


def test_a_paused_stream_ends_when_the_other_end_closes_it():
    pair = Pair()
    client, served = pair.open()
    client.link.pause_reading()
    served.link.write(b"last reply")
    served.link.close()
    pair.settle()
    assert (client.data, client.events, pair.relay.streams) == (b"last reply", ["closed"], {})


def test_output_stays_in_the_streams_while_the_tunnel_is_backed_up():
    pair = Pair()
    streams = [pair.open() for _ in range(12)]
    for _, served in streams:
        served.link.write(bytes(WINDOW_BYTES))
    assert len(pair.primary.link.data) < 5 * WINDOW_BYTES
    pair.settle()
    assert {len(client.data) for client, _ in streams} == {WINDOW_BYTES}


def test_a_half_close_follows_the_data_and_leaves_the_other_direction_open():
    pair = Pair()
    client, served = pair.open()
    served.link.pause_reading()
    client.link.write(bytes(2 * WINDOW_BYTES))
    client.link.end()
    pair.settle()
    assert served.events == []
    served.link.resume_reading()
    pair.settle()
    assert (len(served.data), served.events) == (2 * WINDOW_BYTES, ["end"])
    served.link.write(b"reply")
    pair.settle()
    assert (client.data, client.events) == (b"reply", [])


def test_an_exception_in_a_handler_ends_only_its_stream():
    pair = Pair()
    (first, _), (second, served) = pair.open(), pair.open()
    first.link.write(b"raise")
    second.link.write(b"request")
    pair.settle()
    assert (first.events, served.data, len(pair.world.errors)) == (
        ["aborted by the other end"],
        b"request",
        1,
    )


@pytest.mark.parametrize(
    ("kind", "length", "payload"), [(2, 1 << 30, b""), (1, 3, b"x y"), (1, 9, b"a b c d e")]
)
def test_a_malformed_frame_closes_the_tunnel(kind, length, payload):
    pair = Pair()
    _, served = pair.open()
    pair.primary.received(struct.pack(">IBI", 99, kind, length) + payload)
    pair.settle()
    assert (pair.primary.link.is_aborted, served.events) == (True, ["the tunnel was closed"])


@pytest.mark.parametrize(("ending", "is_closed"), [("abort", True), ("close", False)])
def test_only_an_aborted_client_is_closed_while_the_kernel_has_its_replies(ending, is_closed):
    pair, link = Pair(), Wire()
    link.is_flushed, link.close, link.resume_reading = lambda: False, Mock(), Mock()
    client = StandaloneClient(Mock(world=World(), stalls=Stalls(World())), by_tls=False)
    client.connected(link)
    client.offer(pair.relay)
    pair.settle()
    getattr(pair.served[0].link, ending)()
    pair.settle()
    assert link.close.called == is_closed
