cimport cython

from starling.cluster.store.key_entry cimport KeyEntry, expiry_of
from starling.cluster.store.slot_tables cimport SlotTables
from starling.cluster.store.table cimport Slot
from starling.protocol.keyslot cimport key_slot


cdef class ExpiringTables(SlotTables):
    cdef public object on_expired, on_fields_expired, on_hash_expired, on_slow_expiry
    cdef public bint deletes_expired, owns_expiry, hides_expired
    cdef public long long expired

    @cython.locals(slot=Slot, entry=KeyEntry)
    cpdef KeyEntry peek(self, bytes key)
    @cython.locals(entry=KeyEntry)
    cpdef bint exists(self, bytes key) except -1
    cpdef bint delete(self, bytes key) except -1
    @cython.locals(slot=Slot, entry=KeyEntry, number=int, change=int, earliest_ms=cython.longlong)
    cpdef set_expire(self, bytes key, long long at_ms)
    cdef _track_local_expiry(self, bytes key, long long at_ms)
    cdef bint _expire_if_needed(self, bytes key) except -1
    @cython.locals(slot=Slot)
    cdef bint _may_expire(self, bytes key) except -1
    @cython.locals(began_ns=cython.longlong, spent_ns=cython.longlong)
    cpdef _remove_expired(self, bytes key)
    cpdef object without_expired_fields(self, bytes key, object value, list fields, bint writes)
