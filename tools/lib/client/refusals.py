"""The error replies that the tools act on and that have no code of their own, so only their text tells them
apart. Starling words them as Redis and Valkey do.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import Enum

from starling.tools.lib.client.connection import Client, ServerError, config, info, show


class Refusal(Enum):
    """Each value is a regular expression for a part of the reply."""

    NO_CLUSTER_MODE = "cluster support disabled"
    UNKNOWN_COMMAND = "unknown command"
    NO_CLUSTER = f"{NO_CLUSTER_MODE}|{UNKNOWN_COMMAND}"
    UNKNOWN_SUBCOMMAND = "(?i)unknown subcommand"
    UNKNOWN_NODE = "Unknown node"
    FAILOVER_ON_PRIMARY = "FAILOVER to a replica"
    SETSLOT_ON_REPLICA = "SETSLOT only with"
    INVALID_SLOT = "Invalid or out of range slot"
    NO_MIGRATIONS = "No migrations ongoing"
    NO_SUCH_KEY = "no such key"
    NO_DATA_CHECK = "Unrecognized REPLCONF option|syntax error"
    INVALID_WRITE = "syntax error|unknown command|permissions to run"
    ALREADY_RUNNING = "already in progress"

    def matches(self, error: ServerError) -> bool:
        return re.search(self.value, error.reply) is not None


@contextmanager
def ignoring(refusal: Refusal) -> Iterator[None]:
    """Ends the block without an error if a node gives this reply."""
    try:
        yield
    except ServerError as error:
        if not refusal.matches(error):
            raise


def not_a_cluster_node(client: Client) -> str:
    """Returns the error for a server that has refused a CLUSTER command."""
    return hidden_cluster(client) or f"{show(client.address)} is not configured as a cluster node"


def hidden_cluster(client: Client) -> str:
    """Returns an error if a server that looks standalone is a cluster's standalone-port, and otherwise ""."""
    if config(client, "cluster-enabled") != "yes":
        return ""
    name = "port" if config(client, "tls-cluster") != "yes" else "tls-port"
    return (
        f"{show(client.address)} is a standalone port, which hides the cluster behind it; "
        f"use a node's `{name}`, such as {config(client, name)}"
    )


def sentinel_port(client: Client) -> str:
    """Returns an error if a server answers as a Sentinel, and otherwise ""."""
    with suppress(ServerError):
        if info(client, "server").get("redis_mode") == "sentinel":
            return f"{show(client.address)} is a Sentinel port; use a node's `port` or `tls-port`"
    return ""


def unfinished_import(primary: str) -> str:
    """Returns the warning for a primary that has an `import_stage`."""
    return (
        f"{primary} refuses writes until `starling import` has finished; if it was interrupted, run it again"
    )
