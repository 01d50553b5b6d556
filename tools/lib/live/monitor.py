"""Polls every node of a cluster once a second. Each node has its own thread, so a hung node blocks no
other.
"""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace

from starling.protocol.spread import Spread
from starling.tools.lib.client.connection import (
    Address,
    Client,
    LoadingError,
    ServerError,
    info,
    show,
)
from starling.tools.lib.client.refusals import hidden_cluster
from starling.tools.lib.client.releases import require_supported
from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import (
    AutopilotStatus,
    MemberStatus,
    UnsupportedError,
    read_status,
)
from starling.tools.lib.health.findings import Finding
from starling.tools.lib.health.node_state import node_state
from starling.tools.lib.health.reading import read_node, read_standalone
from starling.tools.lib.health.reports import NodeReport, status_from_view, with_answers
from starling.tools.lib.health.safety import Fact
from starling.tools.lib.live.processes import Process, is_paused, process_of
from starling.tools.lib.live.request_rate import RequestRate
from starling.tools.lib.live.reshards import ReshardTracker
from starling.tools.lib.live.verdict import Verdict, assemble
from starling.tools.lib.monitoring.events import read_observations
from starling.tools.lib.monitoring.timeline import ClusterEvent, Observation, Timeline
from starling.tools.lib.nodes.migrations import running_migrations
from starling.tools.lib.nodes.sickness import ENDED_BY
from starling.tools.lib.nodes.spread import spread_in
from starling.tools.lib.nodes.topology import LineCache, Member, read_view

TIMEOUT_S = 1.0
"""A node that takes longer than this to reply counts as not responding."""
_POLL_S = 1.0
_DETAILS_POLLS = 15
"""A node's settings are read only once in this many polls."""
_VERDICT_SHARE = 0.05
"""The share of a core for the diagnosis, which compares all nodes' views."""
_OBSERVATIONS_MAX = 3000
_CUT_OFF_POLLS = 3


@dataclass
class NodeStatus:
    """The monitor's latest information about one node.

    `fields` holds its last INFO and CLUSTER INFO replies, and `error` says why the last poll failed. `report`
    is None unless it has answered that poll, if only with an error. `fail_polls` counts consecutive polls in
    which it reported cluster_state:fail. `process` is set if it runs on this machine. `supports_events` is
    None until CLUSTER EVENTS has been tried.
    """

    address: Address
    fields: dict[str, str] = field(default_factory=dict)
    error: str = ""
    report: NodeReport | None = None
    details_round: int | None = None
    process: Process | None = None
    fail_polls: int = 0
    last_event_id: int = 0
    supports_events: bool | None = None
    requests: RequestRate = field(default_factory=RequestRate)
    reshards: ReshardTracker = field(default_factory=ReshardTracker)

    def number(self, name: str) -> int:
        """Returns a numeric INFO field, or 0 if the node did not report it."""
        return int(self.fields.get(name, 0))

    @property
    def is_ok(self) -> bool:
        """Whether the node reports cluster_state:ok."""
        return self.fields.get("cluster_state") == "ok"

    @property
    def spread(self) -> Spread:
        return spread_in(self.fields)


def _details_round() -> int:
    return int(time.monotonic() / (_POLL_S * _DETAILS_POLLS))


def _read_status(node: NodeStatus, client: Client, view: list[Member]) -> AutopilotStatus:
    if "cluster_autopilot_state" in node.fields or "starling_version" in node.fields:
        with suppress(ServerError, UnsupportedError):  # The user may lack the permission.
            status = read_status(client, with_members=True)
            # A node that has met no other does not know its own IP address.
            return status if view[1:] else replace(status, members=status_from_view(view).members)
    return status_from_view(view)


