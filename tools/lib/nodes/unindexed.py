"""Asks a node which of its documents cannot be indexed."""

from __future__ import annotations

from typing import NamedTuple

from starling.tools.lib.client.connection import Client, ServerError


class Unindexed(NamedTuple):
    """One index, with one of the keys that it leaves out. `name` is None if the user may not read it."""

    documents: int
    name: bytes | None = None
    key: bytes = b""
    error: bytes = b""


def read_unindexed(client: Client) -> list[Unindexed] | None:
    """Returns None without the permission, and for a server that lacks the command."""
    try:
        return [Unindexed(*each) for each in client.call("FT._UNINDEXED")]
    except ServerError:
        return None
