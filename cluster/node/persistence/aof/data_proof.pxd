cimport cython

from starling.cluster.core.data.count cimport Count
from starling.cluster.node.persistence.aof.ack_log cimport AckLog
from starling.cluster.node.persistence.aof.writer cimport AofWriter
from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer


@cython.final
cdef class DataProof:
    cdef Replication _replication
    cdef AofBuffer _aof_buffer
    cdef AofWriter _aof
    cdef AckLog _acks
    cdef Count _inputs
    cdef str _growing_id
    cdef bint _may_have_proof
    cdef long long _growing_changes
    cdef public object _core, _is_running
    cdef dict __dict__

    cpdef aof_synced(self)
    @cython.locals(offset=cython.longlong)
    cdef _follow_aof(self)
    cdef bint _is_still_growing(self) except -1
    cdef long long _changes(self) noexcept
