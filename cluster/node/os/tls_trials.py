"""Finds out what a set of TLS files is good for, by handshakes in memory.

A failed trial alone proves nothing: a node need not trust the CA of its own certificate, for example. Callers
therefore compare the results of new files with those of the files in use.
"""

from __future__ import annotations

import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from starling.cluster.node.os.tls import TlsContexts, reason_of
from starling.cluster.node.world import TLS_FAILED
from starling.cluster.spec.options import ServerOptions

Trial = Callable[[TlsContexts], str]
"""Returns why the contexts do not work for some purpose, or "" if they do."""

_ROUND_TRIPS = 4
"""Enough for every version of TLS, even if the server asks for a second ClientHello."""


def trials_for(options: ServerOptions) -> list[Trial]:
    """Returns the trials for the roles that this node has."""
    trials: list[Trial] = [_valid_server, _trusted_server, _complete_chain, _valid_ca]
    is_asked = options.tls_auth_clients != "no" or options.tls_client_cert_file
    if options.tls_cluster or (options.tls_replication and is_asked):
        trials += [_valid_client, _trusted_client]
    return trials


def bus_error(one: TlsContexts, other: TlsContexts) -> str:
    """Returns why a node with `one` would not accept a node with `other` on the cluster bus, or ""."""
    return _verify(one.outgoing, other.members) or _verify(one.members, other.outgoing)


def _valid_server(contexts: TlsContexts) -> str:
    return _verify(contexts.trusting_client, contexts.clients)


def _valid_client(contexts: TlsContexts) -> str:
    return _verify(contexts.trusting_server, contexts.outgoing)


def _trusted_server(contexts: TlsContexts) -> str:
    return _verify(contexts.outgoing, contexts.clients)


def _trusted_client(contexts: TlsContexts) -> str:
    return _verify(contexts.members, contexts.outgoing)


def _complete_chain(contexts: TlsContexts) -> str:
    """Notices a missing intermediate certificate even if only the clients have the root."""
    if any(each["subject"] != each["issuer"] for each in contexts.trusting_client.get_ca_certs()):
        return _valid_server(contexts)
    return _trusted_server(contexts)


def _valid_ca(contexts: TlsContexts) -> str:
    """Checks the dates of the CAs, which no handshake does if they sign only the clients' certificates."""
    authorities: list[Any] = contexts.members.get_ca_certs()
    seconds, now_s = ssl.cert_time_to_seconds, time.time()
    is_valid = [seconds(each["notBefore"]) <= now_s <= seconds(each["notAfter"]) for each in authorities]
    return "" if any(is_valid) or not authorities else "the CA certificate has expired or is not yet valid"


def _verify(verifier: ssl.SSLContext, presenter: ssl.SSLContext) -> str:
    """Runs a handshake in which only `verifier` checks its peer's certificate. Returns the error or ""."""
    is_server = presenter.protocol == ssl.PROTOCOL_TLS_SERVER
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    # A connection copies the mode when it is created.
    mode, presenter.verify_mode = presenter.verify_mode, ssl.CERT_NONE
    try:
        ends = [presenter.wrap_bio(there, back, is_server), verifier.wrap_bio(back, there, not is_server)]
        for end in ends * _ROUND_TRIPS:
            with suppress(ssl.SSLWantReadError):
                end.do_handshake()
    except ssl.SSLError as error:
        reason = reason_of(error).removeprefix(TLS_FAILED)
        return f"a handshake as a {'server' if is_server else 'client'} fails: {reason}"
    finally:
        presenter.verify_mode = mode
    return ""
