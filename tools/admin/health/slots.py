"""Finds the slots that are open, moving or not served, in the words of `redis-cli --cluster check`."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.admin.checks.check import DISAGREEMENT, Views, check, describe_uncovered
from starling.tools.admin.common.slots import show_ranges
from starling.tools.admin.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.admin.health.reports import ClusterReport
from starling.tools.admin.migration.migrations import distinct
from starling.tools.admin.nodes.topology import UNUSABLE_FLAGS

SLOTS_UNASSIGNED = Kind(
    "slots-unassigned",
    Severity.CRITICAL,
    "No member owns some slots",
    "Assign them with `starling fix` or, for new nodes, `starling create`",
    is_rechecked=True,
)
SLOTS_UNSERVED = Kind(
    "slots-unserved",
    Severity.ERROR,
    "Some slots have no owner that answers",
    "Wait for the failover or the founding, unless a critical finding says what prevents it",
)
VIEWS_DIFFER = Kind(
    "views-differ",
    Severity.ERROR,
    "The nodes disagree about the owner of a slot",
    "Wait for the failover or slot move to end. If that does not help, check the cluster bus",
)
OPEN_SLOTS = Kind(
    "open-slots",
    Severity.ERROR,
    "Slots are in the MIGRATING or IMPORTING state",
    "Unless a reshard is running, finish the interrupted move",
)
MIGRATION_STUCK = Kind(
    "migration-stuck",
    Severity.WARNING,
    "An atomic slot migration keeps failing, or one of its primaries does not answer",
    "Start the missing node, or end the migration with `starling fix`",
)
MIGRATION_RUNNING = Kind(
    "migration-running", Severity.INFO, "An atomic slot migration is running", "Wait for it to finish"
)


def views_of(report: ClusterReport) -> Views:
    absent = {
        each.id: each for each in report.view if each.flags & UNUSABLE_FLAGS or each.id in report.silent
    }
    views = {key: list(node.view) for key, node in report.nodes.items() if node.view and key not in absent}
    members = [views.get(each.id, [each])[0] for each in report.view if each.id not in absent]
    return Views(members, views, absent, {})


def find(report: ClusterReport) -> Iterator[Finding]:
    if not report.view:
        return
    views, fix = views_of(report), f"starling fix {report.entry}"
    migrations = distinct(each for node in report.nodes.values() for each in node.migrations)
    health = check(views, migrations)
    if not health.agreed:
        yield VIEWS_DIFFER.found((), DISAGREEMENT)
    for member in views.members:
        for state, slots in (("migrating", member.migrating), ("importing", member.importing)):
            if slots:
                listed = f"slots {show_ranges(slots)}" if len(slots) > 1 else f"slot {min(slots)}"
                yield OPEN_SLOTS.found(
                    [member], f"Node {member.title} has {listed} in {state} state", command=fix
                )
    for migration, line in zip(migrations, health.migrations, strict=True):
        label, text = line.rstrip(".").split(" ", 1)
        ends = (each for each in report.members if each.id in (migration.source_id, migration.target_id))
        yield (MIGRATION_RUNNING if label == "[INFO]" else MIGRATION_STUCK).found(ends, text)
    owners = [each for each in views.absent.values() if each.slots & health.uncovered]
    unassigned = health.uncovered.difference(*(each.slots for each in owners))
    if report.status.state == "founding":
        unassigned = set()
    if unassigned:
        command = fix if report.owners else "starling create HOST:PORT ..."
        yield SLOTS_UNASSIGNED.found((), describe_uncovered(unassigned), Remedy("Assign the slots", command))
    if unserved := health.uncovered - unassigned:
        yield SLOTS_UNSERVED.found(owners, describe_uncovered(unserved))
