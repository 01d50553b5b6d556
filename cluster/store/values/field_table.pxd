cimport cython

from starling.cluster.store.values.member_table cimport MemberTable, Record
from starling.protocol.resp.builder cimport ReplyBuilder


cdef struct Deadline:
    long long at_ms
    Record* record


@cython.final
@cython.no_gc
cdef class FieldTable(MemberTable):
    cdef public long long indexed_ms
    cdef Deadline* _heap
    cdef unsigned int _heap_count, _heap_capacity

    cpdef Py_ssize_t set_value(self, bytes field, bytes value) except -1
    cpdef bytes value_at(self, Py_ssize_t index)
    cpdef Py_ssize_t value_length_at(self, Py_ssize_t index) except -1
    cpdef int write_items(self, ReplyBuilder out, Py_ssize_t start, Py_ssize_t stop, bint with_fields) except -1
    cpdef long long expiry_at(self, Py_ssize_t index) except -1
    cpdef int set_expiry(self, Py_ssize_t index, long long at_ms) except -1
    cpdef long long next_ms(self) noexcept
    cpdef Py_ssize_t next_to_expire(self) noexcept
    cpdef Py_ssize_t count_expired(self, long long now_ms, Py_ssize_t limit) noexcept
    cpdef bint has_live(self, long long now_ms) noexcept
