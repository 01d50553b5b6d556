cimport cython

from starling.cluster.node.clients.connections cimport ClientConnection
from starling.cluster.replication.primary cimport Replica


@cython.final
cdef class ReplicaChannel:
    cdef readonly Replica replica
    cdef readonly ClientConnection connection
    cdef public long long stream_bytes
    cdef dict __dict__
