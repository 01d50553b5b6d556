cimport cython

from starling.cluster.store.key_entry cimport KeyEntry, collection_in, flat_bytes, value_in
from starling.cluster.store.table cimport Slot

cdef Py_ssize_t _STRING_BYTES, _EXPIRING_STRING_BYTES


@cython.final
cdef class Footprint:
    cdef set _seen
    cdef public double small_blocks, small_bytes, large_bytes

    cpdef add(self, object obj, Py_ssize_t samples, double weight=*, int depth=*)
    cpdef _add_contents(self, object obj, Py_ssize_t samples, double weight, int depth)
    @cython.locals(size=Py_ssize_t, head=Py_ssize_t)
    cpdef add_shallow(self, object obj, double weight)
    @cython.locals(each=cython.double)
    cpdef count(self, Py_ssize_t size, double weight=*)


cdef Py_ssize_t _rounded(Py_ssize_t size) except -1
@cython.locals(found=Footprint)
cpdef Footprint footprint(bytes key, KeyEntry entry, Py_ssize_t samples)
@cython.locals(size=Py_ssize_t)
cpdef Py_ssize_t usage_bytes(bytes key, KeyEntry entry, Py_ssize_t samples) except -1
cpdef Py_ssize_t estimated_bytes(bytes key, KeyEntry entry, Py_ssize_t samples) except -1
@cython.locals(total=Py_ssize_t, measured=Py_ssize_t)
cpdef object slot_bytes(Slot slot, Py_ssize_t keys_max)
