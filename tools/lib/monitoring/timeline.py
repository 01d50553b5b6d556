"""Merges the CLUSTER EVENTS replies of all nodes into one timeline of the cluster.

Many nodes report the same event, such as "node A is FAIL". Their reports become one event however far apart
they are in time, because a restarted node learns only late what happened while it was down. Reports are kept
apart if the opposite event lies between them: FAIL, recovery, FAIL counts as two failures.

Events are ordered by the nodes' clocks. Each step of a failover is timed from the step that led to it.
"""

from __future__ import annotations

import json
import textwrap
from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

from starling.tools.lib.client.connection import as_dict
from starling.tools.lib.nodes.slots import from_ranges, ranges, show_slots
from starling.tools.lib.nodes.topology import with_names

WIDTH = 80
MERGE_WINDOW_MS = 10_000
"""Reports of slot moves between the same two nodes are merged into one event if they are at most this far
apart. Nodes merge the entries of their own event logs in the same way.
"""
_LISTED = 3
_MIGRATIONS_REMEMBERED = 64


class _Kind(NamedTuple):
    """The message template for one type of cluster event, and the rules for merging nodes' reports of it.

    `subject` is the opposite event type, if any: for `fail-cleared` it is `fail`. `detail` names a field,
    such as `epoch`. Two reports that differ in that field are not merged. An event that `recurs` has no
    opposite: a node's second report, or one after MERGE_WINDOW_MS, starts a new event.
    """

    text: str
    subject: str = ""
    detail: str = ""
    recurs: bool = False


_KINDS = {
    "started": _Kind("{node} has started", detail="time"),
    "reset": _Kind("{node} was reset and knows no other node", detail="time"),
    "founded": _Kind("{text}", detail="text"),
    "other-cluster": _Kind("{seen_by}: {text}", detail="text"),
    "joined": _Kind("{node} has joined"),
    "address": _Kind("{id} changed its address to {address}", detail="address"),
    "pfail": _Kind("{node} does not answer (PFAIL)"),
    "pfail-cleared": _Kind("{node} is reachable again (PFAIL cleared)", "pfail"),
    "link-lost": _Kind("{seen_by} lost the replication link to {node}", recurs=True),
    "refused": _Kind("{node} refuses connections from {seen_by}", recurs=True),
    "fail": _Kind("{node} is FAIL{evidence}"),
    "fail-cleared": _Kind("{node} is no longer FAIL", "fail"),
    "voters": _Kind("the voters are now {voters}", detail="voters"),
    "cluster-fail": _Kind("the cluster is down (cluster_state:fail)"),
    "election": _Kind("{node} started an election in epoch {epoch}", detail="epoch"),
    "vote": _Kind("{node} received votes from {seen_by}", detail="epoch"),
    "election-lost": _Kind("{node} lost the election in epoch {epoch}", detail="epoch"),
    "election-won": _Kind("{node} won the election in epoch {epoch}", detail="epoch"),
    "writes-lost": _Kind("{node} goes on although every in-sync copy has lost data", detail="time"),
    "promoted": _Kind("{node} is now a primary"),
    "follows": _Kind("{node} is now a replica of {primary}", "promoted", "primary"),
    "migration": _Kind("{node} started to import {slots}{previous_owner}"),
    "slots": _Kind("{node} now owns {slots}{previous_owner}"),
    "writable": _Kind("{node} accepts writes: its in-sync replicas are agreed", detail="time"),
    "migration-done": _Kind("{node} finished importing {slots}{previous_owner}"),
    "migration-failed": _Kind("{node} did not import {slots}{previous_owner}: the migration was aborted"),
    "cluster-ok": _Kind("the cluster is up (cluster_state:ok)", "cluster-fail"),
    "forgotten": _Kind("{node} was removed (CLUSTER FORGET)", "joined"),
    "removed": _Kind("{text}", detail="text"),
    "views-differ": _Kind("the nodes' views of the cluster differ"),
    "views-agree": _Kind("the nodes' views of the cluster agree again", "views-differ"),
    # Only the coordinator reports these, so there is nothing to merge.
    **dict.fromkeys(
        ("coordinator", "config", "step-done", "step-failed", "step", "waiting", "stable"),
        _Kind("{text}", detail="time"),
    ),
}
"""The event types in causal order, which breaks ties between events with the same timestamp."""
_ORDER = {event: index for index, event in enumerate(_KINDS)}
_EVIDENCE = {"timeout": " (ping timeout)", "refused": " (connections refused)"}
_LAST_STEPS = ("election-won", "writable")


class Observation(NamedTuple):
    """One node's report of an event. `fields` holds the CLUSTER EVENTS fields, except `id` and `slots`."""

    observer: str
    id: int
    fields: dict[str, Any]
    slots: frozenset[int] = frozenset()


def parse_observation(observer: str, reply: list[Any]) -> Observation:
    """Parses one entry of a node's CLUSTER EVENTS reply."""
    items = _plain(reply)
    fields = as_dict(items)
    bounds = fields.pop("slots", [])
    slots = from_ranges(zip(bounds[::2], bounds[1::2], strict=True))
    return Observation(observer, fields.pop("id"), fields, slots)


