from __future__ import annotations

import socket

import pytest

from starling.cluster.node.os import tls_listener
from starling.cluster.node.os.memory import HANDSHAKE_BYTES_MAX, HANDSHAKE_OWN_BYTES_MAX
from starling.cluster.node.os.world import OsWorld
from starling.tools.up.certificates import Identity
from tests.cluster.node.loops import Recorder, run_until
from tests.cluster.node.os.test_tls import options
from tests.support.certificates import Certificates


class Guests:
    """What a listener has accepted."""

    def __init__(self) -> None:
        self.all: list[Recorder] = []

    def accept(self) -> Recorder:
        self.all.append(Recorder(echo=True))
        return self.all[-1]

    def are_gone(self, count: int) -> bool:
        return sum(bool(each.ends) for each in self.all) == count


@pytest.fixture
def secured(world: OsWorld, certificates: Certificates) -> OsWorld:
    world.use_tls(options(certificates))
    return world


def test_bytes_go_both_ways_and_the_end_comes_once(secured: OsWorld) -> None:
    guests, client = Guests(), Recorder()
    listener = secured.listen("127.0.0.1", 0, guests.accept, tls="members")
    secured.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(secured, lambda: client.link is not None)
    assert client.link is not None
    client.link.write(b"x" * 300_000)
    run_until(secured, lambda: len(client.data) == 300_000)
    client.link.close()
    run_until(secured, lambda: bool(client.ends) and guests.are_gone(1))
    assert (client.ends, guests.all[0].ends) == ([""], [""])


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("strange", "SSL: certificate verify failed: "),
        ("expired", "SSL: certificate verify failed: certificate has expired"),
    ],
)
def test_a_certificate_that_is_no_good_lets_nobody_in(
    secured: OsWorld, certificates: Certificates, name: str, reason: str
) -> None:
    guests, client = Guests(), Recorder()
    listener = secured.listen("127.0.0.1", 0, guests.accept, tls="members")
    identity: Identity = getattr(certificates, name)
    shown = {"tls_client_cert_file": str(identity.certificate), "tls_client_key_file": str(identity.key)}
    secured.use_tls(options(certificates, **shown))
    secured.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(secured, lambda: guests.are_gone(1) and bool(client.ends))
    assert guests.all[0].link is None
    assert guests.all[0].ends[0].startswith(reason)


def test_nor_does_one_let_us_go_on(secured: OsWorld, certificates: Certificates) -> None:
    guests, client = Guests(), Recorder()
    strange = certificates.tls_failed
    secured.use_tls(
        options(certificates, tls_cert_file=str(strange.certificate), tls_key_file=str(strange.key))
    )
    listener = secured.listen("127.0.0.1", 0, guests.accept, tls="clients")
    secured.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(secured, lambda: bool(client.ends))
    assert client.link is None
    assert client.ends[0].startswith("SSL: certificate verify failed: ")


def test_new_certificates_are_for_new_connections(secured: OsWorld, certificates: Certificates) -> None:
    guests = Guests()
    listener = secured.listen("127.0.0.1", 0, guests.accept, tls="clients")
    first, second = Recorder(), Recorder()
    secured.connect("127.0.0.1", listener.port, first, by_tls=True)
    run_until(secured, lambda: first.link is not None)
    strange = certificates.tls_failed
    secured.use_tls(
        options(
            certificates,
            tls_cert_file=str(strange.certificate),
            tls_key_file=str(strange.key),
            tls_ca_cert_file=str(certificates.untrusted_ca_file),
        )
    )
    secured.connect("127.0.0.1", listener.port, second, by_tls=True)
    run_until(secured, lambda: second.link is not None)
    assert first.link is not None
    first.link.write(b"still here")
    run_until(secured, lambda: first.data == b"still here")


def test_who_does_not_speak_tls_is_told_apart(secured: OsWorld) -> None:
    guests, client = Guests(), Recorder()
    listener = secured.listen("127.0.0.1", 0, guests.accept, tls="clients")
    secured.connect("127.0.0.1", listener.port, client)
    run_until(secured, lambda: client.link is not None)
    assert client.link is not None
    client.link.write(b"PING\r\n")
    run_until(secured, lambda: guests.are_gone(1))
    host, port = client.link.local_address
    assert guests.all[0].ends == [f"SSL: wrong version number (addr={host}:{port})"]


def test_those_who_stall_give_way(secured: OsWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tls_listener, "HANDSHAKES_MAX", 20)
    guests, client = Guests(), Recorder()
    listener = secured.listen("127.0.0.1", 0, guests.accept, tls="clients")
    silent = [socket.create_connection(("127.0.0.1", listener.port)) for _ in range(100)]
    run_until(secured, lambda: guests.are_gone(80))
    secured.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(secured, lambda: client.link is not None)
    assert guests.are_gone(81)
    for each in silent:
        each.close()


def test_a_handshake_ends_in_time(secured: OsWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tls_listener, "HANDSHAKE_S", 0.05)
    guests = Guests()
    listener = secured.listen("127.0.0.1", 0, guests.accept, tls="clients")
    with socket.create_connection(("127.0.0.1", listener.port)):
        run_until(secured, lambda: guests.are_gone(1))
    assert "taking longer" in guests.all[0].ends[0]


def test_what_handshakes_hold_is_told_apart_until_they_end(secured: OsWorld) -> None:
    listener = secured.listen("127.0.0.1", 0, Recorder, tls="clients")
    before, client = secured.allocated(force=True), Recorder()
    silent = [socket.create_connection(("127.0.0.1", listener.port)) for _ in range(40)]
    secured.connect("127.0.0.1", listener.port, client, by_tls=True)
    run_until(secured, lambda: client.link is not None)
    held_bytes = len(silent) * (HANDSHAKE_BYTES_MAX if before.has_libraries else HANDSHAKE_OWN_BYTES_MAX)
    run_until(secured, lambda: secured.allocated(force=True).handshake_bytes_max == held_bytes)
    assert secured.allocated().large_bytes - before.large_bytes < len(silent) * (100 << 10)
    for each in silent:
        each.close()
    run_until(secured, lambda: not secured.allocated(force=True).handshake_bytes_max)
