cimport cython

from starling.cluster.store.key_entry cimport expiry_of
from starling.cluster.store.keyspace cimport Keyspace


@cython.final
cdef class TtlSamples:
    cdef object _random
    cdef dict _cached

    @cython.locals(keys=Py_ssize_t)
    cpdef average_ttl_ms(self, Keyspace database)
    cdef list _draw(self, Keyspace database)
    cdef list _times(self, object slot, Py_ssize_t count)
