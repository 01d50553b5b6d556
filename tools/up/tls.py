"""TLS for a cluster on this machine (`starling up --tls`): certificates in its folder, and what uses them."""

from __future__ import annotations

import ssl
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from starling.tools.admin.access import tls_context

HOSTS = ("127.0.0.1", "::1", "localhost")
_FOLDER = "tls"


@dataclass(frozen=True)
class TlsFiles:
    """One certificate serves all nodes and their clients: they are all yours."""

    authority: Path
    certificate: Path
    key: Path

    def options(self, port: int) -> dict[str, str]:
        """The directives of a node that speaks nothing but TLS, at this port."""
        return {
            "port": "0",
            "tls-port": str(port),
            "tls-cluster": "yes",
            "tls-replication": "yes",
            "tls-ca-cert-file": str(self.authority),
            "tls-cert-file": str(self.certificate),
            "tls-key-file": str(self.key),
        }

    def context(self) -> ssl.SSLContext:
        """For our own connections to the nodes."""
        return tls_context(self.authority, self.certificate, self.key)

    def words(self) -> list[str]:
        """The options by which redis-cli and `starling` connect."""
        files = {"--cacert": self.authority, "--cert": self.certificate, "--key": self.key}
        return ["--tls", *(arg for option, path in files.items() for arg in (option, str(path)))]


def tls_files(cluster: Path) -> TlsFiles:
    """Those in a cluster's folder; made when there are none."""
    folder = cluster / _FOLDER
    found = TlsFiles(folder / "ca.crt", folder / "node.crt", folder / "node.key")
    if not found.key.exists():
        # Only a cluster with TLS pays for the import.
        from starling.tools.up.certificates import CertificateAuthority

        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        CertificateAuthority(folder, datetime.now(UTC)).issue("node", HOSTS)
    return found
