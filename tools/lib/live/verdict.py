"""Turns the monitor's latest polls into the findings that `starling status` would show."""

from __future__ import annotations

from collections.abc import Mapping

from starling.tools.lib.client.connection import Address, show
from starling.tools.lib.health.autopilot_status import AutopilotStatus
from starling.tools.lib.health.diagnosis import diagnose
from starling.tools.lib.health.findings import Finding, Kind
from starling.tools.lib.health.reading import RECHECK_S
from starling.tools.lib.health.reports import ClusterReport, NodeReport
from starling.tools.lib.health.safety import Fact, safety_facts
from starling.tools.lib.health.slots import OPEN_SLOTS, VIEWS_DIFFER
from starling.tools.lib.nodes.topology import Member

_MOMENTARY = VIEWS_DIFFER, OPEN_SLOTS
"""A reshard causes these for a moment, before the polls have recognized it."""


def assemble(
    status: AutopilotStatus, members: list[Member], answers: Mapping[Address, NodeReport | str]
) -> ClusterReport:
    """`answers` has the report from each address, or the reason why there is none."""
    nodes, silent = {}, {}
    for member in members:
        answer = answers.get(member.address, f"{member.id[:8]} has no known address")
        if isinstance(answer, str):
            silent[member.id] = answer
        elif answer.view and answer.view[0].id != member.id:
            silent[member.id] = f"{show(member.address)} now has a different node id"
        else:
            nodes[member.id] = answer
    return ClusterReport(status, nodes, silent, is_standalone=members[0].is_standalone)


class Verdict:
    """Diagnoses successive reports. A momentary kind must last before it shows, as in read_findings()."""

    def __init__(self) -> None:
        self.findings: list[Finding] | None = None
        self.safety: list[Fact] = []
        self._due_s: dict[Kind, float] = {}

    def update(self, report: ClusterReport, now_s: float) -> None:
        found, self.safety = diagnose(report), safety_facts(report)
        # Holding back a finding of the first report would show a broken cluster as healthy.
        due_s = now_s if self.findings is None else now_s + RECHECK_S
        momentary = (each.kind for each in found if each.kind.is_rechecked or each.kind in _MOMENTARY)
        self._due_s = {kind: self._due_s.get(kind, due_s) for kind in momentary}
        self.findings = [each for each in found if self._due_s.get(each.kind, now_s) <= now_s]
