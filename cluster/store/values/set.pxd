cimport cython

from starling.cluster.store.values.large cimport LargeCollection
from starling.cluster.store.values.packed cimport Packed


@cython.final
@cython.no_gc
cdef class Set(Packed):
    @cython.locals(large=LargeCollection, is_converted=cython.bint)
    cpdef bint add(self, bytes member, object limits=*) except -1
    @cython.locals(large=LargeCollection, position=cython.Py_ssize_t)
    cpdef object pop_random(self, random)
    @cython.locals(large=LargeCollection)
    cpdef bint remove(self, bytes member) except -1
