# cython: cdivision=True
"""Compresses about a thousand samples into a *chunk*, which is immutable bytes.

RedisTimeSeries's Gorilla codes need several unpredictable branches per sample. Here 64 numbers share a width,
which decodes several times faster and takes less space.

A chunk has five words of header: the first and the last timestamp, the count with the scale, the first
interval, and the first value. Two columns follow, with a number for each sample:

- For timestamps, that is the change of the interval.
- If all values have few decimals (the scale), it is the change of the value in units of the last decimal.
  Otherwise, or if that is shorter, it is the XOR with the previous value.

A column consists of groups of 64 numbers. A group of zeros takes one bit. Any other drops the trailing zeros
that its numbers share, and has the low bits of all numbers. If a few are longer, a mask of those and their
high bits follow.
"""

from __future__ import annotations

from starling.cluster.store.timeseries import words

_HEADER_WORDS = 5
_XOR, _RAW = 16, 17
"""These stand in for the scale."""
_SCALE_MAX = 12
_UNITS_MAX = 2.0**51
_ROUNDER = 1.5 * 2.0**52
"""Adding it rounds a double of at most _UNITS_MAX to an integer."""


def first_time(chunk: bytes) -> int:
    return words.as_integers(chunk)[0]


def last_time(chunk: bytes) -> int:
    return words.as_integers(chunk)[1]


def sample_count(chunk: bytes) -> int:
    return words.as_integers(chunk)[2] >> 8


