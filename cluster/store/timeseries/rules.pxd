cimport cython

from starling.cluster.store.timeseries cimport words
from starling.cluster.store.timeseries.aggregators cimport Aggregate, bucket_end, bucket_start
from starling.cluster.store.timeseries.reader cimport Reader


@cython.final
cdef class Rule:
    cdef public bytes destination
    cdef public long long duration, alignment, start
    cdef public Aggregate aggregate
    cdef public bint skips_nan, weighs

    cpdef long long start_of(self, long long time) noexcept
    cpdef long long end_of(self, long long time) noexcept
    @cython.locals(aggregate=Aggregate, end=cython.longlong, rows=bytearray)
    cpdef Aggregate computed(self, Reader reader, long long start)
    @cython.locals(end=cython.longlong)
    cpdef double result(self, Reader reader, long long start, Aggregate aggregate) except? -1
    @cython.locals(aggregate=Aggregate)
    cpdef double open_result(self, Reader reader) except? -1
