"""Finds the slots that are open, moving or not served, in the words of `redis-cli --cluster check`."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from starling.tools.lib.console.units import counted, show_bytes
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, names
from starling.tools.lib.nodes.migrations import Outcome, SlotMigration, distinct
from starling.tools.lib.nodes.slots import ALL_SLOTS, SLOT_COUNT, show_ranges
from starling.tools.lib.nodes.topology import UNUSABLE_FLAGS, Cluster, Member

AGREEMENT = "[OK] All nodes agree about slots configuration."
COVERAGE = f"[OK] All {SLOT_COUNT} slots covered."
DISAGREEMENT = "Nodes don't agree about configuration!"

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
SPREAD_DIFFERS = Kind(
    "spread-differs",
    Severity.ERROR,
    "The nodes disagree about which databases are spread over the shards",
    "Wait for the growth or shrink to end. If that does not help, check the cluster bus",
    is_rechecked=True,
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
    "migration-running",
    Severity.INFO,
    "An atomic slot migration is running. `top` and the dashboard also recognize one that goes key by key",
    "Wait for it to finish",
)


class Views:
    """The slot maps of the usable nodes. `members` has each such node's own line."""

    def __init__(self, report: ClusterReport) -> None:
        self.absent = absent = {
            each.id: each for each in report.view if each.flags & UNUSABLE_FLAGS or each.id in report.silent
        }
        self._views = {
            key: node.view for key, node in report.nodes.items() if node.view and key not in absent
        }
        self.members = [self._views.get(each.id, [each])[0] for each in report.view if each.id not in absent]
        self.migrations = distinct(each for node in report.nodes.values() for each in node.migrations)
        # While slots change hands between reachable nodes, the views need not agree on their owner.
        running = (each for each in self.migrations if {each.source_id, each.target_id} <= self._views.keys())
        self._moving = {slot for each in running for slot in each.slots}
        self.reshards = {
            key: reshard
            for key in self._views
            if (reshard := report.nodes[key].reshard) and reshard.is_running
            if all(each.target_id in self._views for each in reshard.routes)
        }
        self._resharded = frozenset[int]().union(*(each.slots for each in self.reshards.values()))
        self._moving |= self._resharded

    def agree(self) -> bool:
        slot_maps = map(self._slot_map, self._views.values())
        first = next(slot_maps, None)
        return first is not None and all(each == first for each in slot_maps)

    def _slot_map(self, view: Iterable[Member]) -> dict[str, frozenset[int]]:
        owned = {each.id: each.slots - self._moving if self._moving else each.slots for each in view}
        return {node_id: slots for node_id, slots in owned.items() if slots}

    def uncovered(self) -> frozenset[int]:
        owned = (each.slots for each in self.members if "slave" not in each.flags)
        return ALL_SLOTS.difference(self._moving, *owned)

    def opened(self) -> Iterator[tuple[Member, str, Collection[int]]]:
        for member in self.members:
            for state, slots in (("migrating", member.migrating), ("importing", member.importing)):
                if left_open := [each for each in slots if each not in self._resharded]:
                    yield member, state, left_open


def find(report: ClusterReport) -> Iterator[Finding]:
    if not report.view:
        return
    views, fix = Views(report), f"starling fix {report.entry}"
    if not views.agree():
        yield VIEWS_DIFFER.found((), DISAGREEMENT)
    yield from _differing_spreads(report)
    uncovered = views.uncovered()
    for member, state, slots in views.opened():
        remedy = Remedy(OPEN_SLOTS.remedy, fix)
        if any(member.importing.get(slot) == member.id and slot in uncovered for slot in slots):
            remedy = Remedy("Unless `starling restore --lost-shards` is still running, run it again")
        yield OPEN_SLOTS.found([member], describe_state(member, state, slots), remedy)
    yield from (migration_finding(views, each) for each in views.migrations)
    yield from _reshards(views)
    owners = [each for each in views.absent.values() if each.slots & uncovered]
    unassigned = uncovered.difference(*(each.slots for each in owners))
    if report.status.state == "founding":
        unassigned = frozenset()
    if unassigned:
        command = fix if report.owners else "starling create HOST:PORT ..."
        yield SLOTS_UNASSIGNED.found((), describe_uncovered(unassigned), Remedy("Assign the slots", command))
    if unserved := uncovered - unassigned:
        yield SLOTS_UNSERVED.found(owners, describe_uncovered(unserved))


def _differing_spreads(report: ClusterReport) -> Iterator[Finding]:
    groups: dict[str, list[MemberStatus]] = {}
    for member in report.members:
        if listed := report.of(member).fields.get("cluster_spread_databases"):
            groups.setdefault(listed, []).append(member)
    if len(groups) > 1:
        views = "; ".join(f"{listed} on {names(members)}" for listed, members in sorted(groups.items()))
        minority = min(groups.values(), key=len)
        yield SPREAD_DIFFERS.found(minority, f"The nodes disagree about the spread databases: {views}")


def _reshards(views: Views) -> Iterator[Finding]:
    members = {each.id: each for each in views.members}
    for source_id in sorted(views.reshards.keys() - {each.source_id for each in views.migrations}):
        for route in views.reshards[source_id].routes:
            if (source := members.get(source_id)) and (target := members.get(route.target_id)):
                done = counted(route.moved, "slot")
                text = f"Slots are moving from {source.title} to {target.title} ({done} so far)"
                yield MIGRATION_RUNNING.found([source, target], text)


def migration_finding(cluster: Cluster | Views, migration: SlotMigration) -> Finding:
    ids = migration.source_id, migration.target_id
    members = sorted((*cluster.members, *cluster.absent.values()), key=lambda each: each.listed)
    ends = {each.id: each for each in members if each.id in ids}
    source, target = (ends[each].title if each in ends else each for each in ids)
    text = f"Slots {show_ranges(migration.slots)} are migrating atomically from {source} to {target}"
    if migration.outcome is Outcome.RETRYING:
        text += f", which keeps failing: {migration.error}. `starling fix` cancels it"
    elif gone := [ends[each].title for each in ids if each in cluster.absent]:
        text += (
            f" ({migration.state}), but {gone[0]} does not answer. If its whole shard is lost, "
            "`starling fix --with-unreachable-primaries` gives the slots to the other side"
        )
    else:
        sent = f", {show_bytes(migration.sent_bytes)} of {show_bytes(migration.total_bytes)}"
        text += f" ({migration.state}{sent if migration.total_bytes else ''})"
        return MIGRATION_RUNNING.found(ends.values(), text)
    return MIGRATION_STUCK.found(ends.values(), text)


def describe_state(member: Member, state: str, slots: Collection[int]) -> str:
    listed = f"slots {show_ranges(slots)}" if len(slots) > 1 else f"slot {min(slots)}"
    return f"Node {member.title} has {listed} in {state} state"


def describe_open(slots: Iterable[int]) -> str:
    return f"[WARNING] The following slots are open: {','.join(map(str, sorted(slots)))}."


def describe_uncovered(slots: frozenset[int]) -> str:
    return f"Not all {SLOT_COUNT} slots are covered by nodes: {show_ranges(slots)}"
