"""Polls every node of a cluster once a second. Each node has its own thread, so a hung node blocks no
other.
"""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass, field

from starling.tools.admin.autopilot.status import AutopilotStatus, read_status
from starling.tools.admin.client import (
    Address,
    AdminError,
    Client,
    LoadingError,
    ServerError,
    key_count,
    parse_fields,
    show,
)
from starling.tools.admin.common.refusals import hidden_cluster
from starling.tools.admin.monitoring.events import read_observations
from starling.tools.admin.monitoring.timeline import ClusterEvent, Observation, Timeline
from starling.tools.admin.nodes.sickness import SICKNESS
from starling.tools.admin.nodes.topology import Member, parse_nodes, read_view
from starling.tools.live.processes import Process, is_paused, process_of
from starling.tools.live.request_rate import RequestRate
from starling.tools.output import print_error

TIMEOUT_S = 1.0
"""A node that takes longer than this to reply counts as not responding."""
_POLL_S = 1.0
_OBSERVATIONS_MAX = 3000
_CUT_OFF_POLLS = 3


@dataclass
class NodeStatus:
    """The monitor's latest information about one node.

    `fields` holds its last INFO and CLUSTER INFO replies, and `error` says why the last poll failed.
    `fail_polls` counts consecutive polls in which it reported cluster_state:fail. `process` is set if it runs
    on this machine. `supports_events` is None until CLUSTER EVENTS has been tried.
    """

    address: Address
    fields: dict[str, str] = field(default_factory=dict)
    error: str = ""
    process: Process | None = None
    fail_polls: int = 0
    last_event_id: int = 0
    supports_events: bool | None = None
    requests: RequestRate = field(default_factory=RequestRate)

    def number(self, name: str) -> int:
        """Returns a numeric INFO field, or 0 if the node did not report it."""
        return int(self.fields.get(name, 0))

    @property
    def is_ok(self) -> bool:
        """Whether the node reports cluster_state:ok."""
        return self.fields.get("cluster_state") == "ok"

    @property
    def is_unsharded(self) -> bool:
        return self.fields.get("cluster_unsharded") == "1"

    @property
    def keys(self) -> int:
        """The number of keys in all databases."""
        return key_count(self.fields)


def _read_autopilot(node: NodeStatus, client: Client) -> AutopilotStatus | None:
    if "cluster_autopilot_state" in node.fields:
        with suppress(ServerError):  # The user may lack the permission.
            return read_status(client, with_members=True)
    return None


class ClusterMonitor:
    """Polls every node of a cluster in background threads, starting from the node at `entry`.

    `members` is the CLUSTER NODES reply of one healthy node, `names` maps node ids to addresses, and `events`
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
        self.names: dict[str, str] = {}
        self.events: list[ClusterEvent] = []
        self.autopilot: AutopilotStatus | None = None
        with closing(connect(self._reference)) as first:
            members = read_view(first, print_error, allows_standalone=True)
            if members[0].is_standalone and (error := hidden_cluster(first)):
                raise AdminError(error)
        self._update_members(members)
        threading.Thread(target=self._rebuild_timeline, daemon=True).start()

    def stop(self) -> None:
        """Stops all polling."""
        self._has_ended.set()

    def of(self, member: Member) -> NodeStatus:
        """Returns the latest status of a member."""
        return self._nodes.get(member.address) or NodeStatus(member.address, error="has no address")

    def client(self, member: Member) -> Client:
        """Returns a new connection to a member, for callers that need to send their own commands."""
        return self._connect(member.address)

    def state(self, member: Member) -> str:
        """Returns the node's worst problem, such as `FAIL`, or `ok`, or "" before its first reply."""
        node = self.of(member)
        if is_paused(node.process):
            return "paused"
        if "fail" in member.flags:
            return "FAIL"
        if "fail?" in member.flags:
            return "PFAIL"
        if node.error == "LOADING":
            return "loading"
        if node.error:
            return node.error if node.error.isupper() else "silent"
        if not node.fields:
            return ""
        if node.fields.get("loading") == "1":
            return "loading"
        if "cluster_failover_blocked" in node.fields:
            return "blocked"
        if SICKNESS in node.fields:
            return "sick"
        if node.fields.get("master_sync_in_progress") == "1":
            return "syncing"
        if node.fields.get("master_link_status") == "down":
            return "no link"
        # If the whole cluster is down, that is shown once and not for each node. Wait a few polls, because
        # the nodes do not all report it at the same moment.
        has_lost_others = self.reference_node.is_ok and node.fail_polls >= _CUT_OFF_POLLS
        return "cut off" if has_lost_others else "ok"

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
        return all(self.of(member).error for member in self.members)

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

    def _update_members(self, members: list[Member]) -> None:
        with self._lock:
            self.members = members
            present = {member.address: member for member in members if all(member.address)}
            self.names |= {member.id: show(address) for address, member in present.items()}
            new = [NodeStatus(address) for address in present.keys() - self._nodes.keys()]
            kept = {address: node for address, node in self._nodes.items() if address in present}
            self._nodes = kept | {node.address: node for node in new}
        for node in new:
            threading.Thread(target=self._poll_loop, args=(node,), daemon=True).start()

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
            self._poll(node, client)
            node.error = ""
        except (AdminError, OSError, ValueError) as error:
            node.error = error.code if isinstance(error, ServerError) else str(error)
        self._choose_reference()

    def _poll(self, node: NodeStatus, client: Client) -> None:
        texts = client.call_all([("INFO",)] if self.is_standalone else [("INFO",), ("CLUSTER", "INFO")])
        lines = [line.decode(errors="replace") for text in texts for line in text.splitlines()]
        fields = parse_fields(lines)
        node.requests.update(fields, client.request_count, time.monotonic())
        if fields.get("run_id") != node.fields.get("run_id"):
            node.process = process_of(client, int(fields.get("process_id", 0)))
        node.fields = fields
        node.fail_polls = 0 if node.is_ok else node.fail_polls + 1
        if node.supports_events is not False:
            self._read_events(node, client)
        if node.address == self._reference and not self.is_standalone:
            self._update_members(parse_nodes(client.text("CLUSTER", "NODES"), node.address))
            self.autopilot = _read_autopilot(node, client)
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

        def rank(node: NodeStatus) -> tuple[bool, bool, int, bool, bool]:
            return (
                not node.error,
                node.is_ok,
                node.number("cluster_current_epoch"),
                # Only this node knows which replicas are in sync.
                node.is_unsharded and node.fields.get("cluster_autopilot_role") == "primary",
                node.address == self._reference,
            )

        polled = [node for node in list(self._nodes.values()) if node.fields]
        self._reference = max(polled, key=rank).address if polled else self._reference
