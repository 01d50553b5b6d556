"""Gives the nodes of a test cluster the durability of a node without settings."""

from __future__ import annotations

from starling.cluster.spec.options import ServerOptions


def default_durability() -> dict[str, str]:
    """Returns the default values of the directives that the test kit overrides to be quick."""
    return ServerOptions().get(("cluster-write-acks", "appendonly", "appendfsync", "save"))