def _plain(reply: Any) -> Any:
    if isinstance(reply, list):
        return [_plain(item) for item in reply]
    return reply.decode() if isinstance(reply, bytes) else reply


@dataclass
class ClusterEvent:
    """One cluster event, such as a failure or an election, merged from the reports of all nodes that saw it.

    `fields` comes from the earliest report, and `seen_by` holds the ids of the reporting nodes. In a
    step of a failover, `fields` also has the time since the previous step (`step-ms`) and since the first
    sign of the failure (`total-ms`).
    """

    fields: dict[str, Any]
    seen_by: list[str] = field(default_factory=list)
    slots: set[int] = field(default_factory=set)
    last_ms: int = 0

    def merge(self, observation: Observation) -> None:
        """Merges another node's report of this event, which may add fields."""
        self.last_ms = max(self.last_ms, observation.fields["time"])
        self.fields = observation.fields | self.fields
        if observation.observer not in self.seen_by:
            self.seen_by.append(observation.observer)

    def as_json(self, text: str) -> str:
        """Returns the event as one line of JSON, with the fields of CLUSTER EVENTS."""
        more: dict[str, Any] = {"slots": [bound for pair in ranges(self.slots) for bound in pair]}
        more = (more if self.slots else {}) | {"seen-by": self.seen_by, "text": text}
        return json.dumps(self.fields | more)


class _FailoverSteps:
    """Times the steps of failovers: link-lost and refused, or pfail; then fail, election, election-won and
    writable. A manual failover starts at its election.
    """

    def __init__(self) -> None:
        self._latest: dict[tuple[str, str], dict[str, Any]] = {}
        """The fields of the latest event, by its type and node."""

    def add(self, fields: dict[str, Any]) -> None:
        """Adds `step-ms` and `total-ms` to the fields of an event that follows an earlier step."""
        kind, node_id = fields["event"], fields.get("node", "")
        if (cause := self._cause(fields)) is not None:
            fields["step-ms"] = max(0, fields["time"] - cause["time"])
            fields["total-ms"] = cause.get("total-ms", 0) + fields["step-ms"]
        elif "waited-ms" in fields:
            fields["step-ms"] = fields["total-ms"] = fields["waited-ms"]
        self._latest[kind, node_id] = fields
        if kind in ("pfail-cleared", "fail-cleared"):
            self._latest.pop((_KINDS[kind].subject, node_id), None)
        elif kind == "follows":
            self._latest.pop(("election-won", node_id), None)

    def _cause(self, fields: dict[str, Any]) -> dict[str, Any] | None:
        latest, node_id = self._latest, fields.get("node", "")
        match fields["event"]:
            case "refused":
                lost = latest.get(("link-lost", node_id))
                return lost if lost and fields["time"] - lost["time"] <= MERGE_WINDOW_MS else None
            case "fail":
                return latest.get(("refused" if fields.get("evidence") == "refused" else "pfail", node_id))
            case "election":
                return latest.get(("fail", fields.get("primary", "")))
            case "election-won":
                election = latest.get(("election", node_id))
                return election if election and election["epoch"] == fields["epoch"] else None
            case "writable":
                return latest.pop(("election-won", node_id), None)
        return None


class Timeline:
    """Merges the nodes' CLUSTER EVENTS entries, so that an event that several nodes report appears once.

    To recognise repeated reports, it remembers the latest event of each type about each node, and the latest
    move of each slot.
    """

    def __init__(self) -> None:
        self._last: dict[tuple[str, str], ClusterEvent] = {}
        self._moves: dict[int, ClusterEvent] = {}
        self._migrations: deque[ClusterEvent] = deque(maxlen=_MIGRATIONS_REMEMBERED)
        self._steps = _FailoverSteps()

    def add(self, observations: Iterable[Observation]) -> list[ClusterEvent]:
        """Merges nodes' event reports into the timeline, and returns the events not seen before, in time
        order.
        """
        events: list[ClusterEvent] = []
        for observation in sorted(observations, key=_sort_key):
            if observation.fields["event"].startswith("migration"):
                self._add_migration(observation, events)
            elif observation.slots:
                self._add_slot_move(observation, events)
            else:
                self._add_statement(observation, events)
        for event in events:
            self._steps.add(event.fields)
        return events

    def _add_migration(self, observation: Observation, events: list[ClusterEvent]) -> None:
        """Pairs the source's and the target's report. A node's second report is about another attempt."""
        for event in reversed(self._migrations):
            if _has_equal(event, observation, "event", "node", "from") and event.slots == observation.slots:
                if observation.observer not in event.seen_by:
                    event.merge(observation)
                    return
                break
        event = ClusterEvent(observation.fields, slots=set(observation.slots))
        event.merge(observation)
        self._migrations.append(event)
        events.append(event)

    def _add_statement(self, observation: Observation, events: list[ClusterEvent]) -> None:
        fields = observation.fields
        kind = _KINDS.get(fields["event"], _Kind(""))
        subject = (kind.subject or fields["event"], fields.get("node", ""))
        last = self._last.get(subject)
        if last is not None and kind.recurs and _is_repetition(last, observation):
            last = None
        if last is None or not _has_equal(last, observation, "event", kind.detail):
            last = self._last[subject] = ClusterEvent(fields)
            events.append(last)
        last.merge(observation)

    def _add_slot_move(self, observation: Observation, events: list[ClusterEvent]) -> None:
        new_slots = set()
        # Cache the answer per event, since thousands of slots share a few events.
        is_known: dict[int, bool] = {}
        for slot in observation.slots:
            move = self._moves.get(slot)
            if id(move) not in is_known:
                is_known[id(move)] = move is not None and _has_equal(move, observation, "node")
                if move is not None and is_known[id(move)]:
                    move.merge(observation)
            if not is_known[id(move)]:
                new_slots.add(slot)
        if not new_slots:
            return
        event = next((event for event in reversed(events) if _continues(event, observation, new_slots)), None)
        if event is None:
            event = ClusterEvent(observation.fields)
            events.append(event)
        event.merge(observation)
        event.slots |= new_slots
        self._moves |= dict.fromkeys(new_slots, event)


