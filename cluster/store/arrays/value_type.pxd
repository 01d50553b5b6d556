cimport cython

from starling.cluster.store.arrays.elements cimport Elements
from starling.cluster.store.arrays.rdb cimport read_elements, read_header
from starling.protocol.value_types cimport DeclaredValue


@cython.final
@cython.no_gc
cdef class Array(DeclaredValue):
    pass
