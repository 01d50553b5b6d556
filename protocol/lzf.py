"""LZF compression, which RDB files and DUMP payloads use for strings.

A control byte n below 32 is followed by n + 1 literal bytes. Any other control byte starts a back reference:
its top three bits are a length (7 means that an extra byte is added), and its low bits and the next byte are
the distance. The compressor finds the same matches as Redis's build of liblzf, so payloads are identical byte
for byte.

Source: http://oldhome.schmorp.de/marc/liblzf.html
"""

from __future__ import annotations

import zlib
from typing import Final

_LITERALS_MAX: Final = 32
_DISTANCE_MAX: Final = 8192
_MATCH_MAX: Final = 264
_HASH_MASK: Final = 0xFFFF
_EXPANSION_MAX: Final = _MATCH_MAX
"""An upper bound on the output bytes per input byte, used to reject impossible sizes early."""
_FEW_BYTES: Final = 2048
"""Below this output size, concatenating bytes objects is faster than appending to a bytearray."""
_PRECHECK_BYTES_MIN: Final = 4096
_PRECHECK_STEP_BYTES: Final = 1 << 20


class CorruptLzf(ValueError):
    """The compressed data is invalid or does not decompress to the declared size."""


def compress(data: bytes, size_max: int) -> bytes | None:
    """Returns the compressed data, or None if it would be larger than `size_max` bytes."""
    if size_max <= 0 or _has_no_repeats(data) or (size_max < len(data) and _is_incompressible(data)):
        return None
    return _Compressor(data, size_max).run()


def _has_no_repeats(data: bytes) -> bool:
    """Returns True if no three-byte sequence repeats, in which case LZF cannot help. This check is cheap."""
    if len(data) >= 4096 or data.find(data[-3:]) < len(data) - 3:
        return False
    return len(set(zip(data, data[1:], data[2:], strict=False))) >= len(data) - 2


def _is_incompressible(data: bytes) -> bool:
    """Returns whether deflate fails to shrink a large value, such as an image.

    LZF is weaker and would fail too, but in Python it takes 30 times as long to find out.
    """
    if len(data) < _PRECHECK_BYTES_MIN:
        return False
    chunks = (data[at : at + _PRECHECK_STEP_BYTES] for at in range(0, len(data), _PRECHECK_STEP_BYTES))
    return all(len(zlib.compress(chunk, 1)) >= len(chunk) for chunk in chunks)


class _Compressor:
    """The state of one LZF compression. Input before offset `flushed` has been encoded into `out`."""

    __slots__ = ("data", "flushed", "out", "size_max")

    def __init__(self, data: bytes, size_max: int) -> None:
        self.data = data
        self.size_max = size_max
        self.out = bytearray()
        self.flushed = 0

    def run(self) -> bytes | None:
        data = self.data
        seen: dict[int, int] = {}
        before = seen.get
        position, last = 0, len(data) - 2
        value = data[0] << 8 | data[1]
        while position < last:
            value = (value << 8 | data[position + 2]) & 0xFFFFFF
            slot = (value >> 8) - value * 5 & _HASH_MASK
            earlier = before(slot, 0)
            seen[slot] = position
            if (
                earlier
                and position - earlier <= _DISTANCE_MAX
                and data[earlier : earlier + 3] == data[position : position + 3]
            ):
                length = _match_length(data, earlier, position)
                if not self._add_match(position, position - earlier - 1, length):
                    return None
                position += length
                for passed in (position - 2, position - 1) if position < last else ():
                    value = data[passed] << 16 | data[passed + 1] << 8 | data[passed + 2]
                    seen[(value >> 8) - value * 5 & _HASH_MASK] = passed
            else:
                position += 1
        return self._finish(position)

    def _size(self, literals: int) -> int:
        """Returns the output size after `literals` more literal bytes, with one control byte per 32."""
        return len(self.out) + literals + literals // _LITERALS_MAX + 1

    def _add_match(self, position: int, distance: int, length: int) -> bool:
        """Writes the unmatched input before `position`, and then a back reference to an earlier match.

        Returns False, writing nothing, if the output would exceed `size_max`.
        """
        literals = position - self.flushed
        is_run_empty = literals % _LITERALS_MAX == 0
        if not self._fits(literals) or self._size(literals) - is_run_empty + 4 >= self.size_max:
            return False
        self._flush(position)
        coded = length - 2
        if coded < 7:
            self.out.append(distance >> 8 | coded << 5)
        else:
            self.out += bytes((distance >> 8 | 7 << 5, coded - 7))
        self.out.append(distance & 0xFF)
        self.flushed = position + length
        return True

    def _fits(self, literals: int) -> bool:
        return literals == 0 or self._size(literals - 1) < self.size_max

    def _flush(self, end: int) -> None:
        data, out = self.data, self.out
        for start in range(self.flushed, end, _LITERALS_MAX):
            run = data[start : min(start + _LITERALS_MAX, end)]
            out.append(len(run) - 1)
            out += run

    def _finish(self, position: int) -> bytes | None:
        literals = max(position - self.flushed, 0)
        if not self._fits(literals) or self._size(literals) + 3 > self.size_max:
            return None
        self._flush(len(self.data))
        return bytes(self.out)


