cdef class Replication:
    cdef public object primary, backlog
    cdef public long long offset
    cdef bytearray _outgoing
    cdef int _database
    cdef dict __dict__
    cdef object __weakref__

    cpdef bint feeds_anyone(self) except -1
    cpdef feed(self, object data, int database=*)
    cdef _append(self, object data)
