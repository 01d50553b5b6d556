cimport cython

from starling.cluster.store.values.packed cimport Packed
from starling.cluster.store.values.scored_list cimport ScoredList
from starling.cluster.store.values.storage cimport LargeStorage
from starling.protocol.resp.builder cimport ReplyBuilder


cdef struct Block:
    Block* previous
    Block* next
    unsigned int count, capacity
    unsigned int begin, end  # the used byte range; there may be free space on both sides


@cython.final
@cython.no_gc
cdef class Elements(LargeStorage):
    cdef Block* _first
    cdef Block* _last
    cdef Block* _bookmark  # the block at which relocate() continues
    cdef Py_ssize_t _count, _changes, _small_blocks, _small_bytes, _large_bytes

    cpdef Elements copy(self)
    cpdef int push(self, bytes element, bint left) except -1
    cpdef int append_packed(self, Packed other) except -1
    cpdef bytes pop(self, bint left)
    cpdef int drop_end(self, Py_ssize_t count, bint left) except -1
    cpdef bytes at(self, Py_ssize_t index)
    cpdef int replace(self, Py_ssize_t index, bytes element) except -1
    cpdef bint insert(self, bytes pivot, bytes element, bint before) except -1
    cpdef list indexes(
        self, bytes element, bint reverse, Py_ssize_t skipped, Py_ssize_t limit, Py_ssize_t compared
    )
    cpdef Py_ssize_t remove(self, bytes element, bint reverse, Py_ssize_t limit) except -1
    cpdef list slice(self, Py_ssize_t start, Py_ssize_t stop)
    cpdef int collect(self, ScoredList into, Py_ssize_t start, Py_ssize_t stop) except -1
    cpdef int write_range(self, ReplyBuilder out, Py_ssize_t first, Py_ssize_t count, bint reverse) except -1
