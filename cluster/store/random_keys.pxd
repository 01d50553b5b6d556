cimport cython

from starling.cluster.store.table cimport KeyEntry, Slot, gather
from starling.protocol.keyslot cimport key_slot


@cython.final
cdef class RandomKeys:
    cdef list _pool
    cdef object _cumulative
    cdef Py_ssize_t _keys_left
    cdef bint _has_crowded_slots

    cpdef object one(self, list slots, bytearray filled, Py_ssize_t size, object random)
    cpdef list sample(self, list slots, bytearray filled, Py_ssize_t size, object random, Py_ssize_t count,
                      long long before_ms)
    @cython.locals(
        cumulative=cython.longlong[::1], total=Py_ssize_t, largest=Py_ssize_t, size=Py_ssize_t,
        slot=Py_ssize_t
    )
    cdef object _cumulative_sizes(self, list slots, Py_ssize_t count)
