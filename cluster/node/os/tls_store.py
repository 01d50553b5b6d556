"""Holds the TLS contexts in use, and decides whether new files may replace them.

All nodes tend to get the same renewed files at about the same time, so a bad one would stop them all.
"""

from __future__ import annotations

import hashlib
import os
import re
import ssl
from contextlib import suppress
from pathlib import Path

from starling.cluster.node.os.tls import TlsContexts, load_contexts
from starling.cluster.node.os.tls_trials import bus_error, trials_for
from starling.cluster.node.world import TlsError, TlsPeerKind
from starling.cluster.server.tls_change import TlsChange
from starling.cluster.spec.options import ServerOptions

_PEM_BODY = re.compile(rb"CERTIFICATE-----([^-]+)-----END")


class TlsStore:
    """The contexts for new connections. Those between nodes can be older than those for clients."""

    def __init__(self) -> None:
        self._for_clients: TlsContexts | None = None
        self._for_nodes: TlsContexts | None = None
        self._authorities: set[bytes] = set()
        """The CA certificates of `_for_nodes`."""
        self._fingerprint = b""

    def incoming(self, peer_kind: TlsPeerKind) -> ssl.SSLContext:
        if peer_kind == "clients":
            return _loaded(self._for_clients).clients
        return _loaded(self._for_nodes).members

    def outgoing(self) -> ssl.SSLContext:
        return _loaded(self._for_nodes).outgoing

    def load(self, options: ServerOptions, *, is_automatic: bool) -> TlsChange:
        """Implements World.use_tls()."""
        fingerprint = _fingerprint(options)
        if is_automatic and fingerprint == self._fingerprint and self._for_nodes is self._for_clients:
            return TlsChange()
        authorities, new = _authorities(options), load_contexts(options)
        if is_automatic:
            if fingerprint != _fingerprint(options):
                raise TlsError("the files changed while they were read")
            for trial in trials_for(options):
                if (error := trial(new)) and not trial(_loaded(self._for_clients)):
                    raise TlsError(error)
        self._for_clients, self._fingerprint = new, fingerprint
        old, change = self._for_nodes, TlsChange()
        if old is not None and options.tls_cluster:
            # Redis's bus survives a bad certificate because its links stay open. Ours are opened on demand.
            if (error := bus_error(new, new)) and not bus_error(old, old):
                return TlsChange(bus_error=error)
            if self._authorities - authorities:
                change = TlsChange(removes_ca=True, rejects_previous=bool(bus_error(new, old)))
        self._for_nodes, self._authorities = new, authorities
        return change


def _loaded(contexts: TlsContexts | None) -> TlsContexts:
    if contexts is None:
        raise RuntimeError("use_tls() must be called before a TLS connection is opened")
    return contexts


def _fingerprint(options: ServerOptions) -> bytes:
    own = [options.tls_cert_file, options.tls_key_file, options.tls_dh_params_file]
    own += [options.tls_client_cert_file, options.tls_client_key_file]
    return hashlib.sha256(_read(own + _ca_paths(options))).digest()


def _authorities(options: ServerOptions) -> set[bytes]:
    bodies = _PEM_BODY.findall(_read(_ca_paths(options)))
    return {hashlib.sha256(b"".join(body.split())).digest() for body in bodies}


def _ca_paths(options: ServerOptions) -> list[str]:
    paths = [options.tls_ca_cert_file]
    if options.tls_ca_cert_dir:
        with suppress(OSError):
            # OpenSSL trusts only the files that are named after a hash.
            paths += sorted(map(str, Path(options.tls_ca_cert_dir).glob("*.[0-9]*")))
    return paths


def _read(paths: list[str]) -> bytes:
    parts = []
    for path in filter(os.path.isfile, paths):
        with suppress(OSError):  # load_contexts() reports a file that it needs and cannot read.
            parts.append(Path(path).read_bytes())
    return b"\0".join(parts)
