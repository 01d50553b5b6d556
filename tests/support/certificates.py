"""Valid and deliberately invalid TLS certificates for tests."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

from starling.tools.up.certificates import CertificateAuthority

HOSTS = ("127.0.0.1", "localhost")
PASSWORD = "open sesame"


class Certificates:
    """A test CA and its certificates.

    `node` is the valid certificate for nodes and clients. `encrypted` has a password-protected key, `expired`
    has expired, and `untrusted` is signed by another CA.
    """

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        now = datetime.now(UTC)
        ca = CertificateAuthority(folder, now)
        self.ca_file = ca.file
        self.node = ca.issue("node", HOSTS)
        self.encrypted = ca.issue("encrypted", HOSTS, password=PASSWORD.encode())
        self.expired = ca.issue("expired", HOSTS, lifetime=timedelta(hours=-1))
        (folder / "elsewhere").mkdir()
        other_ca = CertificateAuthority(folder / "elsewhere", now, "somebody else")
        self.untrusted_ca_file = other_ca.file
        self.untrusted = other_ca.issue("untrusted", HOSTS)

    def options(self) -> dict[str, str]:
        """Returns the config directives that make a node use the valid certificate."""
        return {
            "tls-cert-file": str(self.node.certificate),
            "tls-key-file": str(self.node.key),
            "tls-ca-cert-file": str(self.ca_file),
        }
