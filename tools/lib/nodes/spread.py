"""Reads which databases a cluster spreads over its shards."""

from __future__ import annotations

from collections.abc import Mapping

from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD, Spread, parse_spread
from starling.tools.lib.client.connection import Client, ServerError, parse_fields
from starling.tools.lib.client.refusals import Refusal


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
