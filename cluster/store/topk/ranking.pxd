cimport cython
from libc.stdint cimport uint32_t, uint64_t

from starling.cluster.store.bloom.murmur cimport murmur2
from starling.cluster.store.cms.cells cimport cell, find_pair, increase, set_cell

cdef uint32_t _FINGERPRINT_SEED
cdef uint64_t _MULTIPLIER, _INCREMENT, _MASK
cdef double _CERTAIN


@cython.final
@cython.no_gc
cdef class Ranking:
    cdef readonly size_t width, depth
    cdef readonly double decay
    cdef public uint64_t random_state
    cdef public bytearray buckets, heap
    cdef public list items

    cpdef bint contains(self, bytes item) except -1
    @cython.locals(fingerprint=uint32_t, highest=cython.longlong, row=size_t, at=Py_ssize_t)
    cpdef long long count(self, bytes item) except *
    @cython.locals(
        fingerprint=uint32_t, highest=cython.longlong, row=size_t, at=Py_ssize_t, held=cython.longlong,
        left=cython.longlong,
    )
    cpdef object add(self, bytes item, long long amount)
    @cython.locals(size=Py_ssize_t, keys=list, at=Py_ssize_t, count=cython.longlong, key=cython.longlong)
    cpdef list ranked(self)
    cdef inline Py_ssize_t _bucket(self, bytes item, size_t row) except -1
    @cython.locals(at=Py_ssize_t)
    cdef Py_ssize_t _position(self, bytes item, uint32_t fingerprint) except -2
    @cython.locals(chance=uint64_t, attempts=uint64_t)
    cdef Py_ssize_t _wear_down(self, Py_ssize_t at, uint64_t held, uint64_t amount) except -1
    @cython.locals(heap=bytearray, size=Py_ssize_t, limit=cython.longlong, child=Py_ssize_t)
    cdef void _sink(self, Py_ssize_t at, object item, uint32_t fingerprint, long long count) except *
    cdef inline void _put(self, Py_ssize_t at, object item, uint32_t fingerprint, uint32_t count) except *


@cython.locals(result=double)
cdef uint64_t _chance(double decay, uint64_t count) noexcept
