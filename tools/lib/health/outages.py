"""Finds the shards that no election will bring back, and the commands that do.

The nodes say why they do not take over, so an ordinary failover raises no alarm.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import reduce
from itertools import chain

from starling.protocol.data_state import DataState
from starling.protocol.position import Content, DataReport, Position, is_better
from starling.tools.lib.client.connection import key_count, show
from starling.tools.lib.console.units import counted
from starling.tools.lib.health.archive import archive_status
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, are_down, names

NO_MAJORITY = Kind(
    "no-majority",
    Severity.CRITICAL,
    "Half of the voters or more are down or cannot save a vote, so no replica can be elected",
    "Start them again, or take over without a vote",
)
NO_SUCCESSOR = Kind(
    "no-successor",
    Severity.CRITICAL,
    "A primary is down, and none of its replicas can take over",
    "Start it again, promote a replica that may lack writes, or restore or give up the shard's keys",
)
WAITING_FOR_REPLICA = Kind(
    "waiting-for-replica",
    Severity.CRITICAL,
    "A restarted primary serves no clients, because a replica may have better data",
    "Start its replicas, or choose the copy to serve",
)

_OBSTACLES = {
    "no-failover": "has cluster-replica-no-failover set, or replica-priority 0",
    "no-data": "has not synced since it started or became a replica, so it may lack writes",
    "not-in-sync": "was not in sync",
    "data-too-old": "has data that is too old for cluster-replica-validity-factor",
    "missed-writes": "could not sync, and lacks writes that its primary has saved",
    "apply-error": "failed to apply a command from its primary",
    "damaged-data": "has data that was edited or is damaged",
    "voter-in-doubt": "needs the vote of a primary that may itself have been replaced by a node that is gone",
}
_UNSAVED = "cannot write nodes.conf"
_UNRECEIVED = "the writes that are newer than its data"
_LOSSES = {
    "no-data": "the writes that are newer than its data, even acknowledged ones",
    "not-in-sync": "nothing if no client wrote after it stopped or fell out of sync, and otherwise those "
    "writes, even acknowledged ones",
    "missed-writes": "the writes since it last synced",
    "data-too-old": "the writes since it lost its primary",
    "apply-error": "the writes that it failed to apply or had not received",
    "damaged-data": "the damaged values, and the writes that are newer than its data",
}


def find(report: ClusterReport) -> Iterator[Finding]:
    # An attempt at founding that loses a node is abandoned and begun again.
    if report.status.state != "founding":
        outages = _Outages(report)
        yield from map(outages.with_displaced, outages.find())


class _Outages:
    def __init__(self, report: ClusterReport) -> None:
        self._report, self._status, self._owners = report, report.status, report.owners
        self._down = {each.id for each in report.members if report.is_down(each)}
        self._displaced = {each.id for each in report.members if report.is_displaced(each)}

    def find(self) -> Iterator[Finding]:
        dead = [each for each in self._owners if each.id in self._down]
        voters = self._status.voters
        absent = [each for each in voters if each in self._down or self._status.member(each) is None]
        unsaved = self._unsaved([each for each in self._report.members if each.id in voters])
        # With write acks, the voters must also save each change of the in-sync set.
        needs_votes = dead or any("write_acks" in self._report.of(each).fields for each in self._owners)
        if voters and 2 * len(absent) >= len(voters):
            yield self._too_few_voters(absent)
        elif voters and needs_votes and 2 * (len(absent) + len(unsaved)) >= len(voters):
            yield self._too_few_disks(absent, unsaved)
        elif dead and not voters and 2 * len(dead) >= len(self._owners):
            yield self._no_majority(dead)
        else:
            for primary in dead:
                if primary.health == "fail" and all(
                    map(self._is_blocked, self._report.live_replicas(primary))
                ):
                    yield self._no_successor(primary)
        for primary in self._owners:
            if primary.failover_blocked == "waiting-for-replica":
                yield self._waiting(primary)

    def with_displaced(self, finding: Finding) -> Finding:
        """A node also starts empty if its disk is not mounted, and its data is then not lost."""
        ids = self._displaced.intersection(finding.nodes)
        if not (displaced := [each for each in self._report.members if each.id in ids]):
            return finding
        remedy = Remedy(
            f"If the former data of {names(displaced)} still exists, as on a disk that was not mounted, "
            "restart on that directory instead"
        )
        text = f"{finding.text}. {names(displaced)} came back with a new node id, as on an empty disk"
        return replace(finding, text=text, remedies=(*finding.remedies, remedy))

    def _away(self, members: Sequence[MemberStatus]) -> list[MemberStatus]:
        return [each for each in members if each.id not in self._displaced]

    def _start(self, members: Sequence[MemberStatus]) -> list[Remedy]:
        if not (away := self._away(members)):
            return []
        return [Remedy(f"Start {names(away)} again with the same data directory, or repair the network")]

    def _no_majority(self, dead: Sequence[MemberStatus]) -> Finding:
        alive = len(self._owners) - len(dead)
        text = (
            f"{are_down(dead)}. With {alive} of {len(self._owners)} primaries there is no majority, so no "
            "replica can be elected"
        )
        remedies = [*self._start(dead), *dict.fromkeys(chain.from_iterable(map(self._last_resorts, dead)))]
        # These give up every unreachable shard, so the takeovers must come before them.
        remedies.sort(key=lambda each: each.command.startswith(("starling restore", "starling fix")))
        return NO_MAJORITY.found(dead, text, *remedies)

    def _too_few_voters(self, absent: Sequence[str]) -> Finding:
        status = self._status
        dead = [status.member(each) or MemberStatus(each) for each in absent]
        # A primary that is one of two voters serves without the other.
        is_served = len(status.voters) == 2 and any(self._report.of(each).is_ok for each in self._owners)
        effect = (
            "the primary stops serving if it restarts or stalls" if is_served else "no clients are served"
        )
        text = (
            f"{are_down(dead)}. With {len(status.voters) - len(dead)} of {len(status.voters)} voters there "
            f"is no majority, so {effect}"
        )
        remedies = self._start(dead)
        if alive := [
            each for each in self._report.members if each.role != "spare" and each.id not in self._down
        ]:
            best = next((each for each in alive if each.slots), None) or self._best(alive)
            action = f"If the missing voters are lost for good, go on with {best.name}"
            if len(status.voters) == 2 and not best.slots:
                action += ". Stop the primary first: if it is only cut off, it still takes writes"
            remedies.append(
                self._takeover(best, action, "the writes that only they have, even acknowledged ones")
            )
            for primary in self._owners:
                if primary.id in self._down and not self._report.live_replicas(primary):
                    remedies += self._for_lost_shard(primary)
        else:
            # Empty nodes would join through a spare, and wait for the same voters.
            action = (
                "If all their disks are lost, stop and empty the remaining nodes too, start all nodes to "
                "found a new cluster, and restore a backup"
            )
            remedies.append(Remedy(action, may_lose="all writes since the backup"))
        return NO_MAJORITY.found(dead, text, *remedies)

    def _too_few_disks(self, absent: Sequence[str], unsaved: Sequence[MemberStatus]) -> Finding:
        text = f"No majority of the voters can save a vote: {names(unsaved)} {_UNSAVED}"
        if dead := [self._status.member(each) or MemberStatus(each) for each in absent]:
            text += f", and {are_down(dead)}"
        return NO_MAJORITY.found([*dead, *unsaved], text, *self._start(dead), _repair(unsaved))

    def _no_successor(self, primary: MemberStatus) -> Finding:
        replicas = self._report.replicas(primary)
        reasons = [
            f"{each.name} {'is down' if each.id in self._down else self._describe_obstacle(each)}"
            for each in replicas
        ]
        text = f"{primary.name} is down, and no replica can take over: {'; '.join(reasons) or 'it has none'}"
        away = self._away(self._report.down_replicas(primary))
        if self._away([primary]) and all(each.failover_blocked == "not-in-sync" for each in replicas):
            text += f". {primary.name} has the only in-sync copy, so the shard waits for it"
        resume = Remedy(
            f"Resume or reconnect {names(away)}: an in-sync replica takes over unless it loses data"
        )
        repairs = [_repair(unsaved)] if (unsaved := self._unsaved(replicas)) else []
        remedies = (
            *self._start([primary]),
            *repairs,
            *([resume] if away else []),
            *self._last_resorts(primary),
        )
        return NO_SUCCESSOR.found([primary, *replicas], text, *remedies)

    def _waiting(self, primary: MemberStatus) -> Finding:
        gone = self._report.down_replicas(primary)
        live = self._report.live_replicas(primary)
        choices = [self._best([primary, *live])]
        if live and _copy_of(self._report.of(primary).fields).state is DataState.DAMAGED:
            reason = "because its AOF was edited or is damaged; its log says why no replica takes over"
            choices = [primary, self._best(live)]
        elif gone:
            reason = f"until it has compared its data with its replicas, but {are_down(gone)}"
        else:
            reason = (
                "while a replica that may have newer data does not take over; see its log, and check "
                "replica-priority and cluster-replica-no-failover"
            )
        loss = "the writes that only the other nodes of its shard have, even acknowledged ones"
        remedies = (
            *self._start(gone),
            *(self._takeover(each, f"Serve the data of {each.name}", loss) for each in choices),
        )
        text = f"{primary.name} has restarted, and serves no clients {reason}"
        return WAITING_FOR_REPLICA.found([primary, *gone], text, *remedies)

    def _last_resorts(self, primary: MemberStatus) -> list[Remedy]:
        if not (replicas := self._report.live_replicas(primary)):
            return self._for_lost_shard(primary)
        best = self._best(replicas)
        action = f"If {primary.name} is really down and stays so, promote {best.name}"
        return [self._takeover(best, action, _LOSSES.get(best.failover_blocked, _UNRECEIVED))]

    def _for_lost_shard(self, primary: MemberStatus) -> list[Remedy]:
        report = self._report
        has_takeovers = any(each.id in self._down and report.live_replicas(each) for each in self._owners)
        start = "If a whole shard is lost for good, "
        start += "run the takeover of each other shard that is down, and then " * has_takeovers
        give_up = Remedy(
            f"{start}give up its slots",
            f"starling fix {report.entry} --with-unreachable-primaries",
            "all keys of every shard that is still unreachable",
        )
        if archive_status(report):
            source, name, loss = "the archive", "ARCHIVE", "last writes, which had not reached the archive"
        elif primary.id in self._displaced:
            source, name, loss = "a backup", "BACKUP", "writes since the backup"
        else:
            return [give_up]
        command = f"starling restore {report.entry} {name} --lost-shards"
        return [Remedy(f"{start}restore its slots from {source}", command, f"the shard's {loss}"), give_up]

    def _takeover(self, member: MemberStatus, action: str, loss: str) -> Remedy:
        """A takeover keeps what the node has in memory, also from its time as a primary."""
        fields = self._report.of(member).fields
        if keys := key_count(fields):
            loss += f"; it keeps the {counted(keys, 'key')} that it has in memory"
        elif fields.get("loading") == "0":
            loss = "all keys of the shard, because that node has none"
        if _has_partial_writes(fields):
            loss += ", with the partial writes of a script (see its log)"
        command = f"starling failover {show(member.address)} --takeover"
        return Remedy(f"{action} (CLUSTER FAILOVER TAKEOVER)", command, loss)

    def _best(self, members: Sequence[MemberStatus]) -> MemberStatus:
        """The member with the best copy of the shard's data. Among equals, that is the most trusted one."""
        copies = [(each, _copy_of(self._report.of(each).fields)) for each in members]
        copies.sort(key=lambda each: (each[1].state.is_flawed, -each[1].state, -each[1].position.offset))
        return reduce(lambda best, each: each if is_better(each[1], best[1]) else best, copies)[0]

    def _unsaved(self, members: Sequence[MemberStatus]) -> list[MemberStatus]:
        return [each for each in members if not self._report.of(each).can_save_votes]

    def _describe_obstacle(self, member: MemberStatus) -> str:
        if not member.failover_blocked:
            return _UNSAVED
        return _OBSTACLES.get(member.failover_blocked, f"reports {member.failover_blocked}")

    def _is_blocked(self, replica: MemberStatus) -> bool:
        """A replica that is loading a full sync can stand once it has finished."""
        node = self._report.of(replica)
        return not node.can_save_votes or (replica.failover_blocked != "" and not node.is_loading)


def _copy_of(fields: Mapping[str, str]) -> DataReport:
    """INFO lacks the earlier replication ids, so all nodes that have keys count as one history."""
    offset = int(fields.get("master_repl_offset", -1))
    if not key_count(fields):
        return DataReport(Position(offset=offset), Content.NOTHING, DataState.EMPTY)
    is_flawed = fields.get("slave_apply_status") == "err" or _has_partial_writes(fields)
    assumed = DataState.TORN if is_flawed else DataState.SUSPECT  # Redis and a BUSY node report none.
    state = DataState.__members__.get(fields.get("cluster_data_state", "").upper(), assumed)
    return DataReport(Position("shard", offset), Content.KEYS, state)


def _has_partial_writes(fields: Mapping[str, str]) -> bool:
    """While its script still runs, a node does not answer CLUSTER INFO."""
    return fields.get("cluster_node_health") == "script-stuck"


def _repair(members: Sequence[MemberStatus]) -> Remedy:
    return Remedy(f"Repair the disk of {names(members)}, or free some space")
