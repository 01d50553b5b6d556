cimport cython

from starling.cluster.store.timeseries.chunks cimport first_time, last_time, pack, sample_count, unpack
from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.words cimport Integers


@cython.locals(times=Integers, low=Py_ssize_t, high=Py_ssize_t, middle=Py_ssize_t)
cpdef Py_ssize_t rows_until(bytearray rows, long long time) except -1
cpdef long long time_at(bytearray rows, Py_ssize_t index) noexcept
cpdef double value_at(bytearray rows, Py_ssize_t index) noexcept


cdef class Samples:
    cdef public list chunks
    cdef public bytearray tail
    cdef public long long count, last_time
    cdef public double last_value
    cdef public bint compresses

    @cython.locals(low=Py_ssize_t, high=Py_ssize_t, middle=Py_ssize_t)
    cpdef Py_ssize_t find(self, long long time) except -1
    cpdef bytearray piece(self, Py_ssize_t index)
    @cython.locals(rows=bytearray, low=Py_ssize_t, high=Py_ssize_t)
    cpdef bytearray clipped(self, Py_ssize_t index, long long start, long long end)
    cpdef append(self, long long time, double value)
    @cython.locals(index=Py_ssize_t, rows=bytearray, dropped=Py_ssize_t)
    cpdef pack_tail(self, long long oldest)
    @cython.locals(row=bytearray, low=Py_ssize_t, high=Py_ssize_t)
    cpdef put(self, Py_ssize_t index, bytearray rows, long long time, double value)
    @cython.locals(before=cython.longlong, first=Py_ssize_t, last=Py_ssize_t)
    cpdef long long delete(self, long long start, long long end) except *
    @cython.locals(index=Py_ssize_t, earlier=Py_ssize_t, count=cython.longlong)
    cpdef long long count_from(self, long long time) except *
    @cython.locals(rows=bytearray, low=Py_ssize_t, high=Py_ssize_t)
    cdef _cut(self, Py_ssize_t index, long long start, long long end)
    @cython.locals(index=Py_ssize_t)
    cdef _drop(self, Py_ssize_t first, Py_ssize_t end)
    @cython.locals(half=Py_ssize_t)
    cdef _replace(self, Py_ssize_t index, bytearray rows)
    cdef _note_last(self, bytearray rows)
