from __future__ import annotations

import select
import selectors
import socket
from contextlib import ExitStack

import pytest

from starling.cluster.node.os import tls_listener
from starling.cluster.node.os.memory import HANDSHAKE_BYTES_MAX, HANDSHAKE_OWN_BYTES_MAX
from starling.cluster.node.os.world import OsWorld
from starling.tools.lib.local.certificates import Identity
from tests.cluster.node.loops import Recorder, run_until
from tests.cluster.node.os.tls_options import options
from tests.support.certificates import Certificates

PARTIAL_HELLO = b"\x16\x03"


class Accepted:
    """Records the connections that a listener has accepted."""

    def __init__(self) -> None:
        self.all: list[Recorder] = []

    def accept(self) -> Recorder:
        self.all.append(Recorder(echo=True))
        return self.all[-1]

    def have_closed(self, count: int) -> bool:
        return sum(bool(each.ends) for each in self.all) == count


@pytest.fixture
def tls_world(world: OsWorld, certificates: Certificates) -> OsWorld:
    world.use_tls(options(certificates))
    return world


def test_data_flows_both_ways_and_close_is_reported_once(tls_world: OsWorld) -> None:
    accepted, client = Accepted(), Recorder()
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="members")
    tls_world.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(tls_world, lambda: client.link is not None)
    assert client.link is not None
    client.link.write(b"x" * 300_000)
    run_until(tls_world, lambda: len(client.data) == 300_000)
    client.link.close()
    run_until(tls_world, lambda: bool(client.ends) and accepted.have_closed(1))
    assert (client.ends, accepted.all[0].ends) == ([""], [""])


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("untrusted", "SSL: certificate verify failed: "),
        ("expired", "SSL: certificate verify failed: certificate has expired"),
    ],
)
def test_a_peer_with_a_bad_certificate_is_rejected(
    tls_world: OsWorld, certificates: Certificates, name: str, reason: str
) -> None:
    accepted, client = Accepted(), Recorder()
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="members")
    identity: Identity = getattr(certificates, name)
    presented = {"tls_client_cert_file": str(identity.certificate), "tls_client_key_file": str(identity.key)}
    tls_world.use_tls(options(certificates, **presented))
    tls_world.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(tls_world, lambda: accepted.have_closed(1) and bool(client.ends))
    assert accepted.all[0].link is None
    assert accepted.all[0].ends[0].startswith(reason)


def test_a_server_with_an_untrusted_certificate_is_rejected(
    tls_world: OsWorld, certificates: Certificates
) -> None:
    accepted, client = Accepted(), Recorder()
    untrusted = certificates.untrusted
    tls_world.use_tls(
        options(certificates, tls_cert_file=str(untrusted.certificate), tls_key_file=str(untrusted.key))
    )
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="clients")
    tls_world.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(tls_world, lambda: bool(client.ends))
    assert client.link is None
    assert client.ends[0].startswith("SSL: certificate verify failed: ")


def test_new_certificates_apply_only_to_new_connections(
    tls_world: OsWorld, certificates: Certificates
) -> None:
    accepted = Accepted()
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="clients")
    first, second = Recorder(), Recorder()
    tls_world.connect("127.0.0.1", listener.port, first, by_tls=True)
    run_until(tls_world, lambda: first.link is not None)
    untrusted = certificates.untrusted
    tls_world.use_tls(
        options(
            certificates,
            tls_cert_file=str(untrusted.certificate),
            tls_key_file=str(untrusted.key),
            tls_ca_cert_file=str(certificates.untrusted_ca_file),
        )
    )
    tls_world.connect("127.0.0.1", listener.port, second, by_tls=True)
    run_until(tls_world, lambda: second.link is not None)
    assert first.link is not None
    first.link.write(b"still here")
    run_until(tls_world, lambda: first.data == b"still here")


def test_a_plaintext_client_is_reported_with_its_address(tls_world: OsWorld) -> None:
    accepted, client = Accepted(), Recorder()
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="clients")
    tls_world.connect("127.0.0.1", listener.port, client)
    run_until(tls_world, lambda: client.link is not None)
    assert client.link is not None
    client.link.write(b"PING\r\n")
    run_until(tls_world, lambda: accepted.have_closed(1))
    host, port = client.link.local_address
    assert accepted.all[0].ends == [f"SSL: wrong version number (addr={host}:{port})"]


def stalled(stack: ExitStack, port: int, count: int, sent: bytes) -> list[socket.socket]:
    opened = [stack.enter_context(socket.create_connection(("127.0.0.1", port))) for _ in range(count)]
    for each in opened:
        each.sendall(sent)
    return opened


def test_more_clients_than_the_limit_all_get_in(tls_world: OsWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tls_listener, "HANDSHAKES_MAX", 4)
    accepted, clients, pending = Accepted(), [Recorder() for _ in range(30)], []

    def accept() -> Recorder:
        pending.append(len(listener.handshakes) + 1)
        return accepted.accept()

    listener = tls_world.listen("127.0.0.1", 0, accept, tls="clients")
    for client in clients:
        tls_world.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(tls_world, lambda: sum(each.link is not None for each in accepted.all) == len(clients))
    assert max(pending) <= 4


