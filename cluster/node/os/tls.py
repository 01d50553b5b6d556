"""Builds OpenSSL contexts from the tls-* directives.

There are three contexts, because certificate checks differ. Incoming clients are verified according to
`tls-auth-clients`. Incoming cluster members are always verified. Outgoing connections present this node's
certificate and verify the peer's. As in Redis, the certificate chain is checked but the host name is not,
because nodes are reached by IP addresses that change.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/security/encryption/
"""

from __future__ import annotations

import os
import ssl
from contextlib import suppress
from pathlib import Path

from starling.cluster.node.world import TLS_FAILED, TlsError
from starling.cluster.spec.options import ServerOptions
from starling.protocol.values import value

_VERSIONS = {
    "tlsv1": ssl.TLSVersion.TLSv1,
    "tlsv1.1": ssl.TLSVersion.TLSv1_1,
    "tlsv1.2": ssl.TLSVersion.TLSv1_2,
    "tlsv1.3": ssl.TLSVersion.TLSv1_3,
}
_VERIFY_MODES = {"no": ssl.CERT_NONE, "optional": ssl.CERT_OPTIONAL, "yes": ssl.CERT_REQUIRED}


@value
class TlsContexts:
    """The SSL contexts for new connections: from clients, from other cluster nodes, and outgoing."""

    clients: ssl.SSLContext
    members: ssl.SSLContext
    outgoing: ssl.SSLContext
    trusting_client: ssl.SSLContext
    trusting_server: ssl.SSLContext
    """These two are only for trial handshakes. They trust this node's certificates, whoever signed them."""


def load_contexts(options: ServerOptions) -> TlsContexts:
    """Loads the certificates and keys, and builds the contexts. Raises TlsError."""
    if not options.tls_cert_file:
        raise TlsError("No tls-cert-file configured!")
    if not options.tls_key_file:
        raise TlsError("No tls-key-file configured!")
    has_ca = bool(options.tls_ca_cert_file or options.tls_ca_cert_dir)
    needs_ca = options.tls_cluster or options.tls_replication or options.tls_auth_clients != "no"
    if needs_ca and not has_ca:
        raise TlsError(
            "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication "
            "or tls-auth-clients are enabled!"
        )
    own = options.tls_cert_file, options.tls_key_file, options.tls_key_file_pass
    outgoing = own
    if options.tls_client_cert_file and options.tls_client_key_file:
        outgoing = (
            options.tls_client_cert_file,
            options.tls_client_key_file,
            options.tls_client_key_file_pass,
        )
    return TlsContexts(
        _context(ssl.PROTOCOL_TLS_SERVER, options, own, _VERIFY_MODES[options.tls_auth_clients]),
        _context(ssl.PROTOCOL_TLS_SERVER, options, own, ssl.CERT_REQUIRED),
        _context(ssl.PROTOCOL_TLS_CLIENT, options, outgoing, ssl.CERT_REQUIRED),
        _trusting(ssl.PROTOCOL_TLS_CLIENT, options, outgoing, own[0]),
        _trusting(ssl.PROTOCOL_TLS_SERVER, options, own, outgoing[0]),
    )


def _trusting(
    side: int, options: ServerOptions, identity: tuple[str, str, str], trusted: str
) -> ssl.SSLContext:
    context = ssl.SSLContext(side)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_REQUIRED
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    _load_identity(context, *identity)
    _choose_ciphers(context, options)
    with suppress(OSError):  # The trial then fails.
        context.load_verify_locations(trusted)
    return context


