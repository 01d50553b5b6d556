"""The replicas without which a primary takes no writes, and so no keys of slots that it is given."""

from __future__ import annotations

from collections.abc import Mapping

from starling.tools.admin.client import Client, ServerError

_LIMITS = ("cluster-write-acks", "min-replicas-to-write")


def in_sync_replicas(primary: Client) -> list[int]:
    """The ports of the replicas that are, by the primary's word."""
    lines = primary.text("INFO", "replication").splitlines()
    found = [line for line in lines if line.startswith("slave") and "state=online" in line]
    return sorted(int(line.split("port=")[1].split(",")[0]) for line in found)


def shortage(primary: Client, replicas: int) -> str:
    """Why a primary that has so many replicas could take no writes, even once they are in step; "" if it has
    enough."""
    limits = {name: value for name, value in _limits(primary).items() if value > replicas}
    if not limits:
        return ""
    there = {0: "no replica", 1: "1 replica"}.get(replicas, f"{replicas} replicas")
    return f"it would take no writes, as {_told(limits)} and it has {there}: add a replica to it first"


def missing(primary: Client) -> str:
    """What a primary waits for that has too few replicas in step; "" if it has enough."""
    limits, there = _limits(primary), in_sync_replicas(primary)
    if len(there) >= max(limits.values(), default=0):
        return ""
    return f"{_told(limits)}, and in step with it: {', '.join(map(str, there)) or 'no replica'}"


def _limits(primary: Client) -> dict[str, int]:
    """Those that are set."""
    try:
        pairs = primary.call_all([("CONFIG", "GET", name) for name in _LIMITS])
    except ServerError:
        return {}  # Some services do not let anyone ask.
    found = {pair[0].decode(): int(pair[1]) for pair in pairs if pair}  # Redis has but one of them.
    return {name: value for name, value in found.items() if value}


def _told(limits: Mapping[str, int]) -> str:
    return " and ".join(f"{name} is {value}" for name, value in limits.items())
