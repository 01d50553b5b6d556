"""Assembles everything that the dashboard shows into named, JSON-serialisable parts."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict
from itertools import chain
from typing import Any

from starling.tools.dashboard.charts import Charts
from starling.tools.dashboard.moves import Moves
from starling.tools.dashboard.play.api import Play
from starling.tools.dashboard.rumors import Rumors
from starling.tools.dashboard.tables import Tables
from starling.tools.lib.client.connection import Address, Client, show
from starling.tools.lib.live.autopilot import summarize
from starling.tools.lib.live.monitor import ClusterMonitor, NodeStatus
from starling.tools.lib.live.names import names_in_text, short_names
from starling.tools.lib.live.rows import NodeRow, address_sort_key, rows_of
from starling.tools.lib.monitoring.timeline import describe_event
from starling.tools.lib.nodes.slots import ranges
from starling.tools.lib.nodes.topology import Member

_EVENTS_SHOWN = 50


class PageState:
    """Builds the dashboard's data through `entry`, any node. Raises AdminError if that is unreachable."""

    def __init__(
        self, entry: Address, connect: Callable[[Address], Client], play: Play | None = None
    ) -> None:
        self._rumors = Rumors()
        self._moves = Moves()
        self._charts = Charts()
        self._tables = Tables()
        self._play = play
        self.monitor = ClusterMonitor(entry, connect, self._on_poll)

    def _on_poll(self, node: NodeStatus, client: Client) -> None:
        if "cluster_state" in node.fields:
            self._rumors.poll(node, client)
            self._moves.poll(node, client)
            self._tables.poll(node, client)

    def parts(self) -> dict[str, Any]:
        """Returns the dashboard's current data as named parts (`cluster`, `events`, ...). `cluster` comes
        first, because the browser needs it to draw the others.

        Each call also adds a sample to the request and memory charts, at most one per second.
        """
        monitor, rows = self.monitor, rows_of(self.monitor)
        self._charts.add(int(time.time()), rows)
        names, findings = self._names(rows), monitor.findings
        found: dict[str, Any] = {
            "cluster": self._cluster(rows, names),
            "findings": None if findings is None else [each.as_json() for each in findings],
            "safety": [each._asdict() for each in monitor.safety],
            "autopilot": self._autopilot(rows, names),
            "figures": {row.id: _figures(row) for row in rows},
            "tables": self._tables.to_json(monitor),
            "curves": self._charts.to_json(),
            "moves": self._moves.to_json(map(monitor.of, monitor.members)),
            "events": self._events(names),
            "rumors": self._rumors.to_json(
                names, sum(row.requests is not None for row in rows), monitor.members
            ),
        }
        if self._play is not None:
            found |= {"plays": self._play.describe(), "play": self._play.state()}
        return found

    def _autopilot(self, rows: list[NodeRow], names: Mapping[str, str]) -> dict[str, Any] | None:
        status = self.monitor.autopilot
        return summarize(status, rows, names)._asdict() | {"is_paused": status.paused} if status else None

    def _names(self, rows: Sequence[NodeRow]) -> dict[str, str]:
        """Returns a label for each node id, including the removed nodes that events still mention."""
        reported = (event.fields for event in self.monitor.events if "address" in event.fields)
        former = {fields["node"]: fields["address"] for fields in reported} | self.monitor.names
        return names_in_text(rows, former)

    def _cluster(self, rows: Sequence[NodeRow], names: Mapping[str, str]) -> dict[str, Any]:
        members = {member.id: member for member in self.monitor.members}
        short = short_names([row.node for row in rows])
        return {
            "state": "silent"
            if self.monitor.all_unreachable
            else "ok"
            if self.monitor.reference_node.is_ok
            else "fail",
            "is_standalone": self.monitor.is_standalone,
            "tells": not self.monitor.events_unsupported,
            "nodes": [
                {
                    "id": row.id,
                    "address": show(members[row.id].address),
                    "name": short[row.node],
                    "title": row.name,
                    "mention": names[row.id],
                    "state": row.state,
                    "primary": members[row.id].primary_id,
                    "beside": self._beside(members[row.id], members),
                    "zone": row.zone,
                    "is_spare": row.is_spare,
                    "is_drained": row.is_drained,
                    "is_coordinator": row.is_coordinator,
                    "slots": ranges(members[row.id].slots),
                }
                for row in sorted(rows, key=lambda row: address_sort_key(row.node))
                if row.id in members
            ],
        }

    def _beside(self, member: Member, members: Mapping[str, Member]) -> str:
        """Returns the id of the primary next to which the dashboard draws `member`.

        A slot owner gets its own id, and a replica gets its primary's id. If the shard has lost its slots,
        the result is the node that took them over. In a self-managing cluster, a live primary without slots
        leads its own replicas, since it is a shard that is being built or taken apart.
        """
        primary = members.get(member.primary_id or member.id)
        if self.monitor.autopilot and primary and primary.is_primary and "fail" not in primary.flags:
            return primary.id
        own = (member.id, member.primary_id or "")
        successors = (
            event.fields["node"]
            for event in reversed(self.monitor.events)
            if event.fields["event"] == "slots" and event.fields.get("from") in own
        )
        found = (
            node_id for node_id in chain(own, successors) if node_id in members and members[node_id].slots
        )
        return next(found, member.id)

    def _events(self, names: Mapping[str, str]) -> list[dict[str, Any]]:
        return [
            {
                "time": event.fields["time"],
                "event": event.fields["event"],
                "seen": len(event.seen_by),
                "text": describe_event(event, names),
            }
            for event in self.monitor.events[-_EVENTS_SHOWN:]
        ]


def _figures(row: NodeRow) -> dict[str, Any]:
    found = {name: getattr(row, name) for name in ("requests", "memory_bytes", "keys", "lag_bytes")}
    return found | {"indexes": asdict(row.indexes)} if row.indexes else found
