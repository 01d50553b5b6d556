"""The layout of a slice, which is a bytearray with up to 64 neighboring elements of an array.

    header  the first index (8 bytes), the number of elements (1), and the width of a distance (1)
    table   for each element: its offset in the values (2), and its distance from the first index
    values  the strings as they are, and the integers in as few bytes as they need

A slice of consecutive indexes is dense, and its distances have the width 0. So memory depends on the number
of elements, and hardly on their indexes. A long value has a slice of its own, which keeps offsets small. An
offset's top bit marks an integer, whose code is twice its value, or `2 * ~value + 1` if it is negative.

In the compiled build, `data` is a C pointer into a slice. It must be assigned again after a resize.
"""

from __future__ import annotations

from starling.cluster.store.arrays.spans import (
    contains,
    integer_text,
    lowercase,
    overwrite,
    reply_span,
    shift,
    span_text,
)
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.builder import ReplyBuilder

CAPACITY = 64
_CAPACITY = CAPACITY
_BYTES_MAX = 4096
_COUNT, _WIDTH, _TABLE = 8, 9, 10
FOLDS = (b"sum", b"min", b"max", b"and", b"or", b"xor")
"""The operations of Walk.fold(), by number."""
_SUM, _MIN, _MAX, _AND, _OR, _XOR = range(6)
_INTEGER = 0x8000
_INTEGER_LIMIT = 1 << 61
"""As in Redis, a larger number is stored as text."""


def _read(data: bytes | bytearray, at: int, size: int) -> int:
    """Takes the eight bytes that end with the number, which a C compiler turns into one load."""
    end = at + size
    value = data[end - 1]
    value = (((value << 8 | data[end - 2]) << 8 | data[end - 3]) << 8 | data[end - 4]) << 8 | data[end - 5]
    value = ((value << 8 | data[end - 6]) << 8 | data[end - 7]) << 8 | data[end - 8]
    return value >> 32 - 4 * size >> 32 - 4 * size  # C cannot shift by 64 bits at once.


def _write(data: bytearray, at: int, size: int, value: int) -> None:
    for each in range(size):
        data[at + each] = value & 255
        value >>= 8


def _width_of(value: int) -> int:
    size = 0
    while value:
        size, value = size + 1, value >> 8
    return size


def _offset(data: bytes | bytearray, position: int) -> int:
    at = _TABLE + position * (2 + data[_WIDTH])
    return data[at] | data[at + 1] << 8


def _start(data: bytearray, size: int, position: int) -> int:
    """Returns where a value starts in a slice of `size` bytes, which is where the previous one ends."""
    if position == data[_COUNT]:
        return size
    return _TABLE + data[_COUNT] * (2 + data[_WIDTH]) + (_offset(data, position) & ~_INTEGER)


def _distance(data: bytes | bytearray, position: int) -> int:
    width = data[_WIDTH]
    return _read(data, _TABLE + position * (2 + width) + 2, width) if width else position


def _integer(data: bytearray, start: int, end: int) -> int:
    code = _read(data, start, end - start)
    return (code >> 1) ^ -(code & 1)


def integer_code(text: bytes) -> int:
    """Returns the code of an integer, or -1 if the text would not come back from one byte for byte."""
    data, size = text, len(text)
    sign = 1 if size > 1 and data[0] == 45 else 0
    if not 0 < size - sign <= 19 or (data[sign] == 48 and size > 1):
        return -1
    value = 0
    for at in range(sign, size):
        if not 48 <= data[at] <= 57:
            return -1
        value = value * 10 + (data[at] - 48)
    return 2 * value - sign if value - sign < _INTEGER_LIMIT else -1


def count_of(part: bytearray) -> int:
    data = part
    return data[_COUNT]


def is_dense(part: bytearray) -> bool:
    data = part
    return _distance(data, data[_COUNT] - 1) == data[_COUNT] - 1


def index_at(part: bytearray, position: int) -> int:
    data = part
    return _read(data, 0, 8) + _distance(data, position)


def position_of(part: bytearray, index: int) -> int:
    """Returns the number of the slice's elements before an index."""
    data = part
    first, low, high = _read(data, 0, 8), 0, data[_COUNT]
    if index <= first:
        return 0
    distance = index - first
    if _distance(data, high - 1) < distance:
        return high
    if not data[_WIDTH]:
        return distance
    while low < high:
        middle = (low + high) >> 1
        if _distance(data, middle) < distance:
            low = middle + 1
        else:
            high = middle
    return low


