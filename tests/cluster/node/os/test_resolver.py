"""Tests name lookups with a mock of getaddrinfo()."""

import socket
import threading

import pytest

from starling.cluster.node.os import resolver
from tests.cluster.node.loops import Recorder, run_until

HOST = "127.0.0.1"


class MockDns:
    """Resolves every name to `host`. Lookups of the names in `hanging` wait for `released`."""

    def __init__(self):
        self.host, self.error = HOST, None
        self.asked, self.hanging = [], set()
        self.released = threading.Event()

    def __call__(self, name, *_, **__):
        self.asked.append(name)
        if name in self.hanging:
            self.released.wait()
        if self.error is not None:
            raise socket.gaierror(self.error, "No address")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (self.host, 0))]


@pytest.fixture
def dns(monkeypatch):
    monkeypatch.setattr(socket, "getaddrinfo", mock := MockDns())
    yield mock
    mock.released.set()


def connect(world, host, **options):
    """Returns why a connection to a new local listener fails, or ""."""
    client = Recorder()
    world.connect(host, world.listen(HOST, 0, Recorder).port, client, **options)
    run_until(world, lambda: client.link or client.ends)
    return "".join(client.ends)


def test_hanging_names_delay_neither_other_names_nor_addresses(world, dns):
    dns.hanging, found = {f"{number}.test" for number in range(20)}, []
    for name in [*dns.hanging] * 3:
        world.resolve(name, found.append)
    assert connect(world, HOST) == connect(world, "other.test") == ""
    assert connect(world, "0.test", timeout_ms=10) == "Connection timed out"
    dns.released.set()
    run_until(world, lambda: found == [(HOST,)] * 60)
    assert sorted(dns.asked) == sorted([*dns.hanging, "other.test"])


def test_pending_lookups_are_bounded(world, dns, monkeypatch):
    monkeypatch.setattr(resolver, "LOOKUPS_MAX", 2)
    dns.hanging, found = {"a.test", "b.test"}, []
    for name in ["a.test"] * (resolver.WAITERS_MAX + 1) + ["b.test", "c.test"]:
        world.resolve(name, found.append)
    assert connect(world, "c.test") == "Too many pending name lookups"
    assert connect(world, "c" * 1000) == "Host name too long"
    assert connect(world, HOST) == ""
    assert found == [(), ()]


def test_the_previous_address_is_used_only_while_dns_does_not_answer(world, dns, monkeypatch):
    monkeypatch.setattr(resolver, "PATIENCE_S", 60)
    for dns.error, failure in [
        (None, ""),
        (socket.EAI_AGAIN, ""),
        (socket.EAI_NONAME, "No address"),
        (None, ""),
    ]:
        assert connect(world, "a.test") == failure
    monkeypatch.setattr(resolver, "PATIENCE_S", 0.01)
    dns.hanging = {"a.test"}
    assert connect(world, "a.test") == ""


def test_datagrams_to_a_name_do_not_block(world, dns, monkeypatch):
    monkeypatch.setattr(resolver, "REFRESH_S", 0)
    received = []
    port = world.datagram(HOST, 0, lambda data, *_: received.append(data))
    port.send(b"1", "a.test", port.port)
    run_until(world, lambda: received)
    dns.hanging = {"a.test"}
    port.send(b"2", "a.test", port.port)
    run_until(world, lambda: received == [b"1", b"2"] and len(dns.asked) == 2)
    assert world.address_towards("a.test") == HOST
    port.close()


def test_hanging_file_work_delays_no_connection(world, dns):
    ended = []
    for _ in range(20):
        world.in_background(dns.released.wait, ended.append)
    assert connect(world, "a.test") == ""
    dns.released.set()
    run_until(world, lambda: len(ended) == 20)
