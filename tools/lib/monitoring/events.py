"""Reads the event logs (failures, elections, slot moves) of all nodes, once or continuously, with Starling's
CLUSTER EVENTS command.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from starling.tools.lib.client.connection import Address, Client, show
from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import AdminError
from starling.tools.lib.monitoring.timeline import ClusterEvent, Observation, Timeline, parse_observation
from starling.tools.lib.nodes.topology import Cluster, Member, parse_nodes

TIMEOUT_S = 2.0
"""The per-node timeout. It bounds how long an unreachable host delays the events of the other nodes."""
_POLL_S = 0.5
_HELD_MAX_S = 5.0
_MAX_THREADS = 32


class EventReader:
    """Polls every node of a cluster for the events that it has recorded since the previous poll.

    A node's event ids keep increasing across restarts, so a restarted node needs no special handling. `names`
    maps node ids to addresses.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._pool = ThreadPoolExecutor(_MAX_THREADS)
        self._last_ids: dict[Address, int] = {}
        self._unreachable: set[Address] = set()
        self._has_responded = False
        self.names: dict[str, str] = {}
        self._add_members(next(iter(cluster.views.values())))

    def _add_members(self, members: list[Member]) -> None:
        # Track nodes by address, not by id: for a while after CLUSTER RESET, a node is listed under two ids.
        for member in members:
            if all(member.address):
                self._last_ids.setdefault(member.address, 0)
                self.names[member.id] = show(member.address)

    def read(self) -> list[Observation]:
        """Returns the events that the nodes have recorded since the previous call.

        A node that does not respond causes one warning and is tried again on the next call. Raises AdminError
        if no node has ever responded.
        """
        clients = [self._cluster.client(address) for address in self._last_ids]
        answers = self._pool.map(_poll_node, clients, self._last_ids.values())
        found: list[Observation] = []
        reporters = []
        for client, answer in zip(clients, list(answers), strict=True):
            if isinstance(answer, AdminError):
                if client.address not in self._unreachable:
                    print_error(f"[WARNING] {answer}")
                self._unreachable.add(client.address)
                continue
            self._unreachable.discard(client.address)
            self._has_responded = True
            if answer:
                self._last_ids[client.address] = answer[-1].id
                found += answer
            if any("address" in one.fields for one in answer):
                reporters.append(client)
        if not self._has_responded:
            raise AdminError("no node answers CLUSTER EVENTS, which only Starling supports")
        self._refresh_members(found, reporters)
        return found

    def _refresh_members(self, new: list[Observation], reporters: list[Client]) -> None:
        """Reads CLUSTER NODES again after an event reported a node's address, so that nodes that joined or
        changed address are polled from now on.
        """
        for one in new:
            if "address" in one.fields:
                self.names.setdefault(one.fields["node"], one.fields["address"])
        for client in reporters:
            try:
                self._add_members(parse_nodes(client.text("CLUSTER", "NODES"), client.address))
            except AdminError:
                continue  # This node died after reporting the change, so try the next one.
            return


def read_observations(client: Client, last_id: int) -> list[Observation]:
    """Returns the entries of one node's CLUSTER EVENTS log whose id is above `last_id`. Raises AdminError if
    the node is unreachable or replies with an error.
    """
    rows = client.call("CLUSTER", "EVENTS", "SINCE", last_id)
    node_id = client.text("CLUSTER", "MYID") if rows else ""
    return [parse_observation(node_id, row) for row in rows]


def _poll_node(client: Client, last_id: int) -> list[Observation] | AdminError:
    try:
        return read_observations(client, last_id)
    except AdminError as error:
        return error


def stream_events(reader: EventReader, *, follow: bool) -> Iterator[ClusterEvent]:
    """Yields the past events and, with `follow`, new events as they happen.

    New events are held back until a poll returns nothing more. By then every node that observed an event has
    reported it, so the reports can be merged into one line.
    """
    timeline = Timeline()
    yield from timeline.add(reader.read())
    held: list[Observation] = []
    due_s = 0.0
    while follow:
        time.sleep(_POLL_S)
        new = reader.read()
        if not held:
            due_s = time.monotonic() + _HELD_MAX_S
        held += new
        if not new or time.monotonic() >= due_s:
            yield from timeline.add(held)
            held = []
