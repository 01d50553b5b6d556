cimport cython

from starling.cluster.store.key_entry cimport expiry_of
from starling.cluster.store.keyspace cimport Keyspace
from starling.cluster.store.random_keys cimport next_filled
from starling.cluster.store.table cimport Slot
from starling.protocol.keyslot cimport key_slot

cdef Py_ssize_t SAMPLED_KEYS


@cython.final
cdef class TtlSamples:
    cdef object _random
    cdef dict _cached

    @cython.locals(keys=Py_ssize_t, times_ms=list, now_ms=object)
    cpdef average_ttl_ms(self, Keyspace database)
    cdef list _recent_sample(self, Keyspace database, Py_ssize_t keys, object now_ms)
    @cython.locals(slot=Slot, keys=list)
    cdef list _draw(self, Keyspace database)
    @cython.locals(number=Py_ssize_t, step=Py_ssize_t)
    cdef list _some_slots(self, Keyspace database)


@cython.locals(number=Py_ssize_t)
cdef list _all_slots(Keyspace database)
@cython.locals(slot=Slot, total=Py_ssize_t)
cdef list _running_totals(list slots)
