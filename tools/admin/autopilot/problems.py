"""Finds the problems that a cluster cannot solve by itself, and the commands that solve them.

The nodes say why they do not take over or sync. A node counts as down only if the cluster flags it and it
does not answer us either, so neither an ordinary failover nor our own lack of a route raises an alarm.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import reduce

from starling.protocol.data_state import DataState
from starling.protocol.position import Content, DataReport, Position, is_better
from starling.tools.admin.autopilot.sick_remedies import disk_remedies, script_remedies
from starling.tools.admin.autopilot.status import AutopilotStatus, MemberStatus, Problem, Remedy
from starling.tools.admin.client import key_count, show
from starling.tools.admin.common.refusals import unfinished_import
from starling.tools.admin.common.units import counted, first_few
from starling.tools.admin.nodes.link_errors import explain_link
from starling.tools.admin.nodes.sickness import ENDED_BY, refused_certificate

Reports = Mapping[str, Mapping[str, str]]
"""The fields of INFO and CLUSTER INFO of each member that has answered, by its id."""

_LISTED_MAX = 4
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
_UNRECEIVED = "the writes that are newer than its data"
_LOSSES = {
    "no-data": "the writes that are newer than its data, even acknowledged ones",
    "not-in-sync": "the writes since it fell out of sync, even acknowledged ones",
    "missed-writes": "the writes since it last synced",
    "data-too-old": "the writes since it lost its primary",
    "apply-error": "the writes that it failed to apply or had not received",
    "damaged-data": "the damaged values, and the writes that are newer than its data",
}


class Diagnosis:
    def __init__(self, status: AutopilotStatus, reports: Reports) -> None:
        self._status = status
        self._reports = reports
        self._down = {
            each.id for each in status.members if each.health in ("fail", "pfail") and each.id not in reports
        }
        self._replicas: dict[str, list[MemberStatus]] = defaultdict(list)
        for member in sorted(status.members, key=lambda each: each.address):
            self._replicas[member.primary].append(member)
        self._owners = sorted((each for each in status.members if each.slots), key=lambda each: each.address)
        entry = status.member(status.myself)
        self._entry = show(entry.address) if entry else "HOST:PORT"

    def problems(self) -> tuple[Problem, ...]:
        if "cluster_node_id_in_use" in self._reports.get(self._status.myself, {}):
            # Its view of the other members is outdated, so any further advice could be wrong.
            text = "This process stays out of the cluster, because another one has its node id; see its log"
            remedy = Remedy("Stop the process on the copied directory, and ask another node for the status")
            return (Problem("id-in-use", (self._status.myself,), text, (remedy,)),)
        # An attempt at founding that loses a node is abandoned and begun again.
        outages = () if self._status.state == "founding" else self._outages()
        sick = (self._sick_primary(each) for each in self._owners if each.sickness)
        return (*outages, *sick, *self._refused_replicas())

    def warnings(self) -> Iterator[str]:
        """Yields the faults that may pass by themselves."""
        for member in self._status.members:
            if member.sickness and not member.slots:
                yield f"{member.name} is sick: {member.sickness}"
            if text := refused_certificate(self._reports.get(member.id, {})):
                yield f"{member.name} {text}"
        for replica in self._stalled_replicas():
            if (cause := explain_link(self._reports[replica.id])) and not cause.is_refusal:
                yield f"{replica.name} cannot sync: {cause.text}"
        for primary in self._owners:
            if self._reports.get(primary.id, {}).get("write_acks_status") == "noreplicas":
                shard = (each for each in self._status.members if each.shard and each.shard == primary.shard)
                # A replaced primary is no replica until it returns.
                away = self._down_replicas(primary) or [each for each in shard if each.id in self._down]
                advice = (
                    f"start {_names(away)} again or add a node" if away else "too few replicas are in sync"
                )
                if away and not self._status.is_managed:  # Without the flag, it would become a primary.
                    advice += (
                        f" with `starling add-node NEW-HOST:PORT {self._entry} --primary-id {primary.id}`"
                    )
                yield f"{primary.name} refuses writes, because of cluster-write-acks: {advice}"
            if "import_stage" in self._reports.get(primary.id, {}):
                yield unfinished_import(primary.name)
        cut_off = [each for each in self._owners if each.health != "ok" and each.id in self._reports]
        if cut_off and self._status.cluster_state != "ok":
            yield f"flagged as failing, but answering: {_names(cut_off)}; check the cluster bus if it lasts"

    def _outages(self) -> Iterator[Problem]:
        dead = [each for each in self._owners if each.id in self._down]
        voters = self._status.voters
        absent = [each for each in voters if each in self._down or self._status.member(each) is None]
        if voters and 2 * len(absent) >= len(voters):
            yield self._too_few_voters(absent)
        elif dead and not voters and 2 * len(dead) >= len(self._owners):
            yield self._no_majority(dead)
        else:
            for primary in dead:
                if primary.health == "fail" and all(map(self._is_blocked, self._live_replicas(primary))):
                    yield self._no_successor(primary)
        for primary in self._owners:
            if primary.failover_blocked == "waiting-for-replica":
                yield self._waiting(primary)

    def _no_majority(self, dead: Sequence[MemberStatus]) -> Problem:
        alive = len(self._owners) - len(dead)
        text = (
            f"{_are_down(dead)}. With {alive} of {len(self._owners)} primaries there is no majority, so no "
            "replica can be elected"
        )
        remedies = [_start(dead), *dict.fromkeys(map(self._last_resort, dead))]
        # `fix` gives up every unreachable shard, so the takeovers must come before it.
        remedies.sort(key=lambda each: each.command.startswith("starling fix"))
        return Problem("no-majority", _ids(dead), text, tuple(remedies))

    def _too_few_voters(self, absent: Sequence[str]) -> Problem:
        status = self._status
        dead = [status.member(each) or MemberStatus(each) for each in absent]
        text = (
            f"{_are_down(dead)}. With {len(status.voters) - len(dead)} of {len(status.voters)} voters there "
            "is no majority, so no clients are served"
        )
        remedies = [_start(dead)]
        if alive := [each for each in status.members if each.role != "spare" and each.id not in self._down]:
            best = next((each for each in alive if each.slots), None) or self._best(alive)
            action = f"If the missing voters are lost for good, go on with {best.name}"
            remedies.append(
                self._takeover(best, action, "the writes that only they have, even acknowledged ones")
            )
        return Problem("no-majority", tuple(absent), text, tuple(remedies))

    def _no_successor(self, primary: MemberStatus) -> Problem:
        replicas = self._replicas[primary.id]
        reasons = [
            f"{each.name} {'is down' if each.id in self._down else self._describe_obstacle(each)}"
            for each in replicas
        ]
        text = f"{primary.name} is down, and no replica can take over: {'; '.join(reasons) or 'it has none'}"
        away = self._down_replicas(primary)
        resume = Remedy(
            f"Resume or reconnect {_names(away)}: an in-sync replica takes over unless it loses data"
        )
        remedies = _start([primary]), *([resume] if away else []), self._last_resort(primary)
        return Problem("no-successor", _ids([primary, *replicas]), text, remedies)

    def _waiting(self, primary: MemberStatus) -> Problem:
        gone = self._down_replicas(primary)
        live = self._live_replicas(primary)
        choices = [self._best([primary, *live])]
        if live and _copy_of(self._reports[primary.id]).state is DataState.DAMAGED:
            reason = "because its AOF was edited or is damaged; its log says why no replica takes over"
            choices = [primary, self._best(live)]
        elif gone:
            reason = f"until it has compared its data with its replicas, but {_are_down(gone)}"
        else:
            reason = (
                "while a replica that may have newer data does not take over; see its log, and check "
                "replica-priority and cluster-replica-no-failover"
            )
        loss = "the writes that only the other nodes of its shard have, even acknowledged ones"
        remedies = (
            *([_start(gone)] if gone else []),
            *(self._takeover(each, f"Serve the data of {each.name}", loss) for each in choices),
        )
        text = f"{primary.name} has restarted, and serves no clients {reason}"
        return Problem("waiting-for-replica", _ids([primary, *gone]), text, remedies)

    def _last_resort(self, primary: MemberStatus) -> Remedy:
        if not (replicas := self._live_replicas(primary)):
            command = f"starling fix {self._entry} --with-unreachable-primaries"
            loss = "all keys of every primary that is still unreachable"
            action = "If a whole shard is lost for good, run any takeover above and then give up its slots"
            return Remedy(action, command, loss)
        best = self._best(replicas)
        action = f"If {primary.name} is really down and stays so, promote {best.name}"
        return self._takeover(best, action, _LOSSES.get(best.failover_blocked, _UNRECEIVED))

    def _takeover(self, member: MemberStatus, action: str, loss: str) -> Remedy:
        """A takeover keeps what the node has in memory, also from its time as a primary."""
        fields = self._reports.get(member.id, {})
        if keys := key_count(fields):
            loss += f"; it keeps the {counted(keys, 'key')} that it has in memory"
        elif fields.get("loading") == "0":
            loss = "all keys of the shard, because that node has none"
        if _has_partial_writes(fields):
            loss += ", with the partial writes of a script (see its log)"
        command = f"starling failover {show(member.address)} --takeover"
        return Remedy(f"{action} (CLUSTER FAILOVER TAKEOVER)", command, loss)

    def _sick_primary(self, primary: MemberStatus) -> Problem:
        fields = self._reports[primary.id]
        synced = [each for each in self._live_replicas(primary) if each.link == "up"]
        if ENDED_BY in fields:
            remedies = script_remedies(primary, fields[ENDED_BY], synced)
        else:
            remedies = disk_remedies(primary, fields.get("cluster_node_health", ""), synced)
        text = f"{primary.name} is sick: {primary.sickness}"
        return Problem("sick-primary", (primary.id,), text, tuple(remedies))

    def _best(self, members: Sequence[MemberStatus]) -> MemberStatus:
        """The member with the best copy of the shard's data. Among equals, that is the most trusted one."""
        copies = [(each, _copy_of(self._reports.get(each.id, {}))) for each in members]
        copies.sort(key=lambda each: (each[1].state.is_flawed, -each[1].state, -each[1].position.offset))
        return reduce(lambda best, each: each if is_better(each[1], best[1]) else best, copies)[0]

    def _refused_replicas(self) -> Iterator[Problem]:
        groups = defaultdict(list)
        for replica in self._stalled_replicas():
            if (cause := explain_link(self._reports[replica.id])) and cause.is_refusal:
                groups[cause].append(replica)
        for cause, replicas in groups.items():
            action = "Correct this on all nodes, and in their configuration files"
            remedy = Remedy(action, f"starling call {self._entry} {cause.command}")
            if cause.is_local:
                remedy = Remedy(
                    f"{action}, from each node's own machine", f"redis-cli -p PORT {cause.command}"
                )
            text = f"{_names(replicas)} cannot sync: {cause.text}"
            yield Problem("replica-refused", _ids(replicas), text, (remedy,))

    def _stalled_replicas(self) -> Iterator[MemberStatus]:
        """The replicas that are not in sync, although their primary is there to serve them."""
        for primary_id, replicas in self._replicas.items():
            fields = self._reports.get(primary_id)
            is_there = fields is not None and "cluster_failover_blocked" not in fields
            for replica in (each for each in replicas if each.link in ("down", "syncing")):
                # A primary in protected mode does not answer us either.
                if is_there or ((cause := explain_link(self._reports[replica.id])) and cause.is_local):
                    yield replica

    def _live_replicas(self, primary: MemberStatus) -> list[MemberStatus]:
        return [each for each in self._replicas[primary.id] if each.id not in self._down]

    def _down_replicas(self, primary: MemberStatus) -> list[MemberStatus]:
        return [each for each in self._replicas[primary.id] if each.id in self._down]

    def _describe_obstacle(self, member: MemberStatus) -> str:
        return _OBSTACLES.get(member.failover_blocked, f"reports {member.failover_blocked}")

    def _is_blocked(self, replica: MemberStatus) -> bool:
        """A replica that is loading a full sync can stand once it has finished."""
        return replica.failover_blocked != "" and self._reports[replica.id].get("loading") != "1"


