# cython: boundscheck=False, wraparound=False, cdivision=True
"""The twin of lzf.py, which has the format: it finds the same matches, and the same faults."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.string cimport memcpy, memset

ctypedef unsigned char byte

cdef enum:
    LITERALS_MAX = 32
    DISTANCE_MAX = 8192
    MATCH_MAX = 264
    SLOTS = 1 << 16

cdef unsigned int[SLOTS] seen
cdef unsigned int begun = 0
"""Positions are noted from here on, so that those of the texts before need not be wiped out."""


class CorruptLzf(ValueError):
    pass


cdef inline unsigned int slot_of(unsigned int value) noexcept:
    return (value >> 8) - value * 5 & SLOTS - 1


cdef inline Py_ssize_t size_with(Py_ssize_t made, Py_ssize_t literals) noexcept:
    return made + literals + literals // LITERALS_MAX + 1


cdef Py_ssize_t flush(const byte* data, Py_ssize_t start, Py_ssize_t end, byte* out, Py_ssize_t made) noexcept:
    """Writes literals; how much there is then."""
    cdef Py_ssize_t size
    while start < end:
        size = min(LITERALS_MAX, end - start)
        out[made] = size - 1
        memcpy(out + made + 1, data + start, size)
        made += size + 1
        start += size
    return made


cdef Py_ssize_t pack(const byte* data, Py_ssize_t length, Py_ssize_t size_max, byte* out) noexcept:
    """What lzf._Compressor does; 0 when there is no room for it."""
    cdef Py_ssize_t position = 0, last = length - 2, flushed = 0, made = 0, earlier, match, end, literals, passed
    cdef unsigned int value = data[0] << 8 | data[1], slot
    while position < last:
        value = (value << 8 | data[position + 2]) & 0xFFFFFF
        slot = slot_of(value)
        earlier = seen[slot] - <Py_ssize_t>begun
        seen[slot] = begun + position
        if (
            earlier <= 0
            or position - earlier > DISTANCE_MAX
            or data[earlier] != data[position]
            or data[earlier + 1] != data[position + 1]
            or data[earlier + 2] != data[position + 2]
        ):
            position += 1
            continue
        end = min(length - position - 2, MATCH_MAX)
        if end > 16:
            end = max(end, 19)
        match = 3
        while match < end and data[earlier + match] == data[position + match]:
            match += 1
        literals = position - flushed
        if literals and size_with(made, literals - 1) >= size_max:
            return 0
        if size_with(made, literals) - (literals % LITERALS_MAX == 0) + 4 >= size_max:
            return 0
        made = flush(data, flushed, position, out, made)
        earlier = position - earlier - 1
        if match - 2 < 7:
            out[made] = earlier >> 8 | match - 2 << 5
        else:
            out[made] = earlier >> 8 | 7 << 5
            made += 1
            out[made] = match - 9
        out[made + 1] = earlier & 0xFF
        made += 2
        position += match
        flushed = position
        if position < last:
            for passed in range(position - 2, position):
                value = data[passed] << 16 | data[passed + 1] << 8 | data[passed + 2]
                seen[slot_of(value)] = begun + passed
    literals = max(position - flushed, 0)
    if (literals and size_with(made, literals - 1) >= size_max) or size_with(made, literals) + 3 > size_max:
        return 0
    return flush(data, flushed, length, out, made)


def compress(bytes data, size_max):
    global begun
    cdef Py_ssize_t length = PyBytes_GET_SIZE(data), made
    cdef byte* out
    if size_max <= 0 or length < 3:
        return None
    if begun + <unsigned long long>length >= 0xFFFFFFFF:
        memset(seen, 0, sizeof(seen))
        begun = 0
    out = <byte*>PyMem_Malloc(length + length // LITERALS_MAX + LITERALS_MAX)
    if out == NULL:
        raise MemoryError
    try:
        made = pack(<const byte*>PyBytes_AS_STRING(data), length, size_max, out)
        return PyBytes_FromStringAndSize(<char*>out, made) if made else None
    finally:
        begun += length
        PyMem_Free(out)


def decompress(data, size):
    cdef bytes source = bytes(data), out
    cdef const byte* packed = <const byte*>PyBytes_AS_STRING(source)
    cdef Py_ssize_t position = 0, end = PyBytes_GET_SIZE(source), made = 0, length, distance, promised, step
    cdef byte* text
    if size > end * MATCH_MAX:
        raise CorruptLzf("LZF: promises more than it can hold")
    promised = size
    out = PyBytes_FromStringAndSize(NULL, promised)
    text = <byte*>PyBytes_AS_STRING(out)
    while position < end:
        length = packed[position]
        position += 1
        if length < LITERALS_MAX:
            length += 1
            if position + length <= end and made + length <= promised:
                memcpy(text + made, packed + position, length)
            made += min(length, end - position)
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
        if distance > made:
            raise CorruptLzf("LZF: reference before the start")
        if made + length > promised:
            raise CorruptLzf("LZF: longer than promised")
        while length:  # what overlaps its own source repeats it, so twice as much can be copied each time
            step = min(length, distance)
            memcpy(text + made, text + made - distance, step)
            made, length, distance = made + step, length - step, distance + step
    if position > end:
        raise CorruptLzf("LZF: literal cut short")
    if made != promised:
        raise CorruptLzf(f"LZF: {'longer' if made > promised else 'shorter'} than promised")
    return out
