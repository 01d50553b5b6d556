"""One story of what has happened to a cluster, made of what each node tells by CLUSTER EVENTS.

Most things are seen by many nodes, and each tells them. An event says something of a subject: of a node, that
it is FAIL, or that it is a primary. Whoever says what was said last of the subject has seen the same, however
late: a node that was restarted learns only then what happened without it. A contrary word in between, such as
a recovery, makes two events of what is said before and after it.

The order is that of the nodes' clocks.
"""

from __future__ import annotations

import json
import textwrap
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

from starling.tools.admin.slots import ranges

WIDTH = 80
MERGE_WINDOW_MS = 10_000
"""Slots that go on moving the same way are one event, as on each node."""
_LISTED = 3


class _Kind(NamedTuple):
    """`subject` is the event that says the opposite, if there is one; `detail` is what else must be equal for
    it to be the same again."""

    text: str
    subject: str = ""
    detail: str = ""


_KINDS = {
    "started": _Kind("{node} has started", detail="time"),
    "reset": _Kind("{node} was reset and knows nobody", detail="time"),
    "joined": _Kind("{node} has joined"),
    "address": _Kind("{id} is at {address} now", detail="address"),
    "pfail": _Kind("{node} does not answer (PFAIL)"),
    "pfail-cleared": _Kind("{node} answers again", "pfail"),
    "fail": _Kind("{node} is FAIL{voters}"),
    "fail-cleared": _Kind("{node} is no longer FAIL", "fail"),
    "cluster-fail": _Kind("cluster_state:fail"),
    "election": _Kind("{node} asks for votes in epoch {epoch}", detail="epoch"),
    "vote": _Kind("{node} has the vote of {seen_by}", detail="epoch"),
    "election-lost": _Kind("{node} is not elected in epoch {epoch}", detail="epoch"),
    "election-won": _Kind("{node} is elected in epoch {epoch}", detail="epoch"),
    "promoted": _Kind("{node} is a primary now"),
    "follows": _Kind("{node} is a replica of {primary} now", "promoted", "primary"),
    "slots": _Kind("{node} has {slots}{giver} now"),
    "cluster-ok": _Kind("cluster_state:ok", "cluster-fail"),
    "forgotten": _Kind("{node} is forgotten", "joined"),
    "views-differ": _Kind("the nodes' views of the cluster differ"),
    "views-agree": _Kind("the nodes' views of the cluster agree again", "views-differ"),
}
"""In the order in which they follow from each other, where two have the same time."""
_ORDER = {event: place for place, event in enumerate(_KINDS)}


class Observation(NamedTuple):
    """An event as one node tells it: `fields` are those of CLUSTER EVENTS, but for its id and the slots."""

    observer: str
    id: int
    fields: dict[str, Any]
    slots: frozenset[int] = frozenset()


def parse_observation(observer: str, reply: list[Any]) -> Observation:
    """Reads one event of a node's reply to CLUSTER EVENTS."""
    words = _plain(reply)
    fields = dict(zip(words[::2], words[1::2], strict=True))
    bounds = fields.pop("slots", [])
    slots = {
        slot for first, last in zip(bounds[::2], bounds[1::2], strict=True) for slot in range(first, last + 1)
    }
    return Observation(observer, fields.pop("id"), fields, frozenset(slots))


def _plain(reply: Any) -> Any:
    if isinstance(reply, list):
        return [_plain(item) for item in reply]
    return reply.decode() if isinstance(reply, bytes) else reply


@dataclass
class ClusterEvent:
    """What has happened, as the first told it who saw it; `seen_by` has the ids of all who did."""

    fields: dict[str, Any]
    seen_by: list[str] = field(default_factory=list)
    slots: set[int] = field(default_factory=set)
    last_ms: int = 0

    def seen(self, observation: Observation) -> None:
        """One more node tells it, perhaps with more details."""
        self.last_ms = max(self.last_ms, observation.fields["time"])
        self.fields = observation.fields | self.fields
        if observation.observer not in self.seen_by:
            self.seen_by.append(observation.observer)

    def as_json(self, text: str) -> str:
        """One line for machines, with the fields of CLUSTER EVENTS."""
        more: dict[str, Any] = {"slots": [bound for pair in ranges(self.slots) for bound in pair]}
        more = (more if self.slots else {}) | {"seen-by": self.seen_by, "text": text}
        return json.dumps(self.fields | more)


