"""Merges the rows of a group's series by timestamp, a limited number at a time."""

from __future__ import annotations

from starling.cluster.store.timeseries import words

_WORDS_PER_BATCH = 8192


class Merger:
    """Takes the rows of width 1 of several series, one series after the other. `ends` counts 8-byte words.

    Equal timestamps keep the order of their series, so a sum does not depend on which shard had which.
    """

    def __init__(self, rows: bytearray, ends: list[int], reverse: bool) -> None:
        self._rows, self._sign, self._size = rows, -1 if reverse else 1, 0
        self._heap = bytearray(24 * len(ends))
        """A min-heap of the series that have rows left: the next timestamp, its position, and the end."""
        self._build_heap(ends)

    def _build_heap(self, ends: list[int]) -> None:
        heap, source, start = words.as_integers(self._heap), words.as_integers(self._rows), 0
        for end in ends:
            if start < end:
                _put(heap, self._size, self._sign * source[start], start, end)
                self._size += 3
            start = end
        for at in range(self._size - 3, -1, -3):
            _sift_down(heap, self._size, at)

    def next_batch(self) -> bytearray:
        """Returns all rows of the next few timestamps, or none at the end."""
        batch = words.unfilled(min(8 * _WORDS_PER_BATCH + 16 * self._size, len(self._rows)))
        count = self._fill(words.as_integers(batch), len(batch) // 8)
        del batch[8 * count :]
        return batch

    def _fill(self, out: words.Integers, count_max: int) -> int:
        heap, source, count = words.as_integers(self._heap), words.as_integers(self._rows), 0
        while self._size and count < count_max:
            at = heap[1]
            if count >= _WORDS_PER_BATCH and source[at] != out[count - 2]:
                break
            out[count], out[count + 1] = source[at], source[at + 1]
            count += 2
            if at + 2 < heap[2]:
                heap[0], heap[1] = self._sign * source[at + 2], at + 2
            else:
                self._size -= 3
                _put(heap, 0, heap[self._size], heap[self._size + 1], heap[self._size + 2])
            _sift_down(heap, self._size, 0)
        return count


def _sift_down(heap: words.Integers, size: int, at: int) -> None:
    time, position, end = heap[at], heap[at + 1], heap[at + 2]
    while 2 * at + 3 < size:
        child = 2 * at + 3
        if child + 3 < size and _precedes(heap, child + 3, heap[child], heap[child + 1]):
            child += 3
        if not _precedes(heap, child, time, position):
            break
        _put(heap, at, heap[child], heap[child + 1], heap[child + 2])
        at = child
    _put(heap, at, time, position, end)


def _precedes(heap: words.Integers, at: int, time: int, position: int) -> bool:
    return heap[at] < time or (heap[at] == time and heap[at + 1] < position)


def _put(heap: words.Integers, at: int, time: int, position: int, end: int) -> None:
    heap[at], heap[at + 1], heap[at + 2] = time, position, end