@pytest.mark.slow
@pytest.mark.parametrize("sent", [b"", PARTIAL_HELLO], ids=["silent", "stalled"])
def test_a_client_passes_connections_that_make_no_progress(tls_world: OsWorld, sent: bytes) -> None:
    accepted, client = Accepted(), Recorder()
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="clients")
    with ExitStack() as stack:
        stalled(stack, listener.port, 400, sent)
        tls_world.connect("127.0.0.1", listener.port, client, by_tls=True)
        run_until(tls_world, lambda: client.link is not None)
        assert listener.waiting_count
        assert accepted.have_closed(0)


def test_stalled_handshakes_do_not_delay_another_host(tls_world, monkeypatch):
    for name, value in {"HANDSHAKES_MAX": 64, "HANDSHAKE_S": 1e6, "STALLED_S": 1e6}.items():
        monkeypatch.setattr(tls_listener, name, value)
    listener, clients = tls_world.listen("127.0.0.1", 0, Recorder, tls="clients"), [Recorder(), Recorder()]
    with ExitStack() as stack:
        for _ in range(70):
            link = socket.create_connection(("127.0.0.1", listener.port), source_address=("127.0.0.2", 0))
            stack.enter_context(link).sendall(PARTIAL_HELLO)
        run_until(tls_world, lambda: len(listener.handshakes) > 32)
        for client in clients:
            tls_world.connect("127.0.0.1", listener.port, client, by_tls=True)
        run_until(tls_world, lambda: all(client.link for client in clients))
        assert listener.waiting_count


@pytest.mark.skipif(not hasattr(select, "POLLRDHUP"), reason="needs POLLRDHUP")
def test_clients_that_gave_up_while_they_waited_get_no_handshake(tls_world, monkeypatch):
    for name, value in {
        "HANDSHAKES_MAX": 4,
        "HANDSHAKE_S": 1e6,
        "STALLED_S": 0,
        "_FEW_HANDSHAKES": 0,
    }.items():
        monkeypatch.setattr(tls_listener, name, value)
    accepted = Accepted()
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="clients")
    with ExitStack() as stack:
        stalled(stack, listener.port, 20, PARTIAL_HELLO)
        run_until(tls_world, lambda: (len(listener.handshakes), len(listener.queued)) == (3, 17))
    run_until(tls_world, lambda: not listener.queued)
    assert len(accepted.all) == 3


def test_handshakes_are_aborted_for_others_once_many_have_timed_out(
    tls_world: OsWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in {"HANDSHAKES_MAX": 4, "HANDSHAKE_S": 0.2, "STALLED_S": 0}.items():
        monkeypatch.setattr(tls_listener, name, value)
    accepted = Accepted()
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="clients")
    with ExitStack() as stack:
        stalled(stack, listener.port, 40, PARTIAL_HELLO)
        run_until(tls_world, lambda: len(accepted.all) == 40)
        timed_out = ["taking longer" in each.ends[0] for each in accepted.all if each.ends]
    assert set(timed_out) == {True, False}


@pytest.mark.parametrize(("limit", "value"), [("SILENT_S", 0.05), ("WAITING_MAX", 2)])
def test_silent_connections_are_limited(
    tls_world: OsWorld, monkeypatch: pytest.MonkeyPatch, limit: str, value: float
) -> None:
    monkeypatch.setattr(tls_listener, limit, value)
    listener = tls_world.listen("127.0.0.1", 0, Recorder, tls="clients")
    with ExitStack() as stack, selectors.DefaultSelector() as selector:
        oldest, *_ = stalled(stack, listener.port, 3, b"")
        selector.register(oldest, selectors.EVENT_READ)
        run_until(tls_world, lambda: bool(selector.select(0)))
        assert oldest.recv(1) == b""


def test_a_stalled_handshake_times_out(tls_world: OsWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tls_listener, "HANDSHAKE_S", 0.05)
    accepted = Accepted()
    listener = tls_world.listen("127.0.0.1", 0, accepted.accept, tls="clients")
    with socket.create_connection(("127.0.0.1", listener.port)) as connection:
        connection.sendall(PARTIAL_HELLO)
        run_until(tls_world, lambda: accepted.have_closed(1))
    assert "taking longer" in accepted.all[0].ends[0]


def test_memory_of_pending_handshakes_is_reported_separately(tls_world: OsWorld) -> None:
    listener = tls_world.listen("127.0.0.1", 0, Recorder, tls="clients")
    before, client = tls_world.allocated(force=True), Recorder()
    silent = [socket.create_connection(("127.0.0.1", listener.port)) for _ in range(40)]
    for each in silent:
        each.sendall(PARTIAL_HELLO)
    tls_world.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(tls_world, lambda: client.link is not None)
    held_bytes = len(silent) * (
        HANDSHAKE_BYTES_MAX if before.includes_native_libraries else HANDSHAKE_OWN_BYTES_MAX
    )
    run_until(tls_world, lambda: tls_world.allocated(force=True).handshake_bytes_max == held_bytes)
    assert tls_world.allocated().large_bytes - before.large_bytes < len(silent) * (100 << 10)
    for each in silent:
        each.close()
    run_until(tls_world, lambda: not tls_world.allocated(force=True).handshake_bytes_max)
