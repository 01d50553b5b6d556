cimport cython

from starling.cluster.store.clock cimport Clock
from starling.cluster.store.expiry cimport ExpiryIndex
from starling.cluster.store.key_entry cimport KeyEntry, collection_in, expiry_of
from starling.cluster.store.random_keys cimport RandomKeys
from starling.cluster.store.scan cimport scan_slots
from starling.cluster.store.table cimport Slot
from starling.protocol.keyslot cimport key_slot

cdef Slot _EMPTY_SLOT
cdef list _EMPTY_SLOTS
cdef unsigned char _VISIBLE, _HIDDEN


cdef class SlotTables:
    cdef public Clock clock
    cdef public list slots
    cdef public bytearray _filled
    cdef public Py_ssize_t _count
    cdef public ExpiryIndex expiry
    cdef public object field_expiry, lazy_free, ledger
    cdef public RandomKeys _random, _random_expiring
    cdef public set hidden_slots
    cdef public dict indexes
    cdef dict _postponed_hashes

    @cython.locals(slot=Slot)
    cpdef KeyEntry stored(self, bytes key)
    @cython.locals(slot=Slot)
    cdef _add(self, int number, bytes key, object value, long long expire_ms)
    cdef _replaced(self, bytes key, object old, object value)
    cpdef bint discard(self, bytes key) except -1
    @cython.locals(slot=Slot, entry=KeyEntry, number=int)
    cpdef KeyEntry delete_stored(self, bytes key)
    cdef _free_lazily(self, object value)
    @cython.locals(created=Slot)
    cdef Slot _create_slot(self, int number)
    @cython.locals(keys=Slot)
    cpdef shrink_slot(self, int slot)
    cpdef bint may_have_keys(self) except -1
    cpdef object keys(self)
    cpdef tuple scan(self, object cursor, Py_ssize_t count, Py_ssize_t end=*)
    cpdef list sample(self, object random, Py_ssize_t count, long long before_ms=*)
    cpdef list sample_expiring(self, object random, Py_ssize_t count, long long before_ms=*)
    cpdef swap(self, SlotTables other)