class ClusterMonitor:
    """Polls every node of a cluster in background threads, starting from the node at `entry`.

    `members` is the CLUSTER NODES reply of one healthy node, `names` maps node ids to names, and `events`
    merges all nodes' CLUSTER EVENTS logs. `autopilot` is that node's CLUSTER AUTOPILOT STATUS, or None unless
    the cluster manages itself. Polling is suspended while `is_idle` is set. The `on_poll` callback runs after
    each successful poll, in that node's thread. A standalone node counts as a cluster of one. Raises
    AdminError if `entry` does not answer.
    """

    def __init__(
        self,
        entry: Address,
        connect: Callable[[Address], Client],
        on_poll: Callable[[NodeStatus, Client], None] = lambda _node, _client: None,
    ) -> None:
        # The other nodes list the entry node by IP address, so under a host name it would count as a second
        # node.
        self._reference = (socket.gethostbyname(entry[0]) if ":" not in entry[0] else entry[0], entry[1])
        self._connect = connect
        self._on_poll = on_poll
        self._lock = threading.Lock()
        self._has_ended = threading.Event()
        self.is_idle = False
        self._observations: list[Observation] = []
        self._nodes: dict[Address, NodeStatus] = {}
        self._lines_round = 0
        self._lines: LineCache = {}
        """Each poll of each node would otherwise build a megabyte of slot sets."""
        self.names: dict[str, str] = {}
        self.events: list[ClusterEvent] = []
        self.autopilot: AutopilotStatus | None = None
        with closing(connect(self._reference)) as first:
            members = read_view(first, print_error, allows_standalone=True)
            if members[0].is_standalone:
                with suppress(ServerError):  # The findings compare releases only in a cluster.
                    require_supported(show(entry), info(first, "server"))
                if error := hidden_cluster(first):
                    raise AdminError(error)
        self._status = status_from_view(members)
        self._verdict = Verdict()
        self._update_members(members)
        threading.Thread(target=self._diagnose_loop, daemon=True).start()
        threading.Thread(target=self._rebuild_timeline, daemon=True).start()

    def stop(self) -> None:
        """Stops all polling."""
        self._has_ended.set()

    def of(self, member: Member) -> NodeStatus:
        """Returns the latest status of a member."""
        return self._nodes.get(member.address) or NodeStatus(member.address, error="has no address")

    def announced(self, member: Member) -> Address:
        """Returns the host and port by which `starling status` names a member."""
        known = self._status.member(member.id)
        return (host, known.port) if known and (host := known.hostname or known.ip) else member.address

    def name(self, member: Member) -> str:
        address = self.announced(member)
        return show(address) if address[0] else member.id[:8]

    def client(self, member: Member) -> Client:
        """Returns a new connection to a member, for callers that need to send their own commands."""
        return self._connect(member.address)

    def state(self, member: Member) -> str:
        """Returns the node's worst problem, such as `FAIL`, or `ok`, or "" before its first reply."""
        node = self.of(member)
        if is_paused(node.process):
            return "paused"
        (listed,) = status_from_view([replace(member, flags=member.flags - {"handshake"})]).members
        if listed.health == "ok" and not (node.fields or node.error):
            return ""
        if member.primary_id and (known := self._status.member(member.id)):
            listed = replace(listed, in_sync=known.in_sync)
        # Wait a few polls, because the nodes do not all report a change of cluster_state at the same moment.
        is_cluster_ok = self.reference_node.is_ok and node.fail_polls >= _CUT_OFF_POLLS
        return node_state(with_answers(listed, node.report, is_cluster_ok=is_cluster_ok))

    @property
    def findings(self) -> list[Finding] | None:
        """The latest diagnosis. It is None before the first one."""
        return self._verdict.findings

    @property
    def safety(self) -> list[Fact]:
        """The state of the writes and the archive, as of the latest diagnosis."""
        return self._verdict.safety

    @property
    def is_standalone(self) -> bool:
        return self.members[0].is_standalone

    @property
    def events_unsupported(self) -> bool:
        """Whether every node that has responded lacks CLUSTER EVENTS, as redis-server does."""
        return {node.supports_events for node in list(self._nodes.values())} - {None} == {False}

    @property
    def all_unreachable(self) -> bool:
        """Whether no node responds, in which case all the collected data is stale."""
        return all(node.error and node.report is None for node in map(self.of, self.members))

    @property
    def reference_node(self) -> NodeStatus:
        """The node whose CLUSTER NODES reply provides the member list."""
        return self._nodes.get(self._reference) or NodeStatus(self._reference)

    def _rebuild_timeline(self) -> None:
        """Merges the nodes' CLUSTER EVENTS entries into `events` until stop() is called. It starts from
        scratch whenever entries arrive, because a late entry can change earlier events.
        """
        merged: list[Observation] = []
        while not self._has_ended.wait(_POLL_S / 2):
            if merged is not self._observations:
                merged = self._observations
                self.events = Timeline().add(merged)

    def _diagnose_loop(self) -> None:
        pause_s, patient_until_s = 0.0, time.monotonic() + 2 * TIMEOUT_S
        # Midway between two polls, all reports are of the same round.
        while not self._has_ended.wait(pause_s + (_POLL_S / 2 - time.monotonic() - pause_s) % _POLL_S):
            nodes, started_s = list(self._nodes.values()), time.thread_time()
            is_complete = all(node.report or node.error for node in nodes)
            if self.is_idle:
                self._verdict, patient_until_s = Verdict(), time.monotonic() + 2 * TIMEOUT_S
            elif is_complete or time.monotonic() > patient_until_s:
                answers = {
                    node.address: node.report or node.error or f"{show(node.address)} has not answered yet"
                    for node in nodes
                }
                self._verdict.update(assemble(self._status, self.members, answers), time.monotonic())
            pause_s = (time.thread_time() - started_s) / _VERDICT_SHARE

    def _update_members(self, members: list[Member]) -> None:
        with self._lock:
            self.members = members
            present = {member.address: member for member in members if all(member.address)}
            self._name_members()
            new = [NodeStatus(address) for address in present.keys() - self._nodes.keys()]
            kept = {address: node for address, node in self._nodes.items() if address in present}
            self._nodes = kept | {node.address: node for node in new}
        for node in new:
            threading.Thread(target=self._poll_loop, args=(node,), daemon=True).start()

    def _name_members(self) -> None:
        self.names |= {each.id: self.name(each) for each in self.members if all(each.address)}

    def _poll_loop(self, node: NodeStatus) -> None:
        client = self._connect(node.address)
        while not self._has_ended.is_set() and self._nodes.get(node.address) is node:
            if not self.is_idle:
                self._poll_safely(node, client)
            # Poll all nodes at the same moment, so that a replica's offset can be compared with its
            # primary's.
            self._has_ended.wait(_POLL_S - time.monotonic() % _POLL_S)
        client.close()

    def _poll_safely(self, node: NodeStatus, client: Client) -> None:
        try:
            own_requests = client.request_count
            node.report = report = self._read_report(node, client)
            if ENDED_BY in report.fields or not report.fields:
                node.error = report.refusal or "BUSY"
            else:
                node.requests.update(report.fields, own_requests, time.monotonic())
                self._poll(node, client, report)
                node.error = ""
        except ServerError as error:
            node.error = error.code
        except (AdminError, OSError, ValueError) as error:
            node.error, node.report = str(error), None
        self._choose_reference()

    def _read_report(self, node: NodeStatus, client: Client) -> NodeReport:
        last = node.report or NodeReport()
        # All nodes' settings are read in the same poll, or a change to all would look like a difference.
        details_round = _details_round()
        was_read = bool(last.settings if self.is_standalone else last.view)
        with_details = details_round != node.details_round or not was_read
        read = read_standalone if self.is_standalone else self._read_member
        report = read(client, with_details=with_details and not last.refusal)
        node.details_round = details_round
        if not with_details:
            migrations = running_migrations(client, None) if last.migrations else ()
            report = replace(report, settings=last.settings, migrations=migrations)
        if report.view:
            report = replace(report, reshard=node.reshards.update(client, report, time.monotonic()))
        return report

    def _read_member(self, client: Client, *, with_details: bool) -> NodeReport:
        # Without an id, any node counts, so the monitor follows a cluster that is founded anew.
        listed = next((each for each in self._status.members if each.address == client.address), None)
        member = replace(listed, id="") if listed else MemberStatus("", *client.address)
        if (lines_round := _details_round()) != self._lines_round:
            self._lines_round, self._lines = lines_round, {}
        return read_node(client, member, with_details=with_details, cache=self._lines)

    def _poll(self, node: NodeStatus, client: Client, report: NodeReport) -> None:
        fields = dict(report.fields)
        if fields.get("run_id") != node.fields.get("run_id"):
            node.process = process_of(client, int(fields.get("process_id", 0)))
        node.fields = fields
        node.fail_polls = 0 if node.is_ok else node.fail_polls + 1
        if node.supports_events is not False:
            self._read_events(node, client)
        if node.address == self._reference and (view := list(report.view)):
            self._update_members(view)
            self._status = status = _read_status(node, client, view)
            self._name_members()
            self.autopilot = status if status.is_managed else None
        self._on_poll(node, client)

    def _read_events(self, node: NodeStatus, client: Client) -> None:
        try:
            new = read_observations(client, node.last_event_id)
        except LoadingError:
            raise
        except ServerError:
            node.supports_events = False  # redis-server has no CLUSTER EVENTS.
            return
        node.supports_events = True
        if new:
            node.last_event_id = new[-1].id
            with self._lock:
                known = sorted([*self._observations, *new], key=lambda one: one.fields["time"])
                self._observations = known[-_OBSERVATIONS_MAX:]

    def _choose_reference(self) -> None:
        """Chooses the node whose CLUSTER NODES reply provides the member list.

        It prefers a node that responds, then one that reports cluster_state:ok, then the highest epoch. The
        current choice is kept as long as no other node is better.
        """

        # Only the coordinator has the whole status of the autopilot.
        coordinator = next(
            (each.address for each in self.members if each.id == self._status.coordinator), None
        )

        def rank(node: NodeStatus) -> tuple[bool, bool, int, bool, bool, bool]:
            return (
                not node.error,
                node.is_ok,
                node.number("cluster_current_epoch"),
                # Only this node knows which replicas are in sync.
                not node.spread and node.fields.get("cluster_autopilot_role") == "primary",
                node.address == coordinator,
                node.address == self._reference,
            )

        polled = [node for node in list(self._nodes.values()) if node.fields]
        self._reference = max(polled, key=rank).address if polled else self._reference
