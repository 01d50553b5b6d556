"""Creates a private certificate authority (CA) and certificates for a cluster on this machine.

They are meant for trying out TLS and for tests. A production cluster should get its certificates from the CA
that the organisation's other services use.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    KeySerializationEncryption,
    NoEncryption,
    PrivateFormat,
)
from cryptography.x509.oid import NameOID

from starling.tools.lib.files.durable import write_file

LIFETIME = timedelta(days=365)
_SIGNS_CERTIFICATES = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=True,
    encipher_only=False,
    decipher_only=False,
)


@dataclass(frozen=True)
class Identity:
    """The paths of a certificate and its private key."""

    certificate: Path
    key: Path


class CertificateAuthority:
    """A certificate authority that writes its certificate to `ca.crt` in `folder`.

    Its private key is never saved, so no more certificates can be signed after the process exits.
    """

    def __init__(self, folder: Path, now: datetime, name: str = "Starling local CA") -> None:
        self._folder = folder
        self._now = now
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        self._key = ec.generate_private_key(ec.SECP256R1())
        builder = self._certificate(self._name, self._key, LIFETIME).add_extension(
            x509.BasicConstraints(ca=True, path_length=0), critical=True
        )
        builder = builder.add_extension(_SIGNS_CERTIFICATES, critical=True)
        self.file = folder / "ca.crt"
        self._sign(builder, self.file)

    def issue(
        self, name: str, hosts: tuple[str, ...], *, lifetime: timedelta = LIFETIME, password: bytes = b""
    ) -> Identity:
        """Issues a node or client certificate as `name`.crt, with an owner-only key file `name`.key.

        `hosts` are the host names and IP addresses for which the certificate is valid.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        builder = self._certificate(subject, key, lifetime).add_extension(
            x509.SubjectAlternativeName([_general_name(host) for host in hosts]), critical=False
        )
        found = Identity(self._folder / f"{name}.crt", self._folder / f"{name}.key")
        self._sign(builder, found.certificate)
        encryption: KeySerializationEncryption = NoEncryption()
        if password:
            encryption = BestAvailableEncryption(password)
        write_file(found.key, key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, encryption))
        return found

    def _sign(self, builder: x509.CertificateBuilder, path: Path) -> None:
        write_file(path, builder.sign(self._key, hashes.SHA256()).public_bytes(Encoding.PEM), 0o666)

    def _certificate(
        self, subject: x509.Name, key: ec.EllipticCurvePrivateKey, lifetime: timedelta
    ) -> x509.CertificateBuilder:
        return (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(self._name)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            # Backdate by a day to allow for clock skew.
            .not_valid_before(self._now - timedelta(days=1))
            .not_valid_after(self._now + lifetime)
            # Strict clients, such as those of Python 3.13, reject certificates without these two extensions.
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key()), critical=False
            )
        )


def _general_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        return x509.DNSName(host)