def _context(
    side: int, options: ServerOptions, identity: tuple[str, str, str], verify_mode: ssl.VerifyMode
) -> ssl.SSLContext:
    context = ssl.SSLContext(side)
    context.check_hostname = False
    context.verify_mode = verify_mode
    _choose_versions(context, options.tls_protocols)
    if not options.tls_prefer_server_ciphers:
        context.options &= ~ssl.OP_CIPHER_SERVER_PREFERENCE
    if side == ssl.PROTOCOL_TLS_SERVER:
        # A ticket can be reused. OpenSSL's default is two, and it parses the client's certificate for each.
        context.num_tickets = int(options.tls_session_caching)
        if not options.tls_session_caching:
            context.options |= ssl.OP_NO_TICKET
    _load_identity(context, *identity)
    _load_ca_certificates(context, options)
    _choose_ciphers(context, options)
    return context


def _choose_versions(context: ssl.SSLContext, protocols: str) -> None:
    """Applies tls-protocols. The default is TLS 1.2 and 1.3."""
    wanted = protocols.lower().split(" ") if protocols else ["tlsv1.2", "tlsv1.3"]
    if not _VERSIONS.keys() >= set(wanted):
        raise TlsError(
            "Invalid tls-protocols specified. Use a combination of 'TLSv1', 'TLSv1.1', 'TLSv1.2' and "
            "'TLSv1.3'."
        )
    indexes = [index for index, name in enumerate(_VERSIONS) if name in wanted]
    if len(indexes) != indexes[-1] - indexes[0] + 1:
        raise TlsError("Invalid tls-protocols specified. The versions must be consecutive.")
    context.minimum_version, context.maximum_version = (
        list(_VERSIONS.values())[index] for index in (indexes[0], indexes[-1])
    )


def _load_identity(context: ssl.SSLContext, certificate: str, key: str, password: str) -> None:
    for path, what in ((certificate, "certificate"), (key, "private key")):
        try:
            Path(path).open("rb").close()
        except OSError as error:
            raise TlsError(f"Failed to load {what}: {path}: {error.strerror}") from error
    try:
        # Pass a callback, or OpenSSL would prompt on the terminal for a missing key password.
        context.load_cert_chain(certificate, key, lambda: password)
    except (ssl.SSLError, ValueError) as error:
        # OpenSSL gives no reason if it cannot parse or decrypt the file.
        is_opaque = isinstance(error, ssl.SSLError) and not error.reason
        reason = "not a PEM file, or wrong password" if is_opaque else reason_of(error)
        raise TlsError(f"Failed to load private key: {key} for {certificate}: {reason}") from error


def _load_ca_certificates(context: ssl.SSLContext, options: ServerOptions) -> None:
    file, folder = options.tls_ca_cert_file, options.tls_ca_cert_dir
    if not (file or folder):
        return
    try:
        context.load_verify_locations(file or None, folder or None)
    except OSError as error:
        raise TlsError(f"Failed to configure CA certificate(s) file/directory: {reason_of(error)}") from error


def _choose_ciphers(context: ssl.SSLContext, options: ServerOptions) -> None:
    if options.tls_ciphers:
        try:
            context.set_ciphers(options.tls_ciphers)
        except ssl.SSLError as error:
            raise TlsError(f"Failed to configure ciphers: {options.tls_ciphers}") from error
    if options.tls_ciphersuites:
        try:
            context.set_ciphersuites(options.tls_ciphersuites)
        except ssl.SSLError as error:
            raise TlsError(f"Failed to configure ciphersuites: {options.tls_ciphersuites}") from error
    if options.tls_dh_params_file:
        try:
            context.load_dh_params(options.tls_dh_params_file)
        except OSError as error:
            raise TlsError(f"Failed to load {options.tls_dh_params_file}: {reason_of(error)}") from error


def reason_of(error: Exception) -> str:
    """Returns a short description of a TLS or socket error."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"{TLS_FAILED}certificate verify failed: {error.verify_message}"
    if isinstance(error, ssl.SSLError) and error.reason:
        return TLS_FAILED + str(error.reason).replace("_", " ").lower()
    if isinstance(error, OSError) and error.errno:
        return os.strerror(error.errno)
    return str(error) or "the connection was closed"
