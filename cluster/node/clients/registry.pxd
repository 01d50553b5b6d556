from starling.cluster.node.clients.memory cimport ClientMemory
from starling.cluster.node.clients.traffic cimport Traffic


cdef class Clients:
    cdef public object host
    cdef public ClientMemory memory
    cdef public Traffic traffic
    cdef public bint is_stream_due, is_in_batch
    cdef public long long reply_bytes_max, checked_ns
    cdef dict __dict__
    cdef object __weakref__
