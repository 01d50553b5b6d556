"""Tests how the poller batches reads and isolates failing connections."""

from __future__ import annotations

import errno
import os
import select
import socket
from contextlib import ExitStack

import pytest

from starling.cluster.node.os import poller
from starling.cluster.node.os.world import OsWorld
from starling.hot_path import IS_COMPILED
from tests.cluster.node.loops import Recorder, run_until


def connected(world: OsWorld, stack: ExitStack, ends: list[Recorder]) -> list[socket.socket]:
    """Opens one client socket for each server-side connection handler in `ends`, and returns the sockets."""
    port = world.listen("127.0.0.1", 0, iter(ends).__next__).port
    clients = [stack.enter_context(socket.create_connection(("127.0.0.1", port), 5)) for _ in ends]
    run_until(world, lambda: all(end.link for end in ends))
    return clients


def test_no_output_is_sent_before_the_batch_ends(world: OsWorld) -> None:
    class LargeEcho(Recorder):
        def received(self, data: bytes) -> None:
            super().received(data * 100_000)

    with ExitStack() as stack:
        (client,) = connected(world, stack, [LargeEcho(echo=True)])
        answered: list[list[socket.socket]] = []
        world.around_reads(lambda: None, lambda: answered.append(select.select([client], [], [], 0.05)[0]))
        client.sendall(b"x")
        run_until(world, lambda: bool(answered))
        assert answered[0] == []
        assert client.recv(1) == b"x"


def test_a_batch_with_much_output_ends_early_and_starves_nobody(world: OsWorld) -> None:
    served: list[Recorder] = []
    batches: list[int] = []

    class Flood(Recorder):
        def received(self, data: bytes) -> None:
            served.append(self)
            self.link.write(bytes(600_000))
            clients[ends.index(self)].sendall(data)  # It is ready again at once.

    ends = [Flood() for _ in range(3)]
    with ExitStack() as stack:
        clients = connected(world, stack, ends)
        world.around_reads(lambda: None, lambda: batches.append(len(served)))
        for client in clients:
            client.sendall(b"x")
        run_until(world, lambda: len(set(served)) == 3)
        assert batches[:3] == [1, 2, 3]


def test_a_failing_endpoint_closes_only_its_own_connection(world: OsWorld) -> None:
    class Failing(Recorder):
        def received(self, data: bytes) -> None:
            raise RuntimeError(data)

    reported = []
    world.on_error = lambda where, error: reported.append((where, type(error)))
    ends = [Failing(), Recorder(echo=True)]
    with ExitStack() as stack:
        clients = connected(world, stack, ends)
        for client in clients:
            client.sendall(b"x")
        run_until(world, lambda: bool(ends[0].ends and ends[1].data))
        assert [client.recv(1) for client in clients] == [b"", b"x"]
    assert reported == [("a connection", RuntimeError)]


def test_a_paused_link_with_unsent_bytes_closes_when_its_peer_disconnects(world: OsWorld) -> None:
    end = Recorder()
    with ExitStack() as stack:
        connected(world, stack, [end])
        assert end.link is not None
        end.link.pause_reading()
        end.link.write(bytes(30_000_000))
        assert end.link.unsent_bytes()
    run_until(world, lambda: bool(end.ends))
    assert end.link.unsent_bytes() == 0


def test_a_new_connection_uses_the_current_keepalive_setting(world: OsWorld) -> None:
    end = Recorder()
    port = world.listen("127.0.0.1", 0, lambda: end).port
    world.keepalive_s = 7
    with socket.create_connection(("127.0.0.1", port)):
        run_until(world, lambda: end.link is not None)
        descriptor = world._poller.links.index(end.link)
        with socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM) as accepted:
            idle = getattr(socket, "TCP_KEEPIDLE", None) or socket.TCP_KEEPALIVE
            assert accepted.getsockopt(socket.IPPROTO_TCP, idle) == 7


def test_no_reply_is_sent_if_the_after_callback_fails(world: OsWorld) -> None:
    reported = []
    world.on_error = lambda _where, error: reported.append(type(error))
    with ExitStack() as stack:
        (client,) = connected(world, stack, [Recorder(echo=True)])
        world.around_reads(lambda: None, lambda: 1 / 0)
        client.sendall(b"x")
        run_until(world, lambda: reported == [ZeroDivisionError])
        assert client.recv(1) == b""


def test_an_endpoint_that_fails_on_connecting_is_closed(world: OsWorld) -> None:
    class Failing(Recorder):
        def connected(self, link):
            raise MemoryError

    reported, ends = [], [Failing(), Failing()]
    world.on_error = lambda _where, error: reported.append(type(error))
    world.connect("127.0.0.1", world.listen("127.0.0.1", 0, lambda: ends[0]).port, ends[1])
    run_until(world, lambda: all(end.ends for end in ends))
    assert reported == [MemoryError] * 2


@pytest.mark.skipif(IS_COMPILED, reason="compiled calls cannot be replaced")
def test_a_write_is_retried_after_enobufs(world: OsWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse_once(*_args: object) -> int:
        monkeypatch.undo()
        raise OSError(errno.ENOBUFS, "No buffer space available")

    with ExitStack() as stack:
        (client,) = connected(world, stack, [Recorder(echo=True)])
        monkeypatch.setattr(poller, "send", refuse_once)
        client.sendall(b"x")
        run_until(world, lambda: bool(select.select([client], [], [], 0)[0]))
        assert client.recv(1) == b"x"


def test_a_large_write_is_sent_in_steps(world: OsWorld) -> None:
    end = Recorder()
    with ExitStack() as stack:
        connected(world, stack, [end])
        end.link.write(bytes(10 << 20))
        assert end.link.unsent_bytes() >= 9 << 20


def test_a_closed_link_ignores_the_next_owner_of_its_descriptor(world: OsWorld) -> None:
    end = Recorder()
    with ExitStack() as stack:
        connected(world, stack, [end])
        (other,) = connected(world, stack, [Recorder()])
        descriptor = end.link.socket_state().descriptor
        end.link.abort()
        stack.callback(os.close, os.dup2(other.fileno(), descriptor))
        end.link.abort()
        assert (end.link.is_broken(), end.link.idle_times()) == (True, None)
