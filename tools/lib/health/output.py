"""Prints findings, in the layouts of `starling status` and `starling check`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from starling.protocol.spread import HOME_SLOT
from starling.tools.lib.client.connection import show
from starling.tools.lib.health import autopilot, nodes, releases, slots
from starling.tools.lib.health.findings import Finding, Kind, Severity
from starling.tools.lib.health.reports import ClusterReport
from starling.tools.lib.health.slots import AGREEMENT, COVERAGE, describe_open
from starling.tools.lib.nodes.slots import show_ranges
from starling.tools.lib.nodes.spread import is_mixed, spread_in
from starling.tools.lib.nodes.topology import Member

_HEADINGS = {Severity.CRITICAL: "Problem", Severity.ERROR: "Error", Severity.WARNING: "Warning"}
_TAGS = {Severity.CRITICAL: "ERR", Severity.ERROR: "ERR", Severity.WARNING: "WARNING"}
_WARNINGS_IN_REDIS_CLI = slots.OPEN_SLOTS, nodes.NO_ANSWER


def labelled(rows: Iterable[tuple[str, str]]) -> list[str]:
    """Aligns the texts behind their labels, and leaves out the empty ones."""
    return [f"{name and name + ':':<13}{text}" for name, text in rows if text]


def status_rows(finding: Finding) -> Iterator[tuple[str, str]]:
    need = " An operator is needed." if finding.severity is Severity.CRITICAL else ""
    yield _HEADINGS.get(finding.severity, "Note"), finding.sentence + need
    yield from _details(finding)


def tagged_lines(finding: Finding) -> list[str]:
    tag = "WARNING" if finding.kind in _WARNINGS_IN_REDIS_CLI else _TAGS.get(finding.severity, "INFO")
    return [f"[{tag}] {finding.sentence}", *labelled(_details(finding))]


def _details(finding: Finding) -> Iterator[tuple[str, str]]:
    yield "  Code", finding.kind.code
    for index, remedy in enumerate(finding.remedies):
        label = "  Then" if remedy.follows else "  Or" if index else "  Do"
        yield label, remedy.action + (":" if remedy.command else ".")
        yield "", remedy.may_lose and f"This loses {remedy.may_lose}."
        yield "", remedy.command and f"  {remedy.full_command}"


def check_lines(report: ClusterReport, findings: Sequence[Finding]) -> Iterator[str]:
    """Yields the members, the summary lines that scripts for redis-cli look for, and the findings."""
    members, status = slots.Views(report).members, report.status
    spares = {each.id for each in report.members if status.is_managed and each.role == "spare"}
    for member in sorted(members, key=lambda one: (one.id in spares, not one.is_primary, one.address)):
        name = f"{member.id} {show(member.address)}"
        if member.id in spares:
            yield f"spare   {name}"
        elif member.is_primary:
            yield f"primary {name} {len(member.slots)} slots {show_ranges(member.slots)}"
        else:
            yield f"replica {name} of {member.primary_id}"
    if not releases.blocking(report):  # Otherwise nothing else was checked.
        yield from _summary_lines(report, members, {each.kind for each in findings})
    for finding in findings:
        yield from tagged_lines(finding)


def _summary_lines(report: ClusterReport, members: Sequence[Member], kinds: set[Kind]) -> Iterator[str]:
    status = report.status
    if members and slots.VIEWS_DIFFER not in kinds:
        yield AGREEMENT
    if slots.OPEN_SLOTS in kinds:
        yield describe_open({slot for each in members for slot in (*each.migrating, *each.importing)})
    if members and not kinds & {slots.SLOTS_UNASSIGNED, slots.SLOTS_UNSERVED}:
        yield COVERAGE
    spread, homes = spread_in(report.best.fields), [each for each in members if HOME_SLOT in each.slots]
    if is_mixed(spread) and homes and slots.SPREAD_DIFFERS not in kinds:
        yield f"[OK] Spread databases: {spread}. The others are whole, on {homes[0].title}."
    if tag := {"stable": "OK", "working": "INFO"}.get(status.state):
        yield f"[{tag}] {autopilot.describe_autopilot(report)}."
    if status.voters and autopilot.NO_EXTRA_VOTER not in kinds:
        yield f"[OK] {autopilot.describe_voters(report)}."
