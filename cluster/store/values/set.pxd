cimport cython

from starling.cluster.store.values.large cimport Large
from starling.cluster.store.values.packed cimport Packed


@cython.final
@cython.no_gc
cdef class Set(Packed):
    @cython.locals(large=Large, is_marked=cython.bint)
    cpdef bint add(self, bytes member, object limits=*) except -1
    @cython.locals(large=Large, place=cython.Py_ssize_t)
    cpdef object pop_random(self, random)
    @cython.locals(large=Large)
    cpdef bint remove(self, bytes member) except -1
