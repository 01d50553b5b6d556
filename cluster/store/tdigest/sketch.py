# cython: cdivision=True
"""The content of a t-digest, which only writes change.

The content is a sequence of *nodes*, each a mean and a weight, in the order of their means and then of their
arrival. An observation is a node of weight 1. When the nodes reach the capacity, a write *compresses* them:
it replaces them with *centroids*, which combine neighbors. The first and the last node stay as they are, so
they hold the minimum and the maximum.

RedisBloom also compresses for a read or a save, so its copies drift apart. Here a read computes the same
centroids, but keeps them beside the nodes until the next write. A payload has all nodes, which RedisBloom
takes for centroids. New nodes are sorted lazily. That cannot be observed, because the sort is stable.

`data` has space for `room` nodes, and then for the centroids, so that a read keeps no memory. A centroid is a
mean and the total weight up to its end. Weights are doubles, as in a payload.

The means take most of the time, and a read between two writes needs only a few. So at first a centroid has
the index of its last node instead of its mean, until reads have done as much work as all means would take.
"""

from __future__ import annotations

from math import log, tau
from typing import Final

from starling.cluster.store.tdigest.doubles import DoubleArray, Doubles
from starling.cluster.store.tdigest.sorting import sort_nodes
from starling.cluster.store.values.signals import handle_signals

COMPRESSION_MAX: Final = ((1 << 31) - 11) // 6
"""RedisBloom keeps the capacity in 32 bits."""
EXACT_WEIGHT: Final = float(1 << 53)
"""A double counts exactly below this. Only a digest from RedisBloom can have more observations."""
_EXACT_WEIGHT = EXACT_WEIGHT