def _copy_of(fields: Mapping[str, str]) -> DataReport:
    """INFO lacks the earlier replication ids, so all nodes that have keys count as one history."""
    offset = int(fields.get("master_repl_offset", -1))
    if not key_count(fields):
        return DataReport(Position(offset=offset), Content.NOTHING, DataState.EMPTY)
    is_flawed = fields.get("slave_apply_status") == "err" or _has_partial_writes(fields)
    assumed = DataState.TORN if is_flawed else DataState.SUSPECT  # Releases up to 1.1 report no state.
    state = DataState.__members__.get(fields.get("cluster_data_state", "").upper(), assumed)
    return DataReport(Position("shard", offset), Content.KEYS, state)


def _has_partial_writes(fields: Mapping[str, str]) -> bool:
    """While its script still runs, a node does not answer CLUSTER INFO."""
    return fields.get("cluster_node_health") == "script-stuck"


def _start(members: Sequence[MemberStatus]) -> Remedy:
    return Remedy(f"Start {_names(members)} again with the same data directory, or repair the network")


def _ids(members: Iterable[MemberStatus]) -> tuple[str, ...]:
    return tuple(each.id for each in members)


def _names(members: Sequence[MemberStatus]) -> str:
    return first_few([each.name for each in members], _LISTED_MAX)


def _are_down(members: Sequence[MemberStatus]) -> str:
    return f"{_names(members)} {'are' if members[1:] else 'is'} down"
