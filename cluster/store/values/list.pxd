cimport cython

from starling.cluster.store.values.elements cimport Elements
from starling.cluster.store.values.large cimport LargeCollection
from starling.cluster.store.values.packed cimport Packed


@cython.final
@cython.no_gc
cdef class List(Packed):
    @cython.locals(large=LargeCollection, stored=Elements)
    cpdef Py_ssize_t push(self, object elements, bint left) except -1
    @cython.locals(large=LargeCollection, stored=Elements, position=cython.Py_ssize_t)
    cpdef pop(self, bint left)
