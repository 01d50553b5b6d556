"""Converts rows to and from the compressed chunks of RedisTimeSeries, which only RDB data has.

The first sample is in the header. For each other, bits follow from the lowest on:

- The change of the interval: up to six 1s select one of _WIDTHS, and a 0 ends fewer than six.
- The XOR with the previous value: 0 for none, or 10 and the bits in the previous window, or 11, the leading
  zeros in 5 bits, the width minus 1 in 6 bits, and the bits.

Source: Pelkonen et al., "Gorilla: A Fast, Scalable, In-Memory Time Series Database", VLDB 2015.
"""

from __future__ import annotations

from collections.abc import Iterator

from starling.cluster.store.timeseries import words
from starling.protocol.rdb.errors import CorruptPayload

_WIDTHS = b"\x00\x05\x08\x0b\x0f\x20\x40"
_SAMPLE_BYTES_MAX = 19
_STEP_SAMPLES = 1024
_DAMAGED = "invalid time series: damaged chunk"


def encode(rows: bytearray) -> list[int | bytes]:
    """Returns the fields of a chunk with at least one sample."""
    count, times, bits = len(rows) >> 4, words.as_integers(rows), words.as_words(rows)
    buffer = bytearray(count * _SAMPLE_BYTES_MAX + 64 & ~7)
    stream, widths = words.as_words(buffer), _WIDTHS
    end, interval, leading, trailing = 0, 0, 32, 32
    for at in range(2, 2 * count, 2):
        change, interval = times[at] - times[at - 2] - interval, times[at] - times[at - 2]
        kind, needed = 0, words.bit_length(words.zigzag(change))
        while widths[kind] < needed:
            kind += 1
        end = words.write_bits(stream, end, min(kind + 1, 6), (1 << kind) - 1)
        if kind:
            end = words.write_bits(stream, end, widths[kind], change)
        changed = bits[at + 1] ^ bits[at - 1]
        end = words.write_bits(stream, end, 1, changed != 0)
        if changed:
            before, after = min(64 - words.bit_length(changed), 31), words.trailing_zeros(changed)
            fits = leading <= before and trailing <= after and before + after <= leading + trailing + 11
            end = words.write_bits(stream, end, 1, not fits)
            if not fits:
                leading, trailing = before, after
                end = words.write_bits(stream, end, 11, leading | 63 - leading - trailing << 5)
            end = words.write_bits(stream, end, 64 - leading - trailing, changed >> trailing)
    data = bytes(buffer[: max(8 * (end >> 6) + 16, 48)])
    last = 2 * count - 2
    return [
        len(data),
        count,
        end,
        bits[1],
        times[0],
        times[last],
        interval,
        bits[last + 1],
        leading,
        trailing,
        data,
    ]


def decode(data: bytes, count: int, time: int, value: int) -> Iterator[bytearray]:
    """Takes untrusted data, and the first timestamp and value. Yields rows whose timestamps ascend.

    A row can be 64 times as large as its bits, so only a few are decoded at a time.
    """
    if count > 4 * len(data) + 1:
        raise CorruptPayload(_DAMAGED)
    padded, state = data + bytes(40 - len(data) % 8), [time, value, 0, 0, 0, 32]
    for done in range(0, count, _STEP_SAMPLES):
        yield _decode_step(padded, 8 * len(data), min(count - done, _STEP_SAMPLES), state)


def _decode_step(padded: bytes, limit: int, count: int, state: list[int]) -> bytearray:
    """Continues from `state`, and updates it. The first step begins with the sample in the header."""
    rows = words.unfilled(16 * count)
    stream, times, bits, widths = (
        words.as_words(padded),
        words.as_integers(rows),
        words.as_words(rows),
        _WIDTHS,
    )
    time, value, position, interval, width, trailing = state
    times[0], bits[1] = time, value
    for at in range(0 if position else 2, 2 * count, 2):
        kind = words.trailing_zeros(words.read_bits(stream, position, 6) ^ 127)
        position, change = position + min(kind + 1, 6), 0
        if kind:
            change = words.to_signed(words.read_bits(stream, position, widths[kind]), widths[kind])
            position += widths[kind]
        if not -interval < change <= words.TIME_MAX - time - interval:
            raise CorruptPayload(_DAMAGED)
        interval += change
        time += interval
        header = words.read_bits(stream, position, 13)
        position += 13 if header & 3 == 3 else 1 + (header & 1)
        if header & 3 == 3:
            width = (header >> 7) + 1
            trailing = 64 - width - (header >> 2 & 31)
        if header & 1:
            if not width or trailing < 0:
                raise CorruptPayload(_DAMAGED)
            value ^= words.read_bits(stream, position, width) << trailing
            position += width
        if position > limit:
            raise CorruptPayload(_DAMAGED)
        times[at], bits[at + 1] = time, value
    state[:] = time, value, position, interval, width, trailing
    return rows


def ascends(rows: bytearray) -> bool:
    times = words.as_integers(rows)
    for at in range(2, len(rows) >> 3, 2):  # noqa: SIM110 - a generator would not be typed
        if times[at] <= times[at - 2]:
            return False
    return True
