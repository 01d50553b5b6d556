"""Valid and deliberately invalid TLS certificates for tests."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from starling.tools.lib.local.certificates import CertificateAuthority

HOSTS = ("127.0.0.1", "localhost")
PASSWORD = "open sesame"


class Issued:
    """A certificate and its key as PEM, for tests of renewals. Without an `issuer` it is a root CA.

    `valid_s` is its validity in seconds from now. `only` restricts it to "server" or "client".
    """

    def __init__(
        self,
        issuer: Issued | None = None,
        *,
        is_ca: bool = False,
        valid_s: tuple[int, int] = (-3600, 86400),
        only: str = "",
    ) -> None:
        serial, signer = x509.random_serial_number(), issuer or self
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name.from_rfc4514_string(f"CN={serial}")
        start, end = (datetime.now(UTC) + timedelta(seconds=each) for each in valid_s)
        builder = x509.CertificateBuilder(
            signer._name, self._name, self._key.public_key(), serial, start, end
        )
        builder = builder.add_extension(x509.BasicConstraints(is_ca or not issuer, None), critical=True)
        if only:
            usage = {"server": x509.OID_SERVER_AUTH, "client": x509.OID_CLIENT_AUTH}[only]
            builder = builder.add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
        self.pem = builder.sign(signer._key, hashes.SHA256()).public_bytes(Encoding.PEM)
        self.key = self._key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())

    def files(self, *chain: Issued, prefix: str = "") -> dict[str, bytes]:
        """Returns the arguments for install()."""
        return {f"{prefix}cert": b"".join(each.pem for each in (self, *chain)), f"{prefix}key": self.key}


def install(folder: Path, **files: bytes) -> dict[str, str]:
    """Writes files, such as `ca_cert` for tls-ca-cert-file, and returns their directives."""
    for name, content in files.items():
        (folder / name).write_bytes(content)
    return {f"tls-{name.replace('_', '-')}-file": str(folder / name) for name in files}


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
