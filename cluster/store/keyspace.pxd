cimport cython

from starling.cluster.store.expiring_tables cimport ExpiringTables
from starling.cluster.store.key_entry cimport KeyEntry, expiry_of, touch, value_in
from starling.cluster.store.table cimport Slot
from starling.protocol.keyslot cimport key_slot


cdef class Keyspace(ExpiringTables):
    cdef public int index
    cdef public object on_new, on_miss, on_use
    cdef public bint touches
    cdef public long long hits, misses

    @cython.locals(slot=Slot, entry=KeyEntry)
    cpdef object get(self, bytes key)
    @cython.locals(slot=Slot, entry=KeyEntry)
    cpdef KeyEntry entry(self, bytes key)
    @cython.locals(slot=Slot, entry=KeyEntry)
    cpdef KeyEntry lookup_for_write(self, bytes key)
    @cython.final
    cdef inline int _touch(self, KeyEntry entry) except -1
    cpdef record_miss(self, bytes key)
    @cython.locals(tries=Py_ssize_t)
    cpdef bytes random_key(self, object random)
    cpdef object typed(self, bytes key, object kind)
    cpdef object string(self, bytes key)
    @cython.locals(entry=KeyEntry)
    cpdef object typed_or_new(self, bytes key, object kind)
    @cython.locals(entry=KeyEntry)
    cpdef object typed_for_write(self, bytes key, object kind)
    @cython.locals(entry=KeyEntry)
    cpdef object hash_for(self, bytes key, list fields, bint writes)
    cdef object _narrowed(self, bytes key, object value, object kind, bint writes)
    @cython.locals(slot=Slot, entry=KeyEntry, number=int, change=int, earliest_ms=cython.longlong)
    cpdef put(self, bytes key, object value, long long expire_ms=*)
    @cython.locals(slot=Slot, number=int)
    cpdef bint load(self, bytes key, object value, long long expire_ms=*) except -1
    @cython.locals(slot=Slot, entry=KeyEntry)
    cpdef replace_value(self, bytes key, object value)
