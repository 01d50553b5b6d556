cimport cython

from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.aggregators cimport Aggregate, bucket_end, bucket_start
from starling.cluster.store.timeseries.reader cimport Query, Reader
from starling.cluster.store.timeseries.samples cimport time_at, value_at
from starling.cluster.store.timeseries.words cimport Doubles, Integers

cdef double _NAN


@cython.locals(count=object, span=object, size=object, start=cython.longlong, rows=bytearray)
cpdef bytearray aggregated(Reader reader, Query query, long long empty_max)


@cython.final
cdef class _Scan:
    cdef Reader _reader
    cdef Query _query
    cdef list _aggregates
    cdef bytearray _rows
    cdef bint _weighs
    cdef Py_ssize_t _size
    cdef long long _start, _empty_left, _left, _first, _last, _next_time
    cdef double _next_value

    @cython.locals(reader=Reader, query=Query, start=cython.longlong, each=Aggregate)
    cpdef bytearray run(self, long long count)
    @cython.locals(times=Integers, first=Py_ssize_t, size=Py_ssize_t, end=Py_ssize_t, each=Aggregate)
    cdef _add(self, bytearray rows)
    @cython.locals(
        times=Integers, values=Doubles, size=Py_ssize_t, aggregate=Aggregate, duration=cython.longlong,
        offset=cython.longlong, labels=Integers, results=Doubles, end=Py_ssize_t, value=double,
    )
    cdef Py_ssize_t _add_adjacent(self, bytearray rows, Py_ssize_t first) except -1
    cdef _reserve(self, Py_ssize_t count)
    cdef _advance(self, long long time, double value)
    @cython.locals(query=Query, is_next=bint, start=cython.longlong, each=Aggregate)
    cdef _open(self, long long time)
    @cython.locals(query=Query, count=cython.longlong, each=Aggregate, has_next=bint)
    cdef _close(self, long long next_time, double next_value)
    @cython.locals(label=cython.longlong, values=Doubles, each=Aggregate)
    cdef _write(self, long long end)


@cython.locals(end=Py_ssize_t)
cdef Py_ssize_t _end_of_bucket(Integers times, Py_ssize_t first, Py_ssize_t size, long long last) noexcept
@cython.locals(found=bytearray, aggregate=Aggregate, first=Py_ssize_t, size=Py_ssize_t, time=cython.longlong, end=Py_ssize_t)
cpdef bytearray reduce_rows(bytearray rows, int code)