class Sketch(DoubleArray):
    __slots__ = (
        "_centroids",
        "_lazy_nodes",
        "_sorted",
        "compression",
        "compressions",
        "count",
        "room",
        "weight",
    )

    def __init__(self, compression: int) -> None:
        self.compression = compression
        self.clear()

    def clear(self) -> None:
        self.data = bytearray()
        self.room = self.count = self.compressions = 0
        self.weight = 0.0
        self._sorted = 0
        self._centroids = 0  # How many there are, or 0 if they are outdated.
        self._lazy_nodes = 0  # How many more nodes mean() may visit. At 0, the centroids have their means.

    def copy(self) -> Sketch:
        other = Sketch(self.compression)
        other.data, other.room, other.count = self.data.copy(), self.room, self.count
        other.weight, other.compressions, other._sorted = self.weight, self.compressions, self._sorted
        return other

    def capacity(self) -> int:
        return 6 * self.compression + 10

    def room_for(self, added: int) -> int:
        """Returns the room that so many more nodes need. It at least doubles if it grows."""
        if self.count + added <= self.room:
            return self.room
        return min(max(self.count + added, 2 * self.room), self.capacity())

    def bytes_for(self, room: int) -> int:
        return 16 * (room + min(room, self._centroids_max()))

    def _centroids_max(self) -> int:
        """The scale function allows fewer, unless the compression is tiny and the weight is huge."""
        return min(self.compression * 3 // 4 + 50, self.capacity() - 2)

    def resize(self, room: int) -> None:
        grown = DoubleArray(self.bytes_for(room) // 8)
        nodes, old = grown.doubles(0), self.doubles(0)
        for at in range(2 * self.count):
            nodes[at] = old[at]
        self.data, self.room, self._centroids = grown.data, room, 0

    def add(self, mean: float, weight: float) -> None:
        """Adds a node, for which there must be room."""
        if self.count >= self.capacity() - 1:
            self.compress()
        self.append(mean, weight)

    def append(self, mean: float, weight: float) -> None:
        """Like add(), but never compresses."""
        node = self.doubles(2 * self.count)
        node[0], node[1] = mean, weight
        self.count += 1
        self.weight += weight
        self._centroids = 0

    def absorb(self, other: Sketch) -> None:
        """Adds the centroids of another sketch, for which there must be room."""
        count, before = other.centroid_count(), 0.0
        centroids = other.centroids()
        for at in range(count):
            self.add(other.mean(at), max(centroids[2 * at + 1] - before, 1.0))
            before = centroids[2 * at + 1]

    def compress(self) -> None:
        count, before = self.centroid_count(), 0.0
        nodes, centroids = self.doubles(0), self.centroids()
        self._store_means()
        for at in range(count):
            nodes[2 * at] = centroids[2 * at]
            nodes[2 * at + 1] = max(centroids[2 * at + 1] - before, 1.0)  # An inexact total can hide a node.
            before = centroids[2 * at + 1]
        self.count = self._sorted = count
        self._centroids = 0
        self.compressions = self.compressions + 1 & 0x7FFFFFFFFFFFFFFF

    def finish_write(self) -> None:
        """An inexact total depends on the order of the additions, so this takes one that all copies share."""
        if self.weight >= _EXACT_WEIGHT:
            nodes, self.weight = self._nodes(), 0.0
            for at in range(self.count):
                self.weight += nodes[2 * at + 1]

    def packed(self) -> bytearray:
        """Returns a copy of the nodes, in order."""
        self._nodes()
        return self.data[: 16 * self.count]

    def extreme(self, is_largest: bool) -> float:
        """Returns the smallest or largest observation. There must be one."""
        return self._nodes()[2 * self.count - 2 if is_largest else 0]

    def centroids(self) -> Doubles:
        """Call centroid_count() first, and read the means through mean()."""
        return self.doubles(2 * self.room)

    def mean(self, at: int) -> float:
        centroids = self.centroids()
        if self._lazy_nodes:
            first, last = int(centroids[2 * at - 2] + 1 if at else 0.0), int(centroids[2 * at])
            if last - first < self._lazy_nodes:
                self._lazy_nodes -= last - first
                return _mean_of(self.doubles(0), first, last)
            self._store_means()
        return centroids[2 * at]

    def _store_means(self) -> None:
        nodes, centroids, first = self.doubles(0), self.centroids(), 0
        for at in range(self._centroids if self._lazy_nodes else 0):
            last = int(centroids[2 * at])
            centroids[2 * at], first = _mean_of(nodes, first, last), last + 1
        self._lazy_nodes = 0

    def centroid_count(self) -> int:
        """Brings the centroids up to date."""
        if self.count and not self._centroids:
            scale = self.compression / (tau * self.weight * log(self.weight)) if self.weight > 1 else 1.0
            while not self._combine(scale):
                scale /= 2
        return self._centroids

    def _nodes(self) -> Doubles:
        if self._sorted < self.count:
            sort_nodes(self, 2 * self._sorted, 2 * self.count)
            self._sorted = self.count
        return self.doubles(0)

    def _combine(self, scale: float) -> bool:
        """Groups the nodes into centroids, unless there would be too many.

        A centroid takes nodes while its scaled weight is at most q * (1 - q) at both of its ends, where q is
        the quantile. That is the paper's scale function k2. The order of the operations gives RedisBloom's
        digits.
        """
        nodes, centroids = self._nodes(), self.centroids()
        total, last, count_max = self.weight, self.count - 1, self._centroids_max()
        at, count, before = 0, 0, 0.0
        while at <= last:
            if count == count_max:
                return False
            weight = nodes[2 * at + 1]
            limit = _spread(before / total) if at else -1.0
            at += 1
            while at < last:
                grown = weight + nodes[2 * at + 1]
                if grown * scale > limit or grown * scale > _spread((before + grown) / total):
                    break
                weight = grown
                at += 1
            before += weight
            centroids[2 * count], centroids[2 * count + 1] = at - 1, before
            count += 1
            if not count & 4095:
                handle_signals()
        self._centroids, self._lazy_nodes = count, self.count
        return True


def _spread(quantile: float) -> float:
    """The floor matters only for an inexact total, where a smaller scale must still combine more nodes."""
    return max(quantile * (1 - quantile), 1e-18)


def _mean_of(nodes: Doubles, first: int, last: int) -> float:
    mean, total = nodes[2 * first], nodes[2 * first + 1]
    for at in range(first + 1, last + 1):
        high, weight = nodes[2 * at], nodes[2 * at + 1]
        total += weight
        moved = mean + (high - mean) * weight / total
        mean = moved if moved <= high else between(mean, high, weight / total)
    return mean


def between(low: float, high: float, share: float) -> float:
    """Interpolates where the usual formula has overflowed, or has been rounded past an end."""
    return max(low, min(low * (1 - share) + high * share, high))
