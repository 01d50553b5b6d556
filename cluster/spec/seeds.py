"""Parses the entries of `cluster-seeds`."""

from __future__ import annotations

import ipaddress
import re
from functools import lru_cache
from typing import NamedTuple

BUS_PORT_OFFSET = 10000
SEEDS_MAX = 32

_ENTRY = re.compile(r"(?:\[([0-9a-f:.]+)\]|([a-z0-9._:-]{1,240})):([0-9]{1,5})(?:@([0-9]{1,5}))?")


class SeedName(NamedTuple):
    """A host name or IP address, with the client port and the cluster bus port of the node there."""

    host: str
    port: int
    bus_port: int

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        bus_port = "" if self.bus_port == self.port + BUS_PORT_OFFSET else f"@{self.bus_port}"
        return f"{host}:{self.port}{bus_port}"


@lru_cache(maxsize=64)
def ip_address_of(host: str) -> str:
    """Returns the canonical form of an IP address, or "" if `host` is a name."""
    try:
        return str(ipaddress.ip_address(host))
    except ValueError:
        return ""


def parse_seeds(args: tuple[str, ...]) -> tuple[SeedName, ...]:
    """Returns the distinct seeds, sorted. Spaces or commas may separate them. Raises ValueError."""
    entries = " ".join(args).replace(",", " ").split()
    seeds = sorted({_parse_seed(entry) for entry in entries})
    if len(seeds) > SEEDS_MAX:
        raise ValueError(f"at most {SEEDS_MAX} seeds can be listed")
    return tuple(seeds)


def _parse_seed(entry: str) -> SeedName:
    found = _ENTRY.fullmatch(entry.lower()) if entry.isascii() else None
    name = (found[1] or found[2]) if found else ""
    host = ip_address_of(name) or ("" if ":" in name or entry.startswith("[") else name)
    if not found or not host:
        raise ValueError(f"seed {entry[:80]!r} must have the form host:port or host:port@bus-port")
    port = int(found[3])
    bus_port = int(found[4]) if found[4] else port + BUS_PORT_OFFSET
    if not (0 < port < 65536 and 0 < bus_port < 65536):
        raise ValueError(f"the port and bus port of seed {entry[:80]!r} must be between 1 and 65535")
    return SeedName(host, port, bus_port)
