"""Reads which databases a cluster spreads over its shards."""

from __future__ import annotations

from collections.abc import Mapping

from starling.protocol.spread import ALL_SPREAD, HOME_SLOT, NONE_SPREAD, Spread, parse_spread
from starling.tools.lib.client.connection import Client, ServerError, parse_fields
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.nodes.slots import ALL_SLOTS


def is_mixed(spread: Spread) -> bool:
    """Whether there are both whole and spread databases. Only then can a key's hash name the wrong shard."""
    return bool(spread) and spread.has_whole


def slot_in(spread: Spread, database: int, hash_slot: int) -> int:
    """Like Spread.slot(), for a key whose hash is known. While no database is spread, keys go by their hash,
    as they do in CLUSTER COUNTKEYSINSLOT.
    """
    return hash_slot if not spread.listed or database in spread.listed else HOME_SLOT


def hashes_in(spread: Spread, database: int, slots: frozenset[int]) -> frozenset[int]:
    """Returns the hash slots of the keys that the owner of `slots` has in a database."""
    if not spread.listed or database in spread.listed:
        return slots
    return ALL_SLOTS if HOME_SLOT in slots else frozenset()


def spread_in(fields: Mapping[str, str]) -> Spread:
    """Returns the spread databases by the fields of CLUSTER INFO.

    Release 2.0, Redis and clusters that are managed by hand do not list them.
    """
    if listed := fields.get("cluster_spread_databases"):
        return parse_spread(listed)
    return NONE_SPREAD if "cluster_unsharded" in fields else ALL_SPREAD


def spread_of(client: Client) -> Spread:
    """Returns a node's spread databases. A standalone server has none, and a `standalone-port` shows none."""
    try:
        return spread_in(parse_fields(client.text("CLUSTER", "INFO").splitlines()))
    except ServerError as error:
        if not Refusal.NO_CLUSTER.matches(error):
            raise
        return NONE_SPREAD
