"""Asks the nodes whether one of them can stop, and prints the answer of `starling status --can-stop`."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.client.connection import Access, Client, info
from starling.tools.lib.client.waiting import clock_s, sleep_unless
from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import WaitTimeoutError
from starling.tools.lib.health.autopilot_status import AutopilotStatus, MemberStatus
from starling.tools.lib.health.findings import Finding, Severity, worst
from starling.tools.lib.health.fitness import Fitness
from starling.tools.lib.health.output import tagged_lines
from starling.tools.lib.health.reading import ask_members, read_report
from starling.tools.lib.health.reports import ClusterReport
from starling.tools.lib.health.stopping import allows_stop, lag_finding, missing_facts, stop_findings

_CATCH_UP_S = 1.0
"""The time in which a successor must reach its primary's offset. No shutdown that waits at all waits less."""
_POLL_S = 0.05


@dataclass(frozen=True)
class Answer:
    """`node_id` is empty if the members are not known well enough to look `name` up."""

    name: str
    node_id: str
    findings: list[Finding]

    @property
    def is_yes(self) -> bool:
        return allows_stop(self.findings)

    @property
    def needs_operator(self) -> bool:
        return worst(self.findings) is Severity.CRITICAL

    def lines(self) -> list[str]:
        title = f"{self.name} ({self.node_id[:8]})" if self.node_id else self.name
        when = ", and waiting will not change that" if self.needs_operator else " now"
        verdict = f"[OK] {title} can stop" if self.is_yes else f"[ERR] {title} cannot stop{when}"
        return [*(line for each in self.findings for line in tagged_lines(each)), verdict]

    def as_json(self) -> dict[str, Any]:
        return {
            "node": self.node_id,
            "can_stop": self.is_yes,
            "needs_operator": self.needs_operator,
            "findings": [each.as_json() for each in self.findings],
        }


def read_answer(client: Client, access: Access, name: str) -> Answer:
    """Raises AdminError unless `name` identifies a member."""
    report = read_report(client, access)
    return _confirmed(client, access, report, _answer_from(report, name))


def _confirmed(client: Client, access: Access, report: ClusterReport, answer: Answer) -> Answer:
    """Turns a yes for a primary into a no, unless a successor soon reaches the offset in the report. The size
    of a gap does not tell how long it takes to close, and under steady writes there always is one.
    """
    fitness = Fitness(report)
    if not answer.is_yes or not (primary := fitness.by_id[answer.node_id]).slots:
        return answer
    goal = report.of(primary).number("master_repl_offset")
    successors = fitness.likely_successors(primary)
    offsets = {each.id: report.of(each).number("slave_repl_offset") for each in successors}
    end_s = clock_s() + _CATCH_UP_S
    while max(offsets.values()) < goal:
        if clock_s() >= end_s:
            gaps_bytes = {each: goal - offsets[each.id] for each in successors}
            return replace(answer, findings=[lag_finding(primary, gaps_bytes)])
        sleep_unless(lambda: False, _POLL_S)
        offsets |= ask_members(client, access, report.status, successors, _read_offset)[0]
    return answer


def _read_offset(client: Client, _member: MemberStatus) -> int:
    return int(info(client, "replication").get("slave_repl_offset", 0))


def _answer_from(report: ClusterReport, name: str) -> Answer:
    if found := missing_facts(report):
        return Answer(name, "", found)
    member = _member_called(report.status, name)
    return Answer(member.name, member.id, stop_findings(report, member.id))


def _member_called(status: AutopilotStatus, name: str) -> MemberStatus:
    """A node that has lost its disk shares its address with its old ids. The process that runs is meant."""
    found = status.matching(name)
    if len({each.name for each in found}) == 1:
        return max(found, key=lambda each: (bool(each.answers), each.health != "fail"))
    return status.find(name)


def await_answer(control: Control, access: Access, name: str) -> Answer:
    """Returns a yes, a no that waiting cannot change, or the no that stands at the timeout."""
    latest: Answer | None = None

    def ask(client: Client) -> tuple[AutopilotStatus, str]:
        nonlocal latest
        latest = None
        report = read_report(client, access)
        latest = _confirmed(client, access, report, _answer_from(report, name))
        return report.status, "" if latest.is_yes or latest.needs_operator else latest.findings[0].text

    try:
        control.wait_for(f"a safe moment to stop {name}", ask)
    except WaitTimeoutError as error:
        if latest is None or latest.is_yes:
            raise
        print_error(f"starling: {error}")
    assert latest is not None
    return latest
