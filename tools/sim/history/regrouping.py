"""The fault kind `regroup`: a partition whose sides change at protocol events.

A node that reaches the chosen event moves to the side of those that know of it. After some such events, the
other nodes are divided between that side and the one that does not know. If majorities need not overlap,
both sides then go on.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial

from starling.tools.sim.history.clients import watch_for_successor
from starling.tools.sim.history.machines import CLIENT_HOST, Machine
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, RunState

_BEHIND, _UNDECIDED, _AHEAD = "behind", "undecided", "ahead"


class Regrouping:
    """Runs one such partition at a time. Admin tools reach all of its sides."""

    def __init__(self, state: RunState) -> None:
        self._state = state
        self._sides = state.cluster.network.sides
        self._random = state.random("regrouping")
        self._event = ""
        self._events_left = 0
        self._old_primaries: list[Machine] = []
        self._has_cut_off = False
        self._step = 0
        """Counts the changes of the partition. Each one outdates the timer of the previous one."""

    def begin(self, cut_off: Sequence[Machine], event: str, count: int) -> None:
        """Cuts off some nodes, perhaps none, and regroups at the next `count` events of a kind."""
        self._event, self._events_left = event, count
        self._old_primaries, self._has_cut_off = self._state.primaries(), bool(cut_off)
        self._sides.update({host.host: _UNDECIDED for host in self._state.cluster.hosts})
        if self._random.random() < 0.5:
            # A write that waits for acks would hold up all reads, and so hide a stale one.
            self._sides[CLIENT_HOST] = _UNDECIDED
        self._move(cut_off, _BEHIND)
        self._advance_after(3 * NODE_TIMEOUT_MS)
        for host in self._old_primaries:
            watch_for_successor(self._state, host)

    def reached(self, event: str, host: Machine) -> None:
        """Called while `host` handles an event, before it has sent the messages that follow from it."""
        state, rng = self._state, self._random
        if event != self._event or not self._events_left or self._sides.get(host.host) != _UNDECIDED:
            return
        state.hits[f"regroup at {event}"] += 1
        self._events_left -= 1
        mates = [each for each in self._undecided(state.shard_of(host)) if each is not host]
        moving = [host, *rng.sample(mates, min(len(mates), rng.choice((0, 1, 1, 1, 2, 2, 2, 2))))]
        if rng.random() < 0.85:
            self._move(moving, _AHEAD)
        else:
            state.later(0, partial(self._move, moving, rng.choice((_AHEAD, _BEHIND))))
        self._advance_after(NODE_TIMEOUT_MS if self._events_left else rng.choice((0, rng.uniform(0, 200))))

    def _undecided(self, hosts: Iterable[Machine]) -> list[Machine]:
        return [host for host in hosts if self._sides.get(host.host) == _UNDECIDED]

    def _move(self, hosts: Sequence[Machine], side: str) -> None:
        if hosts and self._sides:
            self._sides.update({host.host: side for host in hosts})
            self._state.note("FAULT", f"regroup: {[host.host for host in hosts]} to the side {side}")

    def _advance_after(self, delay_ms: float) -> None:
        self._step += 1
        self._state.later(delay_ms, partial(self._advance, self._step))

    def _advance(self, step: int) -> None:
        if step != self._step or not self._sides:
            return
        if self._event:
            self._event = ""
            self._divide()
            self._advance_after(self._random.uniform(2, 4.5) * NODE_TIMEOUT_MS)
        else:
            self._state.note("FAULT", "regroup: healed")
            self._sides.clear()

    def _divide(self) -> None:
        """Usually leaves a bare majority of the old primaries behind, and half of each shard's replicas."""
        state, rng = self._state, self._random
        hosts = self._undecided(state.cluster.hosts)
        rng.shuffle(hosts)
        primaries = [host for host in hosts if host.core.me.owned]
        gone = sum(self._sides.get(host.host) == _AHEAD for host in self._old_primaries)
        # A primary that may have been replaced does not count itself, so its side needs one more.
        needed = len(self._old_primaries) // 2 + 1 + self._has_cut_off
        spare = max(0, len(self._old_primaries) - gone - needed)
        ahead = primaries[: spare if rng.random() < 0.75 else rng.randint(0, len(primaries))]
        others = [host for host in hosts if host not in primaries]
        ahead += sorted(others, key=lambda host: host.core.me.primary_id or "")[rng.randrange(2) :: 2]
        self._move(ahead, _AHEAD)
        self._move(self._undecided(hosts), _BEHIND)
        if self._sides.pop(CLIENT_HOST, "") and rng.random() < 0.7:
            self._sides[CLIENT_HOST] = _AHEAD
