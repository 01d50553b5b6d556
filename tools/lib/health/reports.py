"""What the nodes of a cluster report, which is all that the rules may use."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple

from starling.tools.lib.client.connection import show
from starling.tools.lib.console.units import first_few
from starling.tools.lib.health.autopilot_status import AutopilotStatus, MemberStatus
from starling.tools.lib.nodes.index_usage import index_usage
from starling.tools.lib.nodes.migrations import SlotMigration
from starling.tools.lib.nodes.sickness import SICKNESS
from starling.tools.lib.nodes.topology import Member
from starling.tools.lib.nodes.unindexed import Unindexed
from starling.tools.lib.nodes.write_acks import WriteAcks, parse_write_acks
from starling.tools.lib.settings.state import DIRECTIVE, NodeSettings

OTHER_ID = "now has a different node id"
_LISTED_MAX = 4
_NODE_TIMEOUT_MS = 15_000


class Route(NamedTuple):
    """One target of a reshard: the slots that are open now, the keys left in them, and the slots moved."""

    target_id: str
    open: Sequence[int]
    keys: int
    moved: int


class Reshard(NamedTuple):
    """The slots that are leaving a primary. `slots` are those that it had at the start."""

    slots: frozenset[int]
    routes: Sequence[Route]
    is_running: bool


@dataclass(frozen=True)
class NodeReport:
    """One node's answers, as far as we may read them.

    `fields` are those of INFO and CLUSTER INFO. `view` is its CLUSTER NODES with itself first. That is empty
    while the node is loading or BUSY, or if it has replied with the error in `refusal`. `unindexed` is None
    if the node does not list such documents. Only successive polls can find a `reshard`.
    """

    fields: Mapping[str, str] = field(default_factory=dict)
    view: Sequence[Member] = ()
    refusal: str = ""
    settings: NodeSettings | None = None
    migrations: Sequence[SlotMigration] = ()
    unindexed: Sequence[Unindexed] | None = None
    reshard: Reshard | None = None

    def number(self, name: str, default: int = 0) -> int:
        return int(self.fields.get(name, default))

    def directive(self, name: str) -> str | None:
        return self.settings.values.get(DIRECTIVE, {}).get(name) if self.settings else None

    @property
    def is_ok(self) -> bool:
        return self.fields.get("cluster_state") == "ok"

    @property
    def is_loading(self) -> bool:
        return self.fields.get("loading") == "1"

    @property
    def can_save_votes(self) -> bool:
        """A node neither votes nor takes over before nodes.conf has the new epoch."""
        is_stalled = self.fields.get("cluster_node_health") == "disk-stalled"
        return not is_stalled and self.fields.get("cluster_config_save_status") != "err"

    @property
    def node_timeout_s(self) -> float:
        return int(self.directive("cluster-node-timeout") or _NODE_TIMEOUT_MS) / 1000

    @property
    def write_acks(self) -> WriteAcks:
        """Only a primary has the INFO field."""
        return parse_write_acks(self.fields.get("write_acks") or self.directive("cluster-write-acks"))

    @property
    def data_bytes(self) -> int:
        """The memory of what a snapshot holds, which leaves out the search indexes."""
        return max(0, self.number("used_memory_dataset") - self.number("search_used_memory_indexes"))

    @property
    def links(self) -> list[dict[str, str]]:
        """The fields of each replica that INFO lists."""
        lines = (self.fields.get(f"slave{index}") for index in range(self.number("connected_slaves")))
        return [dict(pair.partition("=")[::2] for pair in line.split(",")) for line in lines if line]

    @property
    def indirect_ids(self) -> set[str]:
        """The members that answer this node's probes only through others."""
        return {*self.fields.get("cluster_indirect_ids", "").split()}

    @cached_property
    def suspects(self) -> set[str]:
        """The ids of the members that this node flags as PFAIL or FAIL."""
        return {each.id for each in self.view if each.flags & {"fail", "fail?"}}

    @cached_property
    def unanswered(self) -> set[str]:
        """The suspects that are still silent. A primary that returns keeps its FAIL flag for a while."""
        return {each.id for each in self.view if each.owes_pong} & self.suspects


