"""Waits until the nodes that a tool has filled have built their search indexes."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from contextlib import suppress

from starling.tools.lib.client.connection import Address, Client, as_dict, info, show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.health.indexes import STAMP_DIGITS

_SPREAD_S = 45.0
"""The longest wait for the definitions to reach all nodes. `starling status` reports those that do not."""


def running_builds(nodes: Iterable[Client]) -> dict[Address, int]:
    """Returns the percentage that each building node has done. The tool may be unable to ask a replica."""
    percents = {}
    for node in nodes:
        with suppress(AdminError):
            fields = info(node, "modules")
            if int(fields.get("search_indexes_building", 0)):
                percents[node.address] = int(fields["search_build_percent"])
            elif "search_indexes_building" not in fields and (shares := _shares_built(node)):
                percents[node.address] = int(100 * min(shares))
    return percents


def _shares_built(node: Client) -> list[float]:
    """RediSearch shows a build only in FT.INFO."""
    [names] = node.pipeline([("FT._LIST",)])
    if not isinstance(names, list) or not names:
        return []
    replies = node.pipeline([("FT.INFO", name) for name in names])
    indexes = [as_dict(each) for each in replies if isinstance(each, list)]
    return [float(each.get(b"percent_indexed", 0)) for each in indexes if int(each.get(b"indexing", 0))]


def describe_builds(percents: dict[Address, int]) -> str:
    return ", ".join(
        f"{show(node)} has built {done}% of its search indexes" for node, done in percents.items()
    )


def _differing(nodes: Iterable[Client]) -> str:
    """Says whether the nodes' definitions differ. A replica that is cut off cannot learn them."""
    digests = set()
    for node in nodes:
        with suppress(AdminError, KeyError):
            fields = info(node, "modules", "replication")
            if fields.get("master_link_status", "up") == "up":
                digests.add(fields["search_definitions_version"][STAMP_DIGITS:])
    return "the nodes have different search indexes" if len(digests) > 1 else ""


def await_builds(
    nodes: Callable[[], Iterable[Client]], timeout_s: float, meanwhile: Callable[[], object] = lambda: None
) -> float:
    """Shows the progress, and returns the seconds that it has waited. Raises WaitTimeoutError.

    A node counts as done from its first moment without a build, because new indexes may keep coming.
    """

    def differing() -> str:
        meanwhile()
        return _differing(nodes())

    began_s = time.monotonic()
    with suppress(WaitTimeoutError):  # A shard starts its builds only once it has heard of the indexes.
        wait_until("the target", differing, min(timeout_s, _SPREAD_S))
    if not (percents := running_builds(nodes())):
        return 0.0

    def missing() -> str:
        nonlocal percents
        meanwhile()
        percents = running_builds(each for each in nodes() if each.address in percents)
        return describe_builds(percents)

    with Stage(out, "building the search indexes", 100) as stage:
        stage.done_bytes = lambda: min(percents.values(), default=100)
        wait_until("the target", missing, timeout_s)
    return time.monotonic() - began_s
