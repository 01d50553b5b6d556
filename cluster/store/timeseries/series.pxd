cimport cython

from starling.cluster.store.timeseries.chunks cimport first_time
from starling.cluster.store.timeseries.reader cimport Reader
from starling.cluster.store.timeseries.rules cimport Rule
from starling.cluster.store.timeseries.samples cimport Samples, rows_until, time_at, value_at
from starling.protocol.value_types cimport DeclaredValue

cdef int _BLOCK, _LAST, _FIRST, _MIN, _MAX, _SUM, _TAIL_BYTES_MAX, _SERIES_BYTES, _RULE_BYTES, _OBJECT_BYTES


@cython.final
cdef class Series(Samples):
    cdef public bytes name, source
    cdef public long long retention, ignored_ms
    cdef public double ignored_change
    cdef public int policy, chunk_size
    cdef public tuple labels, rules
    cdef public bint is_filling

    cpdef long long oldest(self) noexcept
    cpdef Reader reader(self)
    cpdef trim(self)
    cpdef long long remove(self, long long start, long long end) except *
    @cython.locals(oldest=cython.longlong)
    cpdef long long earliest(self) except *
    @cython.locals(chunks=list, size=Py_ssize_t)
    cpdef Py_ssize_t memory_bytes(self) except -1
    @cython.locals(index=Py_ssize_t, rows=bytearray, at=Py_ssize_t)
    cpdef add(self, long long time, double value, int policy)
    cpdef bint ignores(self, long long time, double value, int policy) noexcept
    @cython.locals(rule=Rule)
    cpdef Rule rule_for(self, bytes destination)
    cpdef bint is_fed_by(self, Series source) except -1


@cython.locals(keeps=bint)
cdef double _merged(double old, double new, int policy) except? -1


@cython.final
cdef class TimeSeries(DeclaredValue):
    pass
