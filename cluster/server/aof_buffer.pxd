from starling.cluster.store.clock cimport Clock


cdef class AofBuffer:
    cdef public bint is_open
    cdef public str error
    cdef public bytearray pending
    cdef public long long taken_bytes, synced_bytes
    cdef Clock _clock
    cdef object _options
    cdef int _database
    cdef long long _stamped_s

    cpdef feed(self, object data, int database=*)
