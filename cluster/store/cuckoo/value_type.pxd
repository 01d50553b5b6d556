cimport cython

from starling.cluster.store.cuckoo.table cimport Table
from starling.protocol.value_types cimport DeclaredValue


@cython.final
@cython.no_gc
cdef class CuckooFilter(DeclaredValue):
    pass


@cython.locals(size=Py_ssize_t, layers=list)
cpdef tuple header_of(Table table)
