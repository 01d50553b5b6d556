"""What the nodes of a cluster tell of themselves, once a second. Each is asked in a thread of its own: one
that hangs holds up nobody.
"""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field

from starling.tools.admin.client import Address, AdminError, Client, ServerError, show
from starling.tools.admin.events import read_observations
from starling.tools.admin.timeline import ClusterEvent, Observation, Timeline
from starling.tools.admin.topology import Member, parse_nodes
from starling.tools.live.processes import Process, is_paused, process_of

TIMEOUT_S = 1.0
"""Who takes longer does not answer."""
_POLL_S = 1.0
_SIGHTINGS_MAX = 3000
_CUT_OFF_POLLS = 3


@dataclass
class NodeStatus:
    """What is known of a node. `fields` are those of INFO and CLUSTER INFO, as it gave them last; `error`
    says why it did not give them now; `fail_polls` counts how often in a row it said that the cluster fails.
    `process` is there if it runs on this machine. `supports_events` is None until it was asked for them."""

    address: Address
    fields: dict[str, str] = field(default_factory=dict)
    error: str = ""
    process: Process | None = None
    fail_polls: int = 0
    last_event_id: int = 0
    supports_events: bool | None = None

    def number(self, name: str) -> int:
        """A field that is a number; 0 if the node has none."""
        return int(self.fields.get(name, 0))

    @property
    def is_ok(self) -> bool:
        """Whether it says that the cluster is."""
        return self.fields.get("cluster_state") == "ok"

    @property
    def keys(self) -> int:
        """Of all databases."""
        databases = [value for value in self.fields.values() if value.startswith("keys=")]
        return sum(int(value.split(",")[0].removeprefix("keys=")) for value in databases)


