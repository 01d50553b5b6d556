"""Finds flushes and mass deletions among the points, and where they began."""

from __future__ import annotations

from collections import deque
from dataclasses import replace
from itertools import accumulate
from typing import NamedTuple

from starling.tools.lib.archives.points import Drop, Point

_SHARE = 20
"""Deleting a twentieth of the keys is a drop. A step with a twentieth of the drop's rate belongs to it."""
_KEYS_MIN = 100
_SUDDEN_KEYS_MIN = 10
_STEPS_MAX = 600
_PAUSE_MS = 10_000


class _Step(NamedTuple):
    """From one restore point to the next. `loss` is how far deletions have lowered the number of keys."""

    since_ms: int
    keys_before: int
    deletions: int
    loss: int


class Drops:
    """It goes by the net loss, because a job queue deletes keys all the time."""

    def __init__(self, last: Point | None) -> None:
        self._before = None if last is None or last.problem else last
        self._drop = last.drop if last else None
        self._steps: deque[_Step] = deque(maxlen=_STEPS_MAX)
        self._flushes = self._deletions = self._rate = self._last_loss = 0

    def newest(self, point: Point) -> Drop | None:
        """Takes each stored point, and returns the last drop up to it."""
        self._flushes += sum(each.flushes for each in point.shards)
        self._deletions += sum(each.deletions for each in point.shards)
        if not point.problem:
            if self._before is not None:
                self._step(self._before, point)
            self._before, self._flushes, self._deletions = point, 0, 0
        return self._drop

    def _step(self, before: Point, point: Point) -> None:
        fall, is_sudden, drop = before.keys - point.keys, _is_sudden(before, point), self._drop
        since_ms = max(before.time_ms, point.current_until_ms)
        step = _Step(
            since_ms, before.keys, self._deletions, fall if is_sudden else min(fall, self._deletions)
        )
        if drop is not None and self._continues(drop, step):
            self._drop = replace(drop, until_ms=point.time_ms, keys_after=point.keys)
        else:
            self._steps.append(step)
            first = step if self._flushes else self._beginning()
            if self._flushes or is_sudden or self._is_large(first):
                self._rate = step.loss
                self._drop = Drop(
                    first.since_ms, point.time_ms, first.keys_before, point.keys, bool(self._flushes)
                )
        if self._drop is not drop:
            self._steps.clear()
        self._last_loss = step.loss

    def _continues(self, drop: Drop, step: _Step) -> bool:
        """A flush reaches the shards one by one. A deleting job may pause, and ends within some step."""
        pause_ms = step.since_ms - drop.until_ms
        if drop.is_flush or self._flushes:
            return drop.is_flush and bool(self._flushes) and not pause_ms
        if not pause_ms and self._last_loss * _SHARE > self._rate:
            return step.deletions > 0
        return 0 <= pause_ms <= _PAUSE_MS and step.loss * _SHARE > self._rate

    def _beginning(self) -> _Step:
        """Returns the first step of the decline that ends with the newest one."""
        steps = [*reversed(self._steps)] if self._steps[-1].loss > 0 else [self._steps[-1]]
        gains = [*accumulate(each.loss * _SHARE - steps[0].loss for each in steps)]
        at = gains.index(max(gains))
        # The job may have begun just before the end of the previous step.
        return steps[at + 1] if steps[at + 1 :] and steps[at + 1].deletions else steps[at]

    def _is_large(self, first: _Step) -> bool:
        loss = sum(each.loss for each in self._steps if each.since_ms >= first.since_ms)
        return loss >= max(first.keys_before // _SHARE, _KEYS_MIN)


def _is_sudden(before: Point, after: Point) -> bool:
    """Keys are also lost without a command, as by a restart or eviction. Moving slots count twice."""
    claims = [sorted(each.state.slots for each in one.shards if each.state.slots) for one in (before, after)]
    return claims[0] == claims[1] and before.keys - after.keys > max(before.keys // 4, _SUDDEN_KEYS_MIN)