class ClusterReport:
    """`nodes` has the members that have answered, and `silent` why each other one has not, both by id.

    `status` is the view of the node that was asked first, or of its coordinator. That node may be cut off, so
    the rules use `members`, whose roles and flags come from `view`, that of the best-informed node.
    """

    def __init__(
        self,
        status: AutopilotStatus,
        nodes: Mapping[str, NodeReport],
        silent: Mapping[str, str],
        *,
        is_standalone: bool = False,
    ) -> None:
        self.nodes, self.silent, self.is_standalone = nodes, silent, is_standalone
        is_ok = any(each.is_ok for each in nodes.values())
        answered = (with_answers(each, nodes.get(each.id), is_cluster_ok=is_ok) for each in status.members)
        self.status = replace(status, members=tuple(answered))
        self.best = nodes[max(nodes, key=self._rank)] if nodes else NodeReport()
        self.view = self.best.view
        lines = {each.id: each for each in self.view}
        members = (
            _as_listed(each, lines[each.id]) if each.id in lines else each for each in self.status.members
        )
        self.members = sorted(members, key=lambda each: each.address)
        self.owners = [each for each in self.members if each.slots]
        self._replicas: dict[str, list[MemberStatus]] = defaultdict(list)
        for member in self.members:
            self._replicas[member.primary].append(member)
        entry = status.member(status.myself)
        self.entry = show(entry.address) if entry else "HOST:PORT"
        """The address to put into the commands of remedies."""

    def _rank(self, node_id: str) -> tuple[bool, bool, int, bool]:
        node, first = self.nodes[node_id], self.status.coordinator or self.status.myself
        # A node that was reset keeps its id and epoch, but knows no member.
        is_member = any(each.id == self.status.myself for each in node.view)
        return is_member, node.is_ok, node.number("cluster_current_epoch"), node_id == first

    def call_command(self, request: str) -> str:
        """Returns the command line that sends a request to every node."""
        if self.is_standalone:
            host, port = self.members[0].address
            return f"redis-cli -h {host} -p {port} {request}"
        return f"starling call {self.entry} {request}"

    def set_command(self, setting: str) -> str:
        """Returns the command line that changes a directive on every node."""
        if self.is_standalone:
            return self.call_command(f"CONFIG SET {setting}")
        return f"starling config set {self.entry} {setting}"

    def of(self, member: MemberStatus) -> NodeReport:
        """The report is empty if the member has not answered."""
        return self.nodes.get(member.id) or NodeReport()

    def is_down(self, member: MemberStatus) -> bool:
        """Whether the cluster flags the member and it does not answer us either. Our own lack of a route
        therefore raises no alarm.
        """
        return member.health in ("fail", "pfail") and member.id not in self.nodes

    def is_displaced(self, member: MemberStatus) -> bool:
        """Whether another node runs in place of a member that is down, as after a start on an empty disk.

        The member's host name counts if it has one, because its IP address may have gone to another host.
        """
        if not self.is_down(member):
            return False
        others = [each for each in self.members if each.id in self.nodes]
        if any(each.name == member.name for each in others):
            return True
        is_reused = any(each.address == member.address for each in others)
        return self.silent.get(member.id, "").endswith(OTHER_ID) and not is_reused

    def replicas(self, primary: MemberStatus) -> list[MemberStatus]:
        return self._replicas[primary.id]

    def other_copies(self, primary: MemberStatus) -> list[MemberStatus]:
        """The replicas, and the replaced primaries of the shard, which are spares until they return."""
        former = (each for each in self._replicas[""] if each.role == "spare" and each.health == "fail")
        return [*self.replicas(primary), *(each for each in former if "" != each.shard == primary.shard)]

    def live_replicas(self, primary: MemberStatus) -> list[MemberStatus]:
        return [each for each in self.replicas(primary) if not self.is_down(each)]

    def down_replicas(self, primary: MemberStatus) -> list[MemberStatus]:
        return [each for each in self.replicas(primary) if self.is_down(each)]


def status_from_view(view: Sequence[Member]) -> AutopilotStatus:
    """Stands in for CLUSTER AUTOPILOT STATUS, which Redis lacks and an ACL user may not be allowed to run."""
    known = (each for each in view if "handshake" not in each.flags)
    members = (_as_listed(MemberStatus(each.id, *each.address, role="primary"), each) for each in known)
    return AutopilotStatus(myself=view[0].id, members=tuple(members))


def names(members: Iterable[MemberStatus]) -> str:
    return first_few([each.name for each in members], _LISTED_MAX)


def are_down(members: Sequence[MemberStatus]) -> str:
    return f"{names(members)} {'are' if members[1:] else 'is'} down"


def _as_listed(member: MemberStatus, line: Member) -> MemberStatus:
    unflagged = "loading" if member.health == "loading" else "ok"
    without_slots = "spare" if member.slots or member.primary else member.role
    return replace(
        member,
        role="replica" if line.primary_id else "primary" if line.slots else without_slots,
        primary=line.primary_id or "",
        slots=len(line.slots),
        health="fail" if "fail" in line.flags else "pfail" if "fail?" in line.flags else unflagged,
    )


def with_answers(member: MemberStatus, node: NodeReport | None, *, is_cluster_ok: bool) -> MemberStatus:
    """A node with cluster_state:fail counts as cut off only if `is_cluster_ok`."""
    if node is None:
        return replace(member, answers=False)
    is_cut_off = is_cluster_ok and node.fields.get("cluster_state") == "fail"
    fields = node.fields
    is_syncing = node.is_loading or fields.get("master_sync_in_progress") == "1"
    link = fields.get("master_link_status", "")
    return replace(
        member,
        answers=True,
        condition="loading"
        if node.is_loading
        else "cut off"
        if is_cut_off
        else node.refusal.partition(" ")[0],
        zone=member.zone or fields.get("availability_zone", ""),
        link="syncing" if link and is_syncing else link,
        failover_blocked=fields.get("cluster_failover_blocked", ""),
        sickness=fields.get(SICKNESS, ""),
        version=fields.get("starling_version", ""),
        indexes=index_usage(fields),
    )