def slice_number(slices: list[bytearray], index: int) -> int:
    """Returns the number of the last slice that starts at or before an index, or else 0."""
    low, high = 0, len(slices) - 1
    if not high or index >= (last := index_at(slices[high], 0)):
        return high
    if index <= (first := index_at(slices[0], 0)):
        return 0
    # Most arrays are evenly filled. So the first probe is an estimate, and the second is its neighbor.
    middle, is_estimate = int(float(index - first) / float(last - first) * high), True
    while high - low > 1:
        middle = min(max(middle, low + 1), high - 1)
        if index_at(slices[middle], 0) <= index:
            low, middle = middle, middle + 1
        else:
            high, middle = middle, middle - 1
        if not is_estimate:
            middle = (low + high) >> 1
        is_estimate = False
    return low


def text_at(part: bytearray, position: int) -> bytes:
    data = part
    start, end = _start(data, len(part), position), _start(data, len(part), position + 1)
    if _offset(data, position) & _INTEGER:
        return integer_text(_integer(data, start, end))
    return span_text(part, start, end)


def new_slice(index: int) -> bytearray:
    """Returns an empty slice, into which the caller must insert the element at `index`."""
    part = bytearray()
    shift(part, 0, _TABLE)
    data = part
    _write(data, 0, 8, index)
    data[_COUNT] = data[_WIDTH] = 0
    return part


def fits(part: bytearray, position: int, is_new: bool, size: int) -> bool:
    """Whether the slice has space to insert or replace a value."""
    data = part
    if is_new:
        return data[_COUNT] < _CAPACITY and len(part) + size <= _BYTES_MAX
    growth = size - (_start(data, len(part), position + 1) - _start(data, len(part), position))
    return data[_COUNT] == 1 or growth <= 0 or len(part) + growth <= _BYTES_MAX


def stored_size(text: bytes, code: int) -> int:
    return len(text) if code < 0 else _width_of(code)


def insert(part: bytearray, position: int, index: int) -> None:
    """Adds an element with an empty value."""
    data = part
    count, width, first = data[_COUNT], data[_WIDTH], _read(data, 0, 8)
    span = max(index, first + _distance(data, count - 1)) - min(index, first) if count else 0
    if (width or span != count) and (index < first or _width_of(span) > width):
        width = _width_of(span)
        _reindex(part, min(index, first), width)
        data = part
    first = min(index, first)
    offset = _start(data, len(part), position) - _TABLE - count * (2 + width)
    at = _TABLE + position * (2 + width)
    shift(part, at, 2 + width)
    data = part
    data[_COUNT] = count + 1
    _write(data, 0, 8, first)
    _write(data, at, 2, offset)
    _write(data, at + 2, width, index - first)


def replace(part: bytearray, position: int, text: bytes, code: int) -> None:
    """Sets an element's value. `code` is the result of integer_code()."""
    data, size = part, stored_size(text, code)
    start, end = _start(data, len(part), position), _start(data, len(part), position + 1)
    _move_values(part, position + 1, size - (end - start))
    data = part
    offset = _offset(data, position) & ~_INTEGER
    _write(data, _TABLE + position * (2 + data[_WIDTH]), 2, offset if code < 0 else offset | _INTEGER)
    if code < 0:
        overwrite(part, start, text)
    else:
        _write(data, start, size, code)


def remove(part: bytearray, low: int, high: int) -> None:
    """Removes the elements from position `low` to before `high`. At least one must remain."""
    data = part
    count = data[_COUNT]
    if low and high < count and not data[_WIDTH]:
        _reindex(part, _read(data, 0, 8), 1)
        data = part
    stride, first = 2 + data[_WIDTH], index_at(part, 0 if low else high)
    _move_values(part, high, _start(data, len(part), low) - _start(data, len(part), high))
    shift(part, _TABLE + high * stride, (low - high) * stride)
    data = part
    data[_COUNT] = count - (high - low)
    if stride == 2:
        _write(data, 0, 8, first)
    elif not low:
        _narrow(part)


def halves(part: bytearray) -> list[bytearray]:
    count, upper = count_of(part), part.copy()
    remove(upper, 0, count >> 1)
    remove(part, count >> 1, count)
    _narrow(part)
    return [part.copy(), upper.copy()]  # A copy has no spare capacity.


def _move_values(part: bytearray, position: int, distance: int) -> None:
    if distance:
        data = part
        shift(part, _start(data, len(part), position), distance)
        data = part
        stride = 2 + data[_WIDTH]
        at, end = _TABLE + position * stride, _TABLE + data[_COUNT] * stride
        while at < end:
            offset = (data[at] | data[at + 1] << 8) + distance
            data[at], data[at + 1] = offset & 255, offset >> 8
            at += stride