def _match_length(data: bytes, earlier: int, position: int) -> int:
    """Returns the length of the match between the input at `position` and the input at `earlier`.

    This copies a quirk of liblzf, so that the output equals Redis's. If the length limit is above 16, liblzf
    compares 16 bytes without checking the limit. The match can then exceed the limit by up to two bytes.
    """
    limit = min(len(data) - position - 2, _MATCH_MAX)
    end = max(limit, 19) if limit > 16 else limit
    length = 3
    step = end - length
    # Compare in halving steps, so that a long match is confirmed with few comparisons.
    while step > 0 and length < end:
        here, there = earlier + length, position + length
        if data[here : here + step] == data[there : there + step]:
            length += step
            step = min(step, end - length)
        else:
            step >>= 1
    return length


def decompress(data: bytes, size: int) -> bytes:
    """Decompresses `data` to exactly `size` bytes, or raises CorruptLzf as soon as it would exceed that."""
    if size > len(data) * _EXPANSION_MAX:
        raise CorruptLzf("LZF: declared size is impossibly large")
    return _expand(data, b"" if size < _FEW_BYTES else bytearray(), size)


def decompress_some(history: bytes, data: bytes, wanted: int) -> tuple[int, bytes]:
    """Continues the output `history` by about `wanted` bytes, as far as `data` has complete tokens. Returns
    how much of `data` was used, and the output including `history`. Raises CorruptLzf.
    """
    used, size = _whole_tokens(data, len(data), wanted)
    return used, _expand(data[:used], bytearray(history), len(history) + size)


def _whole_tokens(data: bytes, end: int, wanted: int) -> tuple[int, int]:
    """Returns the size of the complete LZF tokens that give about `wanted` bytes, and of their output."""
    used = size = 0
    while used + 1 < end and size < wanted:
        control = data[used]
        if control < _LITERALS_MAX:
            token, output = control + 2, control + 1
        elif control >> 5 == 7:
            token, output = 3, 9 + data[used + 1]
        else:
            token, output = 2, (control >> 5) + 2
        if used + token > end:
            break
        used += token
        size += output
    return used, size


def _expand(data: bytes, out: bytes | bytearray, size: int) -> bytes:
    position, end = 0, len(data)
    try:
        while position < end:
            control = data[position]
            if control < _LITERALS_MAX:
                start = position + 1
                position = start + control + 1
                out += data[start:position]
                continue
            length = (control >> 5) + 2
            if length == 9:
                position += 1
                length += data[position]
            distance = ((control & 0x1F) << 8 | data[position + 1]) + 1
            position += 2
            start = len(out) - distance
            if start < 0:
                raise CorruptLzf("LZF: reference before the start")
            if distance >= length:
                out += out[start : start + length]
            else:  # the source overlaps the output, so the pattern repeats
                out += (out[start:] * (length // distance + 1))[:length]
            if len(out) > size:
                raise CorruptLzf("LZF: longer than declared")
    except IndexError:
        raise CorruptLzf("LZF: reference cut short") from None
    if position > end:
        raise CorruptLzf("LZF: literal cut short")
    if len(out) != size:
        raise CorruptLzf(f"LZF: {'longer' if len(out) > size else 'shorter'} than declared")
    return bytes(out)
