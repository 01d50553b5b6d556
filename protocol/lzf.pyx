# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of lzf.py, which describes the format. It produces the same output and the same errors."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.string cimport memcpy, memset

cdef extern from *:
    int trailing_zeros "__builtin_ctzll" (unsigned long long value)
    unsigned int swap_bytes "__builtin_bswap32" (unsigned int value)

ctypedef unsigned char byte

cdef enum:
    LITERALS_MAX = 32
    DISTANCE_MAX = 8192
    MATCH_MAX = 264
    SHORT_BYTES = 16
    SLOTS = 1 << 16

cdef unsigned int[SLOTS] seen
cdef unsigned int position_base = 0
"""An offset added to the input positions stored in the match-finding hash table `seen`.

It grows after each compression, which invalidates the old positions without clearing the table.
"""


class CorruptLzf(ValueError):
    pass


cdef inline unsigned int slot_of(unsigned int value) noexcept:
    return (value >> 8) - value * 5 & SLOTS - 1


cdef inline unsigned int three_bytes(const byte* at) noexcept:
    """Returns three bytes as a big-endian number. It reads the byte before them as well."""
    cdef unsigned int word
    memcpy(&word, at - 1, 4)
    return swap_bytes(word) & 0xFFFFFF  # assumes a little-endian CPU


cdef inline Py_ssize_t size_with(Py_ssize_t written, Py_ssize_t literals) noexcept:
    return written + literals + literals // LITERALS_MAX + 1


cdef Py_ssize_t flush(
    const byte* data, Py_ssize_t start, Py_ssize_t end, byte* out, Py_ssize_t written
) noexcept:
    """Writes data[start:end] as literal runs and returns the new output size."""
    cdef Py_ssize_t size
    while start < end:
        size = min(LITERALS_MAX, end - start)
        out[written] = size - 1
        memcpy(out + written + 1, data + start, size)
        written += size + 1
        start += size
    return written


cdef inline Py_ssize_t match_length(const byte* one, const byte* other, Py_ssize_t end) noexcept:
    """Returns for how many bytes, up to `end`, two places agree whose first three bytes are equal."""
    cdef Py_ssize_t match = 3
    cdef unsigned long long left, right
    while match + 8 <= end:
        memcpy(&left, one + match, 8)
        memcpy(&right, other + match, 8)
        if left != right:
            return match + trailing_zeros(left ^ right) // 8  # assumes a little-endian CPU
        match += 8
    while match < end and one[match] == other[match]:
        match += 1
    return match


cdef Py_ssize_t pack(const byte* data, Py_ssize_t length, Py_ssize_t size_max, byte* out) noexcept:
    """LZF-compresses `data` into `out`. Returns the output size, or 0 if it would exceed `size_max`."""
    cdef Py_ssize_t position = 1, last = length - 2, flushed = 0
    cdef Py_ssize_t written = 0, earlier, match, end, literals
    cdef unsigned int value, slot, base = position_base
    cdef bint is_long
    while position < last:  # as in Redis, no match starts at position 0 or refers to it
        value = three_bytes(data + position)
        slot = slot_of(value)
        earlier = seen[slot] - <Py_ssize_t>base
        seen[slot] = base + position
        if earlier <= 0 or position - earlier > DISTANCE_MAX or three_bytes(data + earlier) != value:
            position += 1
            continue
        end = min(length - position - 2, MATCH_MAX)
        if end > 16:
            end = max(end, 19)
        match = match_length(data + earlier, data + position, end)
        literals = position - flushed
        if literals <= SHORT_BYTES <= length - flushed and written + 2 * SHORT_BYTES < size_max:
            out[written] = literals - 1
            memcpy(out + written + 1, data + flushed, SHORT_BYTES)  # a fixed size needs no call
            written += literals + (literals != 0)
        elif literals and size_with(written, literals - 1) >= size_max:
            return 0
        elif size_with(written, literals) - (literals % LITERALS_MAX == 0) + 4 >= size_max:
            return 0
        else:
            written = flush(data, flushed, position, out, written)
        earlier = position - earlier - 1
        is_long = match >= 9  # its length takes a second byte; a branch here would often be mispredicted
        out[written] = earlier >> 8 | min(match - 2, 7) << 5
        out[written + 1] = match - 9
        written += is_long
        out[written + 1] = earlier & 0xFF
        written += 2
        position += match
        flushed = position
        if position < last:
            seen[slot_of(three_bytes(data + position - 2))] = base + position - 2
            seen[slot_of(three_bytes(data + position - 1))] = base + position - 1
    literals = max(position - flushed, 0)
    if (literals and size_with(written, literals - 1) >= size_max) or (
        size_with(written, literals) + 3 > size_max
    ):
        return 0
    return flush(data, flushed, length, out, written)


