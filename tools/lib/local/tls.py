"""TLS for `starling up --tls`: the certificate files in the cluster's directory, and the options that use
them.
"""

from __future__ import annotations

import ssl
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from starling.tools.lib.client.tls import tls_context
from starling.tools.lib.files.durable import make_folder
lazy from starling.tools.lib.local.certificates import CertificateAuthority

HOSTS = ("127.0.0.1", "::1", "localhost")
_FOLDER = "tls"


@dataclass(frozen=True)
class TlsFiles:
    """The CA certificate, certificate and key files of a local cluster. All nodes and clients share one
    certificate, since they all run as the same user.
    """

    ca_file: Path
    certificate: Path
    key: Path

    def options(self, port: int) -> dict[str, str]:
        """Returns the directives for a node that accepts only TLS, on the given port."""
        return {
            "port": "0",
            "tls-port": str(port),
            "tls-cluster": "yes",
            "tls-replication": "yes",
            "tls-ca-cert-file": str(self.ca_file),
            "tls-cert-file": str(self.certificate),
            "tls-key-file": str(self.key),
        }

    def context(self) -> ssl.SSLContext:
        """Returns a client TLS context for connecting to the nodes with these certificates."""
        return tls_context(self.ca_file, self.certificate, self.key)

    def cli_args(self) -> list[str]:
        """Returns the command line options with which redis-cli and `starling` connect."""
        files = {"--cacert": self.ca_file, "--cert": self.certificate, "--key": self.key}
        return ["--tls", *(arg for option, path in files.items() for arg in (option, str(path)))]


def tls_files(cluster: Path) -> TlsFiles:
    """Returns the TLS files in a cluster's directory, generating them if they do not exist."""
    folder = cluster / _FOLDER
    found = TlsFiles(folder / "ca.crt", folder / "node.crt", folder / "node.key")
    if not found.key.exists():  # It is written last.
        make_folder(folder, 0o700)
        CertificateAuthority(folder, datetime.now(UTC)).issue("node", HOSTS)
    return found