def pack(rows: bytearray, compresses: bool) -> bytes:
    """Takes at least one sample, in ascending order."""
    count, times = len(rows) >> 4, words.as_integers(rows)
    buffer = words.unfilled(len(rows) + count // 64 * 8 + 128)
    stream, header = words.as_words(buffer), words.as_integers(buffer)
    interval = times[2] - times[0] if count > 1 else 0
    header[0], header[1], header[2], header[3] = times[0], times[2 * count - 2], count << 8 | _RAW, interval
    stream[4] = stream[_HEADER_WORDS] = 0
    if not compresses:
        return b"".join((buffer[: 8 * _HEADER_WORDS], rows))
    column = words.unfilled(8 * count)
    numbers = words.as_words(column)
    numbers[0] = 0
    for at in range(1, count):
        numbers[at] = words.zigzag(times[2 * at] - times[2 * at - 2] - interval)
        interval = times[2 * at] - times[2 * at - 2]
    end = _write_column(stream, 64 * _HEADER_WORDS, numbers, count)
    scale = _scale_of(rows)
    if scale == _XOR or not _fill_with_decimals(numbers, rows, scale):
        scale, bits = _XOR, words.as_words(rows)
        numbers[0] = bits[1]
        for at in range(1, count):
            numbers[at] = bits[2 * at + 1] ^ bits[2 * at - 1]
    header[2], stream[4], numbers[0] = count << 8 | scale, numbers[0], 0
    end = _write_column(stream, end, numbers, count)
    return bytes(buffer[: 8 * ((end - 1 >> 6) + 2)])


def _power(scale: int) -> float:
    power = 1.0
    for _ in range(scale):
        power *= 10
    return power


def _scale_of(rows: bytearray) -> int:
    values, scale, power, previous = words.as_doubles(rows), 0, 1.0, 0.0
    for at in range(1, len(rows) >> 3, 2):
        value = values[at]
        while value != previous and (value * power + _ROUNDER - _ROUNDER) / power != value:
            scale, power = scale + 1, power * 10
            if scale > _SCALE_MAX:
                return _XOR
        previous = value
    return scale


def _fill_with_decimals(numbers: words.Integers, rows: bytearray, scale: int) -> bool:
    """Returns False if that would change a value, or take more bits than the XOR."""
    values, bits, power = words.as_doubles(rows), words.as_words(rows), _power(scale)
    previous = saved_bits = 0
    for at in range(len(rows) >> 4):
        value = values[2 * at + 1]
        rounded = value * power + _ROUNDER - _ROUNDER
        if not abs(rounded) < _UNITS_MAX or rounded / power != value or (not value and bits[2 * at + 1]):
            return False
        units = int(rounded)
        numbers[at] = words.zigzag(units - previous)
        if at and units != previous:
            changed = bits[2 * at + 1] ^ bits[2 * at - 1]
            saved_bits += (
                words.bit_length(changed) - words.trailing_zeros(changed) + 2 - words.bit_length(numbers[at])
            )
        previous = units
    return saved_bits > 0


def _write_column(stream: words.Integers, end: int, numbers: words.Integers, count: int) -> int:
    lengths = words.unfilled(8 * 65)
    for first in range(0, count, 64):
        last, merged = min(first + 64, count), 0
        for at in range(first, last):
            merged |= numbers[at]
        end = words.write_bits(stream, end, 1, merged != 0)
        if not merged:
            continue
        shift = words.trailing_zeros(merged)
        width = words.bit_length(merged) - shift
        low = _best_width(numbers, first, last, shift, width, words.as_integers(lengths))
        end = words.write_bits(stream, end, 20, shift | low << 6 | width - low << 13)
        if low:
            for at in range(first, last):
                end = words.write_bits(stream, end, low, numbers[at] >> shift)
        if low < width:
            mask = 0
            for at in range(last - 1, first - 1, -1):
                mask = mask << 1 | (numbers[at] >> shift + low != 0)
            end = words.write_bits(stream, end, 64, mask)
            while mask:
                end = words.write_bits(
                    stream, end, width - low, numbers[first + words.trailing_zeros(mask)] >> shift + low
                )
                mask &= mask - 1
    return end


def _best_width(
    numbers: words.Integers, first: int, last: int, shift: int, width: int, lengths: words.Integers
) -> int:
    """Returns the number of low bits that makes a group shortest."""
    for low in range(width + 1):
        lengths[low] = 0
    for at in range(first, last):
        lengths[words.bit_length(numbers[at] >> shift)] += 1
    best, least, longer = width, (last - first) * width, 0
    for low in range(width - 1, -1, -1):
        longer += lengths[low + 1]
        size = (last - first) * low + 64 + longer * (width - low)
        if size < least:
            best, least = low, size
    return best


def unpack(chunk: bytes) -> bytearray:
    """Returns the rows of a chunk that pack() has made."""
    stream, header = words.as_words(chunk), words.as_integers(chunk)
    end, scale = 2 * (header[2] >> 8), header[2] & 255
    if scale == _RAW:
        return bytearray(memoryview(chunk)[8 * _HEADER_WORDS :])
    rows = words.unfilled(8 * end)
    position = _read_times(stream, rows, header[0], header[3])
    bits, values = words.as_words(rows), words.as_doubles(rows)
    previous, units, power = stream[4], words.unzigzag(stream[4]), _power(scale)
    for first in range(1, end, 128):
        last = min(first + 128, end)
        if not words.read_bits(stream, position, 1):
            position += 1
            if scale != _XOR:
                values[first] = units / power
                previous = bits[first]
            for at in range(first, last, 2):
                bits[at] = previous
            continue
        position = _read_group(stream, position + 1, bits, first, last)
        if scale == _XOR:
            for at in range(first, last, 2):
                previous ^= bits[at]
                bits[at] = previous
        else:
            for at in range(first, last, 2):
                units += words.unzigzag(bits[at])
                values[at] = units / power
    return rows


def _read_times(stream: words.Integers, rows: bytearray, time: int, interval: int) -> int:
    position, end = 64 * _HEADER_WORDS, len(rows) >> 3
    bits, times = words.as_words(rows), words.as_integers(rows)
    time -= interval
    for first in range(0, end, 128):
        last = min(first + 128, end)
        if words.read_bits(stream, position, 1):
            position = _read_group(stream, position + 1, bits, first, last)
            for at in range(first, last, 2):
                interval += words.unzigzag(bits[at])
                time += interval
                times[at] = time
        else:
            position += 1
            for at in range(first, last, 2):
                time += interval
                times[at] = time
    return position


def _read_group(stream: words.Integers, position: int, bits: words.Integers, first: int, last: int) -> int:
    """Stores the numbers in every other word of `bits`, and returns the position after the group."""
    header = words.read_bits(stream, position, 20)
    shift, low, high, position = header & 63, header >> 6 & 127, header >> 13, position + 20
    if low:
        for at in range(first, last, 2):
            bits[at] = words.read_bits(stream, position, low) << shift
            position += low
    else:
        for at in range(first, last, 2):
            bits[at] = 0
    if high:
        mask, position = words.read_bits(stream, position, 64), position + 64
        while mask:
            bits[first + 2 * words.trailing_zeros(mask)] |= (
                words.read_bits(stream, position, high) << shift + low
            )
            mask, position = mask & mask - 1, position + high
    return position