cdef Py_ssize_t compress_into(byte* out, const byte* data, Py_ssize_t length, Py_ssize_t size_max) noexcept:
    global position_base
    cdef Py_ssize_t written
    if size_max <= 0 or not 3 <= length < 0xFFFFFFFF:
        return 0
    if position_base + <unsigned long long>length >= 0xFFFFFFFF:
        memset(seen, 0, sizeof(seen))
        position_base = 0
    written = pack(data, length, size_max, out)
    position_base += length
    return written


def compress(bytes data, Py_ssize_t size_max):
    cdef Py_ssize_t length = len(data), written
    cdef byte* out = <byte*>PyMem_Malloc(compressed_bytes_max(length))
    if out == NULL:
        raise MemoryError
    try:
        written = compress_into(out, <const byte*>PyBytes_AS_STRING(data), length, size_max)
        return PyBytes_FromStringAndSize(<char*>out, written) if written else None
    finally:
        PyMem_Free(out)


def decompress(data, size):
    cdef bytes source = bytes(data)
    return decompress_from(<const byte*>PyBytes_AS_STRING(source), len(source), min(size, 1 << 62))


def decompress_some(bytes history not None, bytes data not None, Py_ssize_t wanted):
    cdef Py_ssize_t used, written, enough = len(history) + wanted
    cdef bytes out = PyBytes_FromStringAndSize(NULL, enough + MATCH_MAX)
    cdef byte* text = <byte*>PyBytes_AS_STRING(out)
    memcpy(text, PyBytes_AS_STRING(history), len(history))
    written = expand(<const byte*>PyBytes_AS_STRING(data), len(data), text, len(history), len(out), &used)
    return used, out[:written]


cdef bytes decompress_from(const byte* packed, Py_ssize_t end, unsigned long long size):
    cdef Py_ssize_t written, declared = size
    cdef bytes out
    if size > <unsigned long long>end * MATCH_MAX:
        raise CorruptLzf("LZF: declared size is impossibly large")
    out = PyBytes_FromStringAndSize(NULL, declared)
    written = expand(packed, end, <byte*>PyBytes_AS_STRING(out), 0, declared, NULL)
    if written != declared:
        raise CorruptLzf(f"LZF: {'longer' if written > declared else 'shorter'} than declared")
    return out


cdef inline Py_ssize_t token_bytes(Py_ssize_t control) noexcept:
    return control + 2 if control < LITERALS_MAX else 2 + (control >> 5 == 7)


cdef inline Py_ssize_t expand(
    const byte* packed, Py_ssize_t end, byte* text, Py_ssize_t written, Py_ssize_t declared, Py_ssize_t* used
) except -1:
    """Continues `text`, which has room for `declared` bytes, and returns its new size. With `used`, it stops
    before a token that is incomplete or might not fit, and stores that token's position there.
    """
    cdef Py_ssize_t position = 0, length, distance, step
    while position < end:
        length = packed[position]
        if used != NULL and (
            written + MATCH_MAX >= declared
            or (end - position <= LITERALS_MAX and end - position < token_bytes(length))
        ):
            break
        position += 1
        if length < LITERALS_MAX:
            length += 1
            if position + LITERALS_MAX <= end and written + LITERALS_MAX <= declared:
                memcpy(text + written, packed + position, LITERALS_MAX)  # a fixed size needs no call
            elif position + length <= end and written + length <= declared:
                memcpy(text + written, packed + position, length)
            written += min(length, end - position)
            position += length
            continue
        distance = (length & 0x1F) << 8
        length = (length >> 5) + 2
        if length == 9:
            if position >= end:
                raise CorruptLzf("LZF: reference cut short")
            length += packed[position]
            position += 1
        if position >= end:
            raise CorruptLzf("LZF: reference cut short")
        distance += packed[position] + 1
        position += 1
        if distance > written:
            raise CorruptLzf("LZF: reference before the start")
        if written + length > declared:
            raise CorruptLzf("LZF: longer than declared")
        if length <= SHORT_BYTES <= distance and written + SHORT_BYTES <= declared:
            memcpy(text + written, text + written - distance, SHORT_BYTES)
            written += length
            continue
        while length:  # an overlapping match repeats its source, so each copy can be twice as long
            step = min(length, distance)
            memcpy(text + written, text + written - distance, step)
            written, length, distance = written + step, length - step, distance + step
    if position > end:
        raise CorruptLzf("LZF: literal cut short")
    if used != NULL:
        used[0] = position
    return written