def _narrow(part: bytearray) -> None:
    last = count_of(part) - 1
    span = index_at(part, last) - index_at(part, 0)
    _reindex(part, index_at(part, 0), 0 if span == last else _width_of(span))


def _reindex(part: bytearray, first: int, width: int) -> None:
    """Rewrites the table for another first index and width."""
    data = part
    old = span_text(part, 0, _start(data, len(part), 0))
    source = old
    count, old_first = source[_COUNT], _read(source, 0, 8)
    shift(part, _TABLE + count * (2 + source[_WIDTH]), count * (width - source[_WIDTH]))
    data = part
    _write(data, 0, 8, first)
    data[_WIDTH] = width
    for position in range(count):
        at = _TABLE + position * (2 + width)
        offset = _offset(source, position)
        data[at], data[at + 1] = offset & 255, offset >> 8
        _write(data, at + 2, width, old_first + _distance(source, position) - first)


class Walk:
    """Visits the elements in a range of indexes, while the array does not change.

    After advance(), `index` is that of an element. Its value is `number` if it `is_integer`, and otherwise
    `part[start:end]`.
    """

    def begin(self, slices: list[bytearray], start: int, end: int) -> None:
        """The range includes both ends, and descends if `start` is the greater."""
        self._slices, self._step = slices, -1 if start > end else 1
        self._low, self._high = min(start, end), max(start, end)
        self._position = self._stop = 0
        self._number = slice_number(slices, start) - self._step if slices else 0

    def _enter_next_slice(self) -> bool:
        while self._position == self._stop:
            self._number += self._step
            if not 0 <= self._number < len(self._slices):
                return False
            part = self.part = self._slices[self._number]
            self.data, self._size, self._first = part, len(part), index_at(part, 0)
            low, high = position_of(part, self._low), position_of(part, self._high + 1)
            if self._step > 0:
                self._position, self._stop, is_last = low, high, high < count_of(part)
            else:
                self._position, self._stop, is_last = high - 1, low - 1, low > 0
            if is_last:
                self._number = len(self._slices) if self._step > 0 else -1
            elif self._number & 63 == 63:
                handle_signals()
        return True

    def advance(self) -> bool:
        if self._position == self._stop and not self._enter_next_slice():
            return False
        data, position = self.data, self._position
        width, count = data[_WIDTH], data[_COUNT]
        values, at = _TABLE + count * (2 + width), _TABLE + position * (2 + width)
        start, is_integer = values + (data[at] | (data[at + 1] & 127) << 8), data[at + 1] >= 128
        index = self._first + (_read(data, at + 2, width) if width else position)
        at += 2 + width
        end = values + (data[at] | (data[at + 1] & 127) << 8) if at < values else self._size
        self.number = _integer(data, start, end) if is_integer else 0
        self.index, self.start, self.end, self.is_integer = index, start, end, is_integer
        self._position = position + self._step
        return True

    def fold(self, operation: int) -> int:
        """Combines `number` with the integers that directly follow it in the slice, and moves past them.

        This takes a fraction of the time of advance(). The walk must ascend. A sum stays below 2**62.
        """
        data, position, result, end = self.data, self._position, self.number, self.end
        stride, stop = 2 + data[_WIDTH], min(self._stop, data[_COUNT] - 1)
        values, at = _TABLE + data[_COUNT] * stride, _TABLE + position * stride
        limit = _INTEGER_LIMIT
        while position < stop and data[at + 1] >= 128 and -limit < result < limit:
            position, at, start = position + 1, at + stride, end
            end = values + (data[at] | (data[at + 1] & 127) << 8)
            number = _integer(data, start, end)
            if operation == _SUM:
                result += number
            elif operation <= _MAX:
                result = min(result, number) if operation == _MIN else max(result, number)
            elif operation == _AND:
                result &= number
            else:
                result = result | number if operation == _OR else result ^ number
        self._position = position
        return result

    def text(self) -> bytes:
        return integer_text(self.number) if self.is_integer else span_text(self.part, self.start, self.end)

    def lowercase(self) -> bytes:
        return integer_text(self.number) if self.is_integer else lowercase(self.part, self.start, self.end)

    def equals(self, text: bytes, code: int) -> bool:
        """`code` is the result of integer_code() for the text."""
        if self.is_integer:
            return code == (2 * ~self.number + 1 if self.number < 0 else 2 * self.number)
        return self.end - self.start == len(text) and contains(self.part, self.start, self.end, text)

    def contains(self, text: bytes) -> bool:
        return text in self.text() if self.is_integer else contains(self.part, self.start, self.end, text)

    def reply(self, out: ReplyBuilder) -> None:
        if self.is_integer:
            out.bulk_integer(self.number)
        else:
            reply_span(out, self.part, self.start, self.end)
