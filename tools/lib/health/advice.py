"""Points out settings that work, but are less safe than an operator would expect."""

from __future__ import annotations

from contextlib import suppress

from starling.tools.lib.client.connection import Access, Client, show
from starling.tools.lib.console.advice import complete_command
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health import writes
from starling.tools.lib.health.output import tagged_lines
from starling.tools.lib.health.reading import read_report


def too_few_replicas(client: Client, access: Access) -> list[str]:
    """Returns the lines of the findings about primaries that refuse writes, or need all their replicas."""
    with suppress(AdminError):
        return [line for each in writes.find(read_report(client, access)) for line in tagged_lines(each)]
    return []


def slow_failover(client: Client) -> list[str]:
    """Says how to turn on cluster-fast-failover, if a new cluster that is managed by hand lacks it."""
    with suppress(AdminError):
        if client.call("CONFIG", "GET", "cluster-fast-failover")[1:] == [b"no"]:
            command = f"starling config set {show(client.address)} cluster-fast-failover yes"
            return [
                "A crashed primary is replaced only after cluster-node-timeout. To replace it at once, run:",
                f"  {complete_command(command)}",
            ]
    return []
