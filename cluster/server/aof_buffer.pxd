cimport cython

from starling.cluster.store.clock cimport Clock
from starling.protocol.resp.primitives cimport add_bytes, add_command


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
    cpdef int feed(self, bytes data, int database=*) except -1
    cpdef int feed_command(self, list argv, int database) except -1
    cdef inline int _prepare(self, int database) except -1
    cdef int _select(self, int database) except -1
    cpdef int extend(self, bytes data) except -1
