cimport cython

from starling.cluster.replication.replication cimport Replication
from starling.cluster.server.aof_buffer cimport AofBuffer


@cython.final
cdef class DataProof:
    cdef Replication _replication
    cdef AofBuffer _aof_buffer
    cdef public object _core, _aof, _acks, _growing_under, _is_running
    cdef dict __dict__

    cdef tuple _conditions(self)
