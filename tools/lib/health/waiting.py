"""Decides which findings `starling status --wait` waits for."""

from __future__ import annotations

from starling.tools.lib.client.connection import Access, Client
from starling.tools.lib.client.waiting import clock_s
from starling.tools.lib.health.copies import awaited_copy
from starling.tools.lib.health.diagnosis import diagnose
from starling.tools.lib.health.findings import Severity
from starling.tools.lib.health.nodes import ACCESS_DENIED, NO_ANSWER
from starling.tools.lib.health.reading import read_report
from starling.tools.lib.health.reports import ClusterReport
from starling.tools.lib.health.slots import SLOTS_UNSERVED


class Faults:
    """The autopilot stays stable until a death is noticed, and through faults that it cannot mend.

    Our own lack of a permission or a route is no fault of the cluster, and would never end. So a silent
    member counts only until the cluster would have flagged it, and not at all behind a forwarded port.
    """

    def __init__(self, access: Access) -> None:
        self._access = access
        self._silent_since_s: dict[str, float] = {}

    def first(self, client: Client) -> str:
        """Returns the sentence of the worst finding to wait for, or ""."""
        now_s = clock_s()
        report = read_report(client, self._access)
        since_s = self._silent_since_s = {
            each: self._silent_since_s.get(each, now_s) for each in report.silent
        }
        ignored = {ACCESS_DENIED}
        is_forwarded = len(report.nodes) == 1 and all(
            each.address != client.address for each in report.members
        )
        if is_forwarded or now_s - max(since_s.values(), default=now_s) > 2 * report.best.node_timeout_s:
            ignored |= {NO_ANSWER, SLOTS_UNSERVED}
        found = (each for each in diagnose(report) if each.severity >= Severity.ERROR)
        return next((each.text for each in found if each.kind not in ignored), "") or _not_serving(report)


def _not_serving(report: ClusterReport) -> str:
    """A primary refuses clients for a moment after a restart or a partition, which is no finding. A node that
    has loaded its data makes searches wait until it has built their indexes, which is only a warning.
    """
    for member in report.members:
        node = report.of(member)
        if member.slots and node.fields.get("cluster_state") == "fail":
            return f"waiting for {member.name} to serve clients"
        if awaited := awaited_copy(report, member):
            return awaited
        if node.number("search_indexes_loading"):
            return f"waiting for {member.name} to build its search indexes"
    return ""
