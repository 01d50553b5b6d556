# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of scored_list.py: an array of items, whose members are copied into large chunks."""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc, PyMem_Realloc
from libc.limits cimport UINT_MAX
from libc.math cimport NAN
from libc.string cimport memcpy

from starling.protocol.doubles cimport read_decimal

from starling.cluster.store.values.signals import handle_signals

cdef enum:
    ITEMS_MIN = 21  # these and the first chunk fit Python's pools
    CHUNK_BYTES_MIN = 512
    CHUNK_BYTES_MAX = 1 << 20
    INSERTION_SORT_MAX = 8
    SIGNAL_ITEMS = 1 << 16


cdef inline Scored* item_at(ScoredList self, Py_ssize_t index) except NULL:
    if not 0 <= index < self.count:
        raise IndexError(index)
    return self.items + index


cdef int grow(ScoredList self) except -1:
    cdef Py_ssize_t capacity = max(2 * self._capacity, <Py_ssize_t>ITEMS_MIN)
    cdef void* items = PyMem_Realloc(self.items, capacity * sizeof(Scored)) if capacity < UINT_MAX else NULL
    if items == NULL:
        raise MemoryError
    self.items, self._capacity = <Scored*>items, capacity
    return 0


cdef int add_chunk(ScoredList self, Py_ssize_t needed) except -1:
    cdef Py_ssize_t size = min(max(4 * self._chunk_bytes, <Py_ssize_t>CHUNK_BYTES_MIN), CHUNK_BYTES_MAX)
    cdef char* chunk
    if size == CHUNK_BYTES_MAX:
        handle_signals()
    size = max(size, needed + <Py_ssize_t>sizeof(char*))
    chunk = <char*>PyMem_Malloc(size) if needed < UINT_MAX else NULL
    if chunk == NULL:
        raise MemoryError
    (<char**>chunk)[0] = self._chunk
    self._chunk, self._chunk_bytes = chunk, size
    self._free, self._free_bytes = chunk + sizeof(char*), size - sizeof(char*)
    return 0


cdef void free_chunks(char* chunk) noexcept:
    cdef char* previous
    while chunk != NULL:
        previous = (<char**>chunk)[0]
        PyMem_Free(chunk)
        chunk = previous


cdef inline bint precedes(const Scored* item, const Scored* other, bint reverse) noexcept:
    if reverse:
        item, other = other, item
    if item.score != other.score:
        return item.score < other.score
    return compare_members(item.text, item.size, other.text, other.size) < 0


cdef int merge_sort(Scored* items, Py_ssize_t count, Scored* spare, bint reverse) except -1:
    """Sorts stably. `spare` must have space for half of the items."""
    cdef Py_ssize_t half = count // 2, at, left = 0, right = half
    cdef Scored moved
    cdef bint takes_right
    if count <= INSERTION_SORT_MAX:
        for right in range(1, count):
            moved, at = items[right], right
            while at and precedes(&moved, &items[at - 1], reverse):
                items[at] = items[at - 1]
                at -= 1
            items[at] = moved
        return 0
    merge_sort(items, half, spare, reverse)
    merge_sort(items + half, count - half, spare, reverse)
    if count >= SIGNAL_ITEMS:
        handle_signals()
    if not precedes(&items[half], &items[half - 1], reverse):
        return 0
    memcpy(spare, items, half * sizeof(Scored))
    while left < half and right < count:
        takes_right = precedes(&items[right], &spare[left], reverse)
        items[left + right - half] = (&items[right] if takes_right else &spare[left])[0]
        right += takes_right
        left += 1 - takes_right
    memcpy(items + left + right - half, spare + left, (half - left) * sizeof(Scored))
    return 0


@cython.final
@cython.no_gc
@cython.freelist(4)
cdef class ScoredList:
    def __dealloc__(self):
        PyMem_Free(self.items)
        free_chunks(self._chunk)

    cdef int add_text(self, const char* text, Py_ssize_t size, double score) except -1:
        if self.count == self._capacity:
            grow(self)
        if size >= self._free_bytes:
            add_chunk(self, size + 1)
        self.items[self.count] = Scored(score, <char*>memcpy(self._free, text, size), size, self.count)
        self._free += size
        self._free_bytes -= size
        self.count += 1
        self.longest = max(self.longest, size)
        return 0

    cpdef int add(self, bytes member, double score) except -1:
        cdef Py_ssize_t size = len(member)
        return self.add_text(PyBytes_AS_STRING(member), size, score)

    cpdef int add_all(self, object members, double score) except -1:
        for member in members:
            self.add(member, score)
        return 0

    cpdef int add_from(self, ScoredList other, Py_ssize_t index) except -1:
        cdef Scored* item = item_at(other, index)
        return self.add_text(item.text, item.size, item.score)

    cpdef int clear(self) except -1:
        self.count = self.longest = 0
        if self._chunk != NULL:
            free_chunks((<char**>self._chunk)[0])
            (<char**>self._chunk)[0] = NULL
            self._free, self._free_bytes = self._chunk + sizeof(char*), self._chunk_bytes - sizeof(char*)
        return 0

    cpdef bytes member_at(self, Py_ssize_t index):
        cdef Scored* item = item_at(self, index)
        return PyBytes_FromStringAndSize(item.text, item.size)

    cpdef double score_at(self, Py_ssize_t index) except? -1:
        return item_at(self, index).score

    cpdef Py_ssize_t origin_at(self, Py_ssize_t index) except -1:
        return item_at(self, index).origin

    cpdef double decimal_at(self, Py_ssize_t index) except? -1:
        cdef Scored* item = item_at(self, index)
        cdef double value
        return value if read_decimal(item.text, item.size, &value) else NAN

    cpdef int set_score(self, Py_ssize_t index, double score) except -1:
        item_at(self, index).score = score
        return 0

    cpdef int write_member(self, ReplyBuilder out, Py_ssize_t index) except -1:
        cdef Scored* item = item_at(self, index)
        return out.bulk_at(item.text, item.size)

    cpdef int sort(self, bint reverse) except -1:
        cdef Py_ssize_t at = 1, count = self.count
        cdef Scored* spare
        # Exactly the opposite order is common: RDB files store sorted sets that way.
        while at < count and precedes(&self.items[at], &self.items[at - 1], reverse):
            at += 1
        if at >= count:
            for at in range(count // 2):
                self.items[at], self.items[count - 1 - at] = self.items[count - 1 - at], self.items[at]
            return 0
        spare = <Scored*>PyMem_Malloc(count // 2 * sizeof(Scored))
        if spare == NULL:
            raise MemoryError
        try:
            return merge_sort(self.items, count, spare, reverse)
        finally:
            PyMem_Free(spare)
