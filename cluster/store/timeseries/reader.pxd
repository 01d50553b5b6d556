cimport cython

from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.chunks cimport first_time, last_time
from starling.cluster.store.timeseries.samples cimport Samples, rows_until, time_at, value_at
from starling.cluster.store.timeseries.words cimport Doubles, Words


@cython.final
cdef class Query:
    cdef public long long start, end, count, duration, alignment, label_offset
    cdef public bint reverse, latest, filters_values, fills_gaps
    cdef public list timestamps
    cdef public double low, high
    cdef public tuple aggregators
    cdef public Py_ssize_t width


@cython.final
cdef class Reader:
    cdef public Samples samples
    cdef Query _query
    cdef public long long oldest, newest, time
    cdef public double value

    cpdef object pieces(self, long long start, long long end)
    @cython.locals(query=Query, rows=bytearray)
    cpdef bytearray rows(self, Py_ssize_t index, long long start, long long end)
    @cython.locals(found=bytearray, wanted=list, rows=bytearray, time=cython.longlong, at=Py_ssize_t)
    cdef bytearray _named_rows(self, Py_ssize_t index, long long start, long long end, list timestamps)
    @cython.locals(found=bytearray, rows=bytearray)
    cpdef bytearray read(self, long long start, long long end, long long count, bint reverse)
    cpdef bint before(self, long long time, bint skips_nan) except -1
    @cython.locals(start=cython.longlong, end=cython.longlong)
    cpdef bint after(self, long long time, bint skips_nan) except -1
    @cython.locals(rows=bytearray, size=Py_ssize_t, at=Py_ssize_t)
    cdef bint _nearest(self, long long start, long long end, bint reverse, bint skips_nan) except -1


@cython.locals(bits=Words, values=Doubles, end=Py_ssize_t, at=Py_ssize_t, value=double)
cdef Py_ssize_t _move_passing(bytearray rows, double low, double high) except -1
