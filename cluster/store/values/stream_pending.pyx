# cython: boundscheck=False, wraparound=False, cdivision=True
"""Cython version of stream_pending.py. It keeps fixed-size records in sorted chunks, without Python objects.

A lookup is two binary searches: for the chunk, and within it. New ids are nearly always the highest, so
chunks fill completely.
"""

cimport cython
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject, PyTypeObject
from cpython.ref cimport Py_XDECREF, Py_XINCREF
from libc.string cimport memcpy, memmove, memset

from starling.cluster.store.relocator cimport Relocator

cdef enum:
    CHUNK_RECORDS_MAX = 128


cdef struct Key:  # an id in two halves, because records are not aligned for 128-bit integers
    unsigned long long ms, seq


cdef struct Record:  # An IdSet stores only the key.
    Key key
    PyObject* consumer  # an owned reference
    long long delivered_ms, deliveries


cdef struct Position:
    Py_ssize_t chunk, index


cdef inline Record* record_at(IdSet ids, Py_ssize_t chunk, Py_ssize_t index) noexcept:
    return <Record*>(ids._chunks[chunk].records + index * ids._record_bytes)


cdef inline Id id_at(IdSet ids, Py_ssize_t chunk, Py_ssize_t index) noexcept:
    cdef Key* key = <Key*>record_at(ids, chunk, index)
    return <Id>key.ms << 64 | key.seq


cdef inline Id last_in(IdSet ids, Py_ssize_t chunk) noexcept:
    return id_at(ids, chunk, ids._chunks[chunk].count - 1)


cdef bint seek(IdSet ids, Id id_, Position* at) noexcept:
    """Finds the first record whose id is at least `id_`. Returns False if there is none."""
    cdef Py_ssize_t low = 0, high = ids._chunk_count - 1, middle
    if high < 0 or last_in(ids, high) < id_:
        return False
    if id_at(ids, high, 0) <= id_:
        low = high
    while low < high:
        middle = (low + high) // 2
        if last_in(ids, middle) < id_:
            low = middle + 1
        else:
            high = middle
    at.chunk = low
    low, high = 0, ids._chunks[at.chunk].count - 1
    while low < high:
        middle = (low + high) // 2
        if id_at(ids, at.chunk, middle) < id_:
            low = middle + 1
        else:
            high = middle
    at.index = low
    return True


cdef inline bint find(IdSet ids, Id id_, Position* at) noexcept:
    return seek(ids, id_, at) and id_at(ids, at.chunk, at.index) == id_


cdef bint resize_chunk(IdSet ids, Chunk* chunk, int capacity) noexcept:
    cdef void* records = PyMem_Realloc(chunk.records, capacity * ids._record_bytes)
    if records == NULL:
        return False
    ids._allocated_bytes += (capacity - chunk.capacity) * ids._record_bytes
    chunk.records, chunk.capacity = <char*>records, capacity
    return True


cdef bint resize_directory(IdSet ids, Py_ssize_t capacity) noexcept:
    cdef void* chunks = PyMem_Realloc(ids._chunks, capacity * sizeof(Chunk))
    if chunks == NULL:
        return False
    ids._allocated_bytes += (capacity - ids._chunk_capacity) * <Py_ssize_t>sizeof(Chunk)
    ids._chunks, ids._chunk_capacity = <Chunk*>chunks, capacity
    return True


cdef int add_chunk(IdSet ids, Py_ssize_t index, int capacity) except -1:
    """Inserts an empty chunk, which the caller must fill."""
    cdef Chunk chunk = Chunk(NULL, 0, 0)
    if ids._chunk_count == ids._chunk_capacity and not resize_directory(ids, 2 * ids._chunk_count or 1):
        raise MemoryError
    if not resize_chunk(ids, &chunk, capacity):
        raise MemoryError
    memmove(ids._chunks + index + 1, ids._chunks + index, (ids._chunk_count - index) * sizeof(Chunk))
    ids._chunks[index] = chunk
    ids._chunk_count += 1
    return 0


cdef int split(IdSet ids, Position* at) except -1:
    """Splits the full chunk at a position in two, and moves the position along."""
    cdef int half = CHUNK_RECORDS_MAX // 2
    add_chunk(ids, at.chunk + 1, CHUNK_RECORDS_MAX)
    memcpy(record_at(ids, at.chunk + 1, 0), record_at(ids, at.chunk, half), half * ids._record_bytes)
    ids._chunks[at.chunk].count = ids._chunks[at.chunk + 1].count = half
    if at.index > half:
        at.chunk, at.index = at.chunk + 1, at.index - half
    return 0


cdef Record* insert(IdSet ids, Id id_) except NULL:
    """Returns the record of an id, after adding a zeroed one if it is missing."""
    cdef Position at
    cdef Chunk* chunk
    cdef char* record
    if seek(ids, id_, &at):
        if id_at(ids, at.chunk, at.index) == id_:
            return record_at(ids, at.chunk, at.index)
        if ids._chunks[at.chunk].count == CHUNK_RECORDS_MAX:
            split(ids, &at)
    else:
        if not ids._chunk_count or ids._chunks[ids._chunk_count - 1].count == CHUNK_RECORDS_MAX:
            add_chunk(ids, ids._chunk_count, 4)
        at.chunk = ids._chunk_count - 1
        at.index = ids._chunks[at.chunk].count
    chunk = ids._chunks + at.chunk
    if chunk.count == chunk.capacity and not resize_chunk(ids, chunk, 2 * chunk.capacity):
        raise MemoryError
    record = <char*>record_at(ids, at.chunk, at.index)
    memmove(record + ids._record_bytes, record, (chunk.count - at.index) * ids._record_bytes)
    memset(record, 0, ids._record_bytes)
    (<Key*>record).ms, (<Key*>record).seq = <unsigned long long>(id_ >> 64), <unsigned long long>id_
    chunk.count += 1
    ids._count += 1
    return <Record*>record


