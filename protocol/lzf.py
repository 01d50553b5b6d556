"""LZF compression, which RDB files and DUMP payloads use for strings.

A control byte n below 32 is followed by n + 1 literal bytes. Any other control byte starts a back reference:
its top three bits are a length (7 means that an extra byte is added), and its low bits and the next byte are
the distance. The compressor finds the same matches as Redis's build of liblzf, so payloads are identical byte
for byte.

Source: http://oldhome.schmorp.de/marc/liblzf.html
"""

from __future__ import annotations

import zlib
from array import array
from typing import Final

_LITERALS_MAX: Final = 32
_DISTANCE_MAX: Final = 8192
_MATCH_MAX: Final = 264
_HASH_COUNT: Final = 1 << 16
# liblzf hashes three bytes, read as a big-endian number n, to (n >> 8) - 5 * n. These are the bytes' factors.
_FIRST_FACTOR: Final = 256
_SECOND_FACTOR: Final = (1 - 5 * 256) % _HASH_COUNT
_THIRD_FACTOR: Final = -5 % _HASH_COUNT
_HASH_STEP_BYTES: Final = 1 << 14
_LIST_BYTES_MIN: Final = 3000
"""From this input size, a list with an entry for every hash is a faster table than a dict."""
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
    return _pack(data, size_max)


def _has_no_repeats(data: bytes) -> bool:
    """Returns True if no three-byte sequence repeats, in which case LZF cannot help. This check is cheap."""
    if len(data) >= 4096 or data.find(data[-3:]) < len(data) - 3:
        return False
    return len(set(zip(data, data[1:], data[2:], strict=False))) >= len(data) - 2


def _is_incompressible(data: bytes) -> bool:
    """Returns whether deflate fails to shrink a large value, such as an image.

    LZF is weaker and would fail too, but in Python it takes several times as long to find out.
    """
    if len(data) < _PRECHECK_BYTES_MIN:
        return False
    chunks = (data[at : at + _PRECHECK_STEP_BYTES] for at in range(0, len(data), _PRECHECK_STEP_BYTES))
    return all(len(zlib.compress(chunk, 1)) >= len(chunk) for chunk in chunks)


def _hashes(data: bytes) -> array[int]:
    """Returns liblzf's 16-bit hash of the three bytes at each position.

    Each input byte becomes a 32-bit field of one large integer, so that a few operations hash a whole block.
    On a big-endian CPU the bytes of each hash are swapped, which does not change which hashes are equal.
    """
    hashes = array("H")
    for start in range(0, len(data), _HASH_STEP_BYTES):
        block = data[start : start + _HASH_STEP_BYTES + 2]
        fields = int.from_bytes(block.decode("latin-1").encode("utf-32-le"), "little")
        sums = fields * _FIRST_FACTOR + (fields >> 32) * _SECOND_FACTOR + (fields >> 64) * _THIRD_FACTOR
        hashes += array("H", sums.to_bytes(4 * len(block), "little"))[: 2 * _HASH_STEP_BYTES : 2]
    return hashes


def _pack(data: bytes, size_max: int) -> bytes | None:
    """Does the work of compress(). Text has a match every few bytes, so short ones need no function call."""
    hashes = _hashes(data)
    seen = dict.fromkeys(hashes, 0) if len(data) < _LIST_BYTES_MIN else [0] * _HASH_COUNT
    out = bytearray()
    position, flushed, last = 1, 0, len(data) - 2  # as in Redis, position 0 is never part of a match
    while position < last:
        slot = hashes[position]
        earlier = seen[slot]
        seen[slot] = position
        # If two sequences have the same hash and the same middle byte, their other bytes are equal too.
        if position - earlier > _DISTANCE_MAX or not earlier or data[earlier + 1] != data[position + 1]:
            position += 1
            continue
        if position - flushed > _LITERALS_MAX:
            out += _literal_runs(data[flushed:position])
        elif position > flushed:
            out.append(position - flushed - 1)
            out += data[flushed:position]
        if len(out) + 4 >= size_max:
            return None
        length, limit = 3, last - position
        while length < 9 and length < limit and data[earlier + length] == data[position + length]:
            length += 1
        distance = position - earlier - 1
        if length < 9:
            out.append(distance >> 8 | length - 2 << 5)
        else:
            length = _match_length(data, earlier, position)
            out.append(distance >> 8 | 7 << 5)
            out.append(length - 9)
        out.append(distance & 0xFF)
        flushed = position = position + length
        seen[hashes[position - 2]] = position - 2
        seen[hashes[position - 1]] = position - 1
    literals = max(last - flushed, 0)
    if len(out) + literals + literals // _LITERALS_MAX + 4 > size_max:
        return None
    return bytes(out + _literal_runs(data[flushed:]))


def _literal_runs(literals: bytes) -> bytearray:
    out = bytearray()
    for start in range(0, len(literals), _LITERALS_MAX):
        run = literals[start : start + _LITERALS_MAX]
        out.append(len(run) - 1)
        out += run
    return out


def _match_length(data: bytes, earlier: int, position: int) -> int:
    """Returns the length of the match between the input at `position` and the input at `earlier`.

    This copies a quirk of liblzf, so that the output equals Redis's. If the length limit is above 16, liblzf
    compares 16 bytes without checking the limit. The match can then exceed the limit by up to two bytes.
    """
    limit = min(len(data) - position - 2, _MATCH_MAX)
    end = max(limit, 19) if limit > 16 else limit
    for size in (min(end, 32), end):  # most matches are short, and the conversions take time for each byte
        here, there = data[earlier : earlier + size], data[position : position + size]
        if here != there:
            return size - ((int.from_bytes(here) ^ int.from_bytes(there)).bit_length() + 7) // 8
    return end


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
