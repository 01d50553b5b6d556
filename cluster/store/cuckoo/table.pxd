cimport cython
from libc.stdint cimport uint8_t, uint64_t

from starling.cluster.store.values.hyperloglog cimport murmur64a

cdef uint64_t _MIXER
cdef long long _COUNT_MAX


@cython.final
@cython.no_gc
cdef class Table:
    cdef public list layers
    cdef readonly long long items, deletions
    cdef readonly unsigned int bucket_size, iterations, expansion

    @cython.locals(total=Py_ssize_t, layer=bytearray)
    cpdef Py_ssize_t size(self) except -1
    @cython.locals(hashed=uint64_t, fingerprint=uint8_t, layer=bytearray)
    cpdef bint contains(self, bytes item) except -1
    @cython.locals(
        hashed=uint64_t, fingerprint=uint8_t, layer=bytearray, found=Py_ssize_t, first=Py_ssize_t,
        second=Py_ssize_t, slot=Py_ssize_t,
    )
    cpdef Py_ssize_t count(self, bytes item) except -1
    @cython.locals(hashed=uint64_t, fingerprint=uint8_t, number=Py_ssize_t)
    cpdef bint add(self, bytes item) except -1
    @cython.locals(hashed=uint64_t, fingerprint=uint8_t, number=Py_ssize_t)
    cpdef bint delete(self, bytes item) except -1
    @cython.locals(number=Py_ssize_t)
    cpdef compact(self, bint thorough)
    @cython.locals(size=size_t)
    cdef inline Py_ssize_t _start(self, bytearray layer, uint64_t hashed) except -1
    @cython.locals(start=Py_ssize_t, slot=Py_ssize_t)
    cdef inline Py_ssize_t _find_in(self, bytearray layer, uint64_t hashed, uint8_t wanted) except -2
    @cython.locals(at=Py_ssize_t)
    cdef inline Py_ssize_t _find(self, bytearray layer, uint64_t hashed, uint8_t fingerprint, uint8_t wanted) except -2
    @cython.locals(at=Py_ssize_t)
    cdef inline bint _replace(self, bytearray layer, uint64_t hashed, uint8_t fingerprint, uint8_t old, uint8_t new) except -1
    @cython.locals(step=cython.uint, at=Py_ssize_t)
    cdef bint _displace(self, bytearray layer, uint64_t hashed, uint8_t homeless) except -1
    @cython.locals(layer=bytearray, is_empty=bint, work=Py_ssize_t, at=size_t, fingerprint=uint8_t, older=Py_ssize_t)
    cdef bint _drain(self, Py_ssize_t number) except -1