cdef void erase(IdSet ids, Position at) noexcept:
    cdef Chunk* chunk = ids._chunks + at.chunk
    cdef char* record = <char*>record_at(ids, at.chunk, at.index)
    chunk.count -= 1
    ids._count -= 1
    memmove(record, record + ids._record_bytes, (chunk.count - at.index) * ids._record_bytes)
    if chunk.count:
        if 4 * chunk.count < chunk.capacity:
            resize_chunk(ids, chunk, chunk.capacity // 2)
        return
    PyMem_Free(chunk.records)
    ids._allocated_bytes -= chunk.capacity * ids._record_bytes
    ids._chunk_count -= 1
    memmove(chunk, chunk + 1, (ids._chunk_count - at.chunk) * sizeof(Chunk))
    if 4 * (ids._chunk_count + 1) <= ids._chunk_capacity:
        resize_directory(ids, ids._chunk_capacity // 2)


cdef void free_chunks(IdSet ids) noexcept:
    cdef Py_ssize_t chunk, index
    for chunk in range(ids._chunk_count):
        if ids._record_bytes == sizeof(Record):
            for index in range(ids._chunks[chunk].count):
                Py_XDECREF(record_at(ids, chunk, index).consumer)
        PyMem_Free(ids._chunks[chunk].records)
    PyMem_Free(ids._chunks)
    ids._chunks = NULL
    ids._chunk_count = ids._chunk_capacity = ids._count = ids._allocated_bytes = 0


cdef class IdSet:
    def __cinit__(self):
        self._record_bytes = sizeof(Record) if isinstance(self, PendingList) else sizeof(Key)

    def __dealloc__(self):
        free_chunks(self)

    def clear(self):
        free_chunks(self)

    def relocate(self, Relocator relocator, Py_ssize_t left):
        """Defragments the last few of the first `left` chunks. Returns how many are left then."""
        cdef Chunk* chunk
        self._chunks = <Chunk*>relocator.relocated(self._chunks, self._chunk_capacity * sizeof(Chunk))
        left = min(left, self._chunk_count)
        while left:
            left -= 1
            chunk = self._chunks + left
            chunk.records = <char*>relocator.relocated(chunk.records, chunk.capacity * self._record_bytes)
            if relocator.budget <= 0:
                break
        return left

    def __sizeof__(self):
        return (<PyTypeObject*>IdSet).tp_basicsize + self._allocated_bytes

    def __len__(self):
        return self._count

    cpdef bint has(self, Id id_) noexcept:
        cdef Position at
        return find(self, id_, &at)

    cpdef int add(self, Id id_) except -1:
        if self._record_bytes != sizeof(Key):
            raise TypeError("use put()")
        insert(self, id_)
        return 0

    cpdef int remove(self, Id id_) except -1:
        cdef Position at
        cdef PyObject* consumer = NULL
        if not find(self, id_, &at):
            raise KeyError(id_)
        if self._record_bytes == sizeof(Record):
            consumer = record_at(self, at.chunk, at.index).consumer
        erase(self, at)
        Py_XDECREF(consumer)
        return 0

    cpdef bint reaches(self, Id low) noexcept:
        return self._count and last_in(self, self._chunk_count - 1) >= low

    cpdef Id ceiling(self, Id low) except? 0:
        cdef Position at
        if not seek(self, low, &at):
            raise IndexError(low)
        return id_at(self, at.chunk, at.index)

    cpdef Id highest(self) except? 0:
        if not self._count:
            raise IndexError("no ids")
        return last_in(self, self._chunk_count - 1)

    cpdef list ids(self):
        cdef Py_ssize_t chunk, index
        cdef list found = []
        for chunk in range(self._chunk_count):
            for index in range(self._chunks[chunk].count):
                found.append(id_at(self, chunk, index))
        return found


@cython.final
cdef class Consumer:
    __slots__ = ("name", "pending")  # MEMORY USAGE follows these attributes.

    def __init__(self, bytes name, long long seen_ms):
        self.name = name
        self.seen_ms = seen_ms
        self.active_ms = -1
        self.pending = IdSet.__new__(IdSet)


@cython.final
@cython.no_gc
@cython.freelist(4)
cdef class PendingEntry:
    pass


@cython.final
cdef class PendingList(IdSet):
    cpdef PendingEntry get(self, Id id_):
        cdef Position at
        cdef Record* record
        cdef PendingEntry found
        if not find(self, id_, &at):
            return None
        record = record_at(self, at.chunk, at.index)
        found = PendingEntry.__new__(PendingEntry)
        found.id_, found.consumer = id_, <Consumer>record.consumer
        found.delivered_ms, found.deliveries = record.delivered_ms, record.deliveries
        return found

    cpdef int put(self, Id id_, Consumer consumer, long long delivered_ms, long long deliveries) except -1:
        cdef Record* record = insert(self, id_)
        cdef PyObject* before = record.consumer
        record.consumer, record.delivered_ms, record.deliveries = <PyObject*>consumer, delivered_ms, deliveries
        Py_XINCREF(record.consumer)
        Py_XDECREF(before)
        return 0
