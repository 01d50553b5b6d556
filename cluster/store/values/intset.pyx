# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of intset.py. As in Redis's intset, the buffer is a sorted array of 2, 4 or 8-byte integers.

The header has the INTSET flag. A position is HEADER_BYTES plus an index.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.stdlib cimport qsort
from libc.string cimport memcmp, memcpy, memmove

from starling.cluster.store.key_entry cimport PackedData
from starling.cluster.store.values.packed cimport DIGITS_MAX, HEADER_BYTES, INTSET, entry_bytes, is_text
from starling.protocol.resp.primitives cimport digits, read_integer

cdef enum:
    INTSET_HEADER_BYTES = 8


cdef struct Integers:
    char* start
    Py_ssize_t count, width


cdef inline bint open_integers(Packed value, Integers* found) noexcept:
    """Describes the array in `found`. Returns False if the set is not an intset."""
    cdef PackedData* data = value.header()
    found[0] = Integers(NULL, 0, 2)
    if data == NULL or not data.is_converted & INTSET:
        return False
    if data.count:
        found[0] = Integers(<char*>data + HEADER_BYTES, data.count, (data.end - HEADER_BYTES) // data.count)
    return True


cdef inline long long get(const Integers* array, Py_ssize_t index) noexcept:
    cdef short small
    cdef int medium
    cdef long long large
    if array.width == 2:
        memcpy(&small, array.start + 2 * index, 2)
        return small
    if array.width == 4:
        memcpy(&medium, array.start + 4 * index, 4)
        return medium
    memcpy(&large, array.start + 8 * index, 8)
    return large


cdef inline void put(const Integers* array, Py_ssize_t index, long long value) noexcept:
    # This assumes a little-endian CPU.
    if array.width == 2:
        memcpy(array.start + 2 * index, &value, 2)
    elif array.width == 4:
        memcpy(array.start + 4 * index, &value, 4)
    else:
        memcpy(array.start + 8 * index, &value, 8)


cdef inline Py_ssize_t width_of(long long value) noexcept:
    return 2 if value == <short>value else 4 if value == <int>value else 8


cdef inline Py_ssize_t smallest_width(const Integers* array) noexcept:
    return max(width_of(get(array, 0)), width_of(get(array, array.count - 1))) if array.count else 2


cdef inline Py_ssize_t rank_of(const Integers* array, long long value) noexcept:
    """Returns the number of integers below `value`. The loop has no unpredictable branch."""
    cdef Py_ssize_t low = 0, size = array.count, half
    while size > 1:
        half = size >> 1
        low += half & -<Py_ssize_t>(get(array, low + half - 1) < value)
        size -= half
    return low + (size and get(array, low) < value)


cdef inline bytes text_of(long long value):
    cdef char[DIGITS_MAX] buffer
    cdef char* text = digits(buffer + DIGITS_MAX, value)
    return PyBytes_FromStringAndSize(text, buffer + DIGITS_MAX - text)


cdef int reshape(Packed value, Integers* array, Py_ssize_t count, Py_ssize_t width) except -1:
    cdef PackedData* data = value.resize(HEADER_BYTES + count * width)
    data.count, data.is_converted = count, INTSET
    array[0] = Integers(<char*>data + HEADER_BYTES, count, width)
    return 0


cdef inline bint has_entry(
    const unsigned char* at, const unsigned char* end, const unsigned char* entry, Py_ssize_t size
) noexcept:
    """Searches the listpack entries from `at` to `end` for an entry of `size` bytes."""
    cdef Py_ssize_t own_size
    while at < end:
        own_size = entry_bytes(at)
        if own_size == size and at[size - 2] == entry[size - 2] and not memcmp(at, entry, size):
            return True
        at += own_size
    return False


cdef int retain_entries(Packed value, Packed other, bint are_members) except -1:
    cdef unsigned char* own = value.buffer()
    cdef const unsigned char* others = other.buffer()
    cdef Py_ssize_t end = Packed.end(value), others_end = Packed.end(other)
    cdef Py_ssize_t at = HEADER_BYTES, kept = HEADER_BYTES, removed = 0, size
    while at < end:
        size = entry_bytes(own + at)
        if has_entry(others + HEADER_BYTES, others + others_end, own + at, size) == are_members:
            memmove(own + kept, own + at, size)
            kept += size
        else:
            removed += 1
        at += size
    if removed:
        value.open_gap(kept, end - kept, 0, -removed)
    return 0


cdef int absorb_entries(Packed value, Packed other) except -1:
    cdef const unsigned char* others = other.buffer()
    cdef Py_ssize_t end = Packed.end(value), others_end = Packed.end(other)
    cdef Py_ssize_t at = HEADER_BYTES, added = 0, count = 0, size
    cdef unsigned char* gap = value.open_gap(end, 0, others_end - HEADER_BYTES, 0)
    while at < others_end:
        size = entry_bytes(others + at)
        if not has_entry(gap - end + HEADER_BYTES, gap, others + at, size):
            memcpy(gap + added, others + at, size)
            added += size
            count += 1
        at += size
    value.open_gap(end + added, others_end - HEADER_BYTES - added, 0, count)
    return 0


cdef int compare(const void* one, const void* other) noexcept nogil:
    return ((<long long*>one)[0] > (<long long*>other)[0]) - ((<long long*>one)[0] < (<long long*>other)[0])


@cython.no_gc
cdef class PackedSet(Packed):
    cpdef int add_integer(self, bytes member) except -2:
        cdef Integers old, new
        cdef long long value
        cdef Py_ssize_t rank, index
        if not read_integer(PyBytes_AS_STRING(member), len(member), &value):
            return -1
        if not open_integers(self, &old) and self.count() or not self.has_space(8 * old.count):
            return -1
        rank = rank_of(&old, value)
        if rank < old.count and get(&old, rank) == value:
            return 0
        reshape(self, &new, old.count + 1, max(old.width, width_of(value)))
        old.start = new.start
        if new.width == old.width:
            memmove(new.start + (rank + 1) * new.width, new.start + rank * new.width, (old.count - rank) * new.width)
        else:
            for index in range(old.count - 1, -1, -1):
                put(&new, index + (index >= rank), get(&old, index))
        put(&new, rank, value)
        return 1

    cpdef bint fill_integers(self, list members) except -1:
        cdef Integers parsed = Integers(NULL, len(members), 8), new
        cdef long long* values
        cdef Py_ssize_t index
        cdef bint is_sorted = True
        cdef bytes member
        if not self.has_space(8 * parsed.count):
            return False
        values = <long long*>PyMem_Malloc(8 * parsed.count)
        if values == NULL:
            raise MemoryError
        try:
            for index in range(parsed.count):
                member = members[index]
                if not read_integer(PyBytes_AS_STRING(member), len(member), &values[index]):
                    return False
                is_sorted = is_sorted and (not index or values[index - 1] < values[index])
            if not is_sorted:
                qsort(values, parsed.count, 8, compare)
            parsed.start = <char*>values
            reshape(self, &new, parsed.count, smallest_width(&parsed))
            for index in range(parsed.count):
                put(&new, index, values[index])
        finally:
            PyMem_Free(values)
        return True

    cpdef bint starts_with_text(self) noexcept:
        return self.count() and self.buffer() != NULL and is_text(self.buffer() + HEADER_BYTES)

    cpdef int retain(self, PackedSet other, bint are_members) except -1:
        cdef Integers own, others
        cdef Py_ssize_t index, at = 0, kept = 0
        cdef long long value
        if not open_integers(self, &own):
            return retain_entries(self, other, are_members)
        open_integers(other, &others)
        for index in range(own.count):
            value = get(&own, index)
            while at < others.count and get(&others, at) < value:
                at += 1
            if (at < others.count and get(&others, at) == value) == are_members:
                put(&own, kept, value)
                kept += 1
        return reshape(self, &own, kept, own.width)

    cpdef int absorb(self, PackedSet other) except -1:
        cdef Integers own, others, merged
        cdef Py_ssize_t left, right, at, total
        cdef long long value
        if self.header() == other.header():
            return 0
        if self.is_converted():
            return absorb_entries(self, other)
        open_integers(self, &own)
        open_integers(other, &others)
        left, right = own.count, others.count
        at = total = left + right
        reshape(self, &merged, total, max(own.width, others.width))
        own.start = merged.start
        # Merge from the end, so that nothing is overwritten before it is read.
        while left or right:
            if not left or (right and get(&others, right - 1) > get(&own, left - 1)):
                right -= 1
                value = get(&others, right)
            else:
                left -= 1
                value = get(&own, left)
                right -= right > 0 and get(&others, right - 1) == value
            at -= 1
            put(&merged, at, value)
        memmove(merged.start, merged.start + at * merged.width, (total - at) * merged.width)
        return reshape(self, &merged, total - at, merged.width)

    cpdef bytes intset(self):
        cdef Integers own, out
        cdef Py_ssize_t index
        open_integers(self, &own)
        out = Integers(NULL, own.count, smallest_width(&own))
        result = PyBytes_FromStringAndSize(NULL, INTSET_HEADER_BYTES + out.count * out.width)
        out.start = PyBytes_AS_STRING(result) + INTSET_HEADER_BYTES
        memcpy(out.start - 8, &out.width, 4)
        memcpy(out.start - 4, &out.count, 4)
        for index in range(own.count):
            put(&out, index, get(&own, index))
        return result

    cpdef bint load_intset(self, bytes data) except -1:
        cdef Integers given = Integers(PyBytes_AS_STRING(data) + INTSET_HEADER_BYTES, 0, 0), new
        cdef Py_ssize_t size = len(data) - INTSET_HEADER_BYTES, index
        if size < 0 or not self.has_space(size):
            return False
        memcpy(&given.width, given.start - 8, 4)
        memcpy(&given.count, given.start - 4, 4)
        if given.width not in (2, 4, 8) or size != given.width * given.count:
            return False
        for index in range(1, given.count):
            if get(&given, index - 1) >= get(&given, index):
                return False
        reshape(self, &new, given.count, given.width)
        memcpy(new.start, given.start, size)
        return True

    cpdef mark_converted(self):
        cdef Integers array
        if open_integers(self, &array):
            members = self.packed_elements()
            self.clear_packed()
            self.extend(members)
        Packed.mark_converted(self)

    cpdef Py_ssize_t end(self) noexcept:
        cdef Integers array
        return HEADER_BYTES + array.count if open_integers(self, &array) else Packed.end(self)

    cpdef Py_ssize_t position_of(self, Py_ssize_t index) noexcept:
        cdef Integers array
        if not open_integers(self, &array):
            return Packed.position_of(self, index)
        return HEADER_BYTES + max(0, min(index, array.count))

    cpdef Py_ssize_t index_of(self, Py_ssize_t position) noexcept:
        cdef Integers array
        return position - HEADER_BYTES if open_integers(self, &array) else Packed.index_of(self, position)

    cpdef Py_ssize_t next_position(self, Py_ssize_t position) noexcept:
        cdef Integers array
        return position + 1 if open_integers(self, &array) else Packed.next_position(self, position)

    cpdef Py_ssize_t find_from(self, Py_ssize_t position, bytes text, int step) noexcept:
        cdef Integers array
        cdef long long value
        cdef Py_ssize_t rank
        if not open_integers(self, &array):
            return Packed.find_from(self, position, text, step)
        if text is None or not read_integer(PyBytes_AS_STRING(text), len(text), &value):
            return -1
        rank = rank_of(&array, value)
        if position - HEADER_BYTES <= rank < array.count and get(&array, rank) == value:
            return HEADER_BYTES + rank
        return -1

    cpdef bytes element_at(self, Py_ssize_t position):
        cdef Integers array
        if not open_integers(self, &array):
            return Packed.element_at(self, position)
        if not 0 <= position - HEADER_BYTES < array.count:
            raise IndexError(position)
        return text_of(get(&array, position - HEADER_BYTES))

    cpdef list elements_from(self, Py_ssize_t position, Py_ssize_t count, int step):
        cdef Integers array
        cdef Py_ssize_t index = position - HEADER_BYTES
        if not open_integers(self, &array):
            return Packed.elements_from(self, position, count, step)
        found = []
        while count > 0 and 0 <= index < array.count:
            found.append(text_of(get(&array, index)))
            index += step
            count -= 1
        return found

    cpdef int write_elements(
        self, ReplyBuilder out, Py_ssize_t position, Py_ssize_t count, int step, int width=1
    ) except -1:
        cdef Integers array
        cdef Py_ssize_t start = position - HEADER_BYTES, index
        if not open_integers(self, &array):
            return Packed.write_elements(self, out, position, count, step, width)
        if step != 1 or not 0 <= start <= array.count or count > array.count - start:
            raise IndexError(position)
        for index in range(start, start + count):
            out.bulk_integer(get(&array, index))
        return 0

    cpdef int remove_elements(self, Py_ssize_t position, Py_ssize_t count) except -1:
        cdef Integers array
        cdef Py_ssize_t index = position - HEADER_BYTES
        cdef char* at
        if not open_integers(self, &array):
            return Packed.remove_elements(self, position, count)
        count = min(count, array.count - index)
        if index >= 0 and count > 0:
            at = array.start + index * array.width
            memmove(at, at + count * array.width, (array.count - index - count) * array.width)
            reshape(self, &array, array.count - count, array.width)
        return 0
