"""The TLS context and sockets of the tools' connections."""

from __future__ import annotations

import ssl
from collections.abc import Buffer
from contextlib import suppress
from pathlib import Path

from starling.tools.lib.errors import AdminError


class IsolatedSocket(ssl.SSLSocket):
    """A TLS socket whose failure does not affect other connections.

    After a failed write, Python leaves the error in OpenSSL's queue for this thread. The next read that has
    to wait then raises it on any socket, so one dead node would make a healthy one look dead too.

    Source: https://github.com/python/cpython/issues/148594
    """

    def send(self, data: Buffer, flags: int = 0) -> int:
        try:
            return super().send(data, flags)
        except OSError:
            # Python has no call that only clears the queue, but it does so when it rejects a cipher list.
            with suppress(ssl.SSLError):
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).set_ciphers("")
            raise


def tls_context(
    ca_file: Path | None, certificate: Path | None, key: Path | None, *, insecure: bool = False
) -> ssl.SSLContext:
    """Builds a client TLS context. Like redis-cli, it verifies the certificate but not the host name.

    Raises AdminError if a file cannot be loaded.
    """
    try:
        context = ssl.create_default_context(cafile=ca_file)
        context.sslsocket_class = IsolatedSocket
        context.check_hostname = False
        # Python 3.13 turns on strict checks by default. They reject certificates that redis-cli and the nodes
        # accept, such as a CA without a key usage extension, which is what `openssl req -x509` creates.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if insecure:
            context.verify_mode = ssl.CERT_NONE
        if certificate is not None:
            context.load_cert_chain(certificate, key)
    except OSError as error:
        raise AdminError(f"cannot load the TLS certificates: {error}") from error
    return context
