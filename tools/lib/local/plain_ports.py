"""A local cluster's ports for clients without cluster support.

In a cluster's options, a directive such as standalone-port has the first node's port. The other nodes follow
at the same distances as their cluster ports.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from typing import NamedTuple

from starling.tools.lib.client.connection import Access, Address, Client, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import BUS_OFFSET, LAST, first_free, require_unused

_FIRST_PORTS = (6379, 26379)


class PlainPorts(NamedTuple):
    """A node's standalone-port, sentinel-port and standalone-replica-port, or their TLS forms. 0 is none."""

    standalone: int = 0
    sentinel: int = 0
    replica: int = 0

    def directives(self, *, tls: bool) -> dict[str, str]:
        return {name: str(port) for name, port in zip(port_names(tls=tls), self, strict=True) if port}


def port_names(*, tls: bool) -> list[str]:
    """Returns the directives for the fields of PlainPorts."""
    return [f"{name}{'-tls' * tls}-port" for name in ("standalone", "sentinel", "standalone-replica")]


PORT_DIRECTIVES = (*port_names(tls=False), *port_names(tls=True))


def require_valid_ports(given: Mapping[str, str], *, tls: bool) -> None:
    """Raises AdminError for a port directive that the nodes could not use."""
    for name in filter(given.__contains__, PORT_DIRECTIVES):
        if name not in port_names(tls=tls):
            instead = port_names(tls=tls)[port_names(tls=not tls).index(name)]
            raise AdminError(
                f"{name} does not fit a cluster {'with' if tls else 'without'} --tls: use {instead}"
            )
        if not re.fullmatch(r"[0-9]{1,5}", given[name]) or int(given[name]) > LAST + BUS_OFFSET:
            raise AdminError(f"{name} must be a port number, not '{given[name]}'")


def choose_ports(
    node_ports: Sequence[int], names: Sequence[str], given: Mapping[str, str], report: Callable[[str], None]
) -> dict[str, str]:
    """Returns free ports for the standalone and Sentinel directives in `names` that are not `given`."""
    found = {}
    taken = {port + offset for port in node_ports for offset in (0, BUS_OFFSET)}
    for name, usual in zip(names, _FIRST_PORTS, strict=False):
        if name not in given:
            found[name] = str(_first_unused(name, usual, len(node_ports), taken, report))
        first = int(found.get(name) or given[name])
        taken.update(range(first, first + len(node_ports)))
    return found


def _first_unused(name: str, usual: int, count: int, taken: set[int], report: Callable[[str], None]) -> int:
    return first_free(usual, count, report, lambda port: reserve(port, name, set(taken)))


def reserve(port: int, name: str, taken: set[int]) -> None:
    """Adds a port to those that nodes are about to open. Raises AdminError if it is among them or in use."""
    if port in taken:
        raise AdminError(f"port {port} ({name}) cannot be used: the cluster needs it for something else")
    require_unused(port, name)
    taken.add(port)


def shifted(options: Mapping[str, str], distance: int) -> dict[str, str]:
    """Returns the options of the node whose cluster port is `distance` above the first node's."""
    return {
        name: str(int(value) + distance)
        if name in PORT_DIRECTIVES and value.isdecimal() and int(value)
        else value
        for name, value in options.items()
    }


def sentinel_problem(address: Address, access: Access) -> str:
    """Returns "" if the sentinel-port at `address` names a primary that is up, and otherwise the reason."""
    with closing(Client(address, access)) as client:
        flags = [each[each.index(b"flags") + 1] for each in client.call("SENTINEL", "MASTERS")]
    return "" if flags == [b"master"] else f"the Sentinel at {show(address)} knows no working primary"
