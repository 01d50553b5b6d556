"""Finds the replicas that are not in sync with a reachable primary."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from starling.tools.admin.client import AdminError, info
from starling.tools.admin.common.waiting import WaitTimeoutError, wait_until
from starling.tools.admin.nodes.link_errors import explain_link
from starling.tools.admin.nodes.replicas import listed_replicas
from starling.tools.admin.nodes.sickness import Finding
from starling.tools.admin.nodes.topology import Cluster, Member

_RETRIES_S = 3.0
"""A replica retries every second, so the error of a failover or a corrected setting passes in this time."""


def unsynced_replicas(cluster: Cluster) -> list[Finding]:
    """A replica that keeps failing is an error, and one whose sync is under way a warning."""
    found: list[Finding] = []

    def failing() -> str:
        found[:] = _read_links(cluster)
        return next((each.text for each in found if each.is_error), "")

    with suppress(WaitTimeoutError):
        wait_until("the replicas", failing, _RETRIES_S)
    return found


def _read_links(cluster: Cluster) -> Iterator[Finding]:
    for primary in cluster.primaries:
        for replica in cluster.replicas_of(primary):
            with suppress(AdminError):
                fields = info(cluster.client(replica), "replication")
                if fields.get("master_link_status") != "down":
                    continue
                if cause := explain_link(fields):
                    yield Finding(replica, f"cannot sync: {cause.text.rstrip('.')}", is_error=True)
                elif fields.get("master_sync_in_progress") == "1" or _is_preparing_sync(cluster, primary):
                    yield Finding(replica, "is not in sync yet: its sync is under way", is_error=False)
                else:  # Redis does not report the cause.
                    yield Finding(
                        replica,
                        "cannot sync: see its log, and check masterauth and the network",
                        is_error=True,
                    )


def _is_preparing_sync(cluster: Cluster, primary: Member) -> bool:
    return bool(listed_replicas(cluster.client(primary), "(?:wait|send)_"))
