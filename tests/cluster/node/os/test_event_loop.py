"""Tests that serving connections during the event loop's wait keeps none of its own work waiting."""

import os
import signal
import socket
from types import SimpleNamespace

import pytest

from starling.cluster.node.os.poller import SocketLink
from starling.cluster.node.os.transmit import READ_BYTES


@pytest.fixture
def connect(world):
    peers = []

    def connect(received=lambda _: None):
        own, peer = socket.socketpair()
        own.setblocking(False)
        peers.append(peer)
        endpoint = SimpleNamespace(received=received, closed=lambda _: None)
        return SocketLink(world.loop.poller, own.detach(), "", endpoint), peer

    yield connect
    for peer in peers:
        peer.close()


SCHEDULERS = {
    "soon": lambda world, call: world.call_soon(call),
    "now": lambda world, call: world.call_at(world.now_ms(), call),
    "later": lambda world, call: world.call_at(world.now_ms() + 5, call),
    "thread": lambda world, call: world.in_background(lambda: None, lambda _: call()),
}


@pytest.mark.parametrize("is_flooded", [False, True])
@pytest.mark.parametrize("kind", SCHEDULERS)
def test_what_a_handler_schedules_runs(world, connect, kind, is_flooded):
    done = world.loop.create_future()
    _, peer = connect(lambda _: SCHEDULERS[kind](world, lambda: done.set_result(kind)))
    peer.send(b"x")
    if is_flooded:
        _, flood = connect(lambda data: flood.send(data))
        flood.send(b"x")
    assert world.loop.run_until_complete(done) == kind


def test_a_signal_during_a_batch_is_handled(world, connect):
    done, before = world.loop.create_future(), signal.getsignal(signal.SIGUSR2)
    world.on_signal(signal.SIGUSR2, lambda: done.set_result("handled"))
    try:
        connect(lambda _: os.kill(os.getpid(), signal.SIGUSR2))[1].send(b"x")
        assert world.loop.run_until_complete(done) == "handled"
    finally:
        signal.signal(signal.SIGUSR2, before)


def test_a_large_reply_does_not_overtake_the_replication_stream(connect):
    (stream, replica), (replies, client) = connect(), connect()
    stream.write(b"write")
    replies.write(bytes(2 * READ_BYTES))
    assert client.recv(1, socket.MSG_DONTWAIT) == b"\0"
    assert replica.recv(5, socket.MSG_DONTWAIT) == b"write"


def test_a_request_that_arrives_during_a_batch_of_writes_shares_its_flush(world, connect):
    done, served = world.loop.create_future(), []
    _, second = connect(served.append)

    def write(data):
        served.append(data)
        second.send(b"second")
        world.call_soon(lambda: done.set_result(served.copy()))

    connect(write)[1].send(b"first")
    assert world.loop.run_until_complete(done) == [b"first", b"second"]
