"""Reads a field of INFO through a raw client."""

from __future__ import annotations

from tests.cluster.node.simulated import info_fields
from tests.cluster.node.single import RawClient


def info(raw: RawClient, field: str) -> str:
    """Returns the value of an INFO field."""
    return info_fields(raw.send(b"INFO EVERYTHING\r\n"))[field]
