"""Recognizes the other node of a key-by-key migration by the address in a MIGRATE."""

from __future__ import annotations

from ipaddress import ip_address

from starling.cluster.core.core import Core


def is_partner(core: Core, slot: int, host: str, port: int) -> bool:
    """Returns whether the slot is migrating to, or importing from, the node at this address."""
    peer = core.members.get(core.migrating.get(slot) or core.importing.get(slot, ""))
    return peer is not None and port in (peer.port, peer.tls_port) and not _are_different(host, peer.host)


def _are_different(host: str, other: str) -> bool:
    """Whether two host strings certainly denote different machines.

    A host name or a loopback address may be an alias for the same machine. The result is therefore False if
    one of the strings is a host name, or if `host` is a loopback address.
    """
    if host == other:
        return False
    try:
        addresses = ip_address(host), ip_address(other)
    except ValueError:
        return False
    return addresses[0] != addresses[1] and not addresses[0].is_loopback