class ClusterMonitor:
    """All nodes of the cluster that `entry` belongs to, each followed until it is forgotten. `members` is the
    cluster as the node sees it that knows best; `names` has all addresses by id, `events` what has
    happened, in order. Whoever looks away may set `is_idle`: nobody is asked as long as it is.
    `ask_more` is called with each node that has answered, in the node's own thread. Raises AdminError when
    `entry` does not tell of a cluster."""

    def __init__(
        self,
        entry: Address,
        connect: Callable[[Address], Client],
        ask_more: Callable[[NodeStatus, Client], None] = lambda _node, _client: None,
    ) -> None:
        # Others know it by its number: as another name it would be another node.
        self._teller = (socket.gethostbyname(entry[0]) if ":" not in entry[0] else entry[0], entry[1])
        self._connect = connect
        self._ask_more = ask_more
        self._lock = threading.Lock()
        self._has_ended = threading.Event()
        self.is_idle = False
        self._sightings: list[Observation] = []
        self._nodes: dict[Address, NodeStatus] = {}
        self.names: dict[str, str] = {}
        self.events: list[ClusterEvent] = []
        with closing(connect(self._teller)) as first:
            self._learn(parse_nodes(first.text("CLUSTER", "NODES"), self._teller))
        threading.Thread(target=self._tell, daemon=True).start()

    def stop(self) -> None:
        """Asks nobody any more."""
        self._has_ended.set()

    def of(self, member: Member) -> NodeStatus:
        """What is known of a member."""
        return self._nodes.get(member.address) or NodeStatus(member.address, error="has no address")

    def client(self, member: Member) -> Client:
        """A new connection, for whoever has something to ask besides."""
        return self._connect(member.address)

    def state(self, member: Member) -> str:
        """The worst that is to say of a node; `ok` if there is nothing, empty if it has not answered yet."""
        node = self.of(member)
        if is_paused(node.process):
            return "paused"
        if "fail" in member.flags:
            return "FAIL"
        if "fail?" in member.flags:
            return "PFAIL"
        if node.error:
            return node.error if node.error.isupper() else "silent"
        if not node.fields:
            return ""
        if node.fields.get("loading") == "1":
            return "loading"
        if node.fields.get("master_sync_in_progress") == "1":
            return "syncing"
        if node.fields.get("master_link_status") == "down":
            return "no link"
        # Where the whole cluster is down, that is said once and not of each node. Not all say it at the same
        # moment.
        has_lost_others = self.reference_node.is_ok and node.fail_polls >= _CUT_OFF_POLLS
        return "cut off" if has_lost_others else "ok"

    @property
    def events_unsupported(self) -> bool:
        """Whether all that have answered say so."""
        return {node.supports_events for node in list(self._nodes.values())} - {None} == {False}

    @property
    def all_unreachable(self) -> bool:
        """Whether none answers: what they told last is no news then."""
        return all(self.of(member).error for member in self.members)

    @property
    def reference_node(self) -> NodeStatus:
        """Who tells of the others."""
        return self._nodes.get(self._teller) or NodeStatus(self._teller)

    def _tell(self) -> None:
        """With news the story is told anew: a late answer may change the past."""
        told: list[Observation] = []
        while not self._has_ended.wait(_POLL_S / 2):
            if told is not self._sightings:
                told = self._sightings
                self.events = Timeline().add(told)

    def _learn(self, members: list[Member]) -> None:
        with self._lock:
            self.members = members
            present = {member.address: member for member in members if all(member.address)}
            self.names |= {member.id: show(address) for address, member in present.items()}
            new = [NodeStatus(address) for address in present.keys() - self._nodes.keys()]
            kept = {address: node for address, node in self._nodes.items() if address in present}
            self._nodes = kept | {node.address: node for node in new}
        for node in new:
            threading.Thread(target=self._follow, args=(node,), daemon=True).start()

    def _follow(self, node: NodeStatus) -> None:
        client = self._connect(node.address)
        while not self._has_ended.is_set() and self._nodes.get(node.address) is node:
            if not self.is_idle:
                self._try(node, client)
            # All at the same moment: a replica's offset is compared with its primary's.
            self._has_ended.wait(_POLL_S - time.monotonic() % _POLL_S)
        client.close()

    def _try(self, node: NodeStatus, client: Client) -> None:
        try:
            self._ask(node, client)
            node.error = ""
        except (AdminError, OSError, ValueError) as error:
            node.error = error.code if isinstance(error, ServerError) else str(error)
        self._choose_teller()

    def _ask(self, node: NodeStatus, client: Client) -> None:
        texts = client.call_all([("INFO",), ("CLUSTER", "INFO")])
        lines = [line.decode(errors="replace") for text in texts for line in text.splitlines()]
        fields = dict(line.split(":", 1) for line in lines if ":" in line)
        if fields.get("run_id") != node.fields.get("run_id"):
            node.process = process_of(client, int(fields.get("process_id", 0)))
        node.fields = fields
        node.fail_polls = 0 if node.is_ok else node.fail_polls + 1
        if node.supports_events is not False:
            self._read_events(node, client)
        if node.address == self._teller:
            self._learn(parse_nodes(client.text("CLUSTER", "NODES"), node.address))
        self._ask_more(node, client)

    def _read_events(self, node: NodeStatus, client: Client) -> None:
        try:
            news = read_observations(client, node.last_event_id)
        except ServerError:
            node.supports_events = False  # As any redis-server.
            return
        node.supports_events = True
        if news:
            node.last_event_id = news[-1].id
            with self._lock:
                known = sorted([*self._sightings, *news], key=lambda one: one.fields["time"])
                self._sightings = known[-_SIGHTINGS_MAX:]

    def _choose_teller(self) -> None:
        """One that answers and has not lost the others; it is kept as long as it is as good as any."""

        def merit(node: NodeStatus) -> tuple[bool, bool, int, bool]:
            return (
                not node.error,
                node.is_ok,
                node.number("cluster_current_epoch"),
                node.address == self._teller,
            )

        asked = [node for node in list(self._nodes.values()) if node.fields]
        self._teller = max(asked, key=merit).address if asked else self._teller
