"""Reads from nodes why they are sick: running, but unable to serve or save writes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple

from starling.tools.admin.client import AdminError, ServerError, info, parse_fields
from starling.tools.admin.common.waiting import loaded_cluster_text
from starling.tools.admin.nodes.busy import read_busy
from starling.tools.admin.nodes.topology import Cluster, Member

SICKNESS = "cluster_node_sickness"
"""The field of CLUSTER INFO with the cause. It is absent on a healthy node."""
ENDED_BY = "script_ended_by"
"""The field that the tools add for a BUSY node, with BusyNode.ended_by."""


class Finding(NamedTuple):
    """`text` continues a sentence about the member. `is_error` says whether it fails a check."""

    member: Member
    text: str
    is_error: bool


def refused_certificate(fields: Mapping[str, str]) -> str:
    """Returns the warning for a node whose INFO shows that it has refused new TLS files, or ""."""
    reason = fields.get("tls_reload_error", "").rstrip(".")
    advice = "Correct the files before it restarts or that certificate expires"
    return reason and f"keeps its previous TLS certificate: {reason}. {advice}"


def unfit_members(cluster: Cluster) -> Iterator[Finding]:
    """Yields each reachable member that is sick or loading, waits for an operator or refuses us."""
    for member in cluster.members:
        try:
            if member.id not in cluster.views:
                loaded_cluster_text(cluster.client(member), "NODES")
            fields = parse_fields(cluster.client(member).text("CLUSTER", "INFO").splitlines())
        except ServerError as error:
            if error.code == "BUSY":
                yield Finding(
                    member, f"is sick: {read_busy(cluster.client(member)).sickness}", bool(member.slots)
                )
            elif error.code == "LOADING":
                yield Finding(member, "is loading its data", bool(member.slots))
            elif member.id not in cluster.views:
                is_login = error.code in ("NOAUTH", "WRONGPASS", "NOPERM")
                cause = ", because its users or passwords differ" if is_login else ""
                yield Finding(member, f"cannot be checked{cause}: {error.reply.rstrip('.')}", is_error=True)
            continue
        except AdminError:
            continue
        with suppress(AdminError):
            if text := refused_certificate(info(cluster.client(member), "server")):
                yield Finding(member, text, is_error=False)
        if SICKNESS in fields:
            yield Finding(member, f"is sick: {fields[SICKNESS]}", bool(member.slots))
        if obstacle := fields.get("cluster_failover_blocked"):
            verb = "serve" if member.is_primary else "take over"
            yield Finding(member, f"cannot {verb} ({obstacle}); see `starling status`", bool(member.slots))
