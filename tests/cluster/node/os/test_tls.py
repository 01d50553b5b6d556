from __future__ import annotations

import re
import ssl
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from starling.cluster.node.os.tls import load_contexts
from starling.cluster.node.world import TlsError
from starling.cluster.spec.options import ServerOptions
from tests.cluster.node.os.tls_options import options
from tests.support.certificates import PASSWORD, Certificates
from tests.support.oracle import SERVER


def test_tls_auth_clients_affects_only_the_client_context(certificates: Certificates) -> None:
    for answer, mode in (("yes", "CERT_REQUIRED"), ("optional", "CERT_OPTIONAL"), ("no", "CERT_NONE")):
        contexts = load_contexts(options(certificates, tls_auth_clients=answer))
        assert contexts.clients.verify_mode.name == mode
        assert contexts.members.verify_mode.name == "CERT_REQUIRED"
        assert contexts.outgoing.verify_mode.name == "CERT_REQUIRED"


@pytest.mark.parametrize("caching", ["yes", "no"])
def test_one_ticket_resumes_many_sessions_unless_caching_is_off(certificates: Certificates, caching) -> None:
    contexts = load_contexts(options(certificates, tls_session_caching=caching))

    def connect(session):
        to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
        client = contexts.outgoing.wrap_bio(to_client, to_server, session=session)
        server = contexts.clients.wrap_bio(to_server, to_client, server_side=True)
        for end in (client, server, client, server, client):
            with suppress(ssl.SSLWantReadError):
                end.read()  # Advances the handshake, and finally takes the ticket.
        assert server.version() == "TLSv1.3"
        return client

    first = connect(None)
    resumed = [connect(first.session).session_reused for _ in range(3)]
    assert resumed == [caching == "yes"] * 3


def test_an_encrypted_key_needs_its_password(certificates: Certificates) -> None:
    locked = {
        "tls_cert_file": str(certificates.encrypted.certificate),
        "tls_key_file": str(certificates.encrypted.key),
    }
    load_contexts(options(certificates, **locked, tls_key_file_pass=PASSWORD))
    for wrong in ("", "open barley"):
        with pytest.raises(TlsError, match=r"Failed to load private key: .*encrypted.key .* wrong password"):
            load_contexts(options(certificates, **locked, tls_key_file_pass=wrong))


def test_the_client_certificate_is_used_only_together_with_its_key(certificates: Certificates) -> None:
    load_contexts(options(certificates, tls_client_cert_file="not used without a key"))
    with pytest.raises(TlsError, match="Failed to load certificate: nowhere"):
        load_contexts(options(certificates, tls_client_cert_file="nowhere", tls_client_key_file="nowhere"))


INVALID_SETTINGS = [
    {"tls-cert-file": ""},
    {"tls-key-file": ""},
    {"tls-ca-cert-file": ""},
    {"tls-ca-cert-file": "", "tls-auth-clients": "no", "tls-replication": "yes"},
    {"tls-cert-file": "nowhere.crt"},
    {"tls-key-file": "nowhere.key"},
    {"tls-key-file": "UNTRUSTED"},
    {"tls-ca-cert-file": "nowhere.crt"},
    {"tls-protocols": "TLSv9"},
    {"tls-protocols": "TLSv1.2  TLSv1.3"},
    {"tls-ciphers": "none such"},
    {"tls-ciphersuites": "none such"},
    {"tls-dh-params-file": "nowhere"},
]


@pytest.mark.parity
@pytest.mark.usefixtures("oracle")
@pytest.mark.parametrize("invalid", INVALID_SETTINGS, ids=lambda invalid: " ".join(invalid))
def test_configuration_errors_match_redis(
    certificates: Certificates, tmp_path: Path, invalid: dict[str, str]
) -> None:
    """Only the start of each message is compared, because the details from the system and OpenSSL differ."""
    settings = {
        name: str(certificates.untrusted.key) if value == "UNTRUSTED" else value
        for name, value in (certificates.options() | invalid).items()
    }
    assert SERVER is not None
    args = [arg for name, value in settings.items() for arg in (f"--{name}", value)]
    theirs = subprocess.run(
        [SERVER, "--port", "0", "--tls-port", "1", *args],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=20,
    ).stdout
    ours = ServerOptions()
    for name, value in settings.items():
        ours.set(name, [value])
    with pytest.raises(TlsError) as error:
        load_contexts(ours)
    text = re.split(r": error|: No such| for /|: this Python", str(error.value))[0]
    assert text in theirs


@pytest.mark.parametrize(
    ("protocols", "versions"),
    [("", ("TLSv1_2", "TLSv1_3")), ("TLSv1.2", ("TLSv1_2", "TLSv1_2")), ("tlsv1.3", ("TLSv1_3", "TLSv1_3"))],
)
def test_tls_protocols_sets_the_version_range(
    certificates: Certificates, protocols: str, versions: tuple[str, str]
) -> None:
    context = load_contexts(options(certificates, tls_protocols=protocols)).outgoing
    assert (context.minimum_version.name, context.maximum_version.name) == versions
