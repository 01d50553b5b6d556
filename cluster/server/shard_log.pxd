cimport cython

from starling.cluster.session.session cimport Session
from starling.cluster.store.clock cimport Clock

cdef object _PRIMARY


@cython.final
cdef class Row:
    cdef readonly long long count, last_ms
    cdef readonly int database
    cdef readonly list keys, client
    cdef readonly bytes detail


@cython.final
cdef class ShardLog:
    cdef Clock _clock
    cdef readonly dict rows
    cdef readonly long long since_ms, omitted
    cdef public long long cross_slot_requests
    cdef int _row_count

    @cython.locals(by_command=dict, rows=list, row=Row)
    cpdef bint count(self, str kind, str command, int database, bytes detail) except -1
    @cython.locals(database=int)
    cpdef add(self, str kind, str command, Session client, list keys, bytes detail=*)
