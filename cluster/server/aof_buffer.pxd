cimport cython

from starling.cluster.store.clock cimport Clock
from starling.protocol.resp.primitives cimport add_bytes


@cython.final
cdef class AofBuffer:
    cdef public bint is_open, has_timestamps
    cdef public str error
    cdef public bytearray pending
    cdef public long long submitted_bytes, stored_bytes, storing_bytes, data_end_bytes, gaps
    cdef Clock _clock
    cdef int _database
    cdef long long _stamped_s

    cpdef Py_ssize_t memory_bytes(self) except -1
    cpdef add_timestamp(self)
    cpdef feed(self, bytes data, int database=*)
    cpdef extend(self, bytes data)
