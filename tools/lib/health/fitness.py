"""Which members can be relied on to vote, to acknowledge writes or to take over.

A `why_not_` method returns a phrase to follow the member's name, or "" if the member can be relied on. What a
member has not reported counts against it.
"""

from __future__ import annotations

from collections.abc import Mapping

from starling.tools.lib.client.connection import key_count
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.reports import ClusterReport, NodeReport

NO_FAILOVER = "has cluster-replica-no-failover or replica-priority 0"
BUILDS_INDEXES = "is still building its search indexes"
_LAG_MAX_BYTES = 32 << 20
"""The offsets are read one by one, so some gap is normal. A successor must also close it in time."""


class Fitness:
    def __init__(self, report: ClusterReport) -> None:
        self._report = report
        self.by_id = {each.id: each for each in report.members}
        self.voter_ids = voter_ids(report.best)
        self.quorum = len(self.voter_ids) // 2 + 1
        self.members_vote = "cluster_voters" in report.best.fields
        """Whether replicas vote too, as with fewer than three shards."""
        # A node that is cut off suspects all the others.
        judges = (report.of(each) for each in report.members if each.id in self.voter_ids)
        self._suspects = {node_id for each in judges if each.is_ok for node_id in each.suspects}

    def why_not_up(self, member: MemberStatus) -> str:
        node = self._report.of(member)
        if not member.answers:
            return "is down" if self._report.is_down(member) else "does not answer"
        if node.is_loading:
            return "is loading its data"
        if not node.view:
            return f"is sick: {member.sickness}" if member.sickness else "does not report its state"
        if "shutdown_in_milliseconds" in node.fields:
            return "is shutting down"
        if not node.is_ok:
            return "reports cluster_state:fail"
        return "is flagged as failing" if member.id in self._suspects else ""

    def why_not_well(self, member: MemberStatus) -> str:
        if not (member.sickness or self._report.of(member).can_save_votes):
            return "cannot write its nodes.conf"
        return self.why_not_up(member) or (member.sickness and f"is sick: {member.sickness}")

    def why_not_synced(self, replica: MemberStatus) -> str:
        node, primary = self._report.of(replica), self._report.of(self.by_id[replica.primary])
        if reason := self.why_not_up(replica):
            return reason
        if replica.link != "up":
            return "is still syncing" if replica.link == "syncing" else "has not synced with its primary"
        is_listed = replica.id in primary.fields.get("cluster_in_sync_ids", "").split()
        gap_bytes = primary.number("master_repl_offset") - node.number("slave_repl_offset")
        return "" if is_listed and gap_bytes <= _LAG_MAX_BYTES else "is not in sync"

    def why_not_successor(self, replica: MemberStatus) -> str:
        node = self._report.of(replica)
        if not self.why_not_up(replica) and "nofailover" in node.view[0].flags:
            return NO_FAILOVER
        if reason := self.why_not_well(replica) or self.why_not_synced(replica):
            return reason
        if builds_indexes(node.fields):
            return BUILDS_INDEXES
        if (status := node.fields.get("cluster_successor_status", "unknown")) != "ok":
            return f"reports cluster_successor_status:{status}"
        return "does not vote yet" if self.awaits_vote(replica) else ""

    def awaits_vote(self, member: MemberStatus) -> bool:
        """All members of a single shard get a vote. With two shards, one member never does."""
        return self.members_vote and len(self._report.owners) == 1 and member.id not in self.voter_ids

    def likely_successors(self, primary: MemberStatus) -> list[MemberStatus]:
        """Returns the replicas that a hand-over would ask first, however far behind they are."""
        priorities = {
            each: self._report.of(each).number("slave_priority")
            for each in self._report.replicas(primary)
            if not self.why_not_successor(each) or self._only_lags(each)
        }
        return [each for each, priority in priorities.items() if priority == min(priorities.values())]

    def _only_lags(self, replica: MemberStatus) -> bool:
        """With write acks, such a replica leaves the in-sync set, and is then not asked."""
        node = self._report.of(replica)
        is_asked = replica.link == "up" and not (node.write_acks.is_on or self.why_not_well(replica))
        is_electable = node.fields.get("cluster_successor_status") in ("ok", "behind")
        return is_asked and is_electable and self.why_not_successor(replica) != NO_FAILOVER

    def synced_replicas(self, primary: MemberStatus) -> list[MemberStatus]:
        return [each for each in self._report.replicas(primary) if not self.why_not_synced(each)]

    def absent_voters(self) -> dict[str, str]:
        """Returns a sentence for each voter that cannot vote, by id."""
        voters = (self.by_id.get(each) or MemberStatus(each) for each in sorted(self.voter_ids))
        return {each.id: f"{each.name} {reason}" for each in voters if (reason := self.why_not_well(each))}

    def unreached_voters(self, member: MemberStatus) -> dict[str, str]:
        """Likewise for the voters whose votes would not arrive at `member`."""
        node = self._report.of(member)
        ids = (node.suspects | node.indirect_ids) & self.voter_ids
        return {
            each: f"{member.name} cannot reach {self.by_id[each].name} on the cluster bus"
            for each in sorted(ids & self.by_id.keys())
        }

    def usable_spares(self) -> list[MemberStatus]:
        spares = (each for each in self._report.members if each.role == "spare" and not each.leaving)
        return [
            each
            for each in spares
            if not (self.why_not_well(each) or key_count(self._report.of(each).fields))
        ]

    def spares_with_another_login(self) -> list[MemberStatus]:
        """Only the login of a linked replica is known to work, and the autopilot may pick any spare."""

        def login(member: MemberStatus) -> tuple[str | None, ...]:
            return tuple(map(self._report.of(member).directive, ("masteruser", "masterauth")))

        working = {login(each) for each in self._report.members if each.link == "up"}
        return [each for each in self.usable_spares() if login(each) not in working]


def builds_indexes(fields: Mapping[str, str]) -> bool:
    """Whether a replica's CLUSTER INFO says that a hand-over to it would stop searches."""
    return fields.get("cluster_successor_status") == "building-indexes"


def voter_ids(node: NodeReport) -> set[str]:
    listed = node.fields.get("cluster_voter_ids")
    return {each.id for each in node.view if each.slots} if listed is None else {*listed.split()}
