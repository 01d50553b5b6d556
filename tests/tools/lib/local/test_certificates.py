from __future__ import annotations

import ssl
import stat
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509

from starling.tools.lib.local.certificates import CertificateAuthority


def test_certificate_lists_its_hosts_and_its_key_is_private(tmp_path: Path) -> None:
    now = datetime(2026, 5, 4, 3, 2, 1, tzinfo=UTC)
    ca = CertificateAuthority(tmp_path, now)
    node = ca.issue("node", ("127.0.0.1", "localhost"), lifetime=timedelta(days=2))
    certificate = x509.load_pem_x509_certificate(node.certificate.read_bytes())
    signer = x509.load_pem_x509_certificate(ca.file.read_bytes())
    certificate.verify_directly_issued_by(signer)
    names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert [str(name.value) for name in names] == ["127.0.0.1", "localhost"]
    assert certificate.not_valid_after_utc == now + timedelta(days=2)
    assert stat.S_IMODE(node.key.stat().st_mode) == 0o600


def test_strict_clients_accept_the_certificate(tmp_path: Path) -> None:
    """The certificates must pass OpenSSL's VERIFY_X509_STRICT checks, which Python 3.13 enables by
    default.
    """
    ca = CertificateAuthority(tmp_path, datetime.now(UTC))
    node = ca.issue("node", ("localhost",))
    strict = ssl.create_default_context(cafile=str(ca.file))
    strict.verify_flags |= ssl.VERIFY_X509_STRICT
    serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    serving.load_cert_chain(node.certificate, node.key)
    to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = strict.wrap_bio(to_client, to_server, server_hostname="localhost")
    server = serving.wrap_bio(to_server, to_client, server_side=True)
    for end in (client, server, client):
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    assert client.version() == "TLSv1.3"
