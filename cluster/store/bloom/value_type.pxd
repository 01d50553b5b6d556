cimport cython

from starling.cluster.store.bloom.layout cimport allocate, header_of, layers_of
from starling.cluster.store.bloom.membership cimport locate
from starling.protocol.value_types cimport DeclaredValue


@cython.final
@cython.no_gc
cdef class BloomFilter(DeclaredValue):
    @cython.locals(start=Py_ssize_t, end=Py_ssize_t)
    cpdef bytes chunk(self, long long offset, Py_ssize_t size_max)
