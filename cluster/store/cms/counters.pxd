cimport cython

from starling.cluster.store.bloom.murmur cimport murmur2
from starling.cluster.store.cms.cells cimport cell, increase, set_to_sum

cdef long long _CELL_MAX, _TOTAL_MAX


@cython.final
@cython.no_gc
cdef class Counters:
    cdef readonly size_t width, depth
    cdef readonly long long total
    cdef public bytearray cells

    @cython.locals(least=cython.longlong, row=size_t)
    cpdef long long count(self, bytes item) except *
    @cython.locals(least=cython.longlong, row=size_t)
    cpdef long long add(self, bytes item, long long amount) except *
    @cython.locals(source=Counters, sources=list, total=object)
    cpdef bint merge(self, dict weights) except -1
    cdef inline Py_ssize_t _index(self, bytes item, size_t row) except -1
