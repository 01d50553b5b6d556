"""Reads CLUSTER EVENTS from all nodes of a cluster, once or again and again."""

from __future__ import annotations

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from starling.tools.admin.client import Address, AdminError, Client, show
from starling.tools.admin.timeline import ClusterEvent, Observation, Timeline, parse_observation
from starling.tools.admin.topology import Cluster, Member, parse_nodes
from starling.tools.output import print_error

TIMEOUT_S = 2.0
"""For so long a host that has vanished holds up the news of the others."""
_POLL_S = 0.5
_HELD_MAX_S = 5.0
_ASKED_AT_ONCE = 32


class EventReader:
    """The nodes of a cluster, each read on from where it was left. The ids that a node gives to events rise
    over its restarts too: one that comes back is simply read on. `names` has the nodes' addresses by id."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._pool = ThreadPoolExecutor(_ASKED_AT_ONCE)
        self._last_ids: dict[Address, int] = {}
        self._silent: set[Address] = set()
        self._has_heard = False
        self.names: dict[str, str] = {}
        self._learn(next(iter(cluster.views.values())))

    def _learn(self, members: list[Member]) -> None:
        # Not by id: a node that was reset is known by its old one as well, for a while.
        for member in members:
            if all(member.address):
                self._last_ids.setdefault(member.address, 0)
                self.names[member.id] = show(member.address)

    def read(self) -> list[Observation]:
        """What the nodes have to tell since the last time. Who does not answer is complained of once, and
        asked again the next time. Raises AdminError when nobody has ever answered."""
        clients = [self._cluster.client(address) for address in self._last_ids]
        answers = self._pool.map(_ask, clients, self._last_ids.values())
        found: list[Observation] = []
        tellers = []
        for client, answer in zip(clients, list(answers), strict=True):
            if isinstance(answer, AdminError):
                if client.address not in self._silent:
                    print_error(f"[WARNING] {answer}")
                self._silent.add(client.address)
                continue
            self._silent.discard(client.address)
            self._has_heard = True
            if answer:
                self._last_ids[client.address] = answer[-1].id
                found += answer
            if any("address" in one.fields for one in answer):
                tellers.append(client)
        if not self._has_heard:
            raise AdminError("no node tells of events")
        self._follow_members(found, tellers)
        return found

    def _follow_members(self, news: list[Observation], tellers: list[Client]) -> None:
        """Who has come, or has another address, is asked there from now on."""
        for one in news:
            if "address" in one.fields:
                self.names.setdefault(one.fields["node"], one.fields["address"])
        for client in tellers:
            try:
                self._learn(parse_nodes(client.text("CLUSTER", "NODES"), client.address))
            except AdminError:
                continue  # It has died since it told us; so did others.
            return


def read_observations(client: Client, last_id: int) -> list[Observation]:
    """What one node tells since its event `last_id`. Raises AdminError."""
    node_id, rows = client.call_all([("CLUSTER", "MYID"), ("CLUSTER", "EVENTS", "SINCE", last_id)])
    return [parse_observation(node_id.decode(), row) for row in rows]


def _ask(client: Client, last_id: int) -> list[Observation] | AdminError:
    try:
        return read_observations(client, last_id)
    except AdminError as error:
        return error


def stream_events(reader: EventReader, *, follow: bool) -> Iterator[ClusterEvent]:
    """What has happened, and with `follow` what goes on to happen. That is told when nothing more has come
    for a moment: by then all who saw it have said so."""
    told = Timeline()
    yield from told.add(reader.read())
    held: list[Observation] = []
    due_s = 0.0
    while follow:
        time.sleep(_POLL_S)
        news = reader.read()
        if not held:
            due_s = time.monotonic() + _HELD_MAX_S
        held += news
        if not news or time.monotonic() >= due_s:
            yield from told.add(held)
            held = []
