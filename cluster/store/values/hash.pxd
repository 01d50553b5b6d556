cimport cython

from starling.cluster.store.values.large cimport LargeCollection
from starling.cluster.store.values.packed cimport Packed


@cython.no_gc
cdef class Hash(Packed):
    @cython.locals(large=LargeCollection, position=cython.Py_ssize_t, fields=dict)
    cpdef get(self, bytes field)
    @cython.locals(large=LargeCollection, position=cython.Py_ssize_t, is_new=cython.bint,
        fits=cython.bint)
    cpdef bint set(self, bytes field, bytes value, object limits=*) except -1