def _sort_key(observation: Observation) -> tuple[int, int, int]:
    return observation.fields["time"], _ORDER.get(observation.fields["event"], len(_ORDER)), observation.id


def _has_equal(event: ClusterEvent, observation: Observation, *names: str) -> bool:
    return all(event.fields.get(name) == observation.fields.get(name) for name in names)


def _is_repetition(event: ClusterEvent, observation: Observation) -> bool:
    is_late = observation.fields["time"] - event.last_ms > MERGE_WINDOW_MS
    return is_late or observation.observer in event.seen_by


def _continues(event: ClusterEvent, observation: Observation, new_slots: set[int]) -> bool:
    """Whether a node's report of moved slots should be merged into an existing slot-move event.

    The report must have the event's source and target, and come within MERGE_WINDOW_MS of it. The event must
    not already contain any of `new_slots`: a slot that moves a second time starts a new event.
    """
    same_way = _has_equal(event, observation, "event", "node", "from") and event.slots.isdisjoint(new_slots)
    return same_way and observation.fields["time"] - event.last_ms <= MERGE_WINDOW_MS


def describe_event(event: ClusterEvent, names: Mapping[str, str]) -> str:
    """Returns a sentence that describes the event. `names` maps node ids to addresses."""

    def name(node_id: str) -> str:
        return names.get(node_id, node_id[:8]) or "no node"

    fields = event.fields
    voters = [name(voter) for voter in fields.get("voters", ())]
    text = _KINDS.get(fields["event"], _Kind("{node}: " + fields["event"])).text.format(
        node=name(fields.get("node", "")),
        primary=name(fields.get("primary", "")),
        previous_owner=f" (from {name(fields['from'])})" if "from" in fields else "",
        id=fields.get("node", "")[:8],
        epoch=fields["epoch"],
        address=fields.get("address", ""),
        evidence=_evidence(fields.get("evidence", ""), voters),
        voters=", ".join(voters),
        seen_by=_listed([name(observer) for observer in event.seen_by]),
        slots=_slots(event.slots),
        text=with_names(fields.get("text", ""), names),
    )
    return text + _timing(fields)


def _evidence(kind: str, voters: list[str]) -> str:
    verb = "confirmed" if kind == "refused" else "reported"
    return _EVIDENCE.get(kind, "") + (f", as {verb} by {_listed(voters)}" if voters else "")


def _timing(fields: Mapping[str, Any]) -> str:
    if "step-ms" not in fields:
        return ""
    has_total = fields["event"] in _LAST_STEPS and fields["total-ms"] != fields["step-ms"]
    return f" [+{fields['step-ms']} ms" + (f", total {fields['total-ms']} ms]" if has_total else "]")


def _listed(items: list[str]) -> str:
    return ", ".join(items[:_LISTED]) + (" and others" if len(items) > _LISTED else "")


def _slots(slots: set[int]) -> str:
    return f"{len(slots)} slots" if len(ranges(slots)) > _LISTED else f"slots {show_slots(slots)}"


class EventFormatter:
    """Formats events as lines of `width` columns: local time, number of observing nodes, and description.

    A header line precedes the first event of each day.
    """

    def __init__(self, width: int = WIDTH) -> None:
        self._width = width
        self._day = ""

    def lines(self, event: ClusterEvent, text: str) -> list[str]:
        """Returns the output lines for one event."""
        at = datetime.fromtimestamp(event.fields["time"] / 1000)
        day = f"{at:%Y-%m-%d}  seen by"
        head = [] if day == self._day else [day]
        self._day = day
        start = f"{at:%H:%M:%S}.{at.microsecond // 1000:03}  {len(event.seen_by) or '':5}  "
        indent = " " * len(start)
        return head + textwrap.wrap(
            text, self._width, initial_indent=start, subsequent_indent=indent, break_on_hyphens=False
        )
