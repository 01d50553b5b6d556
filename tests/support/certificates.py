"""Certificates for tests: good ones, and some that nobody should trust."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

from starling.tools.up.certificates import CertificateAuthority

HOSTS = ("127.0.0.1", "localhost")
PASSWORD = "open sesame"


class Certificates:
    """`node` is what nodes and clients show; the others are each wrong in their way."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        now = datetime.now(UTC)
        authority = CertificateAuthority(folder, now)
        self.authority = authority.file
        self.node = authority.issue("node", HOSTS)
        self.encrypted = authority.issue("locked", HOSTS, password=PASSWORD.encode())
        self.expired = authority.issue("expired", HOSTS, lifetime=timedelta(hours=-1))
        (folder / "elsewhere").mkdir()
        stranger = CertificateAuthority(folder / "elsewhere", now, "somebody else")
        self.untrusted_ca_file = stranger.file
        self.untrusted = stranger.issue("strange", HOSTS)

    def options(self) -> dict[str, str]:
        """The directives of a node that has them."""
        return {
            "tls-cert-file": str(self.node.certificate),
            "tls-key-file": str(self.node.key),
            "tls-ca-cert-file": str(self.authority),
        }
