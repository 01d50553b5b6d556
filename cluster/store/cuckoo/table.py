"""The content of a cuckoo filter: layers of buckets, whose slots each hold a fingerprint of one byte, or 0.

RedisBloom calls a layer a sub-filter. An item may be in two buckets of each layer, and either follows from
the other and the fingerprint. The numbers of buckets are powers of two, and no layer is smaller than an
older one, so a fingerprint can also move to an older layer. Nothing is random: an insertion displaces the
slots in turn, as RedisBloom does, so all copies of a filter stay equal.

Source: Fan et al., "Cuckoo Filter: Practically Better Than Bloom" (2014).
"""

from __future__ import annotations

from starling.cluster.store.values.hyperloglog import murmur64a
from starling.cluster.store.values.signals import handle_signals

_MIXER = 0x5BD1E995
_COUNT_MAX = (1 << 63) - 1


class Table:
    __slots__ = ("bucket_size", "deletions", "expansion", "items", "iterations", "layers")

    def __init__(
        self, layers: list[bytearray], items: int, deletions: int, bucket_size: int, iterations: int,
        expansion: int,
    ) -> None:  # fmt: skip
        self.layers, self.items = layers, items
        self.deletions = deletions
        """Those since the last compaction."""
        self.bucket_size, self.iterations, self.expansion = bucket_size, iterations, expansion

    def size(self) -> int:
        total = 0
        for layer in self.layers:
            total += len(layer)
        return total

    def contains(self, item: bytes) -> bool:
        hashed = murmur64a(item, 0)
        fingerprint = hashed % 255 + 1
        for layer in self.layers:  # noqa: SIM110 - a generator is slow when compiled
            if self._find(layer, hashed, fingerprint, fingerprint) >= 0:
                return True
        return False

    def count(self, item: bytes) -> int:
        hashed = murmur64a(item, 0)
        fingerprint, found = hashed % 255 + 1, 0
        for layer in self.layers:
            first, second = self._start(layer, hashed), self._start(layer, hashed ^ fingerprint * _MIXER)
            for slot in range(self.bucket_size):
                found += (layer[first + slot] == fingerprint) + (layer[second + slot] == fingerprint)
        return found

    def add(self, item: bytes) -> bool:
        """Returns False if the item needs another layer. Nothing has changed then."""
        hashed = murmur64a(item, 0)
        fingerprint, number = hashed % 255 + 1, len(self.layers) - 1
        while number >= 0 and not self._replace(self.layers[number], hashed, fingerprint, 0, fingerprint):
            number -= 1
        if number < 0 and not self._displace(self.layers[-1], hashed, fingerprint):
            return False
        self.items += self.items < _COUNT_MAX
        return True

    def delete(self, item: bytes) -> bool:
        """The newest layer comes first. A match in an older, smaller one may be another item's only copy."""
        hashed = murmur64a(item, 0)
        fingerprint = hashed % 255 + 1
        for number in range(len(self.layers) - 1, -1, -1):
            if self._replace(self.layers[number], hashed, fingerprint, fingerprint, 0):
                self.items -= self.items > 0
                self.deletions += self.deletions < _COUNT_MAX
                if len(self.layers) > 1 and self.deletions > self.items // 10:
                    self.compact(thorough=False)
                return True
        return False

    def compact(self, thorough: bool) -> None:
        """Moves fingerprints to older layers, and drops the last layers if they become empty."""
        for number in range(len(self.layers) - 1, 0, -1):
            if self._drain(number):
                if number == len(self.layers) - 1:
                    self.layers.pop()
            elif not thorough:
                break
        self.deletions = 0

    def _start(self, layer: bytearray, hashed: int) -> int:
        size = len(layer)
        return (hashed & size // self.bucket_size - 1) * self.bucket_size

    def _find_in(self, layer: bytearray, hashed: int, wanted: int) -> int:
        start = self._start(layer, hashed)
        for slot in range(self.bucket_size):
            if layer[start + slot] == wanted:
                return start + slot
        return -1

    def _find(self, layer: bytearray, hashed: int, fingerprint: int, wanted: int) -> int:
        """Returns the position of a byte in an item's two buckets, or -1."""
        at = self._find_in(layer, hashed, wanted)
        return at if at >= 0 else self._find_in(layer, hashed ^ fingerprint * _MIXER, wanted)

    def _replace(self, layer: bytearray, hashed: int, fingerprint: int, old: int, new: int) -> bool:
        at = self._find(layer, hashed, fingerprint, old)
        if at >= 0:
            layer[at] = new
        return at >= 0

    def _displace(self, layer: bytearray, hashed: int, homeless: int) -> bool:
        """Moves fingerprints to their other buckets until one finds a free slot, or else moves all back."""
        for step in range(self.iterations):
            at = self._start(layer, hashed) + step % self.bucket_size
            homeless, layer[at] = layer[at], homeless
            hashed ^= homeless * _MIXER
            if (at := self._find_in(layer, hashed, 0)) >= 0:
                layer[at] = homeless
                return True
            if step & 255 == 255:
                handle_signals()
        for step in range(self.iterations):
            hashed ^= homeless * _MIXER
            at = self._start(layer, hashed) + (self.iterations - 1 - step) % self.bucket_size
            homeless, layer[at] = layer[at], homeless
        return False

    def _drain(self, number: int) -> bool:
        """Moves each fingerprint to the oldest layer with a free slot. Returns whether all found one."""
        layer, is_empty, work = self.layers[number], True, 0
        for at in range(len(layer)):
            if fingerprint := layer[at]:
                for older in range(number):
                    if self._replace(self.layers[older], at // self.bucket_size, fingerprint, 0, fingerprint):
                        layer[at] = 0
                        break
                else:
                    is_empty = False
                work += number * self.bucket_size
            work += 1
            if work > 100_000:
                work = 0
                handle_signals()
        if number & 31 == 31:
            handle_signals()
        return is_empty