class Timeline:
    """Remembers what was said last of each subject, and who has each slot."""

    def __init__(self) -> None:
        self._last: dict[tuple[str, str], ClusterEvent] = {}
        self._moves: dict[int, ClusterEvent] = {}

    def add(self, sightings: Iterable[Observation]) -> list[ClusterEvent]:
        """What is new in these, in order."""
        events: list[ClusterEvent] = []
        for observation in sorted(sightings, key=_place):
            (self._moved if observation.slots else self._said)(observation, events)
        return events

    def _said(self, observation: Observation, events: list[ClusterEvent]) -> None:
        fields = observation.fields
        kind = _KINDS.get(fields["event"], _Kind(""))
        subject = (kind.subject or fields["event"], fields.get("node", ""))
        last = self._last.get(subject)
        if last is None or not _has_equal(last, observation, "event", kind.detail):
            last = self._last[subject] = ClusterEvent(fields)
            events.append(last)
        last.seen(observation)

    def _moved(self, observation: Observation, events: list[ClusterEvent]) -> None:
        news = set()
        is_known: dict[int, bool] = {}  # Thousands of slots have few moves.
        for slot in observation.slots:
            move = self._moves.get(slot)
            if id(move) not in is_known:
                is_known[id(move)] = move is not None and _has_equal(move, observation, "node")
                if move is not None and is_known[id(move)]:
                    move.seen(observation)
            if not is_known[id(move)]:
                news.add(slot)
        if not news:
            return
        event = next((event for event in reversed(events) if _goes_on(event, observation, news)), None)
        if event is None:
            event = ClusterEvent(observation.fields)
            events.append(event)
        event.seen(observation)
        event.slots |= news
        self._moves |= dict.fromkeys(news, event)


def _place(observation: Observation) -> tuple[int, int, int]:
    return observation.fields["time"], _ORDER.get(observation.fields["event"], len(_ORDER)), observation.id


def _has_equal(event: ClusterEvent, observation: Observation, *names: str) -> bool:
    return all(event.fields.get(name) == observation.fields.get(name) for name in names)


def _goes_on(event: ClusterEvent, observation: Observation, news: set[int]) -> bool:
    """Slots that were in the event and are news again have been elsewhere meanwhile."""
    same_way = _has_equal(event, observation, "event", "node", "from") and event.slots.isdisjoint(news)
    return same_way and observation.fields["time"] - event.last_ms <= MERGE_WINDOW_MS


def describe_event(event: ClusterEvent, names: Mapping[str, str]) -> str:
    """An event in words. `names` has the nodes' addresses by id."""

    def name(node_id: str) -> str:
        return names.get(node_id, node_id[:8]) or "nobody"

    fields = event.fields
    voters = _listed([name(voter) for voter in fields.get("voters", ())])
    return _KINDS.get(fields["event"], _Kind("{node}: " + fields["event"])).text.format(
        node=name(fields.get("node", "")),
        primary=name(fields.get("primary", "")),
        giver=f" of {name(fields['from'])}" if "from" in fields else "",
        id=fields.get("node", "")[:8],
        epoch=fields["epoch"],
        address=fields.get("address", ""),
        voters=f" by the votes of {voters}" if voters else "",
        seen_by=_listed([name(observer) for observer in event.seen_by]),
        slots=_slots(event.slots),
    )


def _listed(words: list[str]) -> str:
    return ", ".join(words[:_LISTED]) + (" and others" if len(words) > _LISTED else "")


def _slots(slots: set[int]) -> str:
    found = ranges(slots)
    if len(found) > _LISTED:
        return f"{len(slots)} slots"
    return "slots " + ", ".join(f"{first}-{last}" if first != last else str(first) for first, last in found)


class EventFormatter:
    """Events as lines of `width` columns: local time, how many nodes saw it, and what; a line for each new
    day."""

    def __init__(self, width: int = WIDTH) -> None:
        self._width = width
        self._day = ""

    def lines(self, event: ClusterEvent, text: str) -> list[str]:
        """The lines for one event."""
        at = datetime.fromtimestamp(event.fields["time"] / 1000)
        day = f"{at:%Y-%m-%d}    nodes"
        head = [] if day == self._day else [day]
        self._day = day
        start = f"{at:%H:%M:%S}.{at.microsecond // 1000:03}  {len(event.seen_by) or '':5}  "
        indent = " " * len(start)
        return head + textwrap.wrap(
            text, self._width, initial_indent=start, subsequent_indent=indent, break_on_hyphens=False
        )
