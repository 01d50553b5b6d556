"""Checks that a primary has enough replicas for `min-replicas-to-write` and `cluster-write-acks`.

A primary with too few rejects writes, including the keys that a slot migration sends to it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

from starling.tools.lib.client.connection import Address, Client, ServerError, info
from starling.tools.lib.nodes.write_acks import parse_write_acks

_LIMITS = ("cluster-write-acks", "min-replicas-to-write")


def in_sync_replicas(primary: Client) -> list[int]:
    """Returns the ports of the replicas that the primary reports as online."""
    return sorted(port for _, port in listed_replicas(info(primary, "replication"), "online"))


def shortage(primary: Client, replicas: int) -> str:
    """Returns an error message if `replicas` is fewer than the primary's `min-replicas-to-write` or
    `cluster-write-acks` requires for accepting writes, and "" otherwise.
    """
    limits = {name: value for name, value in _limits(primary).items() if value > replicas}
    if not limits:
        return ""
    count = {0: "no replica", 1: "1 replica"}.get(replicas, f"{replicas} replicas")
    return f"it would reject writes, as {_describe_limits(limits)} and it has {count}: add a replica first"


def missing(primary: Client) -> str:
    """Returns a message if the primary has too few online replicas to accept writes, and "" if it has
    enough.
    """
    limits, ports = _limits(primary), in_sync_replicas(primary)
    if len(ports) >= max(limits.values(), default=0):
        return ""
    return f"{_describe_limits(limits)}, and in sync with it: {', '.join(map(str, ports)) or 'no replica'}"


def needed_replicas(primary: Client) -> int:
    """Returns how many replicas the primary needs to accept writes."""
    return max(_limits(primary).values(), default=0)


def _limits(primary: Client) -> dict[str, int]:
    """Returns the primary's `cluster-write-acks` and `min-replicas-to-write` by name, omitting those that are
    0 or unavailable.
    """
    try:
        pairs = primary.call_all([("CONFIG", "GET", name) for name in _LIMITS])
    except ServerError:
        # Without CONFIG, INFO shows only that at least one replica is needed.
        return {_LIMITS[1]: 1} if "min_slaves_good_slaves" in primary.text("INFO", "replication") else {}
    # Redis has only min-replicas-to-write.
    acks, good = (pair[1].decode() if pair else "0" for pair in pairs)
    found = zip(_LIMITS, (parse_write_acks(acks).required, int(good)), strict=True)
    return {name: value for name, value in found if value}


def _describe_limits(limits: Mapping[str, int]) -> str:
    return " and ".join(f"{name} is {value}" for name, value in limits.items())


def listed_replicas(fields: Mapping[str, str], state: str = "") -> list[Address]:
    """Returns the replicas that INFO lists, or only those in a `state` such as online."""
    matches = (re.match(rf"ip=([^,]+),port=([1-9]\d*),state={state}", text) for text in fields.values())
    return [(match[1], int(match[2])) for match in matches if match]


def primary_of(fields: Mapping[str, str]) -> Address:
    return fields.get("master_host", ""), int(fields.get("master_port", 0))
