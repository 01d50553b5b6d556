"""Tests the TLS connections of the tools."""

from __future__ import annotations

import socket
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from starling.tools.lib.client.access import access
from starling.tools.lib.client.connection import Client, UnreachableError
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.tls import tls_files
from tests.conftest import Start
from tests.support.waiting import until


def write_bare_certificates(folder: Path) -> tuple[Path, Path, Path]:
    """Writes a CA without a key usage extension, and a certificate without extensions and its key, as the
    usual `openssl req -x509` and `openssl x509 -req` commands do.
    """
    folder.mkdir()
    keys = {name: ec.generate_private_key(ec.SECP256R1()) for name in ("ca", "node")}
    now, day = datetime.now(UTC), timedelta(days=1)
    for name, key in keys.items():
        issuer, subject = (x509.Name.from_rfc4514_string(f"CN={each}") for each in ("ca", name))
        builder = x509.CertificateBuilder(
            issuer, subject, key.public_key(), x509.random_serial_number(), now - day, now + day
        )
        if name == "ca":
            builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        signed = builder.sign(keys["ca"], hashes.SHA256())
        (folder / f"{name}.crt").write_bytes(signed.public_bytes(serialization.Encoding.PEM))
    (folder / "node.key").write_bytes(
        keys["node"].private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
    )
    return folder / "ca.crt", folder / "node.crt", folder / "node.key"


@pytest.mark.e2e
def test_a_ca_without_key_usage_is_accepted_and_still_verified(start: Start, tmp_path: Path) -> None:
    ca, cert, key = write_bare_certificates(tmp_path / "ours")
    other_ca, _, _ = write_bare_certificates(tmp_path / "other")
    port = free_port()
    files = ("--tls-ca-cert-file", str(ca), "--tls-cert-file", str(cert), "--tls-key-file", str(key))
    start("--port", "0", "--tls-port", str(port), *files).wait_for("Ready to accept")
    client = Client(("127.0.0.1", port), access(tls=True, cacert=ca, cert=cert, key=key))
    assert client.call("PING") == b"PONG"
    client.close()
    with pytest.raises(UnreachableError, match="certificate verify failed"):
        Client(("127.0.0.1", port), access(tls=True, cacert=other_ca, cert=cert, key=key)).call("PING")


@pytest.mark.e2e
def test_a_reset_connection_fails_no_other(start: Start, tmp_path: Path) -> None:
    tls, port = tls_files(tmp_path), free_port()
    flags = [arg for name, value in tls.options(port).items() for arg in (f"--{name}", value)]
    start(*flags).wait_for("Ready to accept")
    address = "127.0.0.1", port
    healthy = Client(address, access(tls=True, cacert=tls.ca_file, cert=tls.certificate, key=tls.key))
    client_id = healthy.call("CLIENT", "ID")
    with tls.context().wrap_socket(socket.create_connection(address, 60)) as doomed:
        doomed.sendall(b"PING\r\n")
        assert doomed.recv(100) == b"+PONG\r\n"
        assert healthy.call("CLIENT", "KILL", "TYPE", "normal") == 1

        def has_failed():
            try:
                doomed.sendall(b"PING\r\n")
            except OSError:
                return True

        until("the reset", has_failed)
    assert healthy.pipeline([("BLPOP", "empty", "0.05"), ("CLIENT", "ID")]) == [None, client_id]
    healthy.close()
