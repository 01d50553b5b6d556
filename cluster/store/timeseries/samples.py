"""The samples of one series, in ascending order."""

from __future__ import annotations

from starling.cluster.store.timeseries import words
from starling.cluster.store.timeseries.chunks import first_time, last_time, pack, sample_count, unpack

CHUNK_SAMPLES = 1024


def rows_until(rows: bytearray, time: int) -> int:
    """Returns the number of samples up to and including a timestamp."""
    times, low, high = words.as_integers(rows), 0, len(rows) >> 4
    if not high or times[2 * high - 2] <= time:
        return high
    while low < high:
        middle = low + high >> 1
        if times[2 * middle] <= time:
            low = middle + 1
        else:
            high = middle
    return low


def time_at(rows: bytearray, index: int) -> int:
    return words.as_integers(rows)[2 * index]


def value_at(rows: bytearray, index: int) -> float:
    return words.as_doubles(rows)[2 * index + 1]


class Samples:
    """A list of chunks, and a `tail` with the rows of the newest samples. Together these are its *pieces*.

    A change decodes and encodes one chunk, or two for a deletion. `last_time` is -1 without samples.
    """

    def __init__(self) -> None:
        self.chunks: list[bytes] = []
        self.tail = bytearray()
        self.count = 0
        self.last_time, self.last_value = -1, 0.0
        self.compresses = True

    def find(self, time: int) -> int:
        """Returns the index of the first piece that does not end before a timestamp, or of the tail."""
        low, high = 0, len(self.chunks)
        while low < high:
            middle = low + high >> 1
            if last_time(self.chunks[middle]) < time:
                low = middle + 1
            else:
                high = middle
        return low

    def piece(self, index: int) -> bytearray:
        """The result may be the tail itself."""
        return unpack(self.chunks[index]) if index < len(self.chunks) else self.tail

    def clipped(self, index: int, start: int, end: int) -> bytearray:
        """Returns a new buffer with the samples of a piece from `start` to `end`."""
        if index < len(self.chunks) and first_time(self.chunks[index]) > end:
            return bytearray()
        rows = self.piece(index)
        low, high = rows_until(rows, start - 1) << 4, rows_until(rows, end) << 4
        return rows if high - low == len(rows) and rows is not self.tail else rows[low:high]

    def append(self, time: int, value: float) -> None:
        words.append_row(self.tail, time, value)
        self.count += 1
        self.last_time, self.last_value = time, value

    def extend(self, rows: bytearray) -> None:
        """Appends newer samples, and packs all whole chunks."""
        rows, self.count = self.tail + rows, self.count + (len(rows) >> 4)
        end = len(rows) - len(rows) % (16 * CHUNK_SAMPLES)
        for start in range(0, end, 16 * CHUNK_SAMPLES):
            self.chunks.append(pack(rows[start : start + 16 * CHUNK_SAMPLES], self.compresses))
        self.tail = rows[end:]
        self._note_last(rows)

    def pack_tail(self, oldest: int) -> None:
        """Moves the tail into the last chunk, and drops the samples before `oldest` where that is cheap."""
        index, rows = len(self.chunks), self.tail
        if index and sample_count(self.chunks[index - 1]) + (len(rows) >> 4) <= CHUNK_SAMPLES:
            index -= 1
            rows = self.piece(index) + rows
        dropped = rows_until(rows, oldest - 1)
        self.chunks[index:] = [pack(rows[16 * dropped :] if dropped else rows, self.compresses)]
        self.tail = bytearray()
        self.count -= dropped
        self._drop(0, self.find(oldest))

    def put(self, index: int, rows: bytearray, time: int, value: float) -> None:
        """Inserts or replaces a sample that is not the newest. `rows` is the piece that find() has named."""
        row, low, high = bytearray(), rows_until(rows, time - 1), rows_until(rows, time)
        words.append_row(row, time, value)
        self._replace(index, rows[: 16 * low] + row + rows[16 * high :])
        self.count += low == high
        if time == self.last_time:
            self.last_value = value

    def delete(self, start: int, end: int) -> int:
        """Returns the number of deleted samples."""
        if start > end:
            return 0
        before, first, last = self.count, self.find(start), self.find(end)
        self._cut(last, start, end)
        if first < last:
            self._drop(first + 1, last)
            self._cut(first, start, end)
        if end >= self.last_time:
            self.last_time, self.last_value = -1, 0.0
            self._note_last(self.tail or (unpack(self.chunks[-1]) if self.chunks else self.tail))
        return before - self.count

    def count_from(self, time: int) -> int:
        """Counts the samples from a timestamp on, which has few before it."""
        index, count = self.find(time), self.count
        for earlier in range(index):
            count -= sample_count(self.chunks[earlier])
        return count - rows_until(self.piece(index), time - 1) if time else count

    def _cut(self, index: int, start: int, end: int) -> None:
        rows = self.piece(index)
        low, high = rows_until(rows, start - 1), rows_until(rows, end)
        if low < high:
            self._replace(index, rows[: 16 * low] + rows[16 * high :])
            self.count -= high - low

    def _drop(self, first: int, end: int) -> None:
        for index in range(first, end):
            self.count -= sample_count(self.chunks[index])
        del self.chunks[first:end]

    def _replace(self, index: int, rows: bytearray) -> None:
        if index == len(self.chunks):
            self.tail = rows
        elif not rows:
            del self.chunks[index]
        elif len(rows) <= 24 * CHUNK_SAMPLES:  # Halves of a chunk that is just full would waste space.
            self.chunks[index] = pack(rows, self.compresses)
        else:
            half = len(rows) >> 5 << 4
            self.chunks[index : index + 1] = [
                pack(rows[:half], self.compresses),
                pack(rows[half:], self.compresses),
            ]

    def _note_last(self, rows: bytearray) -> None:
        if rows:
            self.last_time, self.last_value = (
                time_at(rows, (len(rows) >> 4) - 1),
                value_at(rows, (len(rows) >> 4) - 1),
            )
