"""Asks every member of a cluster for its report."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import replace

from starling.tools.lib.client.connection import Access, Client, ServerError, info, parse_fields, show
from starling.tools.lib.client.releases import is_too_old
from starling.tools.lib.client.waiting import clock_s, sleep_unless
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import (
    NODE_TIMEOUT_S,
    AutopilotStatus,
    MemberStatus,
    UnsupportedError,
    read_status,
)
from starling.tools.lib.health.diagnosis import diagnose
from starling.tools.lib.health.findings import Finding
from starling.tools.lib.health.reports import OTHER_ID, ClusterReport, NodeReport, status_from_view
from starling.tools.lib.nodes.busy import read_busy
from starling.tools.lib.nodes.index_usage import index_usage
from starling.tools.lib.nodes.migrations import Dialect, running_migrations
from starling.tools.lib.nodes.sickness import ENDED_BY, SICKNESS
from starling.tools.lib.nodes.topology import UNUSABLE_FLAGS, LineCache, parse_nodes, read_view
from starling.tools.lib.nodes.unindexed import read_unindexed
from starling.tools.lib.settings.state import read_directives, read_settings

_THREADS_MAX = 32
_TIMEOUT_S = 5.0
_FLAGGED_TIMEOUT_S = 1.0
RECHECK_S = 3.0
"""A replica retries every second, so the error of a failover or a corrected setting passes in this time."""
_POLL_S = 0.5
_REQUESTS = ("CLUSTER", "MYID"), ("CLUSTER", "NODES"), ("INFO",), ("CLUSTER", "INFO")


def read_findings(
    client: Client, access: Access, *, allows_redis: bool = False
) -> tuple[ClusterReport, list[Finding]]:
    """Returns a report with its findings, after the momentary ones have had time to pass."""
    end_s = clock_s() + RECHECK_S
    while True:
        report = read_report(client, access, allows_redis=allows_redis)
        findings = diagnose(report)
        if clock_s() >= end_s or not any(each.kind.is_rechecked for each in findings):
            return report, findings
        sleep_unless(lambda: False, _POLL_S)


def read_report(client: Client, access: Access, *, allows_redis: bool = False) -> ClusterReport:
    """Raises AdminError unless the node of `client` lists the members."""
    access = access.to_any_release()
    try:
        status = _read_members(client, access)
    except (UnsupportedError, ServerError) as error:
        if not (allows_redis or (isinstance(error, UnsupportedError) and is_too_old(info(client, "server")))):
            raise
        status = status_from_view(read_view(client, None))
    nodes, silent = ask_members(client, access, status, status.members, read_node)
    return ClusterReport(status, nodes, silent)


def ask_members[T](
    entry: Client,
    access: Access,
    status: AutopilotStatus,
    members: Iterable[MemberStatus],
    read: Callable[[Client, MemberStatus], T],
) -> tuple[dict[str, T], dict[str, str]]:
    """Calls `read` for the members in parallel. Returns the results and the errors by id."""

    def ask(member: MemberStatus) -> tuple[str, T | AdminError]:
        address = entry.address if member.id == status.myself else member.address
        if not all(address):
            return member.id, AdminError(f"{member.name} has no known address")
        timeout_s = _FLAGGED_TIMEOUT_S if member.health in ("fail", "pfail") else _TIMEOUT_S
        try:
            with closing(Client(address, access, timeout_s=timeout_s)) as client:
                return member.id, read(client, member)
        except AdminError as error:
            return member.id, error

    with ThreadPoolExecutor(_THREADS_MAX) as pool:
        answers = list(pool.map(ask, members))
    return (
        {node_id: each for node_id, each in answers if not isinstance(each, AdminError)},
        {node_id: str(each) for node_id, each in answers if isinstance(each, AdminError)},
    )


def read_node(
    client: Client, member: MemberStatus, *, with_details: bool = True, cache: LineCache | None = None
) -> NodeReport:
    """Raises AdminError if the member is not there; without an id, any node will do. The details are its
    settings and migrations.
    """
    try:
        own_id, listed, *texts = client.pipeline(_REQUESTS)
    except ServerError as error:  # It has refused our login.
        return NodeReport(refusal=error.reply)
    if any(isinstance(each, ServerError) and each.code == "BUSY" for each in (own_id, listed, *texts)):
        return _busy_report(client)
    view = (
        parse_nodes(listed.decode(errors="replace"), client.address, cache)
        if isinstance(listed, bytes)
        else []
    )
    found_id = (
        view[0].id if view else own_id.decode(errors="replace") if isinstance(own_id, bytes) else member.id
    )
    if member.id not in ("", found_id):
        raise AdminError(f"{show(client.address)} {OTHER_ID}")
    text = b"\n".join(each for each in texts if isinstance(each, bytes))
    fields = parse_fields(text.decode(errors="replace").splitlines())
    refusal = listed.reply if isinstance(listed, ServerError) else ""
    if fields.get("loading") == "1" or refusal.startswith("LOADING"):
        # At startup, its view is still that of its nodes.conf.
        fields["loading"], view, refusal = "1", [], ""
    found = NodeReport(fields, view, refusal)
    if is_too_old(fields):
        return found
    if with_details and (fields or view):
        settings = read_settings(client, with_libraries=member.slots > 0)
        found = replace(found, settings=replace(settings, node=member.name))
    if with_details and view and view[0].is_primary:
        with suppress(AdminError):
            dialect = Dialect.STARLING if "starling_version" in fields else None
            found = replace(found, migrations=running_migrations(client, dialect))
    return _with_unindexed(client, found)


def read_standalone(client: Client, *, with_details: bool = True) -> NodeReport:
    """Like read_node(), for a node without cluster mode. The report has no view."""
    try:
        found = NodeReport(info(client))
    except ServerError as error:
        return _busy_report(client) if error.code == "BUSY" else NodeReport(refusal=error.reply)
    if with_details:
        found = replace(found, settings=read_directives(client))
    return _with_unindexed(client, found)


def _busy_report(client: Client) -> NodeReport:
    busy = read_busy(client)
    return NodeReport({SICKNESS: busy.sickness, ENDED_BY: busy.ended_by})


def _with_unindexed(client: Client, node: NodeReport) -> NodeReport:
    usage = index_usage(node.fields)
    if not (usage and usage.failures) or "starling_version" not in node.fields:
        return node
    return replace(node, unindexed=read_unindexed(client))


def _read_members(client: Client, access: Access) -> AutopilotStatus:
    status = _first_status(client, access)
    coordinator = status.member(status.coordinator)
    if coordinator is not None and coordinator.id != status.myself:
        status = _from_coordinator(status, coordinator, access)
    # A node that has met no other does not know its own IP address.
    host = client.address[0]
    named = (
        replace(each, ip=each.ip or host) if each.id == status.myself else each for each in status.members
    )
    return replace(status, members=tuple(named))


def _first_status(client: Client, access: Access) -> AutopilotStatus:
    """Returns the node's status or, if it is BUSY, that of another member."""
    try:
        return read_status(client, with_members=True)
    except ServerError as error:
        if error.code != "BUSY":
            raise
    busy = read_busy(client)
    members = parse_nodes(busy.nodes, client.address) if busy.nodes else []
    for member in sorted(members[1:], key=lambda each: bool(each.flags & UNUSABLE_FLAGS)):
        with suppress(AdminError), closing(Client(member.address, access, timeout_s=NODE_TIMEOUT_S)) as other:
            return replace(read_status(other, with_members=True), myself=members[0].id)
    outcome = "No other node answers" if members else "Pass another node"
    raise AdminError(f"{show(client.address)} is BUSY: {busy.sickness}. {outcome}")


def _from_coordinator(status: AutopilotStatus, coordinator: MemberStatus, access: Access) -> AutopilotStatus:
    try:
        with closing(Client(coordinator.address, access, timeout_s=NODE_TIMEOUT_S)) as client:
            theirs = read_status(client, with_members=True)
    except AdminError as error:
        # The text of BUSY advises SCRIPT KILL even for a script that has written.
        cause = "it is BUSY" if isinstance(error, ServerError) and error.code == "BUSY" else error
        return replace(
            status, warnings=(*status.warnings, f"only the coordinator knows zones and sizes: {cause}")
        )
    if not theirs.myself == theirs.coordinator == coordinator.id:
        return status
    # Some warnings are about one node, such as those about its seeds.
    warnings = tuple(dict.fromkeys((*theirs.warnings, *status.warnings)))
    return replace(theirs, myself=status.myself, warnings=warnings)
