from __future__ import annotations

import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest

from starling.cluster.node.os import tls_link
from starling.cluster.node.os.world import OsWorld
from starling.cluster.node.world import Link
from starling.tools.lib.client.tls import tls_context
from tests.cluster.node.loops import Recorder, run_until
from tests.cluster.node.os.tls_options import options
from tests.support.certificates import Certificates

LARGE = b"0123456789abcdef" * (1 << 20)


@pytest.fixture
def pair(world: OsWorld, certificates: Certificates) -> tuple[Recorder, Recorder]:
    """Establishes a TLS connection over loopback, and returns the objects that record what its server side
    and its client side receive.
    """
    world.use_tls(options(certificates))
    server, client = Recorder(), Recorder()
    listener = world.listen("127.0.0.1", 0, lambda: server, tls="clients")
    world.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(world, lambda: server.link is not None and client.link is not None)
    return server, client


def link_of(end: Recorder) -> Link:
    assert end.link is not None
    return end.link


def test_data_that_the_peer_does_not_read_counts_as_unsent(
    world: OsWorld, pair: tuple[Recorder, Recorder]
) -> None:
    server, client = pair
    link_of(client).pause_reading()
    link_of(server).write(LARGE)
    link_of(server).write(b"the end")
    assert link_of(server).unsent_bytes() > len(LARGE) // 2
    link_of(client).resume_reading()
    run_until(world, lambda: len(client.data) == len(LARGE) + 7)
    assert client.data == LARGE + b"the end"
    assert link_of(server).unsent_bytes() == 0


def test_close_waits_until_the_peer_has_read_everything(
    world: OsWorld, pair: tuple[Recorder, Recorder]
) -> None:
    server, client = pair
    link_of(client).pause_reading()
    link_of(server).write(LARGE)
    link_of(server).close()
    link_of(server).write(b"too late")
    world.loop.call_later(2 * tls_link.SHUTDOWN_S, link_of(client).resume_reading)
    run_until(world, lambda: bool(client.ends) and bool(server.ends))
    assert client.data == LARGE


def test_unsent_data_is_discarded_when_the_peer_disconnects(
    world: OsWorld, pair: tuple[Recorder, Recorder]
) -> None:
    server, client = pair
    link_of(client).pause_reading()
    link_of(server).write(LARGE)
    link = link_of(server)
    link_of(client).abort()
    run_until(world, lambda: bool(server.ends))
    assert link.unsent_bytes() == 0


@pytest.mark.parametrize(
    ("name", "alert"),
    [("", "CERTIFICATE_REQUIRED"), ("expired", "CERTIFICATE_EXPIRED"), ("untrusted", "UNKNOWN_CA")],
)
def test_a_client_with_a_bad_certificate_receives_the_tls_alert(
    world: OsWorld, certificates: Certificates, name: str, alert: str
) -> None:
    world.use_tls(options(certificates))
    listener = world.listen("127.0.0.1", 0, Recorder, tls="clients")
    identity = getattr(certificates, name, None)
    context = tls_context(
        certificates.ca_file, *((identity.certificate, identity.key) if identity else (None, None))
    )

    def ping() -> str:
        with socket.create_connection(("127.0.0.1", listener.port), timeout=10) as plain:
            try:
                with context.wrap_socket(plain, server_hostname="localhost") as encrypted:
                    encrypted.sendall(b"PING\r\n")
                    encrypted.sendall(b"PING\r\n")
                    return encrypted.recv(100).decode()
            except ssl.SSLError as error:
                return str(error.reason)

    with ThreadPoolExecutor(1) as threads:
        answer = threads.submit(ping)
        run_until(world, answer.done)
    assert answer.result().endswith(alert)


def test_small_and_large_writes_keep_their_order(world: OsWorld, pair: tuple[Recorder, Recorder]) -> None:
    server, client = pair
    rng = Random(1)
    pieces = [rng.randbytes(rng.choice((1, 100, 5000, 70_000))) for _ in range(1000)]
    for piece in pieces:
        link_of(server).write(piece)
    link_of(server).close()
    run_until(world, lambda: bool(client.ends))
    assert client.data == b"".join(pieces)


def test_a_close_that_follows_data_is_deferred_while_reading_is_paused(
    world: OsWorld, pair: tuple[Recorder, Recorder]
) -> None:
    server, client = pair
    server.pauses_on_data = True
    link_of(client).write(b"a long pipeline")
    link_of(client).close()
    run_until(world, lambda: bool(client.ends))
    assert not server.ends
    link_of(server).resume_reading()
    run_until(world, lambda: bool(server.ends))


def test_a_connection_keeps_little_memory_after_a_large_transfer(
    world: OsWorld, certificates: Certificates
) -> None:
    if not world.allocated().includes_native_libraries:
        pytest.skip("this build does not count OpenSSL's memory")
    world.use_tls(options(certificates))
    ends = [Recorder() for _ in range(40)]
    listener = world.listen("127.0.0.1", 0, iter(ends[:20]).__next__, tls="clients")
    for client in ends[20:]:
        world.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(world, lambda: all(end.link for end in ends))
    before = world.allocated(force=True).large_bytes
    for end in ends:
        link_of(end).write(LARGE[:300_000])
    run_until(world, lambda: all(len(end.data) == 300_000 for end in ends))
    for end in ends:
        end.data = bytearray()
    assert world.allocated(force=True).large_bytes - before < len(ends) * 80_000
