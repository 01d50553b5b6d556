"""Asks a node that replies BUSY about its script and its cluster."""

from __future__ import annotations

from typing import NamedTuple

from starling.tools.lib.client.connection import Client
from starling.tools.lib.errors import AdminError


class BusyNode(NamedTuple):
    """`ended_by` is the command that ends the script, and `nodes` the text of CLUSTER NODES."""

    ended_by: str = ""
    nodes: str = ""

    @property
    def sickness(self) -> str:
        text = "a script has run for longer than busy-reply-threshold"
        if self.ended_by.endswith("KILL"):
            return f"{text}; {self.ended_by} ends it"
        return f"{text}; it has written, so it cannot be killed" if self.ended_by else text


def read_busy(client: Client) -> BusyNode:
    """The result is empty for Redis, and without the permission."""
    try:
        return BusyNode(*(each.decode(errors="replace") for each in client.call("REPLCONF", "busy-status")))
    except AdminError:
        return BusyNode()
