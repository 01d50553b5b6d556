cimport cython

from starling.cluster.engine.write_acks cimport WaitingConnection
from starling.cluster.server.aof_buffer cimport AofBuffer
from starling.cluster.server.server cimport Server
from starling.cluster.session.session cimport Session

cdef int _INDEPENDENT, _READ, _WRITE
cdef object _NORMAL, _PUBSUB, _QUEUED


@cython.final
cdef class UnstoredWrites:
    cdef readonly str error
    cdef readonly list waiting
    cdef Server _server
    cdef AofBuffer _aof_buffer
    cdef dict _settings, _dependence_by_name
    cdef object _keys, _reader
    cdef long long _parsed_bytes
    cdef bint _has_unsafe_call

    @cython.locals(policy=str, most=cython.int)
    cpdef int dependence(self, Session session, list argv, object reply, long long began_bytes) except -1
    cdef int _most_dependence(self, Session session, list argv) except -1
    cpdef wait(self, object connection)
    @cython.locals(connection=WaitingConnection, connections=list)
    cpdef release(self)
