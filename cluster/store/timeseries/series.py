"""A time series: its samples, options, labels and links to other series.

Retention is exact, whatever the chunks still hold, so that copies with other chunks give the same answers.

A compaction rule is *in force* while both keys name each other: the source in its `rules`, and the
destination as its `source`. Neither side is cleaned up when the other is missing, because that one may still
arrive by a migration, a restore or an undo.
"""

from __future__ import annotations

from starling.cluster.store.timeseries.chunks import first_time
from starling.cluster.store.timeseries.reader import Reader
from starling.cluster.store.timeseries.rules import Rule
from starling.cluster.store.timeseries.samples import Samples, rows_until, time_at, value_at
from starling.protocol.archiving import RULE_ALTER
from starling.protocol.value_types import DeclaredValue

POLICIES = (b"", b"block", b"last", b"first", b"min", b"max", b"sum")
"""The duplicate policies, by their codes in RDB files. The default acts like "block"."""
_BLOCK, _LAST, _FIRST, _MIN, _MAX, _SUM = range(1, 7)
_TAIL_BYTES_MAX = 1024
_SERIES_BYTES, _RULE_BYTES, _OBJECT_BYTES = 400, 280, 48


class Refusal(Exception):
    """The duplicate policy refuses a value."""


class Series(Samples):
    """`name` is the key, which RDB files repeat. Rules pause while old samples arrive (`is_filling`)."""

    def __init__(self, name: bytes) -> None:
        Samples.__init__(self)
        self.name = name
        self.retention = self.policy = self.ignored_ms = 0
        self.ignored_change = 0.0
        self.chunk_size = 4096
        self.labels: tuple[bytes, ...] = ()
        self.source: bytes | None = None
        self.rules: tuple[Rule, ...] = ()
        self.is_filling = False

    def oldest(self) -> int:
        """Returns the lowest timestamp that retention keeps."""
        return self.last_time - self.retention if 0 < self.retention < self.last_time else 0

    def reader(self) -> Reader:
        return Reader(self, self.oldest(), None)

    def trim(self) -> None:
        """Call this before oldest() may decrease."""
        self.delete(0, self.oldest() - 1)

    def remove(self, start: int, end: int) -> int:
        """Like delete(), but neither counts nor uncovers the samples that retention hides."""
        if end >= self.last_time:
            self.trim()
        return self.delete(max(start, self.oldest()), end)

    def earliest(self) -> int:
        """Returns the first timestamp, or 0."""
        if not self.count:
            return 0
        oldest = self.oldest()
        if not oldest and self.chunks:
            return first_time(self.chunks[0])
        return time_at(self.clipped(self.find(oldest), oldest, self.last_time), 0)

    def memory_bytes(self) -> int:
        """Estimates the size from a few chunks."""
        chunks, size = self.chunks[:: len(self.chunks) // 16 + 1], 0
        for chunk in chunks:
            size += len(chunk) + _OBJECT_BYTES
        size = size * len(self.chunks) // max(len(chunks), 1) + len(self.tail) + len(self.name)
        for text in self.labels:
            size += len(text) + _OBJECT_BYTES
        return size + _SERIES_BYTES + _RULE_BYTES * len(self.rules)

    def add(self, time: int, value: float, policy: int) -> None:
        """Stores a sample that is not before oldest(). Raises Refusal."""
        if time > self.last_time:
            self.append(time, value)
        else:
            index = self.find(time)
            rows = self.piece(index)
            at = rows_until(rows, time) - 1
            if at >= 0 and time_at(rows, at) == time:
                value = _merged(value_at(rows, at), value, policy)
            self.put(index, rows, time, value)
        if len(self.tail) >= min(max(self.chunk_size, 128), _TAIL_BYTES_MAX):
            self.pack_tail(self.oldest())

    def ignores(self, time: int, value: float, policy: int) -> bool:
        """Whether IGNORE covers a sample, unless this is a destination."""
        return (
            policy == _LAST
            and 0 <= self.last_time <= time
            and time - self.last_time <= self.ignored_ms
            and abs(value - self.last_value) <= self.ignored_change
        )

    def rule_for(self, destination: bytes) -> Rule | None:
        for rule in self.rules:
            if rule.destination == destination:
                return rule
        return None

    def rules_except(self, destination: bytes) -> tuple[Rule, ...]:
        return tuple([rule for rule in self.rules if rule.destination != destination])

    def is_fed_by(self, source: Series) -> bool:
        """Rules form no chains, and only a crafted payload has both kinds of link."""
        return self.source == source.name and not self.rules and source.rule_for(self.name) is not None


def _merged(old: float, new: float, policy: int) -> float:
    if policy <= _BLOCK or (policy >= _MIN and (old != old) != (new != new)):
        raise Refusal
    if policy == _SUM:
        return old + new
    keeps = policy == _FIRST or (policy == _MIN and old < new) or (policy == _MAX and old > new)
    return old if keeps else new


class TimeSeries(DeclaredValue):
    """The stored value."""

    __slots__ = ()

    def __init__(self, series: Series) -> None:
        self.root: Series = series

    def __len__(self) -> int:
        return 1 + len(self.root.chunks)

    def exceeds(self, size: int) -> bool:
        return 16 * self.root.count > size

    def linked_keys(self) -> list[bytes]:
        series = self.root
        return [rule.destination for rule in series.rules] + (
            [] if series.source is None else [series.source]
        )

    def drop_links(self) -> None:
        self.root.rules, self.root.source = (), None

    def rename_link(self, old: bytes, new: bytes) -> list[bytes] | None:
        series = self.root
        rule = series.rule_for(old)
        if rule is not None:
            series.rules = series.rules_except(new)
            rule.destination = new
        elif series.source == old:
            series.source = new
        else:
            return None
        return [RULE_ALTER, series.name]

    def set_key(self, key: bytes, *, keeps_links: bool) -> None:
        series = self.root
        if key != series.name:
            series.name = key
            series.rules = series.rules_except(key) if keeps_links else ()
            series.source = series.source if keeps_links and series.source != key else None
