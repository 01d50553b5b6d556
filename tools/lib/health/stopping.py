"""Whether a clean stop of one node, even for good, would lose no data and leave every slot writable.

A CRITICAL finding is a no that waiting cannot change, and an ERROR is a no that may pass. A WARNING says
what a permitted stop costs, such as a pause that ends by itself.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from starling.tools.lib.client.connection import key_count
from starling.tools.lib.console.units import counted, first_few
from starling.tools.lib.health import lost_files, releases
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.copies import is_only_copy
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity, worst
from starling.tools.lib.health.fitness import BUILDS_INDEXES, NO_FAILOVER, Fitness, voter_ids
from starling.tools.lib.health.reports import ClusterReport, NodeReport, names
from starling.tools.lib.health.slots import SLOTS_UNASSIGNED
from starling.tools.lib.health.writes import is_out_of_memory, required_replicas
from starling.tools.lib.nodes.index_usage import index_memory_note
from starling.tools.lib.nodes.sickness import ENDED_BY, SICKNESS
from starling.tools.lib.nodes.slots import SLOT_COUNT
from starling.tools.lib.settings.differing import differing
from starling.tools.lib.settings.state import DIRECTIVE, USER
from starling.tools.lib.settings.values import printable

_LISTED_MAX = 4
_FREE_MIN_BYTES = 1 << 20

FORBIDDEN = Kind(
    "stop-not-permitted",
    Severity.CRITICAL,
    "A node refuses the login, or a command that the answer needs",
    "Log in as a user with `+info +config|get +cluster|info +cluster|nodes +cluster|autopilot`",
)
ONLY_COPY = Kind(
    "stop-only-copy",
    Severity.CRITICAL,
    "The node is a primary without a replica",
    "Give the shard a replica",
)
FAILOVER_OFF = Kind(
    "stop-failover-off",
    Severity.CRITICAL,
    "Every replica of the node is configured never to take over",
    "Let a replica take over",
)
TOO_FEW_VOTERS = Kind(
    "stop-too-few-voters",
    Severity.CRITICAL,
    "The cluster has one or two voters, so there is no majority without the node",
    "Add replicas to a self-managing cluster, or grow the cluster to three shards",
)
TOO_FEW_REPLICAS = Kind(
    "stop-too-few-replicas",
    Severity.CRITICAL,
    "`cluster-write-acks` or `min-replicas-to-write` needs every member of the shard, and there is no spare",
    "Give the shard another replica",
)
NEEDS_HANDOVER = Kind(
    "stop-needs-handover",
    Severity.CRITICAL,
    "The primary would not hand over on SIGTERM, and an election after its exit would fail or lose writes",
    "Make the primary hand over before it exits",
)
NO_CLUSTER = Kind(
    "stop-no-cluster",
    Severity.ERROR,
    "The node that was asked has not joined a cluster, or knows no owner for some slots",
    "Wait until it has joined, ask another node, or assign the slots with `starling fix`",
)
CHANGING = Kind(
    "stop-during-change",
    Severity.ERROR,
    "Roles, voters or slots are changing, or the node is loading, stopping or writing its first AOF",
    "Wait until that has ended",
)
UNWRITABLE = Kind(
    "stop-shard-unwritable",
    Severity.ERROR,
    "A shard takes no writes even now, or its primary does not answer",
    "Wait for the shard to recover, or follow the advice of `starling status`",
)
NO_SUCCESSOR = Kind(
    "stop-no-successor",
    Severity.ERROR,
    "No replica of the node is ready to take over",
    "Start or repair a replica, and wait until it is in sync",
)
SUCCESSOR_LAGS = Kind(
    "stop-successor-lags",
    Severity.ERROR,
    "The replica that would take over is too far behind to be sure of catching up during the shutdown",
    "Wait until it has caught up. If it never does, write less or speed up its replication link",
)
SUCCESSOR_BUILDS = Kind(
    "stop-successor-builds",
    Severity.ERROR,
    "The replica that would take over is still building its search indexes, so searches would stop",
    "Wait for the build to finish",
)
SMALL_SUCCESSOR = Kind(
    "stop-successor-too-small",
    Severity.ERROR,
    "A replica that may take over has a lower `maxmemory`, which its data already exceeds",
    "Give it the primary's `maxmemory`",
)
NO_MAJORITY = Kind(
    "stop-no-majority",
    Severity.ERROR,
    "The voters that would be left are no majority",
    "Bring the missing voters back, or wait until their replacements vote",
)
REPLICAS_NOT_READY = Kind(
    "stop-replicas-not-ready",
    Severity.ERROR,
    "Too few replicas would be left in sync for `cluster-write-acks` or `min-replicas-to-write`",
    "Start or repair the missing nodes, and wait until they are in sync",
)
HOLDS_KEYS = Kind(
    "stop-holds-keys",
    Severity.ERROR,
    "The node is in no shard that has slots, but may hold the only copy of some keys",
    "Wait if it is changing its role. Otherwise copy the keys that you need, and delete them there",
)
ELECTION_PAUSE = Kind(
    "stop-waits-for-election",
    Severity.WARNING,
    "The primary would not hand over on SIGTERM, so clients would wait for an election",
    "Stop it with `SHUTDOWN FAILOVER`, or make it hand over on SIGTERM",
)
USERS_DIFFER = Kind(
    "stop-users-differ",
    Severity.WARNING,
    "A replica has other users or passwords than the node, so it may refuse clients after it takes over",
    "Unless you are rolling that change out, give all nodes the same users",
)
NO_RESTART = Kind(
    "stop-files-unreadable",
    Severity.WARNING,
    "The node's config, ACL or password file is invalid or cannot be read, so it may not start again",
    "Repair the file first, unless the node stops for good",
)
DISK_FAILING = Kind(
    "stop-disk-failing",
    Severity.WARNING,
    "The node's disk is full or failing, so it may refuse to exit, or be unable to start or sync afterwards",
    "Free some space or repair the disk first, unless the node stops for good",
)
SPARE_PAUSE = Kind(
    "stop-waits-for-spare",
    Severity.WARNING,
    "The shard would refuse writes until the node is back or a spare has synced",
    "Give the shard another replica",
)


def stop_findings(report: ClusterReport, node_id: str) -> list[Finding]:
    """Returns why this member may not stop, the worst first, or else what its stop costs."""
    if found := missing_facts(report):
        return found
    found = sorted(_Stop(report, node_id).findings(), key=lambda each: -each.severity)
    return found if allows_stop(found) else [each for each in found if each.severity >= Severity.ERROR]


def allows_stop(findings: Iterable[Finding]) -> bool:
    return worst(findings) < Severity.ERROR


def lag_finding(primary: MemberStatus, gaps_bytes: Mapping[MemberStatus, int]) -> Finding:
    listed = _listed([f"{each.name} is {gap:,} bytes behind" for each, gap in gaps_bytes.items()])
    text = f"The successor of {primary.name} lacks writes, which the stop could lose: {listed}"
    return SUCCESSOR_LAGS.found([primary, *gaps_bytes], text)


def missing_facts(report: ClusterReport) -> list[Finding]:
    """Returns why the report answers the question for no member, and may not even list them all."""
    if old := releases.blocking(report) or releases.find_open_bus(report):
        return old
    for member in report.members:
        if refusal := _refusal(report.of(member)):
            return [FORBIDDEN.found([member], f"{member.name} does not tell us its state: {refusal}")]
    if report.status.state == "founding" or not report.owners:
        return [NO_CLUSTER.found([], f"{report.entry} is not a member of a working cluster yet")]
    if missing := SLOT_COUNT - sum(each.slots for each in report.owners):
        text = f"{report.entry} knows no owner for {counted(missing, 'slot')}"
        is_unfixable = report.status.is_managed or lost_files.blocking(report)
        if is_unfixable or sum(len(each.slots) for each in report.view) in (0, SLOT_COUNT):
            return [NO_CLUSTER.found([], text)]
        return [SLOTS_UNASSIGNED.found([], text, command=f"starling fix {report.entry}")]
    return []


def _refusal(node: NodeReport) -> str:
    error = node.refusal or (node.settings.errors.get(DIRECTIVE, "") if node.settings else "")
    if any(code in error for code in ("NOPERM", "NOAUTH", "WRONGPASS", "unknown command")):
        return error
    lacks_info = node.view and not {"role", "cluster_state"} <= node.fields.keys()
    return "it refuses INFO or CLUSTER INFO" if lacks_info else ""


class _Stop:
    """The rules for one member. `_shard` has the members that serve slots with it, the primary first."""

    def __init__(self, report: ClusterReport, node_id: str) -> None:
        self._report, self._fitness = report, Fitness(report)
        self._member = member = self._fitness.by_id[node_id]
        self._node = report.of(member)
        primary = self._fitness.by_id.get(member.primary, member)
        self._shard = [primary, *report.replicas(primary)] if primary.slots else []
        self._status = report.status
        self._is_repaired = self._status.is_managed and not self._status.paused
        self._modes = (self._node.directive("shutdown-on-sigterm") or "").split()

    def findings(self) -> Iterator[Finding]:
        if others := self._differing():
            yield CHANGING.found(others, f"The roles or voters differ in the view of {names(others)}")
            return
        yield from self._changes()
        yield from self._unwritable_shards()
        if not self._shard:
            yield from self._stray_keys()
        elif not self._fitness.why_not_up(self._shard[0]):
            if self._member.slots:
                yield from self._succession()
                yield from self._small_successors()
                yield from self._handover()
                yield from self._other_users()
            yield from self._replicas_left()
        yield from self._majority()
        if fault := _disk_fault(self._node):
            text = f"{self._member.name} may be unable to save, start or sync"
            yield DISK_FAILING.found([self._member], f"{text}. Its disk seems full or failing: {fault}")
        if (settings := self._node.settings) and settings.files and (error := settings.files.error):
            text = f"{self._member.name} may not start again, since it cannot load its files"
            yield NO_RESTART.found([self._member], f"{text}: {printable(error)}")

    # The cluster as it is

    def _differing(self) -> list[MemberStatus]:
        """Returns the members that would take part in a failover, but have another view than the report."""
        report, fitness = self._report, self._fitness
        close = {each.id for each in (self._member, *self._shard)}

        def roles(node: NodeReport) -> object:
            lines = (
                each for each in node.view if each.slots or (each.id in close and each.id in report.nodes)
            )
            return {each.id: (each.primary_id, len(each.slots)) for each in lines}, voter_ids(node)

        expected = roles(report.best)
        involved = (each for each in report.members if each.slots or each.id in close | fitness.voter_ids)
        return [
            each for each in involved if not fitness.why_not_up(each) and roles(report.of(each)) != expected
        ]

    def _changes(self) -> Iterator[Finding]:
        report, fitness = self._report, self._fitness
        if self._status.step:
            yield CHANGING.found([], f"The autopilot is at work: {self._status.step.text}")
        if not fitness.members_vote and fitness.voter_ids != {each.id for each in report.owners}:
            yield CHANGING.found([], "The votes have not moved to the present primaries yet")
        for member in report.members:
            node = report.of(member)
            if member is self._member and (activity := _activity(node)):
                yield CHANGING.found([member], f"{member.name} {activity}")
            elif fitness.why_not_up(member):
                continue
            elif change := node.fields.get("cluster_pending_change"):
                what = "a failover" if change == "failover" else "a change of the voters"
                yield CHANGING.found([member], f"{member.name} takes part in {what}")
            elif node.directive("shutdown-on-sigterm") is None:
                yield CHANGING.found([member], f"{member.name} does not report its settings yet")
        yield from self._moving_slots(fitness.by_id.get(self._member.primary, self._member))

    def _moving_slots(self, primary: MemberStatus) -> Iterator[Finding]:
        report = self._report
        lines = (node.view[0] for node in report.nodes.values() if node.view)
        pairs = ((each.id, other) for each in lines for other in (each.migrating | each.importing).values())
        if any(primary.id in pair for pair in pairs):
            fix = Remedy("If no reshard is running, finish the move", f"starling fix {report.entry}")
            yield CHANGING.found([primary], f"{primary.name} has open slots", Remedy(CHANGING.remedy), fix)
        elif report.of(primary).number("cluster_slot_migration_active_tasks"):
            yield CHANGING.found([primary], f"{primary.name} takes part in a slot migration")

    def _unwritable_shards(self) -> Iterator[Finding]:
        for primary in self._report.owners:
            if reason := self._why_unwritable(primary):
                text = f"The primary {primary.name} {reason}"
                yield UNWRITABLE.found([primary], text, command=f"starling status {self._report.entry}")

    def _why_unwritable(self, primary: MemberStatus) -> str:
        fitness, node = self._fitness, self._report.of(primary)
        # A failover is the cure for a sick primary.
        if reason := (fitness.why_not_up if primary is self._member else fitness.why_not_well)(primary):
            return reason
        if is_out_of_memory(node):
            return "has reached its maxmemory"
        if "import_stage" in node.fields:
            return "refuses writes until `starling import` has finished"
        needed, directive = required_replicas(node)
        if (
            node.fields.get("write_acks_status") == "noreplicas"
            or len(fitness.synced_replicas(primary)) < needed
        ):
            return f"has too few replicas in sync for {directive}"
        return ""

    def _stray_keys(self) -> Iterator[Finding]:
        member = self._member
        if keys := key_count(self._node.fields):
            text = f"{member.name} serves no slots, but has {counted(keys, 'key')}"
            command = "" if member.primary else f"redis-cli -h {member.ip} -p {member.port} FLUSHALL"
            # A primary that has not heard of its successor yet must not be flushed.
            is_spare = not self._fitness.why_not_up(member)
            yield HOLDS_KEYS.found(
                [member], text, Remedy(HOLDS_KEYS.remedy, command * is_spare, "those keys")
            )
        elif not (self._node.view or self._node.is_loading or self._report.is_down(member)):
            text = f"{member.name} {self._fitness.why_not_up(member)}, so it is unknown whether it has keys"
            yield HOLDS_KEYS.found([member], text, Remedy("Wait until it answers, or is flagged as failing"))

    # The shard without the member

    def _succession(self) -> Iterator[Finding]:
        member, replicas = self._member, self._shard[1:]
        reasons = [self._fitness.why_not_successor(each) for each in replicas]
        if not all(reasons):
            return
        if BUILDS_INDEXES in reasons:
            builder = replicas[reasons.index(BUILDS_INDEXES)]
            percent = self._report.of(builder).number("search_build_percent")
            text = f"{builder.name} {BUILDS_INDEXES} ({percent}% done), so searches would stop"
            yield SUCCESSOR_BUILDS.found([member, builder], f"{text} if it took over from {member.name}")
            return
        listed = _listed([f"{each.name} {why}" for each, why in zip(replicas, reasons, strict=True)])
        cost = (
            f"Its {counted(member.slots, 'slot')} would be down until it is back, and its "
            f"{counted(key_count(self._node.fields), 'key')} may be lost with its disk"
        )
        text = f"No replica can take over from {member.name}: {listed or 'it has none'}. {cost}"
        if replicas and is_only_copy(self._report, member):
            text = f"{member.name} is the only in-sync copy of its shard. {text}"
        if self._may_be_relieved() or reasons.count(NO_FAILOVER) < self._most_replicas():
            yield NO_SUCCESSOR.found(self._shard, text)
        elif replicas:
            command = _config_set(replicas[0], "cluster-replica-no-failover no replica-priority 100")
            yield FAILOVER_OFF.found(self._shard, text, command=command)
        else:
            yield ONLY_COPY.found([member], text, self._add_replicas(1))

    def _small_successors(self) -> Iterator[Finding]:
        """A replica ignores its limit until it is promoted, and elections ignore it too."""
        own_bytes = self._node.number("maxmemory")
        for replica in self._shard[1:]:
            node = self._report.of(replica)
            used_bytes = node.number("used_memory") - node.number("mem_not_counted_for_evict")
            is_small = 0 < node.number("maxmemory") < min(used_bytes, own_bytes or used_bytes)
            if is_small and self._fitness.why_not_successor(replica) != NO_FAILOVER:
                text = f"{replica.name} exceeds its maxmemory, so it would evict keys or refuse writes"
                command = _config_set(replica, f"maxmemory {own_bytes}")
                yield SMALL_SUCCESSOR.found([replica], text + index_memory_note(node.fields), command=command)

    def _other_users(self) -> Iterator[Finding]:
        """This only warns, since a rolling restart that changes a user passes through this state."""
        settings = [found for each in self._shard if (found := self._report.of(each).settings)]
        if users := [
            printable(name)
            for name, by_node in differing(USER, settings).items()
            if by_node.get(self._member.name)
        ]:
            text = f"The successor of {self._member.name} may refuse these users: {_listed(users)}"
            yield USERS_DIFFER.found(self._shard, text, command=f"starling config diff {self._report.entry}")

    def _handover(self) -> Iterator[Finding]:
        member, node = self._member, self._node
        if "failover" in self._modes or not self._modes or not self._shard[1:]:
            return
        command = f"starling config set {self._report.entry} shutdown-on-sigterm failover"
        text = f"{member.name} does not hand over on SIGTERM"
        if self._votes_for_successor():
            text += ", and an election needs its vote. The cluster would be down without it"
            yield NEEDS_HANDOVER.found([member], text, command=command)
        elif not node.write_acks.is_on and (
            "now" in self._modes or node.directive("shutdown-timeout") == "0"
        ):
            text += ", and does not wait for its replicas either. Its last writes would be lost"
            yield NEEDS_HANDOVER.found([member], text, command=command)
        else:
            text += f", so clients would wait for an election. The node timeout is {node.node_timeout_s:g} s"
            yield ELECTION_PAUSE.found([member], text, command=command)

    def _replicas_left(self) -> Iterator[Finding]:
        report, fitness, member = self._report, self._fitness, self._member
        primary, *replicas = self._shard
        next_primaries = map(report.of, replicas if member.slots else [primary])
        needed, directive = max(map(required_replicas, next_primaries), default=(0, ""))
        others = [each for each in replicas if each is not member]
        unfit = {
            each: why
            for each in others
            if (why := fitness.why_not_well(each) or fitness.why_not_synced(each))
        }
        left = max(0, len(others) - len(unfit) - (member is primary))
        if left >= needed:
            return
        text = (
            f"Without {member.name}, its shard would have {counted(left, 'replica')} in sync, and "
            f"{directive} needs {needed}. It would refuse writes until that node is back"
        )
        # Beyond this number, the autopilot waits for cluster-replace-after-ms.
        urgent = min(self._status.shape.replicas, max(1, report.of(primary).write_acks.required))
        # A shape with more replicas needs no pause, so there we wait until the shard is complete.
        takes_spare = self._is_repaired and self._status.shape.replicas <= needed <= urgent
        if takes_spare:
            why = "is a spare whose masteruser or masterauth differs from the replicas'"
            unfit |= dict.fromkeys(fitness.spares_with_another_login(), why)
        remedies = [self._add_replicas(needed + 1)]
        if (
            takes_spare
            and self._status.is_current
            and fitness.usable_spares()
            and all(map(report.is_down, unfit))
        ):
            yield SPARE_PAUSE.found([member], f"{text} or a spare has synced", *remedies)
        elif (
            self._most_replicas() > needed
            or self._may_be_relieved()
            or (takes_spare and self._has_extra_node())
        ):
            reasons = _listed([f"{each.name} {why}" for each, why in unfit.items()])
            yield REPLICAS_NOT_READY.found([member, *unfit], f"{text}; {reasons}" if reasons else text)
        else:
            remedies += [Remedy("Start one more node as a spare, which shortens that time")] * takes_spare
            yield TOO_FEW_REPLICAS.found([member], text, *remedies)

    # The voters without the member

    def _votes_for_successor(self) -> bool:
        """If one or two primaries vote, a hand-over needs the primary's vote, unless it requires acks."""
        is_needed = len(self._fitness.voter_ids) <= 2 and not self._fitness.members_vote
        return is_needed and self._member.slots > 0 and not self._node.write_acks.required

    def _majority(self) -> Iterator[Finding]:
        fitness, member = self._fitness, self._member
        voters = fitness.voter_ids
        left = voters if self._votes_for_successor() else voters - {member.id}
        cost = "The whole cluster would be down until it is back"
        if not member.slots:  # A primary that is one of two voters serves without the other.
            cost = "Until it is back, a restart or stall of the primary would take the cluster down"
        shape = self._status.shape
        wanted = shape.size if fitness.members_vote else max(shape.shards, len(self._report.owners))
        if len(left) < fitness.quorum and wanted <= 2 and (fitness.members_vote or member.slots):
            text = f"With {counted(len(voters), 'voter')}, there is no majority without {member.name}. {cost}"
            yield TOO_FEW_VOTERS.found([member], text, *self._add_voters())
            return
        absent = fitness.absent_voters()

        def missing(primary: MemberStatus) -> list[str]:
            return [why for each, why in (fitness.unreached_voters(primary) | absent).items() if each in left]

        views = [missing(each) for each in self._report.owners if each is not member]
        successors = [
            each for each in self._shard[1:] if member.slots and not fitness.why_not_successor(each)
        ]
        if successors:
            views.append(min(map(missing, successors), key=len))
        reasons = max(views, key=len, default=[])
        if (count := len(left) - len(reasons)) < fitness.quorum:
            reasons += [f"{each.name} does not vote yet" for each in self._shard if fitness.awaits_vote(each)]
            text = (
                f"Without {member.name}, {count} of {len(voters)} voters would be left, which is no majority"
            )
            yield NO_MAJORITY.found([member], f"{text}: {_listed(reasons)}" if reasons else text)

    # What waiting can change

    def _most_replicas(self) -> int:
        """Returns how many replicas the shard has once its members are back and the autopilot is done."""
        primary, *replicas = self._shard
        # A primary that was replaced is listed as a spare until it returns.
        spares = (each for each in self._report.members if each.role == "spare")
        away = sum(each.shard == primary.shard and bool(self._fitness.why_not_up(each)) for each in spares)
        return max(len(replicas) + away, self._status.shape.replicas if self._is_repaired else 0)

    def _may_be_relieved(self) -> bool:
        """Whether the autopilot may be about to take the member out of its shard."""
        status = self._status
        return self._is_repaired and (self._member.leaving or status.shards > status.shape.shards)

    def _has_extra_node(self) -> bool:
        """Whether the cluster has a node beyond its shape, which is or will become a spare."""
        members = self._report.members
        size = min(self._status.shape.size, len(self._report.owners) * (1 + self._status.shape.replicas))
        return len({each.name for each in members if not each.leaving}) > size

    def _add_replicas(self, count: int) -> Remedy:
        entry = self._report.entry
        if not self._status.is_managed:
            command = f"starling add-node NEW-HOST:PORT {entry} --primary-id {self._shard[0].id}"
            return Remedy("Start an empty node, and add it to the shard", command)
        if self._status.paused:
            return Remedy("Let the autopilot add replicas", f"starling resume {entry}")
        action = f"Start enough nodes for {counted(count, 'replica')} in each shard"
        return Remedy(action, f"starling scale {entry} --replicas {count}")

    def _add_voters(self) -> list[Remedy]:
        if self._fitness.members_vote:
            return [self._add_replicas(2)]
        command = f"starling config set {self._report.entry} cluster-write-acks auto"
        action = "Require no replica for the stop, so that a primary may vote for its successor"
        return [Remedy("Grow the cluster to three shards"), Remedy(action, command)]


def _activity(node: NodeReport) -> str:
    if "shutdown_in_milliseconds" in node.fields:
        return "is already shutting down"
    if node.is_loading:
        return "is loading its data"
    return "is writing its AOF, and may refuse to exit" if node.number("cluster_writing_initial_aof") else ""


def _disk_fault(node: NodeReport) -> str:
    """A failed save counts even where it stops no writes, because a full sync needs the same disk."""
    fields, files = node.fields, node.settings.files if node.settings else None
    # A snapshot is usually smaller than the data in memory.
    needed_bytes = max(_FREE_MIN_BYTES, node.data_bytes // 2)
    if files and files.free_bytes is not None and files.free_bytes < needed_bytes:
        return f"it has {files.free_bytes:,} bytes free, which may not hold a snapshot"
    if (
        fields.get(SICKNESS)
        and ENDED_BY not in fields
        and fields.get("cluster_node_health") != "script-stuck"
    ):
        return fields[SICKNESS]
    if fields.get("rdb_last_bgsave_status") == "err":
        return "its last snapshot has failed"
    if node.number("aof_enabled") and fields.get("aof_last_bgrewrite_status") == "err":
        return "its last AOF rewrite has failed"
    return ""


def _config_set(member: MemberStatus, pairs: str) -> str:
    return f"redis-cli -h {member.ip} -p {member.port} CONFIG SET {pairs}"


def _listed(reasons: Sequence[str]) -> str:
    return first_few(reasons, _LISTED_MAX)
